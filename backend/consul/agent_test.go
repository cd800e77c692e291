package consul_test

import (
	"io"
	"net"
	"regexp"
	"testing"
)

// TestFullAgent checks the errors if an agent has too many connections. It answers a new connection before it gets a
// request, and closes it. The client library reports that in several ways.
func TestFullAgent(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(c, "HTTP/1.1 429 Too Many Requests\r\n\r\ntoo many concurrent connections")
			c.Close()
		}
	}()
	b := open(t, "consul://"+l.Addr().String(), "")
	known := regexp.MustCompile(`^consul://127.0.0.1:\d+ has (too many connections from this host|closed the connection)`)
	for range 1000 {
		if _, err := b.Inspect(t.Context(), "j"); err == nil || !known.MatchString(err.Error()) {
			t.Fatalf("unclear error: %v", err)
		}
	}
}
