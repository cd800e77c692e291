// Package cijob knows the locks that the GitHub Action holds for the CI job of this process. The action lists them in
// DLOCK_JOB_LOCKS. That proves nothing: only the lock service knows whether a token still holds its lock.
package cijob

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlock/dlock/internal/limited"
)

// Lock is an entry of DLOCK_JOB_LOCKS.
type Lock struct {
	Name      string `json:"name"`
	Pool      string `json:"pool"`      // of which Name is a member. It is Name for a lock with a sequence number, which no step may take again either
	Namespace string `json:"namespace"` // empty for the default
	Token     string `json:"token"`
	Dir       string `json:"dir"` // has the files of action/files.js

	// Keeps is set only for the dlock run --token that renews the lock for the action. When its command succeeds, that run
	// releases the lock. It still has the settings that took it, even if a step has changed a kubeconfig or a backend file.
	Keeps bool `json:"keeps"`
}

// ByToken returns the job's lock with this token.
func ByToken(token string) (Lock, bool) { return find(func(l Lock) bool { return l.Token == token }) }

// ByName returns the lock with this name that the job has taken last.
func ByName(name string) (Lock, bool) { return find(func(l Lock) bool { return l.Name == name }) }

// ByPool returns the member of this pool that the job has taken last.
func ByPool(pool string) (Lock, bool) { return find(func(l Lock) bool { return l.Pool == pool }) }

func find(fits func(Lock) bool) (Lock, bool) {
	var locks []Lock
	if list := os.Getenv("DLOCK_JOB_LOCKS"); list == "" || json.Unmarshal([]byte(list), &locks) != nil {
		return Lock{}, false
	}
	for _, l := range slices.Backward(locks) {
		if fits(l) {
			return l, true
		}
	}
	return Lock{}, false
}

// settings are all variables that began with one of the prefixes when the lock was taken.
type settings struct {
	Prefixes  []string          `json:"prefixes"`
	Variables map[string]string `json:"variables"`
}

// UseSettings gives this process the lock service and the credentials that took the lock. It changes the environment, since
// the services read it at any time. After an error, nothing has changed.
func (l Lock) UseSettings() error {
	path := filepath.Join(l.Dir, "settings.json")
	data, err := limited.ReadText(path, limited.SmallFile)
	if err != nil {
		return err
	}
	var s settings
	if json.Unmarshal(data, &s) != nil {
		return fmt.Errorf("%s is damaged", path) // the error of the parser may quote a secret
	}
	for _, variable := range os.Environ() {
		key, _, _ := strings.Cut(variable, "=")
		if slices.ContainsFunc(s.Prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) {
			_ = os.Unsetenv(key)
		}
	}
	for key, value := range s.Variables {
		_ = os.Setenv(key, value) // it was a valid variable before
	}
	return nil
}

// NoteRelease tells the action that the job itself has released the lock.
func (l Lock) NoteRelease() error { return os.WriteFile(filepath.Join(l.Dir, "released"), nil, 0o644) }
