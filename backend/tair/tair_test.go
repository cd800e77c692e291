package tair

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/redis"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/tairtest"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	for _, namespace := range integration.Variants([]string{"dlock", ""}) {
		t.Run("namespace="+namespace, func(t *testing.T) {
			server, db := tairtest.Start(t, "--databases", "100"), 0
			backendtest.Run(t, namespace, func(t *testing.T) backendtest.Service {
				db++
				url := fmt.Sprintf("tair://%s/%d", server.Addr(), db)
				admin := server.Database(db)
				return backendtest.Service{
					DialVia: func(via func(string) string) backend.Backend {
						b, err := Open(strings.Replace(url, server.Addr(), via(server.Addr()), 1), backend.Settings{})
						if err != nil {
							t.Fatal(err)
						}
						return b
					},
					Wipe: func() { redistest.Do(t, admin, "flushdb") },
					Newer: func(name string) {
						redistest.Do(t, admin, "set", redistest.SideKey(namespace, name, "o"), `{"version":99,"holders":7}`)
					},
					Dial: func(namespace string) backend.Backend {
						b, err := Open(url, backend.Settings{Namespace: namespace, NamespaceSet: true})
						if err != nil {
							t.Fatal(err)
						}
						return b
					},
				}
			})
		})
	}
}

func FuzzParseURL(f *testing.F) {
	backendtest.URLs(f, schemes, func(raw string) (string, error) {
		o, err := ParseURL(raw)
		if err != nil {
			return "", err
		}
		return redis.NewNode(o).Address(), nil
	})
}

// FuzzParse: whatever the keys contain, the lock has a holder exactly if its key exists, and no holder is shown
// with a token that the key does not have.
func FuzzParse(f *testing.F) {
	f.Add("t", `{"fence":3,"holders":[{"token":"t","fence":3,"since":1,"owner":{"kind":"run"}}]}`, int64(1000), int64(5))
	f.Add("t", `{"holders":[{"token":"t"},{"token":"t"}],"queue":[{}],"last":{}}`, int64(-1), int64(-9e18))
	f.Add("", `{"holders":[{"token":""}]}`, int64(9e18), int64(9e18))
	f.Add("foreign", "x", int64(-2), int64(0))
	f.Fuzz(func(t *testing.T, token, record string, left, micros int64) {
		s, err := parse(keys{}, []any{token, left, record, []any{strconv.FormatInt(micros/1e6, 10), "0"}})
		if err != nil {
			return
		}
		s.update()
		holders := s.status("j").Holders
		if (token != "") != (len(holders) > 0) {
			t.Errorf("%q, %q: %+v", token, record, holders)
		}
		for _, h := range holders {
			if h.Token != "" && h.Token != token {
				t.Errorf("%q, %q: %+v", token, record, h)
			}
		}
	})
}
