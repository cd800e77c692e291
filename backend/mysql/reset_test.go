package mysql

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
)

// MySQL counts a reset in the middle of a login toward blocking the host, but not a connection that is closed normally.
func TestLoginIsNotResetAfterTheGreeting(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	b, failed := use(t, through(listener.Addr().String(), "")), make(chan error, 1)
	go func() {
		_, err := b.connect(ctx)
		failed <- err
	}()
	server, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()

	const (
		versionAndID = "\x0a9.0.0\x00\x01\x00\x00\x00"
		capabilities = "\x00\x82" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00" // protocol 4.1, without TLS
		greeting     = versionAndID + "the salt\x00" + capabilities + "its last part"
	)
	if _, err := server.Write(append([]byte{byte(len(greeting)), 0, 0, 0}, greeting...)); err != nil {
		t.Fatal(err)
	}
	if _, err := server.Read(make([]byte, 1)); err != nil {
		t.Fatalf("no login: %v", err)
	}
	cancel()
	backendtest.Receive(t, failed, "the end of the login")
	if _, err := io.Copy(io.Discard, server); errors.Is(err, syscall.ECONNRESET) {
		t.Error("the connection was reset")
	}
}
