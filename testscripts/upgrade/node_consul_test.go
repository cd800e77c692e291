//go:build testall

package upgrade

import (
	"testing"

	"github.com/dlock/dlock/testkit/consultest"
)

// TestConsulNodeBesideLatestRelease lets a host with node= share locks with the latest release without it.
func TestConsulNodeBesideLatestRelease(t *testing.T) {
	t.Parallel()
	program, list := today, releases(t)
	if r := list[len(list)-1]; *all || r.inHistory() {
		program = r.program(t)
	}
	url := consultest.Start(t).URL()
	tests := map[string]func(meeting){
		"token": meeting.token, "fences": meeting.fences, "once-per": meeting.oncePer, "force": meeting.force, "queue": meeting.queue,
	}
	for mode, flag := range modes {
		tests[mode] = func(m meeting) { m.excludes(flag, true) }
		tests["step-"+mode] = func(m meeting) {
			token := m.first.want(0, "acquire", "--ttl=10m", flag, m.lock)
			step := m.second.start(m.lock, "--token", token).running()
			for _, other := range modes {
				if other != flag {
					m.second.want(busy, "run", "-n", other, m.lock, "true")
				}
			}
			step.end()
			m.first.want(0, "release", m.lock, token)
		}
	}
	tests["nested"] = func(m meeting) {
		m.first.want(0, "run", m.lock, "--", m.second.program, "-b", m.second.url, "run", "-n", "--reentrant", m.lock, "true")
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			old, current := host{t, program, url}, host{t, today, url + "?node=dlock-sessions"}
			test(meeting{t, old, current, name + "-old-new"})
			test(meeting{t, current, old, name + "-new-old"})
		})
	}
}
