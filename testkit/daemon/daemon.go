// Package daemon starts servers for tests, and sees to it that they end with the
// test, also when the test binary is killed.
//
// Find and Cached skip the test unless DLOCK_INTEGRATION=1.
package daemon

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/integration/cache"
	"github.com/dlock/dlock/testkit/integration/programs"
)

// Daemon is a process that a test has started.
type Daemon struct {
	process *os.Process
	log     string
	exited  chan struct{}
}

// Start starts a program whose output goes to the file named log.
func Start(t testing.TB, log, program string, args ...string) *Daemon {
	t.Helper()
	// A file, not a buffer: nothing needs to read for as long as the program lives.
	out, err := os.OpenFile(log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = filepath.Dir(log), out, out
	if err := StartChild(cmd); err != nil {
		t.Fatalf("start %s: %v", program, err)
	}
	d := &Daemon{cmd.Process, log, make(chan struct{})}
	go func() {
		_ = cmd.Wait() // how it ended says nothing: tests kill it
		close(d.exited)
	}()
	t.Cleanup(d.Kill)
	return d
}

// PID is the process's number.
func (d *Daemon) PID() int { return d.process.Pid }

// Exited is closed when the process has ended.
func (d *Daemon) Exited() <-chan struct{} { return d.exited }

// Kill ends the process with SIGKILL, and returns when it is gone.
func (d *Daemon) Kill() {
	d.signal(syscall.SIGKILL)
	<-d.exited
}

// Stop freezes the process: its connections stay open and nothing answers.
func (d *Daemon) Stop() {
	d.signal(syscall.SIGSTOP)
	awaitStop(d.PID())
}

// Cont lets a frozen process go on.
func (d *Daemon) Cont() { d.signal(syscall.SIGCONT) }

func (d *Daemon) signal(s os.Signal) { _ = d.process.Signal(s) } // fails only for a dead one

// Log is what the process has written so far.
func (d *Daemon) Log() string {
	text, err := os.ReadFile(d.log)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// Find returns the path of a program, or fails the test naming the command that
// installs it. It looks in PATH, in the system's directories for servers, and in the cache that "make test" fills.
func Find(t testing.TB, program, install string) string {
	t.Helper()
	integration.Needs(t, program)
	path, err := programs.Find(program)
	if err != nil {
		t.Fatalf("%v; to install it: %s", err, install)
	}
	return path
}

// Cached returns the path of a file or directory that is made once and kept in the user's
// cache directory, where later test runs find it. Other processes that need it wait.
func Cached(t testing.TB, name string, create func(path string) error) string {
	t.Helper()
	integration.Needs(t, name)
	path, err := cache.Get(name, create)
	if err != nil {
		t.Fatalf("%s could not be made: %v", name, err)
	}
	return path
}

// Certificate writes a new certificate for localhost, which is its own authority, and its key.
func Certificate(t testing.TB, certFile, keyFile string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour), DNSNames: []string{"localhost"},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for name, block := range map[string]*pem.Block{certFile: {Type: "CERTIFICATE", Bytes: der}, keyFile: {Type: "PRIVATE KEY", Bytes: secret}} {
		if err := os.WriteFile(name, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
