//go:build full

package testscripts

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Under a real cron, minutes stand in for hours. A job that runs every three minutes is moved by one after its first run, and the
// recipe for every hour meets one failure.
func TestMovedJobAndHourlyRecipeUnderCron(t *testing.T) {
	t.Parallel()
	c := newCrons(t)
	c.write("hourly", strings.ReplaceAll(hourlyRecipe(t, "/mnt"), "3600", "60"))
	c.start("web1", "edited")
	c.await("the first run", func() bool { return len(c.words("invoices")) > 0 })
	first, _ := strconv.Atoi(c.words("invoices")[0])
	c.await("the first run at the new time", func() bool { return len(c.words("invoices")) > 1 })
	c.await("a check after it", func() bool { return len(c.words("checked")) > 0 })
	if got, want := c.words("invoices"), strings.Fields(fmt.Sprint(first, first+4*60)); !slices.Equal(got, want) {
		t.Errorf("the moved job ran for %s, want %s", got, want)
	}
	if sent := read(t, filepath.Join(c.dir, "inbox")); strings.Count(sent, "dlock: ") != 1 || !strings.HasPrefix(sent, "dlock: now watching 1 job (") {
		t.Errorf("the check sent:\n%s", sent)
	}
	if _, err := os.Stat(filepath.Join(c.dir, "failed")); err != nil {
		t.Error("no period has failed")
	}
	processed := c.words("processed")
	begin, _ := strconv.Atoi(processed[0])
	for i, period := range processed {
		if period != fmt.Sprint(begin+i*60) || len(processed) < 4 {
			t.Fatalf("not each period once: %s", processed)
		}
	}
}
