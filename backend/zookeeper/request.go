package zookeeper

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/go-zookeeper/zk"
)

// login remembers the credentials that a session has sent.
type login struct {
	mu      sync.Mutex
	sent    string
	refusal error // set if the server has refused them. It then closes the connection, so later requests get no answer
}

// logIn sends the present credentials, unless the server knows them. It keeps earlier ones, with which the session
// has created its nodes. A wrong password is not an error here, but has no rights.
func (s *session) logIn() error {
	s.login.mu.Lock()
	defer s.login.mu.Unlock()
	now := s.b.login.Load()
	if now.Auth == s.login.sent {
		return s.login.refusal
	}
	err := s.conn.AddAuth(now.AuthScheme, []byte(now.Auth))
	if err == nil || is(err, zk.ErrAuthFailed) {
		s.login.sent, s.login.refusal = now.Auth, err
	}
	return err
}

// request sends a request after the credentials. If the server refuses them, and there are new ones, it sends both again.
func request[T any](s *session, send func(*zk.Conn) (T, error)) (T, error) {
	var none T
	if err := s.logIn(); err != nil {
		return none, err
	}
	used := s.b.login.Load().Auth
	v, err := send(s.conn)
	if !is(err, zk.ErrNoAuth) {
		return v, err
	}
	if s.b.refresh(); s.b.login.Load().Auth == used || s.logIn() != nil {
		return none, err
	}
	return send(s.conn)
}

// call sends a request and waits for the answer until ctx ends. The client library takes no context.
func call[T any](ctx context.Context, s *session, send func(*zk.Conn) (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	var none T
	expired := func() error { return s.b.translate(zk.ErrSessionExpired, nil) }
	if s.hasEnded() {
		return none, expired()
	}
	done := make(chan result, 1)
	returned := s.notePending()
	go func() {
		defer returned()
		v, err := sendToAnyServer(s, send)
		done <- result{v, err}
	}()
	select {
	case r := <-done:
		if r.err == nil {
			return r.value, r.err
		}
		if s.hasEnded() && !answered(r.err) {
			return none, expired()
		}
		_, why := s.isUp()
		return none, s.b.translate(r.err, why)
	case <-s.ended:
		return none, expired()
	case <-ctx.Done():
		up, why := s.isUp()
		if up {
			why = nil
		}
		return none, s.b.noAnswer(why, context.Cause(ctx))
	}
}

// notePending notes a request for awaitRequests, until the result is called.
func (s *session) notePending() (returned func()) {
	done := make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending[done] = true
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.pending, done)
		close(done)
	}
}

// awaitRequests waits until all earlier requests have an answer or have failed, or until the session has ended.
func (s *session) awaitRequests() {
	s.mu.Lock()
	pending := maps.Clone(s.pending)
	s.mu.Unlock()
	for done := range pending {
		select {
		case <-done:
		case <-s.ended:
		}
	}
}

// do sends a request that returns nothing.
func do(ctx context.Context, s *session, send func(*zk.Conn) error) error {
	_, err := call(ctx, s, func(c *zk.Conn) (struct{}, error) { return struct{}{}, send(c) })
	return err
}

// together sends independent requests at the same time, so that they need one round trip. Their order is undefined.
// It returns the error of the first one that has failed.
func together(requests ...func() error) error {
	errs := make([]error, len(requests))
	var all sync.WaitGroup
	for i, send := range requests {
		all.Go(func() { errs[i] = send() })
	}
	all.Wait()
	return cmp.Or(errs...)
}

// get returns the data of a node. A missing node has a zero Stat.
func (s *session) get(ctx context.Context, path string) ([]byte, zk.Stat, error) {
	type node struct {
		data []byte
		stat zk.Stat
	}
	n, err := call(ctx, s, func(c *zk.Conn) (node, error) {
		data, stat, err := c.Get(path)
		if err != nil {
			return node{}, err
		}
		return node{data, *stat}, nil
	})
	if is(err, zk.ErrNoNode) {
		err = nil
	}
	return n.data, n.stat, s.b.lacks(err, path, "read it")
}

// children returns the nodes below a node, which may be missing.
func (s *session) children(ctx context.Context, path string) ([]string, error) {
	nodes, err := call(ctx, s, func(c *zk.Conn) ([]string, error) {
		nodes, _, err := c.Children(path)
		return nodes, err
	})
	if is(err, zk.ErrNoNode) {
		err = nil
	}
	return nodes, err
}

// watch sends a request that watches a path. It fails without a connection: the request would wait for one, and
// the next connection would wait for a watch that the client library does not have yet. See wire.Read.
func watch[T any](ctx context.Context, s *session, path string, send func(*zk.Conn) (T, error)) (T, error) {
	if up, why := s.isUp(); !up && !s.hasEnded() {
		var none T
		return none, s.b.noAnswer(why, zk.ErrNoServer)
	}
	return call(ctx, s, func(c *zk.Conn) (T, error) {
		s.setWatched(path, true)
		v, err := send(c)
		if err != nil {
			s.setWatched(path, false)
		}
		return v, err
	})
}

func (s *session) setWatched(path string, watched bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if watched {
		s.watched[path] = true
	} else {
		delete(s.watched, path)
	}
}

// hasWatches reports whether the client library watches anything.
func (s *session) hasWatches() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.watched) > 0
}

// granted returns the session timeout that the server has granted. It waits for that until no server accepts the
// session.
func (s *session) granted(ctx context.Context) (time.Duration, error) {
	select {
	case <-s.greeted:
		return s.timeout(), nil
	default:
	}
	cause := error(zk.ErrNoServer)
	select {
	case <-s.greeted:
		return s.timeout(), nil
	case <-s.ended:
		return 0, s.b.translate(zk.ErrSessionExpired, nil)
	case <-s.unreachable:
	case <-ctx.Done():
		cause = context.Cause(ctx)
	}
	_, why := s.isUp()
	return 0, s.b.noAnswer(why, cause)
}

func (s *session) timeout() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.clock.granted
}
