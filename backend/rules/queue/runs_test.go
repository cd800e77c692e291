package queue_test

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/queue"
	"github.com/dlock/dlock/backend/rules/record"
)

func TestOutdatedRuns(t *testing.T) {
	for _, tt := range []struct {
		exitCodes []int // oldest first
		outdated  []string
	}{
		{[]int{0}, nil},
		{[]int{1}, nil},
		{[]int{0, 0}, []string{"0"}},
		{[]int{1, 1}, []string{"0"}},
		{[]int{0, 1}, nil},
		{[]int{0, 1, 0, 1, 1}, []string{"0", "1", "3"}},
	} {
		var runs []queue.StoredRun
		for i, code := range tt.exitCodes {
			run := record.Run{Start: record.Time(0).Add(time.Duration(i+1) * time.Hour), Result: &backend.Result{ExitCode: code}}
			runs = append(runs, queue.StoredRun{ID: strconv.Itoa(i), Run: run})
		}
		var got []string
		for _, r := range queue.OutdatedRuns(runs) {
			got = append(got, r.ID)
		}
		if slices.Sort(got); !slices.Equal(got, tt.outdated) {
			t.Errorf("exit codes %v: runs %v are outdated, want %v", tt.exitCodes, got, tt.outdated)
		}
	}
}
