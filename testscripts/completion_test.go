//go:build full

package testscripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/integration"
)

// TestShellsComplete presses the tab key in real shells.
func TestShellsComplete(t *testing.T) {
	t.Parallel()
	type setup struct{ start, load string }
	together(t, map[string]setup{
		"bash": {"bash --norc", ". /usr/share/bash-completion/bash_completion; . <(dlock completion bash)"},
		"zsh":  {"zsh -f", "autoload compinit; compinit -uD; . <(dlock completion zsh)"},
		"fish": {"fish --no-config", "set fish_autosuggestion_enabled 0; dlock completion fish | source"},
	}, func(t *testing.T, s setup) {
		dir := standIns(t)
		tmux := func(args ...string) string {
			c := exec.Command("tmux", append([]string{"-f", os.DevNull, "-S", filepath.Join(dir, "tmux")}, args...)...)
			c.Dir, c.Env = dir, append(shell(dir, dir, "").Env, integration.OwnHome(t, dir)...)
			out, err := c.CombinedOutput()
			if err != nil {
				t.Fatalf("tmux %v: %v: %s", args, err, out)
			}
			return string(out)
		}
		expect := func(want string) {
			if !backendtest.Poll(patience, func() bool { return strings.Contains(tmux("capture-pane", "-p"), want) }) {
				t.Fatalf("no %q in:\n%s", want, tmux("capture-pane", "-p"))
			}
		}
		tmux("new-session", "-d", "-x", "200", s.start)
		defer tmux("kill-server")
		tmux("send-keys", s.load+"; printf 'load%s\\n' ed", "Enter")
		expect("loaded")
		for typed, want := range map[string]string{
			"dlock run job -- sha256s":         "dlock run job -- sha256sum",
			"dlock run -w 5 job sha256s":       "dlock run -w 5 job sha256sum",
			"dlock flock -n file sha256s":      "dlock flock -n file sha256sum",
			"dlock run job -- ./send-r":        "dlock run job -- ./send-report",
			"dlock run job -- cat -n send-rep": "dlock run job -- cat -n send-report",
			"dlock run -b redl":                "dlock run -b redlock://",
		} {
			tmux("send-keys", "C-u", typed, "Tab")
			expect(want)
		}
	})
}
