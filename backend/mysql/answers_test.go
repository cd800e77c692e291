package mysql

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/daemon"
)

// TestSilentServer checks that a request ends in time if the server does not answer.
func TestSilentServer(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	for what, addr := range map[string]string{"silent": silent.Addr().String(), "closed": daemon.ClosedAddr(t), "unknown": daemon.UnknownHost("db")} {
		for _, noWait := range []bool{false, true} {
			t.Run(fmt.Sprint(what, noWait), func(t *testing.T) {
				t.Parallel()
				ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
				defer cancel()
				req := exclusive("j")
				req.NoWait = noWait
				_, err := use(t, through(addr, "mode=table")).Acquire(ctx, req)
				if !errors.Is(err, backend.ErrUnavailable) || strings.Contains(err.Error(), "s3cret") || strings.Contains(err.Error(), "\n") {
					t.Errorf("%v", err)
				}
			})
		}
	}
}

func TestConnectTimeout(t *testing.T) {
	for options, want := range map[string]time.Duration{
		"": 0, "connect_timeout=30": 30 * time.Second, "connectTimeout=1500": 1500 * time.Millisecond, "connect_timeout=5s": 0, "connect_timeout=": 0,
	} {
		if got := use(t, through("127.0.0.1:1", options)).Limits().Connect; got != want {
			t.Errorf("?%s: %v, want %v", options, got, want)
		}
	}
}

func TestClusters(t *testing.T) {
	const name, single = "group_replication_group_name", "group_replication_single_primary_mode"
	for _, tt := range []struct {
		variables settings
		want      string
	}{
		{settings{"wsrep_on": "on"}, "Galera"}, {settings{name: "1111", single: "off"}, "Group Replication"},
		{settings{name: "1111", single: "on"}, ""}, {settings{name: "", single: "off"}, ""}, {settings{"wsrep_on": "off"}, ""},
	} {
		if got := tt.variables.cluster(); !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%v: %q", tt.variables, got)
		}
		check := use(t, through("127.0.0.1:1", "mode=pessimistic")).checkCluster(tt.variables)
		if (check.Level == backend.Fail) != (tt.want != "") {
			t.Errorf("%v: %+v", tt.variables, check)
		}
	}
}

// TestAnswersOfGetLock checks that only 1 means success, and that NULL is an error.
func TestAnswersOfGetLock(t *testing.T) {
	t.Parallel()
	s := &session{b: &Backend{}}
	for _, tt := range []struct {
		answer any
		got    bool
		err    error
	}{{int64(1), true, nil}, {int64(0), false, nil}, {nil, false, backend.ErrUnavailable}} {
		if got, err := s.gotLock(decodeLockResult(values{tt.answer})); got != tt.got || !errors.Is(err, tt.err) {
			t.Errorf("%v: %v, %v", tt.answer, got, err)
		}
	}
}

// TestErrorsAfterAChange checks which answers do not prove that nothing has changed.
func TestErrorsAfterAChange(t *testing.T) {
	for number, want := range map[uint16]bool{1142: true, 1290: true, 1114: true, 1205: true, 1180: false, 1026: false, 1598: false, 1053: false, 1927: false} {
		if got := backend.Unchanged(fromServer("db", &mysql.MySQLError{Number: number})); got != want {
			t.Errorf("error %d proves that nothing has changed: %v, want %v", number, got, want)
		}
	}
}

// A server that has blocked a host sends this error instead of its greeting.
func TestBlockedHost(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		const answer = "\xff\x69\x04Host '10.0.0.1' is blocked because of many connection errors"
		if c, err := listener.Accept(); err == nil {
			_, _ = c.Write(append([]byte{byte(len(answer)), 0, 0, 0}, answer...)) // the test fails otherwise
			c.Close()
		}
	}()
	_, err = use(t, through(listener.Addr().String(), "")).connect(t.Context())
	if !backend.Retryable(err) || !strings.Contains(err.Error(), "docs/backends/mysql.md#a-blocked-host") {
		t.Errorf("got %v", err)
	}
}
