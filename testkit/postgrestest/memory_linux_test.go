//go:build testall

package postgrestest

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/testkit/integration"
)

// TestServerLeavesNoSharedMemory: the kernel has a limited number of segments, and no server starts when they are used up.
func TestServerLeavesNoSharedMemory(t *testing.T) {
	integration.Needs(t, "PostgreSQL")
	var mapped []byte
	t.Run("server", func(t *testing.T) {
		s := Start(t)
		mapped = mappings(t, s)
		s.Restart()
		mapped = append(mapped, mappings(t, s)...)
	})
	segments := regexp.MustCompile(`(\d+) +/SYSV`).FindAllSubmatch(mapped, -1)
	if len(segments) != 2 {
		t.Errorf("%d System V segments, want one for each start", len(segments))
	}
	for _, m := range segments {
		id, _ := strconv.Atoi(string(m[1]))
		var segment unix.SysvShmDesc
		// A segment that is marked for removal has no key, and stays until the last killed session has ended.
		if _, err := unix.SysvShmCtl(id, unix.IPC_STAT, &segment); err == nil && segment.Perm.Key != unix.IPC_PRIVATE {
			t.Errorf("the System V segment %d is left", id)
		}
	}
	for _, file := range regexp.MustCompile(`/dev/shm/\S+`).FindAll(mapped, -1) {
		if _, err := os.Stat(string(file)); err == nil {
			t.Errorf("%s is left", file)
		}
	}
}

func mappings(t *testing.T, s *Server) []byte {
	t.Helper()
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", s.PID()))
	if err != nil {
		t.Fatal(err)
	}
	return maps
}
