package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/internal/integration"
)

// partsOf returns a part for each name, with one package of that name.
func partsOf(l lane, names ...string) (parts []part) {
	for _, name := range names {
		parts = append(parts, part{name: name, lane: l, steps: []step{{selections: []selection{{path: name}}}}})
	}
	return parts
}

// runWith runs a session in which a function stands for go test. All builds fail.
func runWith(s *session, goTest func(path string) error) (failed []string, out string) {
	var text strings.Builder
	s.out = &text
	s.execute = func(c command) ([]byte, error) {
		if !slices.Contains(c, "test") {
			return nil, errors.New("no compiler")
		}
		return []byte("output of " + c[len(c)-1] + "\n"), goTest(c[len(c)-1])
	}
	failed = s.run()
	return failed, text.String()
}

func TestFailureStopsNoOtherPart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed, out := runWith(&session{parts: partsOf(busy, "a", "b", "c")}, func(path string) error {
			return map[string]error{"a": errors.New("exit status 1")}[path]
		})
		if !slices.Equal(failed, []string{"a"}) {
			t.Errorf("failed: %v", failed)
		}
		for _, want := range []string{"no compiler", "output of a", "a FAILED after 0s b passed in 0s c passed in 0s 2 of 3 parts passed"} {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
				t.Errorf("no %q in\n%s", want, out)
			}
		}
	})
}

func TestSerialPartsDoNotOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		runWith(&session{parts: partsOf(busy, "a", "b", "c"), serial: true}, func(string) error {
			time.Sleep(time.Minute)
			return nil
		})
		if took := time.Since(began); took != 3*time.Minute {
			t.Errorf("three parts of a minute each took %v", took)
		}
	})
}

func TestSerialStepsAndPackagesDoNotOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		steps := []step{{selections: []selection{{path: "a"}, {path: "b"}}}, {selections: []selection{{path: "c"}}}}
		s := &session{parts: []part{{name: "part", steps: steps}}, serial: true, out: io.Discard}
		s.execute = func(c command) ([]byte, error) {
			if slices.Contains(c, "test") {
				if !slices.Contains(c, "-p=1") {
					t.Errorf("several packages may run at once: %s", c)
				}
				time.Sleep(time.Minute)
			}
			return nil, nil
		}
		began := time.Now()
		s.run()
		if took := time.Since(began); took != 2*time.Minute {
			t.Errorf("two steps of a minute each took %v", took)
		}
	})
}

func TestLanes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parts := slices.Concat(partsOf(busy, "b1", "b2", "b3"), partsOf(waiting, "w"), partsOf(alone, "a"), partsOf(last, "l1", "l2", "l3"))
		var mu sync.Mutex
		began, minutes := time.Now(), map[string]int{}
		runWith(&session{parts: parts}, func(path string) error {
			mu.Lock()
			minutes[path] = int(time.Since(began).Minutes())
			mu.Unlock()
			time.Sleep(time.Minute)
			return nil
		})
		for name, want := range map[string]int{"b1": 0, "b2": 0, "w": 0, "b3": 1, "a": 2, "l1": 3, "l2": 3, "l3": 3} {
			if got, ran := minutes[name]; !ran || got != want {
				t.Errorf("%s did not start in minute %d: %v", name, want, minutes)
			}
		}
	})
}

func TestPassesAreRememberedForTheTree(t *testing.T) {
	integration.Needs(t, "git")
	root := t.TempDir()
	runIn(t, root, "git", "init", "--quiet")
	writeFiles(t, root, map[string]string{".gitignore": "/.bin/\n", "code": "1"})
	write := func(name, text string) { writeFiles(t, root, map[string]string{name: text}) }
	wantRun := func(when, want string, repeat bool, goTest func(path string) error) {
		t.Helper()
		var ran []string
		runWith(&session{parts: partsOf(alone, "a", "b"), memory: newMemory(root), repeat: repeat}, func(path string) error {
			ran = append(ran, path)
			return goTest(path)
		})
		if got := strings.Join(ran, " "); got != want {
			t.Errorf("%s: %q ran, want %q", when, got, want)
		}
	}
	pass := func(string) error { return nil }
	failB := func(path string) error { return map[string]error{"b": errors.New("failed")}[path] }

	wantRun("at first", "a b", false, failB)
	wantRun("after a failure", "b", false, pass)
	runIn(t, root, "git", "add", ".")
	write(".bin/other", "ignored")
	wantRun("with the same content", "", false, pass)
	wantRun("on request", "a b", true, failB)
	wantRun("after a later failure", "b", false, pass)
	write("code", "2")
	wantRun("after a change", "a b", false, pass)
	write("new", "")
	wantRun("with a new file", "a b", false, pass)
	if err := os.Remove(filepath.Join(root, "code")); err != nil {
		t.Fatal(err)
	}
	wantRun("without a file", "a b", false, func(string) error { write("new", "edited meanwhile"); return nil })
	write("new", "")
	wantRun("after a change during the run", "a b", false, pass)
}
