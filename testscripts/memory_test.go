//go:build linux && testall

package testscripts

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A process's resident set has two parts: its own memory, and pages of the binary, which all dlocks share. The page cache
// decides how many of those are mapped, from 70% to nearly all of them, so each part has its own limit, in KiB.
const (
	ownMemoryLimit = 5 * 1024 // leaves room for a machine with many cores
	binaryLimit    = 25 * 1024
)

func TestSizeOfTheBinary(t *testing.T) {
	t.Parallel()
	info, err := os.Stat(filepath.Join(binDir, "dlock"))
	if err != nil {
		t.Fatal(err)
	}
	if kib := info.Size() / 1024; kib > binaryLimit*raceFactor {
		t.Errorf("the binary has %d KiB, want at most %d", kib, binaryLimit*raceFactor)
	}
}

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
			kib := ownMemory(t, l.Process.Pid)
			t.Logf("%s: %.1f MiB", what, float64(kib)/1024)
			if kib > ownMemoryLimit*raceFactor {
				t.Errorf("the %s has %d KiB of its own in memory, want at most %d", what, kib, ownMemoryLimit*raceFactor)
			}
		}
		holder.write("go")
		holder.wantCode(0)
		waiter.wantCode(0)
	})
}

// ownMemory is the part of a process's resident set that no file backs, in KiB.
func ownMemory(t *testing.T, pid int) int {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile(`RssAnon:\s*(\d+) kB`).FindSubmatch(text)
	if m == nil {
		t.Fatalf("no RssAnon in %s", text)
	}
	n, err := strconv.Atoi(string(m[1]))
	if err != nil {
		t.Fatal(err)
	}
	return n
}
