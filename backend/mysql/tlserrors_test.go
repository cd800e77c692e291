//go:build testall

package mysql

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/relay"
)

// authority is a certificate for a server, which also signs those of clients.
type authority struct{ cert, key string }

func newAuthority(t *testing.T) authority {
	dir := t.TempDir()
	a := authority{cert: filepath.Join(dir, "cert"), key: filepath.Join(dir, "key")}
	daemon.Certificate(t, a.cert, a.key)
	return a
}

// startServer starts a server that accepts the client certificates of clients.
func (a authority) startServer(t *testing.T, clients authority) *mysqltest.Server {
	return mysqltest.Start(t, "--ssl-cert="+a.cert, "--ssl-key="+a.key, "--ssl-ca="+clients.cert, "--tls-version=TLSv1.2,TLSv1.3")
}

// client returns the URL options for a new client certificate.
func (a authority) client(t *testing.T, expires time.Time) string {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(a.cert, a.key)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: "client"}, NotBefore: expires.AddDate(-1, 0, 0), NotAfter: expires}
	der, err := x509.CreateCertificate(rand.Reader, template, pair.Leaf, pair.Leaf.PublicKey, pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return "key=" + a.key + "&cert=" + writeFile(t, t.TempDir(), "client", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
}

var longAgo = time.Date(2020, 2, 3, 4, 5, 0, 0, time.UTC)

func TestVersionsTLSMistakeFailsAtOnce(t *testing.T) {
	t.Parallel()
	own, stranger := newAuthority(t), newAuthority(t)
	server := own.startServer(t, own)
	plain := newPatchingMeter(t, server.Addr(), hideTLS)
	url, expired, unknown := server.URL("d")+"?", own.client(t, longAgo), stranger.client(t, time.Now().Add(time.Hour))
	const blamesExpiry, blamesClient = "client certificate expired on 2020-02-03 04:05 UTC", "refuses the client certificate or the TLS version"
	for _, tt := range []struct{ url, says string }{
		{url + "ssl-mode=VERIFY_IDENTITY", "Name its authority"},
		{url + "ssl-mode=VERIFY_CA&ca=" + stranger.cert, "Name its authority"},
		{url + "server-name=other&ca=" + own.cert, "not other"},
		{url + "ca=" + stranger.cert + "&" + expired, "Name its authority"},
		{through(plain.addr(), "ssl-mode=REQUIRED&"+expired), "does not support TLS"},
		{url + "ca=" + own.cert + "&" + expired, blamesExpiry},
		{url + "ssl-mode=REQUIRED&tls-version=TLSv1.2&" + expired, blamesExpiry},
		{url + "ssl-mode=REQUIRED&" + unknown, blamesClient},
		{url + "ssl-mode=REQUIRED&tls-version=TLSv1.2&" + unknown, blamesClient},
		{url + "ssl-mode=REQUIRED&tls-version=TLSv1.1", blamesClient},
	} {
		b := use(t, tt.url)
		_, err := b.connect(t.Context())
		for try := 0; tt.says == blamesClient && backend.Retryable(err) && try < 100; try++ { // on one host, a reset can overtake the alert
			_, err = b.connect(t.Context())
		}
		if !errors.Is(err, backend.ErrUnavailable) || backend.Retryable(err) || !strings.Contains(err.Error(), tt.says) {
			t.Errorf("%s: %v, want a final error that says %q", tt.url, err, tt.says)
		}
	}
}

// hideTLS removes the capability for TLS from a greeting.
func hideTLS(greeting []byte) {
	const afterVersion, tlsBit = 1 + 4 + 8 + 1, 0x0800 // a zero, the connection's ID, the salt and a filler
	capabilities := 5 + strings.IndexByte(string(greeting[5:]), 0) + afterVersion
	greeting[capabilities+1] &^= tlsBit >> 8
}

func TestOtherFailuresAreNoTLSMistake(t *testing.T) {
	t.Parallel()
	own := newAuthority(t)
	server, expired := own.startServer(t, own), own.client(t, longAgo)
	isRetried := func(what string, err error) {
		t.Helper()
		if !backend.Retryable(err) || strings.Contains(err.Error(), "certificate") {
			t.Errorf("%s: %v", what, err)
		}
	}
	_, err := use(t, through(daemon.ClosedAddr(t), "ssl-mode=REQUIRED&"+expired)).connect(t.Context())
	isRetried("no greeting", err)

	resetting := relay.New(t, server.Addr())
	resetting.Intercept(relay.Request.Reset)
	_, err = use(t, through(resetting.Addr(), "ssl-mode=REQUIRED&"+own.client(t, time.Now().Add(time.Hour)))).connect(t.Context())
	isRetried("a reset, with a valid certificate", err)

	preferred := "defaults-file=" + writeFile(t, t.TempDir(), "my.cnf",
		"[client]\nssl-mode=PREFERRED\nssl-"+strings.Replace(expired, "&", "\nssl-", 1))
	_, err = use(t, through(resetting.Addr(), preferred)).connect(t.Context())
	isRetried("a reset, with PREFERRED", err)
	if _, err := ask(t, through(server.Addr(), preferred), "SELECT 1"); err != nil {
		t.Errorf("PREFERRED doesn't fall back: %v", err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	silent := relay.New(t, server.Addr())
	silent.Intercept(func(r relay.Request) {
		r.Silence()
		cancel()
	})
	_, err = use(t, through(silent.Addr(), "ssl-mode=REQUIRED&"+expired)).connect(ctx)
	isRetried("silence after the greeting", err)
}

func TestServerAcceptsAnExpiredCertificate(t *testing.T) {
	t.Parallel()
	own := newAuthority(t)
	server, clock := mysqltest.StartWithClock(t, "--ssl-cert="+own.cert, "--ssl-key="+own.key, "--ssl-ca="+own.cert)
	clock.Set(-30 * time.Minute)
	options := "ssl-mode=REQUIRED&" + own.client(t, time.Now().Add(-time.Minute))
	if _, err := ask(t, through(server.Addr(), options), "SELECT 1"); err != nil {
		t.Error(err)
	}
	if _, err := ask(t, "mysql://dlock:wrong@"+server.Addr()+"/d?"+options, "SELECT 1"); !errors.Is(err, backend.ErrDenied) {
		t.Errorf("a wrong password: %v", err)
	}
}

// A process that has logged in treats the same mistakes as an outage.
func TestVersionsBrieflyWrongCertificate(t *testing.T) {
	t.Parallel()
	own, stranger := newAuthority(t), newAuthority(t)
	server := own.startServer(t, own)
	for name, tt := range map[string]struct{ wrongServer, says string }{
		"untrusted": {stranger.startServer(t, own).Addr(), "Name its authority"},
		"plain":     {newPatchingMeter(t, server.Addr(), hideTLS).addr(), "does not support TLS"},
		"refusing":  {own.startServer(t, stranger).Addr(), "refuses the client certificate"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := relay.New(t, server.Addr())
			url := through(r.Addr(), "ca="+own.cert+"&"+own.client(t, time.Now().Add(time.Hour)))
			holder := keep(t, use(t, url), leaseOf(name, backendtest.Exclusive, time.Minute))
			req, told := exclusive(name), make(chan error, 1000)
			req.Failed = func(err error) { told <- err }
			waiter := backendtest.Wait(t, use(t, url), req)

			r.Route(tt.wrongServer)
			r.Cut()
			backendtest.Eventually(t, "the waiter meets the mistake", func() bool {
				err := backendtest.Receive(t, told, "a failure")
				return err != nil && strings.Contains(err.Error(), tt.says)
			})
			backendtest.Eventually(t, "the holder meets the mistake", func() bool {
				last, _ := holder.last.Load().(string)
				return strings.Contains(last, tt.says)
			})
			r.Route(server.Addr())
			holder.renews(t)
			holder.release(t)
			backendtest.MustRelease(t, waiter.Hold(t))
		})
	}
}
