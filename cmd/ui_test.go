package cmd

import (
	"bytes"
	"io"
	"testing"

	"github.com/spf13/pflag"
)

func TestMessagesAreOneLine(t *testing.T) {
	var out bytes.Buffer
	u := &ui{out: &out}
	u.fail("a\nb", "bad\x1b[0m", "do\nthis")
	u.warn("j", "%s", "x\ny")
	u.flush()
	if got, want := out.String(), "dlock: error: a\\nb: bad\\x1b[0m\ndlock: hint: do\\nthis\ndlock: warning: j: x\\ny\n"; got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	out.Reset()
	u.quiet, u.verbose = true, true
	u.warn("j", "w")
	u.advise("j", "a")
	u.note("j", "n")
	u.detail("j", "d")
	u.hint("h")
	u.fail("j", "f", "h")
	u.flush()
	if got, want := out.String(), "dlock: warning: j: w\ndlock: error: j: f\n"; got != want {
		t.Errorf("quiet: got %q, want %q", got, want)
	}
}

// TestSilenceWithoutATerminal: cron mails every byte of a job that went well.
func TestSilenceWithoutATerminal(t *testing.T) {
	for _, c := range []struct {
		ui   *ui
		want string
	}{
		{&ui{}, "dlock: warning: j: failure\n"},
		{&ui{terminal: true}, "dlock: warning: j: failure\ndlock: warning: j: risk\ndlock: j: progress\ndlock: hint: next\n"},
		{&ui{verbose: true}, "dlock: warning: j: failure\ndlock: warning: j: risk\ndlock: j: progress\ndlock: hint: next\ndlock: j: detail\n"},
	} {
		var out bytes.Buffer
		c.ui.out = &out
		c.ui.warn("j", "failure")
		c.ui.advise("j", "risk")
		c.ui.note("j", "progress")
		c.ui.hint("next")
		c.ui.detail("j", "detail")
		c.ui.flush()
		if got := out.String(); got != c.want {
			t.Errorf("terminal %v, verbose %v: got %q, want %q", c.ui.terminal, c.ui.verbose, got, c.want)
		}
	}
}

// TestStderrThatNobodyReads: a blocked stderr must not delay dlock.
func TestStderrThatNobodyReads(t *testing.T) {
	r, w := io.Pipe()
	defer r.Close()
	u := &ui{out: w}
	for range 2 * queueLength {
		u.warn("j", "nobody reads this")
	}
	u.flush()
}

// TestRepeatedFlags: the command in a hint can be pasted, and contains no password.
func TestRepeatedFlags(t *testing.T) {
	for want, args := range map[string][]string{
		"": nil,
		" --backend redis://h --namespace 'my team'": {"--namespace", "my team", "-b", "redis://h"},
		" --backend-file '/etc/my locks'":            {"--backend-file", "/etc/my locks"},
		" --backend URL":                             {"-b", "redis://:s3cret@h"},
		" --backend URL --namespace ''":              {"-b", "redis://h/?sentinel-password=x", "--namespace="},
	} {
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		new(settings).addFlags(flags)
		if err := flags.Parse(args); err != nil {
			t.Fatal(err)
		}
		if got := repeatedFlags(flags); got != want {
			t.Errorf("%q: %q, want %q", args, got, want)
		}
	}
}

// A warning about the command line starts the goroutine that prints before dlock run handles signals.
func TestLaterMessagesWaitForTheSignalHandlers(t *testing.T) {
	var out bytes.Buffer
	u := &ui{out: &out}
	u.warn("", "early")
	u.printAfter(func() { out.WriteString("ready\n") })
	u.warn("", "late")
	u.flush()
	if got, want := out.String(), "dlock: warning: early\nready\ndlock: warning: late\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
