package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/dlock/dlock/cmd"
)

const top = "../.."

func TestCheckedInFilesAreCurrent(t *testing.T) {
	all, err := files(top)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range all {
		if got, err := os.ReadFile(filepath.Join(top, name)); err != nil || string(got) != string(want) {
			t.Errorf("%s is not what the command line says now (%v); run: go generate", name, err)
		}
	}
	for path, text := range readReference(t) {
		if strings.HasPrefix(text, generatedMark) && all[path] == nil {
			t.Errorf("delete %s: its template is gone", path)
		}
	}
	for _, dir := range []string{"man", "completions"} {
		entries, err := os.ReadDir(filepath.Join(top, dir))
		if err != nil {
			t.Error(err)
		}
		for _, e := range entries {
			if name := dir + "/" + e.Name(); all[name] == nil {
				t.Errorf("delete %s: go generate does not write it now", name)
			}
		}
	}
}

// The page dlock(1) lists every variable that the help of a flag mentions.
func TestPageHasEveryVariable(t *testing.T) {
	all, err := files(top)
	if err != nil {
		t.Fatal(err)
	}
	page, n := string(all["man/dlock.1"]), 0
	look := func(f *pflag.Flag) {
		for _, name := range regexp.MustCompile(`\$(DLOCK_\w+)`).FindAllStringSubmatch(f.Usage, -1) {
			n++
			if !strings.Contains(page, "\n\\fB"+name[1]+"\\fP\n") {
				t.Errorf("no %s, which --%s names", name[1], f.Name)
			}
		}
	}
	root := cmd.Root()
	root.PersistentFlags().VisitAll(look)
	for _, c := range root.Commands() {
		c.Flags().VisitAll(look)
	}
	if n == 0 {
		t.Error("no flag names a variable")
	}
}
