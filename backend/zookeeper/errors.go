package zookeeper

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
)

// rejection explains why a new connection was of no use. The next attempt to connect does not hide it.
type rejection string

const (
	notServing   rejection = "closes every connection: it has lost its quorum or its data, or has too many connections from this host (maxClientCnxns)"
	notZooKeeper rejection = "is not a ZooKeeper server"
)

func (r rejection) Error() string { return string(r) }

func isRejection(err error) bool {
	_, ok := err.(rejection)
	return ok
}

// unanswered lists the errors of the client library that do not come from the server. After them,
// the outcome of a request is unknown.
var unanswered = []error{
	zk.ErrConnectionClosed, zk.ErrClosing, zk.ErrNoServer, zk.ErrSessionExpired, zk.ErrSessionMoved, zk.ErrNothing,
}

// answered reports whether err comes from the server. The server changes nothing if it returns an error.
func answered(err error) bool {
	var network net.Error
	return !errors.As(err, &network) && !is(err, unanswered...)
}

// noAnswer returns the error for a request that ended because of cause. The reason why there is no
// connection may be unknown.
func (b *Backend) noAnswer(why, cause error) error {
	e := &backend.ServiceError{Msg: b.opts.address() + " does not answer", Kind: backend.ErrNoAnswer, Err: cause}
	dns, isDNS := errors.AsType[*net.DNSError](why)
	switch {
	case isDNS:
		e.Msg = fmt.Sprintf("%s: the host name %s cannot be resolved", b.opts.address(), dns.Name)
	case isRejection(why):
		e.Kind, e.Msg = backend.ErrUnavailable, b.opts.address()+" "+why.Error()
	case why != nil:
		e.Msg += ": " + why.Error()
	}
	return e
}

// translate returns an error of the client library as a ServiceError.
func (b *Backend) translate(err, why error) error {
	address := b.opts.address()
	e := &backend.ServiceError{Kind: backend.ErrUnavailable, Err: err, Unchanged: true}
	switch {
	case is(err, zk.ErrNoAuth, zk.ErrAuthFailed, zk.ErrInvalidACL):
		e.Kind, e.Final = backend.ErrDenied, true
		e.Msg = address + ": the ACL of a node does not allow what dlock needs: to read, create, write and delete below it"
		if b.opts.AuthScheme == "" {
			e.Msg += " (a user goes into the URL, zk://USER:PASSWORD@host, and the URL into a file, --backend-file)"
		}
	case errors.Is(err, errLoginRequired):
		e.Kind, e.Final = backend.ErrDenied, true
		e.Msg = address + " requires SASL, which dlock doesn't support, or another login that the URL lacks (sessionRequireClientSASLAuth, enforce.auth.schemes)"
	case errors.Is(err, zk.ErrSessionExpired):
		return &backend.ServiceError{Msg: address + ": the session has expired", Kind: backend.ErrNoAnswer, Err: err}
	case !answered(err):
		return b.noAnswer(why, err)
	default:
		e.Final = is(err, zk.ErrBadArguments, zk.ErrInvalidPath)
		e.Msg = fmt.Sprintf("%s: %s", address, strings.TrimPrefix(err.Error(), "zk: "))
	}
	return e
}

// lacks returns err, or an error that names the missing right if the ACL of a node does not allow a request.
func (b *Backend) lacks(err error, node, right string) error {
	if !is(err, zk.ErrNoAuth) {
		return err
	}
	return &backend.ServiceError{Kind: backend.ErrDenied, Err: zk.ErrNoAuth, Final: true, Unchanged: true,
		Msg: fmt.Sprintf("%s: the ACL of %s does not let this user %s; dlock needs the permissions cdrw", b.opts.address(), node, right)}
}

// is reports whether err is one of these errors of the client library.
func is(err error, any ...error) bool {
	return slices.ContainsFunc(any, func(e error) bool { return errors.Is(err, e) })
}

// expired reports whether a request failed because its session has ended.
func expired(err error) bool { return errors.Is(err, zk.ErrSessionExpired) }

// unimplemented reports whether the server does not know the kind of request.
func unimplemented(err error) bool {
	e, ok := errors.AsType[*backend.ServiceError](err)
	return ok && hasCode(e.Err, -6)
}

// hasCode reports whether err stands for an error code of the server that the client library doesn't know.
func hasCode(err error, code int) bool {
	return err != nil && err.Error() == fmt.Sprint("unknown error: ", code)
}
