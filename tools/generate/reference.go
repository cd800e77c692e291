package main

import (
	"embed"
	"fmt"
	"slices"
	"strings"
	"text/template"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/cmd"
	"github.com/dlock/dlock/internal/flaggroup"
	"github.com/dlock/dlock/internal/limited"
)

const referencePage = "docs/reference.md"

// topics has a template for each section of the reference. page.tmpl puts them in order.
//
//go:embed reference/*.tmpl
var topics embed.FS

// reference renders the reference page. The templates have what the code cannot tell.
func reference() ([]byte, error) {
	t, err := template.New("page.tmpl").Funcs(template.FuncMap{
		"flags": flagTable, "command": commandSection, "parameters": parameters,
		"mib": func(bytes int) string { return fmt.Sprint(bytes>>20, " MiB") },
	}).ParseFS(topics, "reference/*.tmpl")
	if err != nil {
		return nil, err
	}
	var page strings.Builder
	err = t.Execute(&page, map[string]any{
		"Root": cmd.Root(), "MaxName": backend.MaxName, "MaxDays": backend.MaxTTL.Hours() / 24,
		"SmallFile": limited.SmallFile, "ConfigFile": limited.ConfigFile, "Record": limited.Record,
	})
	return []byte(withContents(page.String())), err
}

// commandSection describes a command: its forms, its flags and the notes on them.
func commandSection(c *cobra.Command) string {
	section := fmt.Sprintf("### %s\n\n%s.\n\n```text\n%s\n```\n", c.CommandPath(), c.Short, strings.ReplaceAll(c.UseLine(), "\n  ", "\n"))
	if c.HasAvailableLocalFlags() {
		section += "\n" + flagTable(c.LocalFlags())
	}
	if notes := flagNotes(c); notes != "" {
		section += "\n" + notes
	}
	return section
}

// flagTable lists flags in the groups and the order of the help.
func flagTable(flags *pflag.FlagSet) string {
	var table strings.Builder
	table.WriteString("| flag | meaning |\n| --- | --- |\n")
	for _, group := range flaggroup.Of(flags.Lookup) {
		if group.Title != flaggroup.Main {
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

// parameters lists the parameters that a URL accepts. Each service names them when it refuses an unknown one.
func parameters(url string) (string, error) {
	_, err := services.Find(url)(url+"?unknown=1", backend.Settings{})
	_, known, ok := strings.Cut(fmt.Sprint(err), "Known options: ")
	if !ok {
		return "", fmt.Errorf("%s does not list its parameters: %w", url, err)
	}
	return "`" + strings.Join(slices.Compact(slices.Sorted(strings.FieldsSeq(known))), "`, `") + "`", nil
}
