// Package place answers whether a crontab line uses the same locks as this process, or as another line. Service.Compare is the one
// comparison. A Check and a Shell only differ in what they make of a doubt: a check must raise no false alarm, and a command must not
// refuse a job that it would affect.
package place

import (
	"fmt"
	"path/filepath"

	"github.com/spf13/pflag"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/cmd/internal/monitor/lint"
	"github.com/dlock/dlock/engine/target"
)

// Source says what names a lock service.
type Source int

// The sources.
const (
	Defaults    Source = iota // nothing does, so the locks are the user's local files
	URL                       // --backend, or its variable
	File                      // --backend-file, or its variable
	MachineFile               // neither is set, and this machine has a backend file
)

// Choice is where the flags and variables of a command put its locks, before any file is read.
type Choice struct {
	Source Source
	Value  string // the URL, or the path of the file

	Namespace    string
	NamespaceSet bool
}

// Chooser applies the command line's rules of precedence.
type Chooser func(flags *pflag.FlagSet, v lint.Variables) Choice

// Identify fills in the Place, PerUser and PlaceVariables of a run, by which lint compares it with other lines. It opens no file.
func (c Choice) Identify(run *lint.Run, v lint.Variables) {
	written := c.Value
	switch c.Source {
	case File:
		if !filepath.IsAbs(written) || target.IsDescriptor(written) { // it depends on a cd or a redirection
			return
		}
	case MachineFile:
		written = ""
	}
	run.PerUser = c.Source != File && services.DependsOnUser(written, v)
	parts := []string{services.Place(written), c.Namespace}
	for _, name := range services.SelectingVariables(written) {
		value, _ := v(name)
		parts = append(parts, value)
	}
	run.Place = fmt.Sprintf("%q %t", parts, c.NamespaceSet)
	if c.Source == Defaults {
		return
	}

	completing := services.Variables(written)
	if backend.SchemeOf(written) == "" { // the URL is in a file
		completing = services.AllVariables()
	}
	run.PlaceVariables = map[string]string{}
	for _, name := range completing {
		if value, _ := v(name); value != "" {
			run.PlaceVariables[name] = value
		}
	}
}
