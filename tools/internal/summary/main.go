// Command summary reads the output of one or more "go test -json". It prints what plain go test would, and ends with a
// summary that names the tests that failed or were left out. It exits with 1 if a test failed.
// Its arguments are the lock services that the run was meant to test.
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/dlock/dlock/testkit/integration"
)

const module = "github.com/dlock/dlock"

func main() {
	noSkips := flag.Bool("no-skips", false, "also fail if a test was left out")
	imitated := flag.String("imitated", "", "the services that have no real server")
	flag.Parse()
	gaps, err := integration.Gaps()
	if err != nil {
		log.Fatal(err)
	}
	if !summarize(os.Stdin, os.Stdout, scope{flag.Args(), strings.Fields(*imitated), gaps}, *noSkips) {
		os.Exit(1)
	}
}

// test identifies a test, or a whole package if Test is empty.
type test struct{ Package, Test string }

func (t test) String() string {
	return strings.TrimSpace(strings.Replace(t.Package, module, ".", 1) + " " + t.Test)
}

// event is described by "go doc test2json".
type event struct {
	test
	Action, Output, Key, Value string
}

type report struct {
	out     io.Writer
	running map[test][]string // the output so far
	ran     map[string]bool   // the packages in which a test has run
	passed  int
	failed  []test
	leftOut map[test]string // the reason
}

func summarize(in io.Reader, out io.Writer, s scope, noSkips bool) (ok bool) {
	r := report{out: out, ran: map[string]bool{}, running: map[test][]string{}, leftOut: map[test]string{}}
	for lines := bufio.NewReader(in); ; {
		line, err := lines.ReadString('\n')
		var e event
		if json.Unmarshal([]byte(line), &e) == nil {
			r.add(e)
		} else {
			fmt.Fprint(out, line)
		}
		if err != nil {
			break
		}
	}
	r.print(s)
	if noSkips && len(r.leftOut) > 0 {
		fmt.Fprintln(out, "FAIL: NO_SKIPS is set, but tests were left out")
		return false
	}
	return len(r.failed) == 0 && r.passed > 0
}

// chatter matches the lines that say nothing about a result.
var chatter = regexp.MustCompile(`^(=== |PASS\n|\? .*\[no test files\]|\s*--- SKIP)`)

func (r *report) add(e event) {
	switch {
	case chatter.MatchString(e.Output):
	case e.Package == "" && e.Action == "fail": // tools/test reports the exit code of go test
		if len(r.failed) == 0 {
			r.failed = append(r.failed, test{Package: "go test"})
		}
	case e.Test == "" && e.Action == "fail":
		r.failPackage(e.test)
	case e.Test == "":
		fmt.Fprint(r.out, e.Output)
	case e.Action == "run", e.Action == "output":
		r.running[e.test] = append(r.running[e.test], e.Output)
	case e.Action == "attr" && e.Key == integration.LeftOut:
		r.leftOut[e.test] = e.Value
	case e.Action == "pass":
		r.finish(e.test)
		r.passed++
	case e.Action == "skip":
		r.leftOut[e.test] = skipReason(r.finish(e.test))
	case e.Action == "fail":
		fmt.Fprint(r.out, r.finish(e.test))
		r.failed = append(r.failed, e.test)
	}
}

// finish returns the output of a test that has ended.
func (r *report) finish(t test) string {
	r.ran[t.Package] = true
	defer delete(r.running, t)
	return strings.Join(r.running[t], "")
}

// failPackage prints the output of the tests that never ended, which includes a panic or a timeout.
func (r *report) failPackage(p test) {
	inPackage := func(t test) bool { return t.Package == p.Package }
	for t := range r.running {
		if inPackage(t) {
			fmt.Fprint(r.out, r.finish(t))
		}
	}
	if !slices.ContainsFunc(r.failed, inPackage) {
		r.failed = append(r.failed, p)
	}
}

// logLine matches a test's message, but not the transcript that testscript prints after it.
var logLine = regexp.MustCompile(`(?m)^\s+\w+\.go:\d+: ([a-z-].*)$`)

func skipReason(output string) string {
	messages := logLine.FindAllStringSubmatch(output, -1)
	if len(messages) == 0 {
		return "not for this system"
	}
	return messages[len(messages)-1][1]
}

func (r *report) print(s scope) {
	groups := map[string][]string{}
	for t, reason := range r.leftOut {
		heading := fmt.Sprintf("Left out, entirely or in part (%s):", reason)
		groups[heading] = append(groups[heading], t.String())
	}
	for _, t := range r.failed {
		groups["Failed:"] = append(groups["Failed:"], t.String())
	}
	for _, heading := range slices.Backward(slices.Sorted(maps.Keys(groups))) { // failures come last
		slices.Sort(groups[heading])
		printList(r.out, heading, groups[heading])
	}
	s.print(r.out, r.ran)
	fmt.Fprintf(r.out, "\n%d passed, %d failed, %d skipped\n", r.passed, len(r.failed), len(r.leftOut))
}
