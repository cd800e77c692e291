// Command generate writes the completion scripts, the manual pages, the reference and a chart. They are checked in, and a
// test compares them with the command line.
package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"

	"github.com/dlock/dlock/cmd"
)

// completions are the files of the shells.
var completions = map[string]string{
	"bash":       "completions/dlock.bash",
	"zsh":        "completions/dlock.zsh",
	"fish":       "completions/dlock.fish",
	"powershell": "completions/dlock.ps1",
}

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "generate:", err)
		os.Exit(1)
	}
}

func run() error {
	all, err := files(".")
	if err != nil {
		return err
	}
	for name, text := range all {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(name, text, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// files returns what is generated, by its path in the tree at top.
func files(top string) (map[string][]byte, error) {
	all, err := referencePages()
	if err != nil {
		return nil, err
	}
	measurements, err := os.ReadFile(filepath.Join(top, "docs/measurements.md"))
	if err != nil {
		return nil, err
	}
	if all["docs/images/speed.svg"], err = speedChart(string(measurements)); err != nil {
		return nil, err
	}
	for shell, name := range completions {
		var out, complaints bytes.Buffer
		if code := cmd.Main([]string{"completion", shell}, nil, &out, &complaints); code != 0 {
			return nil, fmt.Errorf("dlock completion %s: exit code %d: %s", shell, code, &complaints)
		}
		all[name] = out.Bytes()
	}
	root := cmd.Root()
	for _, c := range append(root.Commands(), root) {
		if !c.IsAvailableCommand() && c != root {
			continue
		}
		text, err := page(c)
		if err != nil {
			return nil, err
		}
		all["man/"+pageName(c)+".1"] = text
	}
	return all, nil
}
