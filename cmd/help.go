package cmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagGroups sorts the flags in help texts. Flags that are not listed come first.
var flagGroups = []struct {
	title string
	flags []string
}{
	{"Waiting", []string{"no-wait", "wait", "max-waiters", "replace", "busy-exit-code"}},
	{"Sharing", []string{"shared", "exclusive", "slots"}},
	{"Which locks", []string{"also", "also-shared", "path", "token", "token-file"}},
	{"The job", []string{"max-run", "grace", "background", "reason", "report"}},
	{"Periodic jobs", []string{"cron", "max-late", "once-per", "time-zone", "aligned", "retry-failed", "skipped-exit-code", "min-hold"}},
	{"The lease", []string{"ttl"}},
	{"Common", []string{"backend", "backend-file", "quiet", "verbose", "help", "version"}},
	{"Advanced", []string{"on-lost", "reentrant", "report-fd", "namespace", "log-format"}},
}

// helpWidth is the width of a terminal, in columns.
const helpWidth = 80

// printHelp prints examples, usage, description, flags and exit codes.
func printHelp(c *cobra.Command, _ []string) {
	out := c.OutOrStdout()
	about, exitCodes, _ := strings.Cut(c.Long, "Exit codes:\n")
	if c.Example != "" {
		fmt.Fprintf(out, "Examples:\n%s\n\n", c.Example)
	}
	fmt.Fprintf(out, "Usage:\n  %s\n\n%s\n", c.UseLine(), strings.TrimSpace(about))
	if c.HasAvailableSubCommands() {
		fmt.Fprint(out, "\nCommands:\n")
		for _, sub := range c.Commands() {
			if sub.IsAvailableCommand() {
				fmt.Fprintf(out, "  %-10s  %s\n", sub.Name(), sub.Short)
			}
		}
	}
	printFlags(out, c)
	if exitCodes != "" {
		fmt.Fprintf(out, "\nExit codes:\n%s\n", exitCodes)
	}
}

func printFlags(out io.Writer, c *cobra.Command) {
	var listed []string
	for _, g := range flagGroups {
		listed = append(listed, g.flags...)
	}
	other := pflag.NewFlagSet("", pflag.ContinueOnError)
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if !slices.Contains(listed, f.Name) {
			other.AddFlag(f)
		}
	})
	printGroup(out, "Flags", other)
	for _, g := range flagGroups {
		group := pflag.NewFlagSet("", pflag.ContinueOnError)
		group.SortFlags = false
		for _, name := range g.flags {
			if f := c.Flag(name); f != nil {
				group.AddFlag(f)
			}
		}
		printGroup(out, g.title, group)
	}
}

func printGroup(out io.Writer, title string, flags *pflag.FlagSet) {
	if flags.HasAvailableFlags() {
		fmt.Fprintf(out, "\n%s:\n%s", title, flags.FlagUsagesWrapped(helpWidth))
	}
}

// newHelpCmd is cobra's help command, but an unknown subcommand is an error.
func newHelpCmd() *cobra.Command {
	return &cobra.Command{
		Use:               "help [command]",
		Short:             "Help about any command",
		Args:              usage(cobra.MaximumNArgs(1)),
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil }, // ignore faulty variables
		RunE: func(c *cobra.Command, args []string) error {
			about, rest, err := c.Root().Find(args)
			if err != nil || len(rest) > 0 {
				return usageError("unknown command %q; use one of: %s", args[0], strings.Join(namesOf(c.Root()), " "))
			}
			about.InitDefaultHelpFlag()
			return about.Help()
		},
		ValidArgsFunction: func(c *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return namesOf(c.Root()), cobra.ShellCompDirectiveNoFileComp
		},
	}
}

// namesOf lists the subcommands of c.
func namesOf(c *cobra.Command) (names []string) {
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			names = append(names, sub.Name())
		}
	}
	return names
}
