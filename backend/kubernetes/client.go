package kubernetes

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/dlock/dlock/backend/request/httpclient"
	"github.com/dlock/dlock/backend/request/inflight"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/internal/limited"
)

// mostRequests run at once, beside renewals and watches.
const mostRequests = 32

// session has the credentials and the connections for one API server.
type session struct {
	*cluster
	http *http.Client
}

// connect gets credentials. It sends no request to the server.
func (c *cluster) connect(ctx context.Context, clock *record.HTTPClock, limiter *inflight.Limiter) (*session, error) {
	c, err := c.login(ctx)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: c.serverName, InsecureSkipVerify: c.insecure, ClientSessionCache: tls.NewLRUClientSessionCache(0)}
	if len(c.ca) > 0 {
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(c.ca) {
			return nil, errors.New("the certificate of the authority is not in PEM format")
		}
	}
	if len(c.cert) > 0 {
		pair, err := tls.X509KeyPair(c.cert, c.key)
		if err != nil {
			return nil, fmt.Errorf("the client certificate cannot be used: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	transport := httpclient.NewTransport(httpclient.Options{TLS: config, Proxy: c.proxy})
	return &session{c, httpclient.New(clock.Transport(httpclient.Bounded(transport, limiter)))}, nil
}

// newSession returns a session with new credentials, and their end.
func (b *Backend) newSession(ctx context.Context) (*session, time.Time, error) {
	s, err := cmp.Or(b.reread.Load(), b.cluster).connect(ctx, &b.clock, b.limiter)
	if err != nil {
		return nil, time.Time{}, httpclient.NoCredentials(b.opts.address(), err)
	}
	if old := b.current.Swap(s); old != nil {
		old.http.CloseIdleConnections()
	}
	return s, s.expires, nil
}

// readAgain reads the credentials of the context with which this process started. If that context leads elsewhere now,
// its credentials are meant for another server, and the old ones stay.
func (b *Backend) readAgain() (*cluster, error) {
	o, first := b.opts, b.cluster
	o.Context, o.InCluster = first.context, first.inPod
	c, err := o.cluster()
	if err != nil || c.server != first.server || c.serverName != first.serverName || c.proxyHost() != first.proxyHost() {
		return cmp.Or(b.reread.Load(), first), nil // its plugin may still print new ones
	}
	return c, nil
}

func (c *cluster) proxyHost() string { return cmp.Or(c.proxy, &url.URL{}).Host }

// use replaces the credentials after the server has refused them.
func (b *Backend) use(c *cluster) {
	b.reread.Store(c)
	b.sessions.Refused()
}

// request sends a request, and decodes the answer.
func (b *Backend) request(ctx context.Context, method, path string, body, answer any) error {
	resp, err := b.send(ctx, method, path, body)
	if err != nil {
		return err
	}
	text, err := httpclient.ReadBody(resp, limited.Record)
	if err == nil {
		err = json.Unmarshal(text, answer)
	}
	return b.translate(method, err)
}

// send sends a request. If the server refuses credentials that it accepted before, send reads them again.
func (b *Backend) send(ctx context.Context, method, path string, body any) (resp *http.Response, err error) {
	err = b.reloader.Connect(b.cluster.server, func() error {
		s, err := b.sessions.Get(ctx)
		if err != nil {
			return err
		}
		resp, err = s.send(ctx, method, path, body)
		if err == nil && resp.StatusCode == http.StatusUnauthorized {
			err = newRefusal(resp)
		}
		return b.translate(method, err)
	}, func(err error) bool { return code(err) == http.StatusUnauthorized }, b.use)
	if err == nil && resp.StatusCode >= 300 { // the server has accepted the credentials all the same
		err = b.translate(method, newRefusal(resp))
	}
	return resp, err
}

func (s *session) send(ctx context.Context, method, path string, body any) (*http.Response, error) {
	var content io.Reader
	if body != nil {
		text, err := json.Marshal(body)
		if err != nil {
			return nil, err
		}
		content = bytes.NewReader(text)
	}
	req, err := http.NewRequestWithContext(ctx, method, s.server+path, content)
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, s.header)
	token := s.token
	if s.tokenFile != "" {
		text, err := limited.ReadText(s.tokenFile, limited.SmallFile)
		if errors.Is(err, limited.ErrTooLarge) {
			return nil, httpclient.NoCredentials(s.server, err)
		}
		if err != nil && token == "" {
			return nil, err
		}
		token = cmp.Or(strings.TrimSpace(string(text)), token)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	req.Header.Set("User-Agent", "dlock")
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	return s.http.Do(req)
}

// refusal is an answer that reports a failure.
type refusal struct {
	Code    int `json:"-"`
	Message string
}

// Error returns the server's words.
func (r *refusal) Error() string { return r.Message }

func newRefusal(resp *http.Response) error {
	r := &refusal{Code: resp.StatusCode}
	text, _ := httpclient.ReadBody(resp, limited.SmallFile)
	if json.Unmarshal(text, r) != nil || r.Message == "" { // a proxy has answered
		r.Message = resp.Status
	}
	return r
}

// code returns the HTTP status of a refusal, or 0 for another error.
func code(err error) int {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.Code
	}
	return 0
}

// translate turns an error of a request into one of package backend.
func (b *Backend) translate(method string, err error) error {
	if err == nil {
		return nil
	}
	address, status := b.opts.address(), code(err)
	e := httpclient.NetworkError(address, err)
	if status != 0 {
		e = httpclient.StatusError(address, status, err)
	}
	switch status {
	case http.StatusUnauthorized:
		e.Msg = address + " refuses the credentials"
		if strings.HasPrefix(b.cluster.server, "http:") {
			e.Msg += "; like kubectl, dlock sends them only to an https:// server"
		}
	case http.StatusForbidden:
		e.Msg += "; for the Role that dlock needs, see docs/backends/kubernetes.md#lock-a-job-in-a-pod"
	case http.StatusGone: // only this watch or list is too old
		e.Final = false
	}
	e.Unchanged = e.Unchanged || method == http.MethodGet
	return e
}
