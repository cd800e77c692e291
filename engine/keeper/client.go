// Package keeper lets other dlock processes of this host talk to the background process of dlock acquire --pid. That
// process listens on a Unix socket whose name is a hash of its token.
package keeper

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"

	"github.com/dlock/dlock/internal/proc"
)

var (
	// ErrNotFound means that the keeper runs on another host or in another container, or has ended.
	ErrNotFound = errors.New("the dlock that keeps this lock cannot be reached from here")
	// ErrEnding means that the keeper is giving up the lock.
	ErrEnding = errors.New("the script that holds this lock has ended, or is being stopped")
)

type action string

const (
	join    action = "join"
	release action = "release"
	awaits  action = "awaits"
	finish  action = "finish"
)

// request and answer are the only messages of a connection. The two sides may be different releases.
type request struct {
	Action    action `json:"action"`
	Token     string `json:"token"`
	PID       int    `json:"pid,omitempty"`
	Namespace string `json:"pid_ns,omitempty"`
}

type answer struct {
	Error     string `json:"error,omitempty"`
	Ending    bool   `json:"ending,omitempty"`
	Elsewhere bool   `json:"elsewhere,omitempty"` // the keeper cannot see the process
}

// maxMessage is the size of the longest message, in bytes.
const maxMessage = 16 << 10

// address returns the name of the socket. All users can list it, so it does not show the token.
func address(token string) string {
	return fmt.Sprintf("%sdlock-keeper-%.16x", socketPrefix, sha256.Sum256([]byte(token)))
}

// Join makes the keeper of a token keep its lock until the process pid has ended, and stop that process after a loss.
func Join(ctx context.Context, token string, pid int) error {
	return send(ctx, request{Action: join, Token: token, PID: pid, Namespace: proc.Namespace()})
}

// Awaits reports whether the keeper of a token keeps its lock until this process has ended.
func Awaits(ctx context.Context, token string) bool {
	return send(ctx, request{Action: awaits, Token: token, PID: os.Getpid(), Namespace: proc.Namespace()}) == nil
}

// Release makes the keeper of a token release its lock and leave its script alone. It returns after the release.
func Release(ctx context.Context, token string) error {
	return send(ctx, request{Action: release, Token: token})
}

// Finish waits until the keeper of a token has released its lock, if its job has ended. Otherwise it returns at once.
// Only the lock service knows the outcome.
func Finish(ctx context.Context, token string) {
	_ = send(ctx, request{Action: finish, Token: token})
}

func send(ctx context.Context, r request) error {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", address(r.Token))
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, os.ErrNotExist) || errors.Is(err, os.ErrPermission) {
		return ErrNotFound
	} else if err != nil {
		return fmt.Errorf("cannot ask the dlock that keeps this lock: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	var a answer
	if err = json.NewEncoder(conn).Encode(r); err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxMessage)).Decode(&a)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("the dlock that keeps this lock does not answer: %w", context.Cause(ctx))
	case err != nil || a.Ending:
		return ErrEnding
	case a.Elsewhere:
		return ErrNotFound
	case a.Error != "":
		return errors.New(a.Error)
	}
	return nil
}
