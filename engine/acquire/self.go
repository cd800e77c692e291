package acquire

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/engine/cijob"
	"github.com/dlock/dlock/engine/keeper"
	"github.com/dlock/dlock/engine/owner"
	"github.com/dlock/dlock/internal/proc"
)

// parent finds the holder for which this process would wait without end.
func parent(holders []backend.Holder) (backend.Holder, bool) {
	if h, found := owner.Parent(holders); found {
		return h, true
	}
	return Inherited(holders)
}

// reportNested calls OnNested if req has got a second slot or shared hold of its parent's lock. The same request fails with a
// *ParentError whenever it would have to wait.
func (w *waiter) reportNested(ctx context.Context, req backend.Request) {
	if w.o.OnNested == nil || req.Mode.Kind == backend.Exclusive || !mayBeNested(req) {
		return
	}
	v, _ := newLooker(w.b, req)(ctx) // a failure costs only the warning
	others := slices.DeleteFunc(v.holders, func(h backend.Holder) bool { return h.Token == req.Token })
	if h, found := parent(others); found {
		w.o.OnNested(req, h)
	}
}

// mayBeNested reports whether the owner of req shows signs of an outer dlock. It saves all other runs a request.
func mayBeNested(req backend.Request) bool {
	_, inJob := cijob.ByName(req.Name)
	return inJob || os.Getenv("DLOCK_HELD") != "" || proc.ReadTag(req.Owner.PID) != 0
}

// Inherited finds the lock of a dlock run --token that has started this process, or of its CI job. The service knows
// neither, so only the token in the environment shows it.
func Inherited(holders []backend.Holder) (backend.Holder, bool) {
	for _, h := range holders {
		if Lendable(h) && (IsInherited(h.Token) || OnlyJobHolds(h.Token)) {
			return h, true
		}
	}
	return backend.Holder{}, false
}

// Lendable reports whether dlock acquire has taken the lock.
func Lendable(h backend.Holder) bool {
	return (h.Owner.Kind == backend.Detached || h.Owner.Watched) && !h.Owner.MinHold
}

// IsInherited reports whether this process was started under the lock with this token.
func IsInherited(token string) bool {
	return strings.Contains(os.Getenv("DLOCK_HELD"), `"token":"`+token+`"`)
}

// OnlyJobHolds reports whether the CI job of this process has this token, while no dlock would stop this process.
func OnlyJobHolds(token string) bool {
	_, found := cijob.ByToken(token)
	return found && !IsInherited(token)
}

// leaveIfAwaited ends the wait of a script's background job if the script is killed. Its lock then stays until that job has
// ended. This asks only the keeper, and not the service.
func leaveIfAwaited(ctx context.Context, holders []backend.Holder, leave func(error)) {
	h, found := owner.Enclosing(holders, os.Getpid())
	for found && retry.Sleep(ctx, time.Second) == nil {
		if keeper.Awaits(ctx, h.Token) {
			leave(&ParentError{h})
		}
	}
}

// leaveIfOwnScript ends the wait of a subshell when another subshell has taken the lock for the same script.
func leaveIfOwnScript(ctx context.Context, look looker, leave func(error)) {
	for v := range look.repeat(ctx, time.Second, 10*time.Second) {
		if h, found := parent(v.holders); found && len(v.holders) == 1 {
			leave(&ParentError{h})
		}
	}
}
