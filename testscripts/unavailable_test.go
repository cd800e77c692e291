//go:build linux && testall

package testscripts

import (
	"io"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// oneErrorOneHint is what run says of a service that does not work.
var oneErrorOneHint = regexp.MustCompile(`^dlock: error: j: [^\n]+\ndlock: hint: [^\n]+: dlock doctor --backend [^\n]+\n$`)

// wantUnavailable wants that dlock run soon gives up on a service that does not answer, whether it may wait or not.
func wantUnavailable(t *testing.T, url string) {
	t.Helper()
	for _, wait := range []string{"--wait=2s", "--no-wait"} {
		began := time.Now()
		l := startLeased(t, url, "run", wait, "j", "--", "touch", "started")
		l.wantCode(69)
		said := l.said()
		t.Logf("%s: after %v: %s", wait, time.Since(began).Round(time.Millisecond), said)
		if !oneErrorOneHint.MatchString(said) || strings.Contains(said, "secret") || l.exists("started") {
			t.Errorf("%s: the command ran: %v; stderr:\n%s", wait, l.exists("started"), said)
		}
	}
}

// TestWebServerInsteadOfTheService names the port of a web server. Clients of some services take the first bytes of an
// answer for its length, and would allocate a gigabyte.
func TestWebServerInsteadOfTheService(t *testing.T) {
	t.Parallel()
	addr, accepted := silentListener(t)
	go func() {
		for c := range accepted {
			_, _ = c.Read(make([]byte, 1))
			_, _ = io.WriteString(c, "HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
		}
	}()
	together(t, map[string]string{
		"redis": "redis://" + addr, "tair": "tair://" + addr, "consul": "consul://" + addr,
		"etcd": "etcd://" + addr, "zookeeper": "zk://" + addr, "mysql": "mysql://u@" + addr + "/d",
		"postgres": "postgres://u@" + addr + "/d?sslmode=disable", "s3": "s3://key:secret@bucket?endpoint=http://" + addr,
	}, func(t *testing.T, url string) {
		l := startLeased(t, url, "run", "--wait=2s", "j", "--", "touch", "started")
		l.wantCode(69)
		if said := l.said(); !oneErrorOneHint.MatchString(said) || strings.Contains(said, ": \n") {
			t.Errorf("stderr:\n%s", said)
		}
		// A child shares its parent's memory until exec, so Linux never reports less than the parent's peak for it.
		var parent syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &parent); err != nil {
			t.Fatal(err)
		}
		if used := l.ProcessState.SysUsage().(*syscall.Rusage).Maxrss / 1024; used > max(100*raceFactor, parent.Maxrss/1024+10) {
			t.Errorf("dlock used %d MiB", used)
		}
	})
}
