package runner

import (
	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
)

// innerSessions are the leaders of sessions that a job has started, by session ID. su -c runs its shell in one, and after a
// signal it kills only that shell. The rest of a pipeline then looks like a daemon, but is unfinished work.
type innerSessions map[int]proc.Process

// note adds the sessions whose leaders still descend from root. It runs often, so it reads only the nearest descendants,
// and returns these with root.
func (s innerSessions) note(root int, childrenOf func(pid int) []int) (nearest []int) {
	const mostProcesses = 64
	queue := []int{root}
	for i := 0; i < min(len(queue), mostProcesses); i++ {
		pid := queue[i]
		if id, _ := unix.Getsid(pid); id != pid || pid == root {
			queue = append(queue, childrenOf(pid)...)
		} else if leader, err := proc.Get(pid); err == nil {
			s[id] = leader
		}
	}
	return queue[:min(len(queue), mostProcesses)]
}

// abandoned reports whether the leader of a noted session has ended, or is about to: su exits as soon as it has sent SIGKILL.
func (s innerSessions) abandoned(id int) bool {
	leader, noted := s[id]
	return noted && (leader.Dying() || !lives(leader))
}
