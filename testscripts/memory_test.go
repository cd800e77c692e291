//go:build linux && testall

package testscripts

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// memoryLimit is what a dlock that waits or holds may have in memory, in KiB.
const memoryLimit = 20 * 1024

func TestMemoryOfAWaiterAndAHolder(t *testing.T) {
	t.Parallel()
	services := map[string]func(testing.TB) place{"redis": redisDatabase, "consul": consulPrefix, "zookeeper": zooKeeperChroot}
	together(t, services, func(t *testing.T, start func(testing.TB) place) {
		url := start(t)("", 1)
		holder := startLeased(t, url, "run", "j", "--", "sh", "-c", until(0))
		holder.awaitStart()
		waiter := startLeased(t, url, "run", "-v", "j", "--", "true")
		waiter.await("its place in the queue", func() bool { return strings.Contains(waiter.said(), "waiting") })
		time.Sleep(6 * time.Second) // the first renewal needs memory too
		for what, l := range map[string]*leased{"holder": holder, "waiter": waiter} {
			kib := memory(t, l.Process.Pid)
			t.Logf("%s: %.1f MiB", what, float64(kib)/1024)
			if kib > memoryLimit*raceFactor {
				t.Errorf("the %s has %d KiB in memory, want at most %d", what, kib, memoryLimit*raceFactor)
			}
		}
		holder.write("go")
		holder.wantCode(0)
		waiter.wantCode(0)
	})
}

// memory is the resident set of a process, in KiB.
func memory(t *testing.T, pid int) int {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile(`VmRSS:\s*(\d+) kB`).FindSubmatch(text)
	if m == nil {
		t.Fatalf("no VmRSS in %s", text)
	}
	n, err := strconv.Atoi(string(m[1]))
	if err != nil {
		t.Fatal(err)
	}
	return n
}
