package etcd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/httpclient"
	"github.com/dlock/dlock/internal/text"
)

func (b *Backend) networkError(err error) error {
	return httpclient.NetworkError(b.opts.String(), err)
}

// lost returns ErrLost for a holder whose key is gone.
func (b *Backend) lost() error {
	return fmt.Errorf("%w on %s: the lease has ended, or somebody has deleted its key", backend.ErrLost, b.opts.String())
}

// unproven returns the error for an answer that reports a success, but does not show it.
func (b *Backend) unproven() error {
	return &backend.ServiceError{Kind: backend.ErrUnavailable, Final: true,
		Msg: b.opts.String() + " gives an answer that does not match the request; use the address of etcd itself"}
}

const (
	noUser      = "user name is empty"
	noSpace     = "database space exceeded"
	noSpaceHint = "freeing space drops every client's old revisions and pauses each server in turn. If that's acceptable, run " +
		"etcdctl compact REVISION, etcdctl defrag --cluster and etcdctl alarm disarm, then see docs/backends/etcd.md#settings for auto-compaction"
)

// permissionsHint says how to give a user the locks in dir, and no other keys. Without its slash, a grant
// for "jobs/" would also cover "jobs-billing".
func permissionsHint(dir string) string {
	if dir == "" {
		return "without a prefix or namespace, each lock needs readwrite on the prefixes NAME/ and " + runsSuffix + "/NAME/"
	}
	const grant = "etcdctl role grant-permission ROLE --prefix=true readwrite "
	return "its role needs these permissions: " + grant + text.ShellQuote(dir+"/") + " && " + grant + text.ShellQuote(dir+runsSuffix+"/")
}

// answerError is an error that etcd has sent, in its own words.
type answerError string

func (e answerError) Error() string { return string(e) }

// is reports whether err contains these words of etcd.
func is(err error, words string) bool {
	e, ok := errors.AsType[answerError](err)
	return ok && strings.Contains(string(e), words)
}

// refused reports whether etcd did not accept the password or the certificate.
func refused(err error) bool {
	return is(err, "authentication failed") || err != nil && strings.Contains(err.Error(), "tls: ")
}

// translate returns an answer that reports a failure as an error of package backend.
func (b *Backend) translate(status int, body []byte) error {
	answer := struct{ Message string }{}
	stream := struct{ Error struct{ Message string } }{}
	_ = json.NewDecoder(bytes.NewReader(body)).Decode(&answer) // other text may follow, or the answer comes from another program
	_ = json.NewDecoder(bytes.NewReader(body)).Decode(&stream)
	words := strings.TrimPrefix(answer.Message+stream.Error.Message, "etcdserver: ")
	address := b.opts.String()
	e := httpclient.StatusError(address, status, answerError(words))
	denied := func(format string, args ...any) {
		e.Kind, e.Final, e.Unchanged, e.Msg = backend.ErrDenied, true, true, address+" "+fmt.Sprintf(format, args...)
	}
	switch {
	case status/100 == 3: // a redirect
	case bytes.Contains(body, []byte("CommonName")):
		denied("refuses client certificates with a common name (CN) on its JSON interface; use one without, and etcds://USER:PASSWORD@HOST")
	case words == "":
		e.Kind = backend.ErrUnavailable
		e.Msg = fmt.Sprintf(`%s answers "%d %s"; dlock needs the JSON interface of etcd 3.4 or newer, which --enable-grpc-gateway turns on`, address, status, http.StatusText(status))
	case strings.Contains(words, "lease not found"):
		return errLease
	case strings.Contains(words, "invalid auth token"), strings.Contains(words, "auth store is old"):
		return errToken
	case strings.Contains(words, "authentication failed"):
		denied("refuses this user name or password")
	case strings.Contains(words, noUser):
		denied("needs a user and a password: etcd://USER:PASSWORD@HOST")
	case strings.Contains(words, "permission denied"):
		denied("refuses this user; %s", permissionsHint(b.opts.directory()))
	case strings.Contains(words, "for learner"): // another server will answer
		e.Final, e.Unchanged = false, true
	case strings.Contains(words, noSpace): // etcd still applies the request that exceeds its quota
		e.Final, e.Unchanged, e.Msg = true, false, address+" is full; "+noSpaceHint
	case status != http.StatusBadRequest && status != http.StatusTooManyRequests: // also 408 and 499 for a cancelled request
		e.Final, e.Unchanged = false, false
	}
	return e
}
