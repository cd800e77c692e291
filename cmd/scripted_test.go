package cmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
)

// scripted is a lock service for tests that grants every lock. Files in its directory control the answers
// to renewals and releases: "hang", "lost" and "echo". It writes the end of each lease into the file "deadline".
// It grants the locks "late" and "late and lost" when their lease is already over. For locks that begin with
// "silent", it reports at most that they are busy, and never grants them. For "stuck", it also ignores the context.
// It grants "signalled" only after a SIGTERM has cancelled the request.
type scripted struct{ dir string }

func openScripted(raw string, _ backend.Settings) (backend.Backend, error) {
	_, dir, _ := strings.Cut(raw, "://")
	return &scripted{dir}, nil
}

func (s *scripted) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	if req.Name == "stuck" {
		_ = req.Waiting(backend.Wait{})
		time.Sleep(time.Hour)
	}
	if strings.HasPrefix(req.Name, "silent") {
		if req.Name != "silent from the start" {
			_ = req.Waiting(backend.Wait{})
		}
		kind := backend.ErrNoAnswer
		if req.Name == "silent but held" {
			kind = backend.ErrUnavailable // some services do not distinguish the two
		}
		<-ctx.Done()
		return nil, fmt.Errorf("%w: %w", kind, context.Cause(ctx))
	}
	if req.Name == "signalled" {
		_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
		<-ctx.Done()
	}
	h := &scriptedHold{scripted: s, req: req}
	lease, err := h.grant()
	if h.lease = lease; strings.HasPrefix(req.Name, "late") {
		h.lease.Sent = lease.Sent.Add(-lease.TTL)
	}
	return h, err
}

func (s *scripted) Attach(context.Context, string, string, time.Duration) (backend.Hold, error) {
	return nil, backend.ErrLost
}

func (s *scripted) Revoke(context.Context, string, string, bool) (backend.Holder, error) {
	return backend.Holder{}, backend.ErrLost
}

func (s *scripted) Inspect(_ context.Context, names ...string) ([]backend.Status, error) {
	var list []backend.Status
	for _, name := range names {
		s := backend.Status{Name: name}
		switch name {
		case "silent":
			return nil, backend.ErrUnavailable
		case "silent but held":
			s.Holders = []backend.Holder{{Owner: backend.Owner{Host: "web1"}}}
		}
		list = append(list, s)
	}
	return list, nil
}

func (s *scripted) Limits() backend.Limits {
	return backend.Limits{Kind: "scripted", Address: "scripted://" + s.dir, Modes: backend.AllModes, MinTTL: time.Second, MaxTTL: time.Hour}
}

func (s *scripted) Close() error { return nil }

func (s *scripted) says(what string) bool {
	_, err := os.Stat(filepath.Join(s.dir, what))
	return err == nil
}

type scriptedHold struct {
	*scripted
	req   backend.Request
	lease backend.Lease
}

func (h *scriptedHold) grant() (backend.Lease, error) {
	lease := backend.Lease{Sent: boottime.Now(), TTL: h.req.TTL, Every: h.req.TTL / 3}
	temp := filepath.Join(h.dir, "deadline.new")
	err := os.WriteFile(temp, []byte(time.Duration(lease.Deadline()).String()), 0o600)
	return lease, errors.Join(err, os.Rename(temp, filepath.Join(h.dir, "deadline")))
}

func (h *scriptedHold) Grant() backend.Grant {
	return backend.Grant{Token: h.req.Token, Fence: 1, Lease: h.lease}
}

func (h *scriptedHold) Renew(ctx context.Context) (backend.Lease, error) {
	switch {
	case ctx.Err() != nil:
		return backend.Lease{}, context.Cause(ctx)
	case h.says("hang"):
		<-ctx.Done()
		return backend.Lease{}, context.Cause(ctx)
	case h.says("lost"), h.req.Name == "late and lost":
		return backend.Lease{}, backend.ErrLost
	}
	return h.grant()
}

func (h *scriptedHold) Release(ctx context.Context, _ *backend.Result) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if h.says("hang") {
		<-ctx.Done()
		return context.Cause(ctx)
	}
	if h.says("echo") { // timeout(1) signals dlock twice
		_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(50 * time.Millisecond):
		}
	}
	return os.WriteFile(filepath.Join(h.dir, "released"), nil, 0o600)
}
