//go:build testall

package s3

import (
	"encoding/pem"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/s3test"
)

// A proxy ends TLS in front of a real store, which checks the signatures.
func TestVersionsTLS(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	plain := &url.URL{Scheme: "http", Host: server.Addr()}
	proxy := httptest.NewTLSServer(integration.Buffered(httputil.NewSingleHostReverseProxy(plain)))
	t.Cleanup(proxy.Close)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	address := strings.Replace(server.URL("tls"), plain.String(), proxy.URL, 1) + "&ca=" + ca
	h := backendtest.MustAcquire(t, open(t, address), lock("j"))
	backendtest.MustBeBusy(t, open(t, server.URL("tls")), lock("j"))
	backendtest.MustRelease(t, h)
}
