package runner

import (
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
)

// isRemotePodman reports whether a command line makes Podman the client of a server.
func isRemotePodman(line string) bool {
	for _, subcommand := range []string{" run ", " exec "} {
		line, _, _ = strings.Cut(line, subcommand) // later flags may belong to the container's program
	}
	return slices.ContainsFunc([]string{" --remote", " --url", " --connection", "podman -r ", "podman -c "},
		func(flag string) bool { return strings.Contains(line, flag) })
}

// isClient reports whether the work of a process runs in a container, out of reach of our signals. The containers of a
// local Podman are its descendants. On macOS, they run in a virtual machine.
func isClient(pid int, name string) bool {
	if name != "podman" {
		return slices.Contains([]string{"docker", "docker-compose", "podman-remote"}, name)
	}
	hasServer := os.Getenv("CONTAINER_HOST") != "" || os.Getenv("CONTAINER_CONNECTION") != ""
	return hasServer || runtime.GOOS == "darwin" || isRemotePodman(proc.Command(pid))
}

// clientSearch is the number of processes among which findClients searches. A large job must not delay its own stop.
const clientSearch = 64

// findClients returns the container clients among the given processes and their descendants, without their plugins.
func findClients(pids []int) (clients []Named) {
	childrenOf := proc.ChildLookup()
	for i := 0; i < min(len(pids), clientSearch); i++ {
		if name := proc.ShortName(pids[i]); !isClient(pids[i], name) {
			pids = append(pids, childrenOf(pids[i])...)
		} else if p, err := proc.Get(pids[i]); err == nil && !p.Zombie {
			clients = append(clients, Named{PID: p.PID, Command: name})
		}
	}
	return clients
}

// isExec reports whether a client's subcommand is "exec", which ends on a signal without stopping its work. "run" passes
// the signal on, and waits for the container.
func isExec(args []string) bool {
	i := slices.Index(args, "exec")
	return i >= 0 && !slices.Contains(args[:i], "run")
}

// noteClients looks for the job's container clients. It must come before a signal, which may end them at once. So the
// last list stays once the guard kills.
func (l *loop) noteClients() {
	if l.guardKills() {
		return
	}
	if found := findClients(l.job.roots()); !l.guardKills() {
		l.stop.clients = found
	}
}

func (l *loop) guardKills() bool {
	deadline, stop, _ := l.limits()
	return reached(boottime.Now(), earliest(deadline.kill, stop.kill))
}

// reportClients reports the noted clients whose work may outlast the coming signal.
func (l *loop) reportClients() {
	if l.stop.clientsReported {
		return
	}
	e := Event{Kind: OnlyClient}
	for _, p := range l.stop.clients {
		if l.stop.killing || l.guardKills() || isExec(proc.Arguments(p.PID)) {
			e.Processes = append(e.Processes, p)
		}
	}
	if len(e.Processes) > 0 {
		l.stop.clientsReported = true
		l.report(e)
	}
}
