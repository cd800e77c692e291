//go:build testall

package zookeeper_test

import (
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/zookeeper"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/zktest"
)

// create creates a node, whose parent must exist.
func create(t *testing.T, c *zk.Conn, path, data string, flags int32, acl []zk.ACL) {
	t.Helper()
	var err error
	if flags == zk.FlagContainer {
		_, err = c.CreateContainer(path, []byte(data), flags, acl)
	} else {
		_, err = c.Create(path, []byte(data), flags, acl)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestForeignNodes checks that dlock neither uses nor deletes a node that holds somebody's data,
// unless others use it for locks, too.
func TestForeignNodes(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	c, all := server.Client(), zk.WorldACL(zk.PermAll)
	create(t, c, "/x", "", zk.FlagPersistent, all)
	foreign := map[string]int32{"persistent": zk.FlagPersistent, "container": zk.FlagContainer, "ephemeral": zk.FlagEphemeral}
	for name, flags := range foreign {
		create(t, c, "/x/"+name, "my data", flags, all)
	}
	create(t, c, "/x/used", "my data", zk.FlagPersistent, all)
	create(t, c, "/x/used/config", "", zk.FlagPersistent, all)
	b := dial(t, server.URL()+"/x")
	for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(2)} {
		backendtest.MustRelease(t, backendtest.MustAcquire(t, b, backendtest.Request("used", mode)))
		for name := range foreign {
			for _, req := range []backend.Request{backendtest.NoWait(backendtest.Request(name, mode)), backendtest.Detached(backendtest.Request(name, mode), time.Hour)} {
				_, err := b.Acquire(t.Context(), req)
				if !errors.Is(err, backend.ErrInvalid) || !strings.Contains(err.Error(), "the node /x/"+name+" holds data") {
					t.Errorf("%s, %v: %v", name, mode, err)
				}
			}
		}
	}
	foreign["used"] = 0
	for name := range foreign {
		data, stat, err := c.Get("/x/" + name)
		if err != nil || string(data) != "my data" || stat.Version != 0 || name != "used" && stat.Cversion != 0 {
			t.Errorf("%s: %q, %+v, %v", name, data, stat, err)
		}
	}
	if got := children(t, c, "/x/used"); len(got) != 1 {
		t.Errorf("below the node that is used: %q", got)
	}
}

// TestCredentialsChange checks that a holder and a waiter go on when the nodes are given to another
// user, whose password follows in the file.
func TestCredentialsChange(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	var user atomic.Value
	user.Store("job:one")
	read := func() (zookeeper.Options, error) {
		return options(t, strings.Replace(server.URL(), "//", "//"+user.Load().(string)+"@", 1)+"/x", ""), nil
	}
	use := func() *zookeeper.Backend {
		opts, _ := read()
		opts.Reload = read
		b := zookeeper.New(opts)
		t.Cleanup(func() { b.Close() })
		return b
	}
	holder := backendtest.MustAcquire(t, use(), exclusive(30*time.Second))
	waiter := backendtest.Wait(t, use(), exclusive(6*time.Second))
	c := server.Client()
	if err := c.AddAuth("digest", []byte("job:one")); err != nil {
		t.Fatal(err)
	}
	paths := []string{"/x/j", "/x/_runs%/j", "/x/_runs%", "/x"}
	for _, node := range children(t, c, "/x/j") {
		paths = append([]string{"/x/j/" + node}, paths...)
	}
	for _, path := range paths {
		if _, err := c.SetACL(path, zk.DigestACL(zk.PermAll, "job", "two"), -1); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := holder.Renew(t.Context()); !errors.Is(err, backend.ErrDenied) {
		t.Errorf("renewal by the old user: %v", err)
	}
	if _, err := use().Acquire(t.Context(), exclusive(30*time.Second)); !errors.Is(err, backend.ErrDenied) {
		t.Errorf("a new process of the old user: %v", err)
	}
	waiter.StillWaits(t)
	user.Store("job:two")
	backendtest.Eventually(t, "a renewal", func() bool {
		_, err := holder.Renew(t.Context())
		return err == nil
	})
	backendtest.MustRelease(t, holder)
	backendtest.MustRelease(t, waiter.Hold(t))
}

// TestMissingRight checks that a user who lacks one right on the lock's node learns at once which
// one it is, and blocks nobody.
func TestMissingRight(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	c := server.Client()
	create(t, c, "/x", "", zk.FlagPersistent, zk.WorldACL(zk.PermAll))
	b := dial(t, server.URL()+"/x")
	for name, missing := range map[string]struct {
		right int32
		says  string
	}{
		"create": {zk.PermCreate, "create nodes below it"}, "read": {zk.PermRead, "read its children"}, "delete": {zk.PermDelete, "delete nodes below it"},
	} {
		create(t, c, "/x/"+name, "", zk.FlagPersistent, zk.WorldACL(zk.PermAll&^missing.right))
		for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(2)} {
			for _, detached := range []bool{false, true} {
				req := backendtest.Request(name, mode)
				if detached {
					req = backendtest.Detached(req, time.Hour)
				}
				h, err := b.Acquire(t.Context(), req)
				switch {
				case name == "delete" && !detached: // the nodes end with the session
					if err == nil {
						err = h.Release(t.Context(), nil)
					}
					if err != nil {
						t.Errorf("%s, %v: %v", name, mode, err)
					}
				case !errors.Is(err, backend.ErrDenied) || !strings.Contains(err.Error(), "/x/"+name+" does not let this user") || !strings.Contains(err.Error(), missing.says):
					t.Errorf("%s, %v, detached %v: %v", name, mode, detached, err)
				}
				if _, err := c.SetACL("/x/"+name, zk.WorldACL(zk.PermAll), -1); err != nil {
					t.Fatal(err)
				}
				backendtest.Eventually(t, "nothing is left", func() bool { return len(children(t, c, "/x/"+name)) == 0 })
				if _, err := c.SetACL("/x/"+name, zk.WorldACL(zk.PermAll&^missing.right), -1); err != nil {
					t.Fatal(err)
				}
			}
		}
	}

	t.Run("a token needs only the rights on its lock", func(t *testing.T) {
		create(t, c, "/x/own", "", zk.FlagPersistent, zk.WorldACL(zk.PermAll))
		if _, err := c.SetACL("/x", zk.WorldACL(zk.PermRead), -1); err != nil {
			t.Fatal(err)
		}
		take := func() string {
			req := backendtest.Detached(backendtest.Request("own", backendtest.Exclusive), time.Hour)
			return backendtest.MustAcquire(t, b, req).Grant().Token
		}
		h, err := b.Attach(t.Context(), "own", take(), 0)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := h.Renew(t.Context()); err != nil {
			t.Error(err)
		}
		backendtest.MustRelease(t, h)
		if _, err := b.Revoke(t.Context(), "own", take(), false); err != nil {
			t.Error(err)
		}
		if left := children(t, c, "/x/own"); len(left) > 0 {
			t.Errorf("left: %q", left)
		}
	})
}

// TestRefusalIsTold checks that a waiter learns that the servers have no quorum.
func TestRefusalIsTold(t *testing.T) {
	t.Parallel()
	e := zktest.StartEnsemble(t, 3)
	follower := e.Follower(t)
	told := make(chan error, 1000)
	req := exclusive(30 * time.Second)
	req.Failed = func(err error) { told <- err }
	for _, s := range e.Servers {
		if s != follower {
			s.Kill()
		}
	}
	backendtest.Acquire(t, dial(t, follower.URL()+"/x"), req)
	backendtest.Eventually(t, "the reason", func() bool {
		err := backendtest.Receive(t, told, "a failure")
		return err != nil && strings.Contains(err.Error(), "quorum")
	})
}

// TestCertificatesAreReadAgain checks that a refused certificate is replaced by the one that is in
// the files now.
func TestCertificatesAreReadAgain(t *testing.T) {
	t.Parallel()
	server := zktest.StartTLS(t)
	opts := options(t, "zks://localhost:"+strconv.Itoa(server.SecurePort)+"/x", "")
	opts.Reload = func() (zookeeper.Options, error) { return options(t, server.URL("/x"), ""), nil }
	b := zookeeper.New(opts)
	defer b.Close()
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive(30*time.Second)))
}
