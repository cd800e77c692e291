package lint

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlock/dlock/internal/proc"
)

// supercronicFiles are the crontabs of a supercronic that has started this process. Cron's rules don't apply to them.
type supercronicFiles []string

func findSupercronicFiles() (files supercronicFiles) {
	for _, pid := range proc.Ancestors(os.Getpid()) {
		args := proc.Arguments(pid)
		if len(args) == 0 || !strings.HasPrefix(filepath.Base(args[0]), "supercronic") { // its downloads end in -linux-amd64
			continue
		}
		for _, arg := range args[1:] { // its jobs start in its own directory, so a relative path works too
			if info, err := os.Stat(arg); err == nil && info.Mode().IsRegular() {
				files = append(files, arg)
			}
		}
	}
	return files
}

func (files supercronicFiles) includeFile(path string) bool {
	return slices.ContainsFunc(files, func(file string) bool {
		ours, _ := os.Stat(file) // SameFile accepts nil
		other, _ := os.Stat(path)
		return os.SameFile(ours, other)
	})
}

// includeText recognizes a personal crontab such as Alpine's /etc/crontabs/root, since crontab -l doesn't give its path.
func (files supercronicFiles) includeText(personal Table) bool {
	return slices.ContainsFunc(files, func(file string) bool {
		t, err := readFile(file)
		return err == nil && t.equals(personal)
	})
}
