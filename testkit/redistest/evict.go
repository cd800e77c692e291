package redistest

import (
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
)

// EvictAll makes the server so full that it evicts every key that volatile-lru allows, and then gives it room again.
func EvictAll(t testing.TB, s *Server) {
	t.Helper()
	c := s.Client()
	Do(t, c, "config", "set", "maxmemory-policy", "volatile-lru")
	Do(t, c, "config", "set", "maxmemory", "1")
	backendtest.Eventually(t, "the server evicts all it can", func() bool {
		for _, counts := range info(t.Context(), c, "info", "keyspace") {
			if !strings.Contains(counts, "expires=0,") {
				return false
			}
		}
		return true
	})
	Do(t, c, "config", "set", "maxmemory", "0")
}
