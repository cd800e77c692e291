package main

import (
	"bytes"
	"embed"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	"github.com/dlock/dlock/cmd"
)

// sections contains additional sections of some pages, in Markdown: NAME.md. NAME.flags.md explains rare flags, for the
// manual page and the reference.
//
//go:embed *.md
var sections embed.FS

// pageName returns dlock-run for the command dlock run.
func pageName(c *cobra.Command) string { return strings.ReplaceAll(c.CommandPath(), " ", "-") }

// page renders the manual page of a command. It changes the texts of c into the Markdown that cobra expects.
func page(c *cobra.Command) ([]byte, error) {
	name := pageName(c)
	about, exitCodes := splitHelp(c)
	c.Long = verbatim(about)
	if notes := flagNotes(c); notes != "" {
		c.Long += "\n# NOTES ON FLAGS\n\n" + notes
	}
	if c.HasAvailableSubCommands() {
		c.Long += "\n# COMMANDS\n\n" + commandList(c)
	}
	if exitCodes != "" {
		c.Long += "\n# EXIT STATUS\n\n" + verbatim(exitCodes) + "\n"
	}
	if more, err := sections.ReadFile(name + ".md"); err == nil {
		c.Long += "\n" + string(more)
	}
	c.Use = strings.ReplaceAll(c.Use, "\n  ", "**\n\n**") // a paragraph for each form
	c.DisableAutoGenTag = true
	c.LocalFlags().VisitAll(describeValue)
	c.InheritedFlags().VisitAll(describeValue)
	c.InheritedFlags().VisitAll(func(f *pflag.Flag) { f.Hidden = cmd.Refuses(c, f.Name) })
	defer c.InheritedFlags().VisitAll(func(f *pflag.Flag) { f.Hidden = false }) // all commands share them
	var b bytes.Buffer
	err := doc.GenMan(c, &doc.GenManHeader{Date: &time.Time{}, Source: "dlock", Manual: "dlock manual"}, &b)
	page := strings.NewReplacer(`"Jan 0001"`, `""`, "…", "...", "[=false]", "").Replace(b.String())
	return option.ReplaceAll([]byte(sortSections(page)+manual), []byte(".TP\n$1\n")), err
}

// firstSections are those that most readers look for. cobra would put options and examples after all others.
var firstSections = []string{"NAME", "SYNOPSIS", "DESCRIPTION", "COMMANDS", "EXAMPLE", "OPTIONS", "OPTIONS INHERITED FROM PARENT COMMANDS"}

// sortSections moves firstSections to the top of a page. The others keep their order.
func sortSections(page string) string {
	const heading = "\n.SH "
	rank := func(section string) int {
		title, _, _ := strings.Cut(section, "\n")
		if i := slices.Index(firstSections, title); i >= 0 {
			return i
		}
		return len(firstSections)
	}
	parts := strings.Split(page, heading)
	slices.SortStableFunc(parts[1:], func(a, b string) int { return rank(a) - rank(b) })
	return strings.Join(parts, heading)
}

// flagNotes returns the paragraphs on the rare flags of c, which its help leaves out.
func flagNotes(c *cobra.Command) string {
	notes, _ := sections.ReadFile(pageName(c) + ".flags.md") // most commands have none
	return string(notes)
}

// commandList says what each subcommand does.
func commandList(c *cobra.Command) string {
	var list strings.Builder
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			fmt.Fprintf(&list, "**%s**(1)\n: %s.\n\n", pageName(sub), sub.Short)
		}
	}
	return list.String()
}

// manual ends the section SEE ALSO of each page.
const manual = `
.PP
The manual has recipes, and a page for each lock service. It begins at \fI/usr/share/doc/dlock/README.md\fP,
or at README.md in the source.
`

// option matches a flag and its description, which cobra separates by a tab.
var option = regexp.MustCompile(`(?m)(?:^\.PP\n)?^(\\fB-.*)\n\t`)

// indented matches lines that are already formatted, such as examples.
var indented = regexp.MustCompile(`(?m)^  `)

// verbatim turns indented lines into code blocks.
func verbatim(text string) string { return indented.ReplaceAllString(text, "    ") }

// describeValue makes cobra print --ttl=D instead of --ttl=30s, and the default in the description.
func describeValue(f *pflag.Flag) {
	value, usage := usageWithDefault(f)
	if _, done := f.Value.(plain); done || value == "" { // a flag of several pages, or a switch
		return
	}
	f.Usage, f.DefValue, f.Value = usage, value, plain{f.Value}
}

// usageWithDefault returns the name of a flag's value, and its description with the default.
func usageWithDefault(f *pflag.Flag) (value, usage string) {
	value, usage = pflag.UnquoteUsage(f)
	switch f.DefValue {
	case "", "0", "[]", "false":
		return value, usage
	}
	return value, usage + " (default " + strings.Trim(f.DefValue, "[]") + ")"
}

// plain is a flag value that cobra prints without quotes.
type plain struct{ pflag.Value }

// Type is not "string", for which cobra adds quotes.
func (plain) Type() string { return "" }
