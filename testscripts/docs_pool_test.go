package testscripts

import (
	"context"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// useDevices fails if another job has one of the devices in its second argument.
const useDevices = `devices=$(echo "$2" | tr , ' ')
mkdir $devices || exit
sleep 0.05
rmdir $devices && echo "$2" >>used
`

// TestRecipeForSeveralMembers starts a crowd with the recipe, among jobs that need one member. All must get their turn.
func TestRecipeForSeveralMembers(t *testing.T) {
	t.Parallel()
	const page = "../docs/scripts.md"
	two, one := blockBelow(t, page, "Several members of a pool at once"), blocksBelow(t, page, "Share a pool of GPUs or other resources")[0]
	jobs := slices.Repeat([]string{two, two, two, one}, 3)

	dir := standInsThatRun(t, useDevices)
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	var crowd sync.WaitGroup
	for _, job := range jobs {
		crowd.Go(func() {
			c := exec.CommandContext(ctx, "sh", "-c", job)
			c.Dir, c.Env, c.WaitDelay = dir, shell(dir, dir, job).Env, patience/4
			if out, err := c.CombinedOutput(); err != nil || len(out) > 0 {
				t.Errorf("%v\n%s%s", err, job, out)
			}
		})
	}
	crowd.Wait()
	if used := read(t, filepath.Join(dir, "used")); strings.Count(used, "\n") != len(jobs) || strings.Count(used, ",") != 9 {
		t.Errorf("the jobs have used:\n%s", used)
	}
}
