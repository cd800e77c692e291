package keeper

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/internal/proc"
)

// answers is a Handler that returns these errors.
type answers struct{ join, release error }

func (a answers) Join(int) error    { return a.join }
func (answers) Awaits(pid int) bool { return pid == 7 || pid == os.Getpid() }
func (a answers) Release() error    { return a.release }
func (answers) Finish()             {}

func TestErrorsReachTheClient(t *testing.T) {
	token := uuid.NewString()
	s, err := Listen(token)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := Release(ctx, token); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a silent keeper: %v", err)
	}
	s.Serve(answers{join: ErrEnding, release: errors.New("in use")})
	if err := Join(t.Context(), token, os.Getpid()); !errors.Is(err, ErrEnding) {
		t.Errorf("Join: %v", err)
	}
	if err := Release(t.Context(), token); fmt.Sprint(err) != "in use" {
		t.Errorf("Release: %v", err)
	}
	if !Awaits(t.Context(), token) {
		t.Error("Awaits does not ask about this process")
	}
	s.Close()
	if err := Release(t.Context(), token); !errors.Is(err, ErrNotFound) {
		t.Errorf("after Close: %v", err)
	}
}

func TestPermissions(t *testing.T) {
	here, same, other := proc.Namespace(), peer{7, true}, peer{7, false}
	for _, c := range []struct {
		request
		from    peer
		allowed bool
	}{
		{request{release, "t", 0, ""}, same, true},
		{request{release, "t", 0, ""}, other, false},
		{request{release, "wrong", 0, ""}, same, false},
		{request{join, "t", 8, here}, same, true},
		{request{join, "t", 7, here}, other, true},
		{request{join, "t", 8, here}, other, false},
		{request{join, "t", 7, "pid:[1]"}, same, false},
		{request{awaits, "t", 0, ""}, other, true},
		{request{awaits, "t", 0, ""}, peer{8, true}, false},
		{request{awaits, "t", 7, here}, peer{8, true}, false},
		{request{awaits, "t", 7, here}, peer{0, true}, true},
		{request{awaits, "t", 7, "pid:[1]"}, peer{0, true}, false},
		{request{"later", "t", 0, ""}, same, false},
	} {
		if err := (&Server{token: "t"}).carryOut(c.request, c.from, answers{}); (err == nil) != c.allowed {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
