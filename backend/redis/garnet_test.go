//go:build testall

package redis

import (
	"net"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
)

func TestGarnetIsRefused(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) (url string, data *redistest.Server){
		"one server": func(t *testing.T) (string, *redistest.Server) {
			s := redistest.Start(t)
			return "redis://" + redistest.AsGarnet(t, s), s
		},
		"sentinels": func(t *testing.T) (string, *redistest.Server) {
			s := redistest.Sentinels(t)
			var sentinels []string
			for _, addr := range s.SentinelAddrs() {
				sentinels = append(sentinels, relay.Rewrite(t, addr, relay.Replies, portOf(s.Master.Addr()), portOf(redistest.AsGarnet(t, s.Master))))
			}
			return "redis+sentinel://" + strings.Join(sentinels, ",") + "/" + s.Name, s.Master
		},
		"cluster": func(t *testing.T) (string, *redistest.Server) {
			s := redistest.Start(t, "--cluster-enabled", "yes")
			redistest.JoinCluster(t, s.Client(), 0, 1, s.Port)
			redistest.AwaitCluster(t, s.Client(), 1)
			return "redis+cluster://" + redistest.AsGarnet(t, s), s
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, data := start(t)
			b := fromURL(t, url)
			_, err := b.Acquire(t.Context(), backendtest.Request("job", backendtest.Exclusive))
			fails(t, err, backend.ErrUnavailable, "this is Garnet")
			if backend.Retryable(err) {
				t.Errorf("dlock would retry after %v", err)
			}
			_, err = b.Inspect(t.Context(), "job")
			fails(t, err, backend.ErrUnavailable, "this is Garnet")
			if keys := data.Client().Keys(t.Context(), "*").Val(); len(keys) > 0 {
				t.Errorf("stored: %q", keys)
			}
		})
	}
}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}
