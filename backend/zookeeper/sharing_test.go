//go:build testall

package zookeeper_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/zktest"
)

func TestSharedSessions(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t, "maxClientCnxns=20")
	dial := func(t *testing.T, addr string) backend.Backend { return openWarning(t, "zk://"+addr+"/"+t.Name(), nil) }
	request := func(i int) backend.Request { return backendtest.Request(fmt.Sprint(i), backendtest.Exclusive) }

	t.Run("a crowd leaves connections", func(t *testing.T) {
		backendtest.RunCrowded(t, 50, dial(t, server.Addr()), dial(t, server.Addr()))
	})

	t.Run("a failed release frees only its own lock", func(t *testing.T) {
		link := relay.New(t, server.Addr())
		b, other := dial(t, link.Addr()), dial(t, server.Addr())
		var holds []backend.Hold
		for i := range 12 {
			holds = append(holds, backendtest.MustAcquire(t, b, request(i)))
		}
		link.Refuse()
		over, cancel := context.WithCancel(t.Context())
		cancel()
		if err := holds[0].Release(over, nil); err == nil {
			t.Fatal("released without a connection")
		}
		link.Pass()
		backendtest.MustRelease(t, backendtest.MustAcquire(t, other, request(0)))
		for i := 1; i < len(holds); i++ {
			backendtest.MustBeBusy(t, other, request(i))
			backendtest.MustRelease(t, holds[i])
		}
	})

	t.Run("a server may close the connection instead of creating a container", func(t *testing.T) {
		backendtest.MustRelease(t, backendtest.MustAcquire(t, dial(t, withoutContainers(t, server.Addr())), request(0)))
	})
}

// withoutContainers returns the address of a proxy that closes the connection at a request for a container.
func withoutContainers(t *testing.T, upstream string) string {
	const createContainer = 19
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	pass := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("tcp", upstream)
		if err != nil {
			return
		}
		defer server.Close()
		go io.Copy(client, server)
		for head, first := make([]byte, 12), true; ; first = false { // length, number and type
			if _, err := io.ReadFull(client, head); err != nil || !first && binary.BigEndian.Uint32(head[8:]) == createContainer {
				return
			}
			server.Write(head)
			io.CopyN(server, client, int64(binary.BigEndian.Uint32(head))-8)
		}
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go pass(client)
		}
	}()
	return l.Addr().String()
}
