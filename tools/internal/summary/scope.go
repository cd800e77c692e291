package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/dlock/dlock/testkit/integration"
)

// scope is what a run was meant to test, and what it had to go without.
type scope struct {
	services, imitated []string
	gaps               []integration.Gap
}

// print names the services that were tested, and says why the others weren't. ran has the packages whose tests have run.
func (s scope) print(out io.Writer, ran map[string]bool) {
	var tested, untested, helpers []string
	for _, service := range s.services {
		gap := slices.IndexFunc(s.gaps, func(g integration.Gap) bool { return slices.Contains(g.Services, service) })
		switch {
		case gap >= 0:
			untested = append(untested, service+": "+s.gaps[gap].Reason)
		case !ran[module+"/backend/"+service]:
			untested = append(untested, service+": its tests didn't run")
		case slices.Contains(s.imitated, service):
			tested = append(tested, service+" (imitated)")
		default:
			tested = append(tested, service)
		}
	}
	for _, gap := range s.gaps {
		if len(gap.Services) == 0 {
			helpers = append(helpers, gap.Programs[0]+": "+gap.Reason)
		}
	}
	printList(out, "Missing helper programs:", helpers)
	printList(out, "Services not tested:", untested)
	fmt.Fprintf(out, "\nServices tested: %s\n", cmp.Or(strings.Join(tested, ", "), "none"))
}

func printList(out io.Writer, heading string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(out, "\n%s\n  %s\n", heading, strings.Join(lines, "\n  "))
	}
}
