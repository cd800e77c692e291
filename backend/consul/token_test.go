//go:build testall

package consul_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/consul"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/daemon"
)

// newToken makes a token with these rules and returns its secret and its accessor.
func newToken(t *testing.T, c *api.Client, rules string) (secret, accessor string) {
	t.Helper()
	policy, _, err := c.ACL().PolicyCreate(&api.ACLPolicy{Name: uuid.NewString(), Rules: rules}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, _, err := c.ACL().TokenCreate(&api.ACLToken{Policies: []*api.ACLTokenPolicyLink{{ID: policy.ID}}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return token.SecretID, token.AccessorID
}

const (
	sessions = `session_prefix "" { policy = "write" }`
	keys     = `key_prefix "x" { policy = "write" }`
)

// TestVersionsTokenChanges checks that a holder and a waiter go on when their token is deleted and the
// file with the new one follows.
func TestVersionsTokenChanges(t *testing.T) {
	t.Parallel()
	server := consultest.StartSecured(t, uuid.NewString())
	c := server.Client()
	file := filepath.Join(t.TempDir(), "token")
	write := func(secret string) {
		if err := os.WriteFile(file, []byte(secret+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	read := func() (consul.Options, error) {
		return consul.ParseURL(server.URL() + "/x?token-file=" + file)
	}
	dial := func() *consul.Backend {
		opts, err := read()
		if err != nil {
			t.Fatal(err)
		}
		opts.Reload = read
		b := consul.New(opts)
		t.Cleanup(func() { b.Close() })
		return b
	}
	secret, accessor := newToken(t, c, sessions+keys)
	write(secret)
	for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(1)} {
		holder := backendtest.MustAcquire(t, dial(), backendtest.Request("j", mode))
		waiter := backendtest.Wait(t, dial(), backendtest.Request("j", backendtest.Exclusive))
		if _, err := c.ACL().TokenDelete(accessor, nil); err != nil {
			t.Fatal(err)
		}
		backendtest.Eventually(t, "a renewal is refused", func() bool {
			_, err := holder.Renew(t.Context())
			return errors.Is(err, backend.ErrDenied)
		})
		_, err := dial().Acquire(t.Context(), backendtest.Request("k", mode))
		if !errors.Is(err, backend.ErrDenied) {
			t.Errorf("%v: a new process with the old token: %v", mode, err)
		}
		waiter.StillWaits(t)
		secret, accessor = newToken(t, c, sessions+keys)
		write(secret)
		backendtest.Eventually(t, "a renewal", func() bool {
			_, err := holder.Renew(t.Context())
			return err == nil
		})
		backendtest.MustRelease(t, holder)
		backendtest.MustRelease(t, waiter.Hold(t))
	}
}

// TestMissingRight checks that a token that lacks one right is refused at once, that the message
// names the right, and that nothing is left behind.
func TestMissingRight(t *testing.T) {
	t.Parallel()
	server := consultest.StartSecured(t, uuid.NewString())
	c := server.Client()
	for rules, missing := range map[string]string{
		keys:     "lacks session:write on",
		sessions: `lacks key:write on "x`,
		sessions + `key_prefix "x/" { policy = "write" }`:                                           `lacks key:write on "x.dlock/`,
		sessions + `key_prefix "x.dlock/" { policy = "write" }`:                                     `lacks key:write on "x/j/`,
		sessions + `key_prefix "x.dlock/" { policy = "write" } key "x/j/.lock" { policy = "read" }`: `lacks key:write on "x/j/`,
		sessions + `key_prefix "x/" { policy = "write" } key_prefix "x.dlock/" { policy = "read" }`: `lacks key:write on "x.dlock/`,
	} {
		secret, _ := newToken(t, c, rules)
		b := open(t, strings.Replace(server.URL(), "//", "//:"+secret+"@", 1)+"/x", "")
		defer b.Close()
		for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(2)} {
			for _, req := range []backend.Request{backendtest.Request("j", mode), backendtest.Detached(backendtest.Request("j", mode), time.Hour)} {
				began := time.Now()
				_, err := b.Acquire(t.Context(), req)
				if !errors.Is(err, backend.ErrDenied) || !strings.Contains(err.Error(), missing) || time.Since(began) > 10*time.Second {
					t.Errorf("%s, %v: %v after %v, want %q", rules, mode, err, time.Since(began), missing)
				}
			}
		}
		left, _, err := c.KV().Keys("x", "", nil)
		open, _, err2 := c.Session().List(nil)
		if err := errors.Join(err, err2); err != nil || len(left)+len(open) > 0 {
			t.Errorf("%s: left behind: %q and %d sessions, %v", rules, left, len(open), err)
		}
	}
}

func TestEmptyTokenFileIsNamed(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(" \n"), 0o600); err != nil {
		t.Fatal(err)
	}
	b := open(t, consultest.StartSecured(t, uuid.NewString()).URL()+"/x?token-file="+file, "")
	defer b.Close()
	_, err := b.Acquire(t.Context(), backendtest.Request("j", backendtest.Exclusive))
	if !errors.Is(err, backend.ErrDenied) || !strings.Contains(err.Error(), file+" is empty") {
		t.Errorf("%v, want a refusal that names the empty file", err)
	}
}

// TestVersionsCertificateChanges checks that a holder goes on when the agent gets a certificate of another
// authority, whose own is in the file that the URL names.
func TestVersionsCertificateChanges(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cert, key, port := filepath.Join(dir, "cert"), filepath.Join(dir, "key"), daemon.FreePort(t)
	daemon.Certificate(t, cert, key)
	server := consultest.Start(t, fmt.Sprintf("ports { https = %d }\ntls { https { cert_file = %q, key_file = %q } }", port, cert, key))
	read := func() (consul.Options, error) {
		return consul.ParseURL(fmt.Sprintf("consuls://localhost:%d/x?ca=%s", port, cert))
	}
	opts, err := read()
	if err != nil {
		t.Fatal(err)
	}
	opts.Reload = read
	b := consul.New(opts)
	h := backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Exclusive))
	daemon.Certificate(t, cert, key)
	if err := server.Client().Agent().Reload(); err != nil {
		t.Fatal(err)
	}
	b.Close() // its connections
	backendtest.Eventually(t, "a renewal", func() bool {
		_, err := h.Renew(t.Context())
		return err == nil
	})
	backendtest.MustRelease(t, h)
}
