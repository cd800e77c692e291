package engine

import (
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

func TestFullListKeepsTheLongestGrace(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		const longest = 3 * time.Minute
		j := newJob(t, new(memorytest.Server), backend.Exclusive)
		for range 30 {
			j.obey(j.begin(), 0)
		}
		plan := stepPlan(j.token, 1000)
		plan.Requests[0].Grace = longest
		slow, err := takeFirst(t.Context(), j.service, plan)
		check(t, err)
		j.obey(slow, longest)
		j.obey(j.begin(), 0)
		j.end(false, stepCheck+longest, false)
		time.Sleep(longest) // after a failure, the slow step still has to end
	})
}
