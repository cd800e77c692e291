//go:build testall

package mysql

import (
	"bytes"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/relay"
)

// handshakePart is a place in a client's TLS handshake: an offset from the beginning of a record.
type handshakePart struct {
	record string
	offset int
}

var (
	sessionIDLength = handshakePart{"\x16\x03\x01", 43} // in the ClientHello
	encryptedPart   = handshakePart{"\x17\x03\x03", 10} // in an encrypted record
)

// in returns the position of the part in data.
func (p handshakePart) in(data []byte) (int, bool) {
	at := bytes.Index(data, []byte(p.record))
	return at + p.offset, at >= 0 && at+p.offset < len(data)
}

// damageLogins starts a relay that garbles a part of the first logins. It returns dlock's URL, and counts all logins.
func damageLogins(t *testing.T, addr string, part handshakePart, first int32) (string, *atomic.Int32) {
	r, logins := relay.New(t, addr), new(atomic.Int32)
	r.Intercept(func(request relay.Request) {
		if _, isHello := sessionIDLength.in(request.Data); isHello {
			logins.Add(1)
		}
		if at, found := part.in(request.Data); found && logins.Load() <= first {
			request.Data[at] ^= 0xff
		}
	})
	return through(r.Addr(), "ssl-mode=REQUIRED"), logins
}

func TestVersionsDamagedTLSLogin(t *testing.T) {
	t.Parallel()
	own := newAuthority(t)
	server := own.startServer(t, own)
	for _, part := range []handshakePart{sessionIDLength, encryptedPart} {
		url, logins := damageLogins(t, server.Addr(), part, 1)
		backendtest.MustRelease(t, backendtest.MustAcquire(t, use(t, url), exclusive("j")))
		if logins.Load() < 2 {
			t.Errorf("%q: %d logins, so none was damaged", part.record, logins.Load())
		}
	}

	url, logins := damageLogins(t, server.Addr(), sessionIDLength, 1000)
	b := use(t, url)
	_, err := b.Acquire(t.Context(), exclusive("j"))
	if err == nil || backend.Retryable(err) || !strings.Contains(err.Error(), "the server refuses") || logins.Load() != 2 {
		t.Errorf("a lasting fault: %v after %d handshakes, want a final error after 2", err, logins.Load())
	}
	if _, err := b.Inspect(t.Context(), "j"); err == nil || logins.Load() != 3 {
		t.Errorf("the next request: %v after %d handshakes in all, want an error after 3", err, logins.Load())
	}
}
