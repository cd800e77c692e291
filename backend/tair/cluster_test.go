//go:build testall

package tair

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/tairtest"
)

func TestCheckPassesBehindTheClusterProxy(t *testing.T) {
	t.Parallel()
	b := use(t, startClusterProxy(t))
	if info, err := b.do(t.Context(), []any{"INFO"}); !strings.Contains(info.Text(0), "cluster_enabled:1") {
		t.Fatalf("the proxy doesn't report a cluster: %v", err)
	}
	for _, c := range b.Check(t.Context(), time.Minute) {
		if c.Level == backend.Fail {
			t.Errorf("%+v", c)
		}
	}
}

func TestCheckFailsOnEveryNodeOfACluster(t *testing.T) {
	t.Parallel()
	for _, addr := range redistest.Cluster(t).Addrs() {
		backendtest.Finds(t, use(t, addr), time.Minute, backend.Fail, "kind", "a node of a cluster")
	}
}

// startClusterProxy returns the address of a Tair that serves all keys, although its INFO is that of a cluster's node.
func startClusterProxy(t *testing.T) string {
	tair := tairtest.Start(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go poseAsCluster(client, tair.Addr())
		}
	}()
	return l.Addr().String()
}

func poseAsCluster(client net.Conn, addr string) {
	defer client.Close()
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	go func() {
		defer server.Close()
		_, _ = io.Copy(server, client)
	}()
	sameLength := strings.NewReplacer("cluster_enabled:0", "cluster_enabled:1", "_mode:standalone", "_mode:cluster   ")
	for lines := bufio.NewScanner(server); lines.Scan(); {
		_, _ = sameLength.WriteString(client, lines.Text()+"\r\n")
	}
}
