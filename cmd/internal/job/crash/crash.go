// Package crash describes a run to the dlock that frees its locks after a crash. The guard starts that dlock, and gives it
// nothing but this description.
package crash

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/dlock/dlock/internal/locks"
)

// Run contains the locks of a run, and all that is needed to reach their service. It may contain secrets.
type Run struct {
	Locks  []locks.Taken
	Outage time.Duration // that the run was to survive

	URL          string // as the run has read it at its start
	URLFile      string // where newer credentials may be, or ""
	Namespace    string
	NamespaceSet bool

	Dir string // for relative paths in URL and Env
	Env []string

	JSON, Quiet, Verbose bool // how to print messages
}

// Encode returns the input of Decode. It is a query string, since JSON would change bytes that are not UTF-8, and its
// first use of a type would delay the command.
func (r Run) Encode() []byte {
	v := url.Values{
		"outage": {r.Outage.String()}, "url": {r.URL}, "url-file": {r.URLFile}, "dir": {r.Dir},
		"env":  {strings.Join(r.Env, "\x00")},
		"json": {strconv.FormatBool(r.JSON)}, "quiet": {strconv.FormatBool(r.Quiet)}, "verbose": {strconv.FormatBool(r.Verbose)},
	}
	if r.NamespaceSet {
		v.Set("namespace", r.Namespace)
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
		URL: v.Get("url"), URLFile: v.Get("url-file"), Namespace: v.Get("namespace"), NamespaceSet: v.Has("namespace"),
		Dir: v.Get("dir"), Env: strings.Split(v.Get("env"), "\x00"),
		JSON: v.Get("json") == "true", Quiet: v.Get("quiet") == "true", Verbose: v.Get("verbose") == "true",
	}
	for _, l := range v["lock"] {
		token, name, _ := strings.Cut(l, " ")
		r.Locks = append(r.Locks, locks.Taken{Name: name, Token: token})
	}
	if r.Outage, err = time.ParseDuration(v.Get("outage")); err != nil {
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
