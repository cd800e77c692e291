package cmd

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commonFlags chooses the flags that -h shows. A command without an entry shows all of its own.
var commonFlags = map[string]string{
	"run":     "no-wait wait cron retry-failed max-run log backend shared slots quiet",
	"acquire": "pid no-wait wait reason backend ttl shared slots token-file",
	"renew":   "json backend ttl token-file",
	"release": "force yes wait backend token-file",
	"inspect": "check owed notify notify-file lint watch json backend",
	"forget":  "older-than dry-run backend",
	"doctor":  "strict json backend outage ttl",
	"flock":   "nonblock wait conflict-exit-code command close shared unlock",
}

// rareCommands are only named by dlock -h, so that it fits on one screen.
var rareCommands = []string{"bench", "completion", "flock", "version"}

// printShortHelp prints the one screen of -h. It is an excerpt of --help, so that the two cannot disagree: the first form
// of the command, the first paragraph of its examples, and the first clause about each common flag.
func printShortHelp(out io.Writer, c *cobra.Command) {
	form, _, _ := strings.Cut(c.UseLine(), "\n")
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(out, "%s\n\nUsage: %s\n", purpose, form)
		printCommands(out, c, rareCommands)
		fmt.Fprintf(out, "Also: %s\n", strings.Join(rareCommands, ", "))
		fmt.Fprintln(out, "\nFor more, see dlock SUBCOMMAND -h, dlock --help or man dlock")
		return
	}
	fmt.Fprintf(out, "%s.\n\nUsage: %s\n", c.Short, form)
	if examples, _, _ := strings.Cut(c.Example, "\n\n"); examples != "" {
		fmt.Fprintf(out, "\nExamples:\n%s\n", examples)
	}
	if flags := briefFlags(c); len(flags) > 0 {
		fmt.Fprintf(out, "\nCommon flags:\n%s", flagList(flags))
	}
	fmt.Fprintf(out, "\nFor all flags and details, see %s --help or man %s\n", c.CommandPath(), manualPage(c))
}

// briefFlags returns copies of the common flags of c, without their details and variables.
func briefFlags(c *cobra.Command) (flags []*pflag.Flag) {
	details := regexp.MustCompile(`([.;] | \().*`)
	for _, group := range FlagGroups(c.Flag) {
		for _, f := range group.Flags {
			if isCommon(c, f.Name) {
				brief := *f
				brief.Usage = details.ReplaceAllString(f.Usage, "")
				flags = append(flags, &brief)
			}
		}
	}
	return flags
}

func isCommon(c *cobra.Command, flag string) bool {
	if chosen, ok := commonFlags[c.Name()]; ok {
		return slices.Contains(strings.Fields(chosen), flag)
	}
	return flag != "help" && c.LocalFlags().Lookup(flag) != nil
}
