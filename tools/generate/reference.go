package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"text/template"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/cmd"
	"github.com/dlock/dlock/internal/limited"
)

const referencePage = "docs/reference.md"

//go:embed reference.tmpl
var referenceTemplate string

// reference renders the reference page. The template has what the code cannot tell.
func reference() ([]byte, error) {
	t, err := template.New(referencePage).Funcs(template.FuncMap{
		"flags": flagTable, "command": commandSection, "parameters": parameters,
		"mib": func(bytes int) string { return fmt.Sprint(bytes>>20, " MiB") },
	}).Parse(referenceTemplate)
	if err != nil {
		return nil, err
	}
	var page bytes.Buffer
	err = t.Execute(&page, map[string]any{
		"Root": cmd.Root(), "MaxName": backend.MaxName, "MaxDays": backend.MaxTTL.Hours() / 24,
		"SmallFile": limited.SmallFile, "ConfigFile": limited.ConfigFile, "Record": limited.Record,
	})
	return page.Bytes(), err
}

// commandSection describes a command: its forms, flags and exit codes.
func commandSection(c *cobra.Command) string {
	section := fmt.Sprintf("### %s\n\n%s.\n\n```text\n%s\n```\n", c.CommandPath(), c.Short, strings.ReplaceAll(c.UseLine(), "\n  ", "\n"))
	if c.HasAvailableLocalFlags() {
		section += "\n" + flagTable(c.LocalFlags())
	}
	if notes := flagNotes(c); notes != "" {
		section += "\n" + notes
	}
	if _, codes, ok := strings.Cut(c.Long, "Exit codes:\n"); ok {
		section += "\n```text\nExit codes:\n" + strings.TrimRight(codes, "\n") + "\n```\n"
	}
	return section
}

func flagTable(flags *pflag.FlagSet) string {
	var table strings.Builder
	table.WriteString("| flag | meaning |\n| --- | --- |\n")
	cell := strings.NewReplacer("|", `\|`, "\n", " ", "$", `\$`).Replace
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		value, usage := usageWithDefault(f)
		name := "`" + strings.TrimSpace("--"+f.Name+" "+value) + "`"
		if f.Shorthand != "" {
			name = "`-" + f.Shorthand + "`, " + name
		}
		fmt.Fprintf(&table, "| %s | %s |\n", cell(name), cell(usage))
	})
	return table.String()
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
