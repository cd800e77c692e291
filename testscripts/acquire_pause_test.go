package testscripts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/integration"
)

func TestOnlyATypedPauseIsRefused(t *testing.T) {
	t.Parallel()
	const acquire = "dlock acquire --ttl 1ms paused" // this fails just after the test for a pause, and leaves the machine's default locks alone
	term := newTerminal(t)
	const withoutMachineFile = integration.LinkFlags + " -X github.com/dlock/dlock/engine/target.MachineFile=/nonexistent/backend"
	if err := integration.Build(filepath.Join(term.dir, "dlock"), "..", withoutMachineFile); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"crontab": "echo '0 2 * * * dlock run --backend file://" + term.dir + "/locks --namespace staging paused true'",
		"plain":   acquire + "; exit",
		"jobs":    "set -m; " + acquire + "; exit",
		"wrapper": "exec " + acquire,
	} {
		if err := os.WriteFile(filepath.Join(term.dir, name), []byte("#!/bin/sh\n"+text+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	term.typed("unset DLOCK_BACKEND; export PATH=$PWD:$PATH\n")
	term.await(prompt)
	for _, script := range []string{"./plain", "bash jobs", "./wrapper", "bash wrapper", "bash <plain"} {
		term.typed(script + "\n")
		term.await("dlock: error", prompt)
	}
	if strings.Contains(term.text(), "wouldn't affect") {
		t.Fatalf("a script was refused: %s", term.text())
	}
	for _, command := range []string{acquire, "token=$(" + acquire + ")", "true | " + acquire} {
		term.typed(command + "; echo code=$?.\n")
		term.await("wouldn't affect", "dlock acquire --backend file://", "code=64.", prompt)
	}

	term.typed("export DLOCK_BACKEND=file://$PWD/locks; dlock acquire paused; echo code=$?.\n")
	term.await("wouldn't affect", "--namespace staging", "code=64.", prompt)
	for _, flag := range []string{"--namespace staging", "--backend $DLOCK_BACKEND"} {
		term.typed("dlock acquire " + flag + " paused; echo code=$?.\n")
		term.await("code=0.", prompt)
	}
}
