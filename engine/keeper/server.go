package keeper

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/dlock/dlock/internal/proc"
)

// Handler carries out requests. Its methods may run at the same time, and may return ErrEnding.
type Handler interface {
	// Join returns when the lock is kept for the process too.
	Join(pid int) error
	// Awaits reports whether the lock is kept until the process has ended.
	Awaits(pid int) bool
	// Release returns when the lock is released.
	Release() error
	// Finish returns when the lock is released, or at once if the job still runs.
	Finish()
}

// Server is the keeper's side of the socket.
type Server struct {
	token    string
	listener *net.UnixListener
	working  sync.WaitGroup
}

// Listen opens the socket for a token. Call it before anybody else can know the token. Requests wait until Serve.
func Listen(token string) (*Server, error) {
	l, err := listen(&net.UnixAddr{Net: "unix", Name: address(token)})
	if err != nil {
		return nil, err
	}
	return &Server{token: token, listener: l}, nil
}

// Limits for clients that send nothing. The keeper needs its descriptors to renew the lock and to stop the script.
const (
	mostClients  = 8
	requestLimit = 5 * time.Second
)

// Serve answers requests in the background until Close.
func (s *Server) Serve(h Handler) {
	for range mostClients {
		s.working.Go(func() {
			for {
				switch conn, err := s.listener.AcceptUnix(); {
				case errors.Is(err, net.ErrClosed):
					return
				case err != nil:
					time.Sleep(100 * time.Millisecond) // no descriptor or no memory is free
				default:
					s.answer(conn, h)
				}
			}
		})
	}
}

// Close closes the socket, and waits until the current requests are answered.
func (s *Server) Close() {
	s.listener.Close()
	s.working.Wait()
}

func (s *Server) answer(conn *net.UnixConn, h Handler) {
	defer conn.Close()
	silent := time.AfterFunc(requestLimit, func() { conn.Close() })
	var r request
	if err := json.NewDecoder(io.LimitReader(conn, maxMessage)).Decode(&r); !silent.Stop() || err != nil {
		return
	}
	var a answer
	if err := s.carryOut(r, peerOf(conn), h); err != nil {
		a = answer{Error: err.Error(), Ending: errors.Is(err, ErrEnding), Elsewhere: errors.Is(err, ErrNotFound)}
	}
	_ = json.NewEncoder(conn).Encode(a) // the client may have given up
}

// peer is what the kernel knows about a client.
type peer struct {
	pid     int  // 0 on macOS and FreeBSD, or if the keeper cannot see the client
	trusted bool // it belongs to our user or to root
}

// process returns the PID of the client that sent r, or 0. The kernel's answer comes first, since it holds across PID namespaces.
func (p peer) process(r request) int {
	if p.pid == 0 && r.Namespace == proc.Namespace() {
		return r.PID
	}
	return p.pid
}

// carryOut lets other users join only with their own process, as in "sudo -u app dlock run --reentrant".
func (s *Server) carryOut(r request, from peer, h Handler) error {
	switch {
	case r.Token != s.token, r.Action == join && r.Namespace != proc.Namespace():
		return ErrNotFound
	case r.Action == join && (from.trusted || r.PID == from.pid):
		return h.Join(r.PID)
	case r.Action == awaits && h.Awaits(from.process(r)):
		return nil
	case r.Action == awaits:
		return ErrNotFound
	case r.Action == finish:
		h.Finish()
		return nil
	case !from.trusted:
		return errors.New("no permission: another user has taken this lock with --pid")
	case r.Action == release:
		return h.Release()
	}
	return fmt.Errorf("the dlock that keeps this lock is too old for %.40q", r.Action)
}
