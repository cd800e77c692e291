// Package crash describes a run to the dlock that frees its locks after a crash. The guard starts that dlock, and gives it
// nothing but this description.
package crash

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/engine"
	"github.com/dlock/dlock/engine/target"
)

// Run contains the locks of a run, and all that is needed to reach their service. It may contain secrets.
type Run struct {
	Locks  []engine.Taken
	Target target.Target

	Dir string // for relative paths in Target and Env
	Env []string

	JSON, Quiet, Verbose bool // how to print messages
}

// Encode returns the input of Decode. It is a query string, since JSON would change bytes that are not UTF-8, and its
// first use of a type would delay the command.
func (r Run) Encode() []byte {
	service, _ := r.Target.MarshalText() // it never fails
	v := url.Values{
		"target": {string(service)}, "dir": {r.Dir},
		"env":  {strings.Join(r.Env, "\x00")},
		"json": {strconv.FormatBool(r.JSON)}, "quiet": {strconv.FormatBool(r.Quiet)}, "verbose": {strconv.FormatBool(r.Verbose)},
	}
	for _, l := range r.Locks {
		v.Add("lock", l.Token+" "+l.Name)
	}
	return []byte(v.Encode() + "\n")
}

// errInput contains nothing of the input, which may have a password.
var errInput = errors.New("the input does not describe a run")

// Decode reads what Encode has written. It refuses a part of it, in which a token could be cut short.
func Decode(in io.Reader) (Run, error) {
	text, err := io.ReadAll(in)
	if err != nil {
		return Run{}, fmt.Errorf("cannot read the description of the run: %w", err)
	}
	query, complete := strings.CutSuffix(string(text), "\n")
	v, err := url.ParseQuery(query)
	if err != nil || !complete || !v.Has("lock") {
		return Run{}, errInput
	}
	r := Run{
		Dir: v.Get("dir"), Env: strings.Split(v.Get("env"), "\x00"),
		JSON: v.Get("json") == "true", Quiet: v.Get("quiet") == "true", Verbose: v.Get("verbose") == "true",
	}
	for _, l := range v["lock"] {
		token, name, _ := strings.Cut(l, " ")
		r.Locks = append(r.Locks, engine.Taken{Name: name, Token: token})
	}
	if r.Target.UnmarshalText([]byte(v.Get("target"))) != nil {
		return Run{}, errInput
	}
	return r, nil
}

// Enter gives this process the environment and the directory of the run. The job may have removed that directory.
func (r Run) Enter() {
	for _, variable := range r.Env {
		name, value, _ := strings.Cut(variable, "=")
		_ = os.Setenv(name, value) // no program can read a variable with an invalid name
	}
	_ = os.Chdir(r.Dir)
}

// Free frees the locks, and returns an error or nil for each. If the service refuses the credentials, Free takes new ones
// from the backend file. It prints nothing, since the run has printed all warnings about its settings.
func (r Run) Free() []error {
	pinned := r.Target
	pinned.File = "" // the file may name another service by now
	service, err := pinned.Open(services.Find, target.Silent())
	if err != nil {
		return slices.Repeat([]error{err}, len(r.Locks))
	}
	errs := r.freeThrough(service)
	if r.Target.File == "" || !errors.Is(errors.Join(errs...), backend.ErrDenied) {
		return errs
	}
	newer, err := r.Target.Reread()
	if err != nil {
		return errs
	}
	if again, err := newer.Open(services.Find, target.Silent()); err == nil && again.Limits().Address == service.Limits().Address {
		return r.freeThrough(again)
	}
	return errs
}

func (r Run) freeThrough(service *engine.Service) []error {
	defer service.Close()
	return service.FreeCrashed(context.Background(), r.Locks)
}
