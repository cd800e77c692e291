package redistest

import (
	"slices"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/relay"
)

// Is60 reports whether the server is Redis 6.0.
func Is60(t testing.TB, s *Server) bool {
	return strings.Contains(s.Client().Info(t.Context(), "server").Val(), "redis_version:6.0.")
}

// SetUser sends ACL SETUSER. As the manual says, Redis 6.0 doesn't get the rules for channels.
func SetUser(t testing.TB, s *Server, name string, rules ...string) {
	t.Helper()
	if Is60(t, s) {
		rules = slices.DeleteFunc(slices.Clone(rules), func(rule string) bool { return rule == "resetchannels" || strings.HasPrefix(rule, "&") })
	}
	command := []any{"acl", "setuser", name}
	for _, rule := range rules {
		command = append(command, rule)
	}
	Do(t, s.Client(), command...)
}

// AsGarnet returns an address at which the server answers HELLO as Garnet does.
func AsGarnet(t testing.TB, s *Server) string {
	t.Helper()
	const redis, garnet = "$6\r\nserver\r\n$5\r\nredis\r\n", "+garnet_version\r\n+2.1\r\n"
	return relay.Rewrite(t, s.Addr(), relay.Replies, redis, garnet)
}
