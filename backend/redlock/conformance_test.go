package redlock

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/redistest"
)

// servers are independent servers that form one lock service.
type servers []*redistest.Server

func start(t testing.TB, n int, args ...string) (list servers) {
	t.Helper()
	for range n {
		list = append(list, redistest.Start(t, args...))
	}
	return list
}

func (s servers) addrs() (list []string) {
	for _, server := range s {
		list = append(list, server.Addr())
	}
	return list
}

// do sends a command to one database of each server.
func (s servers) do(t testing.TB, db int, command ...any) {
	t.Helper()
	for _, server := range s {
		redistest.Do(t, server.Database(db), command...)
	}
}

// open opens the service as the command line does.
func open(t testing.TB, addrs []string, path, namespace string) *Backend {
	t.Helper()
	b, err := Open("redlock://"+strings.Join(addrs, ",")+path, backend.Settings{Namespace: namespace, NamespaceSet: true})
	if err != nil {
		t.Fatal(err)
	}
	return b.(*Backend)
}

func TestConformance(t *testing.T) {
	t.Parallel()
	for _, tt := range integration.Variants([]struct {
		name, namespace string
		servers         int
	}{
		{"three servers", "dlock", 3},
		{"four servers, plain names", "", 4},
		{"five servers", "dlock", 5},
	}) {
		t.Run(tt.name, func(t *testing.T) {
			s, db := start(t, tt.servers, "--databases", "1000"), 0
			backendtest.Run(t, tt.namespace, func(t *testing.T) backendtest.Service {
				db++
				db := db
				return backendtest.Service{
					Dial: func(namespace string) backend.Backend { return open(t, s.addrs(), fmt.Sprintf("/%d", db), namespace) },
					DialVia: func(via func(string) string) backend.Backend {
						addrs := s.addrs()
						for i := range addrs {
							addrs[i] = via(addrs[i])
						}
						return open(t, addrs, fmt.Sprintf("/%d", db), tt.namespace)
					},
					Wipe:     func() { s.do(t, db, "flushdb") },
					Newer:    func(name string) { s.do(t, db, "hset", redistest.SideKey(tt.namespace, name, "m"), "version", 99) },
					Fallback: longestWait,
				}
			})
		})
	}
}

const lockKey = "dlock:{j}"

// tokens returns the token that each server has as the holder.
func (s servers) tokens(t testing.TB) (list []string) {
	t.Helper()
	for _, server := range s {
		list = append(list, server.Client().Get(t.Context(), lockKey).Val())
	}
	return list
}
