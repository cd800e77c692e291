package background

import (
	"errors"

	"github.com/dlock/dlock/engine/keeper"
	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/runner"
)

// Requests carries out what other dlock processes ask of the background process. The zero value does not listen yet.
type Requests struct {
	server     *keeper.Server // nil without a socket
	command    *runner.Command
	released   chan struct{}
	releaseErr error // valid once released is closed
}

// Listen accepts requests for the lock with this token, in place of an earlier token. Call it before Serve.
func (r *Requests) Listen(token string) (err error) {
	r.Close(nil)
	r.released = make(chan struct{})
	r.server, err = keeper.Listen(token)
	return err
}

// Serve begins to answer.
func (r *Requests) Serve(c *runner.Command) {
	if r.server != nil {
		r.command = c
		r.server.Serve(r)
	}
}

// Close answers the last requests with the outcome of the release.
func (r *Requests) Close(releaseErr error) {
	if r.server != nil {
		r.releaseErr = releaseErr
		close(r.released)
		r.server.Close()
	}
}

// Join implements keeper.Handler.
func (r *Requests) Join(pid int) error {
	p, err := proc.Get(pid)
	if err != nil { // /proc hides it
		return keeper.ErrNotFound
	}
	return forClient(r.command.Join(p))
}

// Awaits implements keeper.Handler.
func (r *Requests) Awaits(pid int) bool { return r.command.Awaits(pid) }

// Release implements keeper.Handler.
func (r *Requests) Release() error {
	if err := r.command.TryLeave(); err != nil {
		return forClient(err)
	}
	<-r.released
	return r.releaseErr
}

// Finish implements keeper.Handler.
func (r *Requests) Finish() {
	if r.command.Ending() {
		<-r.released
	}
}

func forClient(err error) error {
	if errors.Is(err, runner.ErrEnding) {
		return keeper.ErrEnding
	}
	return err
}
