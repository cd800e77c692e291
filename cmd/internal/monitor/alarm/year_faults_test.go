package alarm

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"
)

// plot is what happens to one job within a day, and what a person must be told about it, in this order.
type plot struct {
	steps map[time.Duration]func() // by the time since the day began, at 02:00
	told  []string
}

// plotsOf returns the days that a job may have. succeed runs it successfully.
func (f *fleet) plotsOf(name string, succeed func(cron string)) []plot {
	const h, daily, threeTimes = time.Hour, "0 3 * * *", "0 3,5,9 * * *"
	var run timedRun
	install := func() { f.install(name, daily, time.UTC) }
	fix := func() { succeed(daily) }
	fail := func() { run.end(3) }
	start := func(cron string, warnAfter time.Duration) func() {
		return func() { run = f.askTimed(name, f.cron(cron), warnAfter).start() }
	}
	next := func() { succeed(threeTimes) }
	type steps = map[time.Duration]func()
	return []plot{
		{steps{0: install, h: fix}, nil},
		{steps{0: install, 9 * h: fix}, []string{"never started", "recovered"}},
		{steps{0: install, 9 * h: func() { f.uninstall(name) }}, []string{"never started", "no longer watched"}},
		{steps{0: install, 5 * h: func() { f.run(name, daily, 3) }, 9 * h: fix}, []string{"never started", "exit code 3", "recovered"}},
		{steps{h: start(daily, h), 5 * h: fail, 9 * h: fix}, []string{"running too long", "exit code 3", "recovered"}},
		{steps{h: start(threeTimes, 0), 5 * h: fail, 7 * h: next}, []string{"has not ended", "exit code 3", "recovered"}},
		{steps{h: start(threeTimes, h), 5 * h: fail, 7 * h: next}, []string{"running too long", "has not ended", "exit code 3", "recovered"}},
		{steps{h: start(threeTimes, 0), 7 * h: func() { fail(); next() }}, []string{"has not ended", "exit code 3", "recovered"}},
	}
}

// faultsOnChangingHosts gives four jobs a new plot each day, while hosts are rebuilt, replaced and switched off. Each fault must be
// announced once, and "recovered" only after a success.
func faultsOnChangingHosts(f *fleet) {
	random := rand.New(rand.NewPCG(2027, 3))
	for today := range year(2) {
		plots, succeeded, told := map[string]plot{}, map[string]bool{}, map[string][]string{}
		for i := range 4 {
			name := fmt.Sprint("job", i)
			all := f.plotsOf(name, func(cron string) {
				f.run(name, cron, 0)
				succeeded[name] = true
			})
			plots[name] = all[(today+2*i)%len(all)]
		}
		f.pass(day, func(since time.Duration) {
			for _, message := range f.inbox {
				for name, lines := range linesByJob(message) {
					told[name] = append(told[name], lines)
					if strings.Contains(lines, "recovered") && !succeeded[name] {
						f.t.Fatalf("%v: %s hasn't recovered:\n%s", time.Now(), name, message)
					}
				}
			}
			f.inbox = nil
			if since > 2*time.Hour { // one host has to see a line both before and after its first run is due
				f.changeHosts(random)
			}
			for _, p := range plots {
				if step := p.steps[since]; step != nil {
					step()
				}
			}
		})
		for name, p := range plots {
			if !slices.EqualFunc(told[name], p.told, strings.Contains) {
				f.t.Fatalf("day %d, %s: want %q, got %q", today, name, p.told, told[name])
			}
			f.uninstall(name)
			f.jobs.record(name).Text = nil
		}
		f.round()
	}
}

func (f *fleet) changeHosts(random *rand.Rand) {
	switch host := random.IntN(3); random.IntN(12) {
	case 0:
		f.rebuild(host, f.names[host])
	case 1:
		f.rebuild(host, fmt.Sprint("web", random.IntN(1000)))
	case 2:
		f.dead = [3]bool{}
		f.dead[host] = true
	case 3:
		f.lacksLines = [3]bool{}
		f.lacksLines[host] = true
	}
}

var lineOfJob = regexp.MustCompile(`(?m)^(?:app's crontab:1: |crontab line of )?(job\d): .*`)

func linesByJob(message string) map[string]string {
	lines := map[string]string{}
	for _, match := range lineOfJob.FindAllStringSubmatch(message, -1) {
		lines[match[1]] += match[0]
	}
	return lines
}
