//go:build testall

package zookeeper_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/zktest"
)

func TestRequiredSASLIsADenial(t *testing.T) {
	t.Parallel()
	s := zktest.Start(t, "-Dzookeeper.sessionRequireClientSASLAuth=true",
		"-Dzookeeper.authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
	for _, hosts := range []string{s.Addr(), "app:secret@" + s.Addr(), s.Addr() + "," + s.Addr()} {
		wantDenied := func(what string, err error) {
			if !errors.Is(err, backend.ErrDenied) || !strings.Contains(err.Error(), "SASL") || !backend.Unchanged(err) {
				t.Errorf("%s on %s: %v, want a denial that names SASL", what, hosts, err)
			}
		}
		b := dial(t, "zk://"+hosts+"/x")
		_, err := b.Acquire(t.Context(), backendtest.Request("j", backendtest.Exclusive))
		wantDenied("Acquire", err)
		backendtest.Eventually(t, "an answer to Inspect", func() bool {
			_, err = b.Inspect(t.Context(), "j", "k")
			return !errors.Is(err, backend.ErrNoAnswer)
		})
		wantDenied("Inspect", err)
	}
}

// The same setting can require a password instead, which dlock does support.
func TestRequiredPassword(t *testing.T) {
	t.Parallel()
	s := zktest.Start(t, "-Dzookeeper.enforce.auth.enabled=true", "-Dzookeeper.enforce.auth.schemes=digest")
	req := backendtest.Request("j", backendtest.Exclusive)
	if _, err := dial(t, s.URL()+"/x").Acquire(t.Context(), req); !errors.Is(err, backend.ErrDenied) {
		t.Errorf("without a password: %v, want a denial", err)
	}
	backendtest.MustRelease(t, backendtest.MustAcquire(t, dial(t, "zk://app:secret@"+s.Addr()+"/x"), req))
}

func TestOneServerThatRequiresSASLCostsNoRun(t *testing.T) {
	t.Parallel()
	e := zktest.StartEnsemble(t, 3)
	strict := e.Follower(t)
	strict.Restart("-Dzookeeper.sessionRequireClientSASLAuth=true",
		"-Dzookeeper.authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
	var hosts []string
	for _, s := range e.Servers {
		hosts = append(hosts, s.Addr())
	}
	for range 20 { // each client starts with a random server
		b := dial(t, "zk://"+strings.Join(hosts, ",")+"/x")
		backendtest.MustRelease(t, backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Exclusive)))
	}
}
