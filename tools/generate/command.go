package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlock/dlock/cmd"
)

// synopsis returns the part of a command's reference page that comes before the examples.
func synopsis(c *cobra.Command) string {
	forms := strings.ReplaceAll(c.UseLine(), "\n  ", "\n")
	summary, _ := splitDescription(c)
	return fmt.Sprintf("# %s\n\n%s\n%s\n", c.CommandPath(), helpAsMarkdown(c.Root(), summary), textBlock(forms))
}

// splitDescription separates the first paragraph of a command's description, which opens its page, from the rest.
func splitDescription(c *cobra.Command) (summary, rest string) {
	about, _ := splitHelp(c)
	summary, rest, _ = strings.Cut(strings.TrimSpace(about), "\n\n")
	return cmp.Or(summary, c.Short+"."), rest
}

// details returns the part that follows the examples: the command's help, and the notes on its rare flags.
func details(c *cobra.Command) string {
	var parts []string
	if _, rest := splitDescription(c); rest != "" {
		parts = append(parts, "## Description\n", helpAsMarkdown(c.Root(), rest))
	}
	if flags := flagDetails(c); flags != "" {
		parts = append(parts, flags)
	}
	return strings.Join(parts, "\n")
}

// flagDetails is details without the description, for a page that links to the guides that say the same.
func flagDetails(c *cobra.Command) string {
	var parts []string
	if c.HasAvailableLocalFlags() {
		parts = append(parts, "## Flags\n", ownFlags(c))
		if c.DisableFlagParsing { // dlock flock parses its own flags, and has no global ones
			parts = append(parts, "See also the [exit codes](exit-codes.md#dlock-flock).\n")
		} else {
			parts = append(parts, "See also the [global flags](global-flags.md) and [exit codes](exit-codes.md).\n")
		}
	}
	if notes := flagNotes(c); notes != "" {
		parts = append(parts, strings.ReplaceAll(notes, "#### ", "## "))
	}
	return strings.Join(parts, "\n")
}

// splitHelp separates the description of a command from the exit codes at its end.
func splitHelp(c *cobra.Command) (about, exitCodes string) {
	about, exitCodes, _ = strings.Cut(c.Long, "Exit codes:\n")
	return about, exitCodes
}

// helpAsMarkdown keeps the columns of a help text aligned, and formats its commands and flags as code.
func helpAsMarkdown(root *cobra.Command, help string) string {
	code := codePattern(root)
	asCode := func(text string) string { return "`" + strings.Trim(text, `"`) + "`" }
	paragraphs := strings.Split(strings.TrimSpace(help), "\n\n")
	for i, p := range paragraphs {
		isList := strings.HasPrefix(p, "  - ")
		if indented.MatchString(p) && !isList {
			paragraphs[i] = textBlock(p)
		} else {
			paragraphs[i] = code.ReplaceAllStringFunc(unindent(p), asCode)
		}
	}
	return strings.Join(paragraphs, "\n\n") + "\n"
}

// codePattern matches the parts of a help text that a user would type.
func codePattern(root *cobra.Command) *regexp.Regexp {
	var names []string
	for _, c := range root.Commands() {
		names = append(names, c.Name())
	}
	const (
		quoted   = `"[^"]+"`
		flag     = `\B--?[a-zA-Z][a-z-]*`
		variable = `\$\w+|\b[A-Z]+_[A-Z_]*`
		path     = `\B/[\w/.]*\w`
	)
	command := `dlock\s(?:` + strings.Join(names, "|") + `)\b(?:\s--[a-z-]*(?: [A-Z]{2,})?)*` // dlock run --path PATH
	return regexp.MustCompile(strings.Join([]string{quoted, command, flag, variable, path}, "|"))
}

func unindent(text string) string { return indented.ReplaceAllString(text, "") }

func textBlock(text string) string { return "```text\n" + text + "\n```" }

// stopFlags do for the process of acquire --pid what they do for the command of run.
var stopFlags = []string{"grace", "kill-mode", "max-run", "stop-signal"}

// ownFlags describes a command's flags. For acquire, it only names those that work as they do for run.
func ownFlags(c *cobra.Command) string {
	if c.Name() != "acquire" {
		return flagTable(c.LocalFlags())
	}
	own, run := pflag.NewFlagSet("", pflag.ContinueOnError), commandOrRoot("run").LocalFlags()
	var same, withPID []string
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if other := run.Lookup(f.Name); other != nil && !f.Hidden && flagRow(other) == flagRow(f) {
			same = append(same, "`--"+f.Name+"`")
		} else if slices.Contains(stopFlags, f.Name) {
			withPID = append(withPID, "`--"+f.Name+"`")
		} else {
			own.AddFlag(f)
		}
	})
	return flagTable(own) + "\nThese flags work as in [`dlock run`](run.md#flags): " + strings.Join(same, ", ") + ".\n" +
		"With `--pid`, so do these, which apply to that process: " + strings.Join(withPID, ", ") + ".\n"
}

// maxUntitledFlags is the longest table that is easier to read without the titles of its groups.
const maxUntitledFlags = 10

// flagTable lists flags in the groups and the order of the help.
func flagTable(flags *pflag.FlagSet) string {
	groups, count := cmd.FlagGroups(flags.Lookup), 0
	for _, group := range groups {
		count += len(group.Flags)
	}
	var table strings.Builder
	table.WriteString("| flag | meaning |\n| --- | --- |\n")
	for _, group := range groups {
		if group.Title != cmd.MainFlagGroup && count > maxUntitledFlags {
			fmt.Fprintf(&table, "| **%s** | |\n", group.Title)
		}
		for _, f := range group.Flags {
			table.WriteString(flagRow(f))
		}
	}
	return table.String()
}

func flagRow(f *pflag.Flag) string {
	value, usage := usageWithDefault(f)
	name := "`" + strings.TrimSpace("--"+f.Name+" "+value) + "`"
	if f.Shorthand != "" {
		name = "`-" + f.Shorthand + "`, " + name
	}
	cell := strings.NewReplacer("|", `\|`, "\n", " ", "$", `\$`).Replace
	return fmt.Sprintf("| %s | %s |\n", cell(name), cell(usage))
}
