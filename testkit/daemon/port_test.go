package daemon

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"sync"
	"testing"
)

func TestFreePortIsFreeWhileProgramsStart(t *testing.T) {
	var starting sync.WaitGroup
	defer starting.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for range 4 {
		starting.Go(func() {
			for ctx.Err() == nil {
				_ = exec.Command("true").Run() // only its start matters
			}
		})
	}
	port := FreePort(t)
	for range 2000 {
		if !canListen(port) {
			t.Fatal("an earlier probe still occupies the port")
		}
	}
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if canListen(port) {
		t.Error("a port with a listener counts as free")
	}
}
