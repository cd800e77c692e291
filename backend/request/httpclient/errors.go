package httpclient

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/limited"
)

// Closed reports whether the server has closed the connection without a complete answer.
func Closed(err error) bool {
	for _, closed := range []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE, net.ErrClosed} {
		if errors.Is(err, closed) {
			return true
		}
	}
	// net/http exports neither error. The second one means that the server has answered before the request.
	return err != nil && (strings.Contains(err.Error(), "server closed idle connection") || strings.Contains(err.Error(), "readLoopPeekFailLocked"))
}

// IsTransient reports whether the same request may succeed later, after an answer with this status.
func IsTransient(status int) bool {
	return status == http.StatusRequestTimeout || status == http.StatusTooManyRequests || status >= 500 && status != http.StatusNotImplemented
}

// NetworkError returns the error for a request that got no usable answer. The address must contain no secret. If err
// already is a *backend.ServiceError, it returns a copy.
func NetworkError(address string, err error) *backend.ServiceError {
	if e, ok := errors.AsType[*backend.ServiceError](err); ok {
		return new(*e)
	}
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err // without the URL of the request
	}
	e := backend.NetworkError(address, err)
	op, isOp := errors.AsType[*net.OpError](err)
	e.Unchanged = isOp && (op.Op == "dial" || op.Op == "proxyconnect")
	switch {
	case errors.Is(err, limited.ErrTooLarge):
		e.Msg, e.Final = fmt.Sprintf("%s: the answer is %v", address, err), true
	case Closed(err):
		e.Msg, e.Kind = address+" has closed the connection", backend.ErrNoAnswer
	}
	return e
}

// StatusError returns the error for an answer that reports a failure. The cause has the server's words.
func StatusError(address string, status int, cause error) *backend.ServiceError {
	e := &backend.ServiceError{
		Msg: fmt.Sprintf("%s: %.1000s", address, strings.Join(strings.Fields(cause.Error()), " ")), Kind: backend.ErrUnavailable, Err: cause,
		Final: !IsTransient(status), Unchanged: status >= 300 && status < 500, // after an error of its own, a server may still carry out the request
	}
	switch {
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		e.Kind = backend.ErrDenied
	case status >= 300 && status < 400:
		e.Msg = fmt.Sprintf("%s answers with a redirect (%d), which dlock does not follow; use the address of the server itself", address, status)
	}
	return e
}

// ErrNoCredentials means that no request was sent, since this host could not get credentials.
var ErrNoCredentials = errors.New("no credentials")

// NoCredentials returns a backend.ErrDenied that is also an ErrNoCredentials.
func NoCredentials(address string, cause error) *backend.ServiceError {
	e := StatusError(address, http.StatusUnauthorized, cause)
	e.Err = errors.Join(ErrNoCredentials, cause)
	return e
}

// ReadBody reads and closes the body of an answer. Beyond limit, the error is a limited.ErrTooLarge.
func ReadBody(resp *http.Response, limit int64) ([]byte, error) {
	defer resp.Body.Close()
	if resp.ContentLength > limit {
		return nil, limited.TooLarge(limit)
	}
	return limited.ReadAll(resp.Body, limit)
}
