package testscripts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyATypedPauseIsRefused(t *testing.T) {
	t.Parallel()
	term := newTerminal(t)
	for name, text := range map[string]string{
		"crontab": "echo '0 2 * * * dlock run --backend file://" + term.dir + "/jobs paused true'",
		"plain":   "dlock acquire --token-file t paused; exit",
		"jobs":    "set -m; dlock acquire --token-file t paused; exit",
		"wrapper": "exec dlock acquire --token-file t paused",
	} {
		if err := os.WriteFile(filepath.Join(term.dir, name), []byte("#!/bin/sh\n"+text+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	term.typed("unset DLOCK_BACKEND; export PATH=$PWD:$PATH XDG_STATE_HOME=$PWD/state\n")
	term.await(prompt)
	for _, script := range []string{"./plain", "bash jobs", "./wrapper", "bash wrapper", "bash <plain"} {
		term.typed(script + "; echo code=$?.; dlock release --token-file t paused\n")
		term.await("code=0.", prompt)
	}
	if strings.Contains(term.text(), "would not pause") {
		t.Fatalf("a script was refused: %s", term.text())
	}
	for _, command := range []string{"dlock acquire paused", "token=$(dlock acquire paused)", "true | dlock acquire paused"} {
		term.typed(command + "; echo code=$?.\n")
		term.await("would not pause", "dlock acquire --backend file://", "code=64.", prompt)
	}
}
