package goserver

import (
	"net"
	"os"
	"os/exec"
	"testing"
	"time"
)

func TestBuildIgnoresTheVariablesOfTests(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "of-the-test")
	const check = `[ "$HTTPS_PROXY" != of-the-test ] && [ "$GOBIN" = /somewhere ]`
	if err := run(exec.Command("sh", "-c", check), "GOBIN=/somewhere"); err != nil {
		t.Errorf("%s: %v", check, err)
	}
}

func TestSilentProxyDoesNotHang(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	original := userEnv
	defer func() { userEnv = original }()
	userEnv = append(os.Environ(), "GOPROXY=http://"+silent.Addr().String(), "GONOPROXY=none")
	if err := probeProxy(time.Second); err == nil {
		t.Error("the probe has succeeded")
	}
}
