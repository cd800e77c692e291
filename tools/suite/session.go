package main

import (
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"
)

// session is one run of parts.
type session struct {
	parts  []part
	memory *memory // nil if no pass is remembered
	repeat bool    // parts run although they have passed
	serial bool    // one package runs at a time

	// execute runs a command and returns its output. Tests replace it.
	execute func(command) ([]byte, error)

	mu       sync.Mutex
	out      io.Writer
	verdicts map[string]verdict
}

type verdict struct {
	passed bool
	took   time.Duration
}

func execute(c command) ([]byte, error) { return c.process().CombinedOutput() }

func (s *session) concurrency() concurrency {
	if s.serial {
		return gentle
	}
	return quick
}

// pending returns the parts that have to run.
func (s *session) pending() []part {
	return slices.DeleteFunc(slices.Clone(s.parts), func(p part) bool { return !s.repeat && s.memory.hasPassed(p.name) })
}

// run builds and runs the pending parts, prints the verdicts, and returns the names of those that failed.
func (s *session) run() (failed []string) {
	began, pending := time.Now(), s.pending()
	s.verdicts = map[string]verdict{}
	s.build(pending)
	built := time.Since(began)

	if s.serial {
		for i := range pending {
			pending[i].lane = alone
		}
	}
	inLane := func(l lane) []part {
		return slices.DeleteFunc(slices.Clone(pending), func(p part) bool { return p.lane != l })
	}
	each(2, []lane{busy, waiting}, func(l lane) { each(2, inLane(l), s.runPart) })
	each(1, inLane(alone), s.runPart)
	each(len(pending), inLane(last), s.runPart)

	s.printf("\n")
	for _, p := range s.parts {
		switch v, ran := s.verdicts[p.name]; {
		case !ran:
			s.printf("%-14s passed earlier on this tree\n", p.name)
		case v.passed:
			s.printf("%-14s passed in %v\n", p.name, v.took)
		default:
			s.printf("%-14s FAILED after %v\n", p.name, v.took)
			failed = append(failed, p.name)
		}
	}
	s.printf("%d of %d parts passed. This took %v, of which %v were builds.\n",
		len(s.parts)-len(failed), len(s.parts), time.Since(began).Round(time.Second), built.Round(time.Second))
	return failed
}

// build only fills caches. If a build fails, so do the tests that need it, and the others still run.
func (s *session) build(parts []part) {
	if len(parts) > 0 {
		s.printf("== building, which takes minutes the first time\n")
	}
	others, own := builds(parts)
	each(2, [][]command{others, own}, func(list []command) {
		for _, c := range list {
			if out, err := s.execute(c); err != nil {
				s.printf("== %s: %v\n%s", c, err, out)
			}
		}
	})
}

// runPart runs the light steps first. Then each heavy step runs alone.
func (s *session) runPart(p part) {
	s.printf("== %s starts\n", p.name)
	began := time.Now()
	var failed atomic.Bool
	runStep := func(st step) {
		out, err := s.execute(st.command(s.concurrency()))
		if err != nil {
			failed.Store(true)
			out = fmt.Appendf(out, "%v\n", err)
		}
		s.printf("== %s\n%s", p.name, out)
	}
	each(s.concurrency().steps, slices.DeleteFunc(slices.Clone(p.steps), step.isHeavy), runStep)
	for _, st := range p.steps {
		if st.isHeavy() {
			runStep(st)
		}
	}

	v := verdict{passed: !failed.Load(), took: time.Since(began).Round(time.Second)}
	if err := s.memory.record(p.name, v.passed); err != nil {
		s.printf("== %s is not remembered: %v\n", p.name, err)
	}
	s.printf("== %s has %s\n", p.name, map[bool]string{true: "passed", false: "FAILED"}[v.passed])
	s.mu.Lock()
	defer s.mu.Unlock()
	s.verdicts[p.name] = v
}

// each calls do for each item, in their order, and for at most limit items at a time.
func each[T any](limit int, items []T, do func(T)) {
	var all sync.WaitGroup
	slots := make(chan struct{}, limit)
	for _, item := range items {
		slots <- struct{}{}
		all.Go(func() {
			do(item)
			<-slots
		})
	}
	all.Wait()
}

func (s *session) printf(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintf(s.out, format, args...)
}

func (s *session) list() error {
	table := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	for _, p := range s.parts {
		state := "to run"
		if s.memory.hasPassed(p.name) {
			state = "passed"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\n", p.name, state, p.about)
	}
	return table.Flush()
}

func (s *session) printCommands() {
	pending := s.pending()
	others, own := builds(pending)
	s.printf("# builds\n")
	for _, c := range slices.Concat(others, own) {
		s.printf("%s\n", c)
	}
	for _, p := range pending {
		s.printf("# %s\n", p.name)
		for _, st := range p.steps {
			s.printf("%s\n", st.command(s.concurrency()))
		}
	}
}
