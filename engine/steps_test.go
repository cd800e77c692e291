package engine

import (
	"encoding/json"
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

const grace = 20 * time.Second

// job is a lock of dlock acquire with its steps.
type job struct {
	t       *testing.T
	service *Service
	token   string
	lastID  uint32
	running atomic.Int32
}

func newJob(t *testing.T, server *memorytest.Server, mode backend.Kind) *job {
	s, _ := connect(server)
	return &job{t: t, service: s, token: acquireToken(t, s, mode)}
}

func (j *job) borrow(id uint32) (Lock, error) {
	return takeFirst(j.t.Context(), j.service, stepPlan(j.token, id))
}

func (j *job) begin() Lock {
	j.lastID++
	l, err := j.borrow(j.lastID)
	check(j.t, err)
	return l
}

// obey ends a step some time after it was told to stop. It must hold the lock until then.
func (j *job) obey(l Lock, needs time.Duration) {
	j.running.Add(1)
	go func() {
		<-l.Context().Done()
		time.Sleep(needs)
		j.running.Add(-1)
		if err := l.Release(j.t.Context(), nil); err != nil || !errors.Is(l.Loss().Err, backend.ErrRevoked) {
			j.t.Errorf("stopped by %v; at its end: %v", l.Loss().Err, err)
		}
	}()
}

// end frees the lock, and checks how long that takes, and whether it warns.
func (j *job) end(force bool, want time.Duration, wantSilent bool) {
	j.t.Helper()
	began, silent := time.Now(), false
	say := StepProgress{
		Silent: func() { silent = true },
		Stopping: func(time.Duration) {
			if _, err := j.borrow(1 << 20); !errors.Is(err, backend.ErrRevoked) {
				j.t.Errorf("the next step got %v", err)
			}
		},
	}
	var err error
	if force {
		_, err = j.service.Revoke(j.t.Context(), "j", Revocation{Prefix: j.token[:8], Steps: say})
	} else {
		err = j.service.Release(j.t.Context(), "j", j.token, say)
	}
	if took := time.Since(began); err != nil || silent != wantSilent || took < want-stepCheck || took > want+time.Second {
		j.t.Errorf("free after %v, want %v; warned %v, error %v", took, want, silent, err)
	}
	if n := j.running.Load(); n > 0 {
		j.t.Errorf("%d steps run without the lock", n)
	}
	if _, err := j.service.holderOf(j.t.Context(), "j", j.token); !errors.Is(err, backend.ErrLost) {
		j.t.Errorf("still held: %v", err)
	}
}

func TestStepsStopBeforeTheLockIsFree(t *testing.T) {
	const limit = 3*stepCheck + grace
	for name, test := range map[string]func(j *job, force bool){
		"no step": func(j *job, force bool) { j.end(force, 0, false) },
		"two steps": func(j *job, force bool) {
			j.obey(j.begin(), grace)
			j.obey(j.begin(), 0)
			j.end(force, stepCheck+grace, false)
		},
		"a crashed step": func(j *job, force bool) {
			check(j.t, j.begin().Stop())
			j.end(force, limit, true)
		},
		"a long step among many short ones": func(j *job, force bool) {
			var short []Lock
			for i := range 60 {
				if i%30 == 0 {
					j.obey(j.begin(), time.Duration(i)*time.Second/2)
				}
				short = append(short, j.begin())
			}
			for _, l := range short {
				check(j.t, l.Release(j.t.Context(), nil))
			}
			j.end(force, stepCheck+15*time.Second, false)
		},
		"many steps that have ended": func(j *job, force bool) {
			var steps []Lock
			for range 60 {
				steps = append(steps, j.begin())
			}
			Undo(steps)
			j.end(force, 0, false)
		},
		"a step that an earlier release has dropped": func(j *job, force bool) {
			j.obey(j.begin(), grace)
			store := j.service.b.(backend.PeriodStore)
			old, err := store.LoadPeriod(j.t.Context(), "j")
			check(j.t, err)
			_, err = store.SwapPeriod(j.t.Context(), "j", old, []byte(`{"version":3}`), time.Hour)
			check(j.t, err)
			time.Sleep(stepCheck + time.Second)
			j.end(force, stepCheck+grace, false)
		},
		"the step that has started the release": func(j *job, force bool) {
			caller, err := j.borrow(StepID(os.Getppid()))
			check(j.t, err)
			j.obey(j.begin(), 10*time.Second)
			j.end(force, stepCheck+10*time.Second, false)
			if err := caller.Stop(); errors.Is(err, backend.ErrRevoked) {
				j.t.Errorf("the release was stopped with its step: %v", err)
			}
		},
	} {
		for how, force := range map[string]bool{"release": false, "force": true} {
			t.Run(name+"/"+how, func(t *testing.T) {
				virtualtime.Test(t, func(t *testing.T) { test(newJob(t, new(memorytest.Server), backend.Exclusive), force) })
			})
		}
	}
}

// What crashed steps leave in the record neither delays later holders nor fills their list.
func TestCrashedStepsOfFormerHolders(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		server := new(memorytest.Server)
		former := newJob(t, server, backend.Exclusive)
		for range 40 {
			check(t, former.begin().Stop())
		}
		time.Sleep(2 * time.Hour)
		j := newJob(t, server, backend.Exclusive)
		step := j.begin()
		st, err := j.service.Status(t.Context(), "j")
		check(t, err)
		var record struct{ Steps []json.RawMessage }
		if check(t, json.Unmarshal(st.Period.Text, &record)); len(record.Steps) != 1 || strings.Contains(string(st.Period.Text), "unlisted") {
			t.Errorf("the record is %s", st.Period.Text)
		}
		check(t, step.Release(t.Context(), nil))
		j.end(false, 0, false)
	})
}

func TestReleaseLeavesTheStepsOfOtherHolders(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		server := new(memorytest.Server)
		one, other := newJob(t, server, backend.Shared), newJob(t, server, backend.Shared)
		one.obey(one.begin(), 0)
		step := other.begin()
		one.end(false, stepCheck, false)
		time.Sleep(time.Minute)
		check(t, step.Stop())
	})
}
