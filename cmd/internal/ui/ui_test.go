package ui

import (
	"bytes"
	"io"
	"testing"
	"time"
)

func TestMessagesAreOneLine(t *testing.T) {
	var out bytes.Buffer
	u := &Printer{Out: &out}
	u.Fail("a\nb", "bad\x1b[0m", "do\nthis")
	u.Warn("j", "%s", "x\ny")
	u.Flush()
	if got, want := out.String(), "dlock: error: a\\nb: bad\\x1b[0m\ndlock: hint: do\\nthis\ndlock: warning: j: x\\ny\n"; got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	out.Reset()
	u.Quiet, u.Verbose = true, true
	u.Warn("j", "w")
	u.Advise("j", "a")
	u.Note("j", "n")
	u.Detail("j", "d")
	u.Hint("h")
	u.Fail("j", "f", "h")
	u.Flush()
	if got, want := out.String(), "dlock: warning: j: w\ndlock: error: j: f\n"; got != want {
		t.Errorf("quiet: got %q, want %q", got, want)
	}
}

// TestSilenceWithoutATerminal: cron mails every byte of a job that went well.
func TestSilenceWithoutATerminal(t *testing.T) {
	for _, c := range []struct {
		ui   *Printer
		want string
	}{
		{&Printer{}, "dlock: warning: j: failure\n"},
		{&Printer{Terminal: true}, "dlock: warning: j: failure\ndlock: warning: j: risk\ndlock: j: progress\ndlock: hint: next\n"},
		{&Printer{Verbose: true}, "dlock: warning: j: failure\ndlock: warning: j: risk\ndlock: j: progress\ndlock: hint: next\ndlock: j: detail\n"},
	} {
		var out bytes.Buffer
		c.ui.Out = &out
		c.ui.Warn("j", "failure")
		c.ui.Advise("j", "risk")
		c.ui.Note("j", "progress")
		c.ui.Hint("next")
		c.ui.Detail("j", "detail")
		c.ui.Flush()
		if got := out.String(); got != c.want {
			t.Errorf("terminal %v, verbose %v: got %q, want %q", c.ui.Terminal, c.ui.Verbose, got, c.want)
		}
	}
}

// TestStderrThatNobodyReads: a blocked stderr must not delay dlock.
func TestStderrThatNobodyReads(t *testing.T) {
	r, w := io.Pipe()
	defer r.Close()
	u := &Printer{Out: w}
	for range 2 * queueLength {
		u.Warn("j", "nobody reads this")
	}
	u.Flush()
}

// A warning about the command line starts the goroutine that prints before dlock run handles signals.
func TestLaterMessagesWaitForTheSignalHandlers(t *testing.T) {
	var out bytes.Buffer
	u := &Printer{Out: &out}
	u.Warn("", "early")
	u.PrintAfter(func() { out.WriteString("ready\n") })
	u.Warn("", "late")
	u.Flush()
	if got, want := out.String(), "dlock: warning: early\nready\ndlock: warning: late\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWhoReadsThatAWaitGoesOn(t *testing.T) {
	for u, want := range map[*Printer]time.Duration{
		{}:                              0,
		{Verbose: true}:                 time.Minute,
		{CI: true}:                      time.Minute,
		{CI: true, Quiet: true}:         0,
		{Verbose: true, Terminal: true}: 10 * time.Second,
	} {
		if got := u.FirstReport(); got != want {
			t.Errorf("%+v: the first report comes after %v, want %v", u, got, want)
		}
	}
}
