//go:build testall

package services_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
)

// A Go program has no Settings.Reread. MySQL, whose protocol negotiates TLS, has TestCertificateChanges.
func TestGoProgramReadsRenewedCertificates(t *testing.T) {
	for _, name := range []string{"consul", "etcd", "redis", "redlock", "tair", "zk"} {
		t.Run(name, func(t *testing.T) {
			s := securedServices[name](t)
			cert, key := filepath.Join(t.TempDir(), "cert"), filepath.Join(t.TempDir(), "key")
			links, addrs := relays(t, s.addrs)
			renewCertificate := func() {
				daemon.Certificate(t, cert, key)
				for i, r := range links {
					r.Route(terminateTLS(t, s.addrs[i], cert, key))
					r.Cut()
				}
			}
			renewCertificate()
			url := strings.Replace(s.url(oldPassword, addrs, "1"), "://", "s://", 1) + "?ca=" + cert + "&cert=" + cert + "&key=" + key
			variables := map[string]string{
				"CONSUL_HTTP_ADDR": addrs[0], "CONSUL_HTTP_TOKEN": oldPassword, "CONSUL_NAMESPACE": "",
				"CONSUL_CACERT": cert, "CONSUL_CLIENT_CERT": cert, "CONSUL_CLIENT_KEY": key,
			}
			for variable, value := range variables {
				t.Setenv(variable, value)
			}
			if name == "consul" {
				url = "consuls:///1"
			}
			b := mustOpen(t, url)
			h := backendtest.MustAcquire(t, b, lasting("j"))

			for variable := range variables {
				t.Setenv(variable, daemon.ClosedAddr(t)) // no setting survives this value
			}
			renewCertificate()
			backendtest.Eventually(t, "a renewal with the new certificate", func() bool {
				ctx, cancel := context.WithTimeout(t.Context(), backendtest.Patience)
				defer cancel()
				_, err := h.Renew(ctx)
				return err == nil
			})
			backendtest.MustBeBusy(t, b, lasting("j"))
			backendtest.MustRelease(t, h)
		})
	}
}

// terminateTLS returns the address of a proxy that presents the certificate now in these files, and demands it of clients.
func terminateTLS(t *testing.T, server, certFile, keyFile string) string {
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	must(t, err)
	config := &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool()}
	config.ClientCAs.AddCert(pair.Leaf)
	listener, err := tls.Listen("tcp", "127.0.0.1:0", config)
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	pipe := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			upstream, err := net.Dial("tcp", server)
			if err != nil {
				client.Close()
				continue
			}
			go pipe(upstream, client)
			go pipe(client, upstream)
		}
	}()
	return listener.Addr().String()
}
