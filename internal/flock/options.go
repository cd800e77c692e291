package flock

import (
	"cmp"
	"math"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// forever is the timeout without --wait.
const forever = time.Duration(math.MaxInt64)

// commandLine is a parsed command line.
type commandLine struct {
	request       Request
	how           int // as for flock(2)
	noWait        bool
	timeout       time.Duration
	conflictCode  int
	closeFile     bool
	noFork        bool
	verbose       bool
	fcntl         bool
	start, length int64

	target     string // a path, or the descriptor as it was written
	inherited  bool   // the target is a descriptor
	descriptor int
	command    []string // may be empty for a descriptor
}

// Option is a flag of dlock flock.
type Option struct {
	Letters string   // its short forms. The help shows the first one
	Names   []string // its long forms, likewise
	Usage   string   // with the name of its value in back quotes

	yields bool // an abbreviation that also fits an older flag means that one
	turnOn func(*commandLine)
	set    func(c *commandLine, value string) (valid bool)
}

// HasValue reports whether the flag needs a value.
func (o Option) HasValue() bool { return o.set != nil }

// Options returns all flags.
func Options() []Option {
	return []Option{
		{Letters: "s", Names: []string{"shared"}, Usage: "take a shared lock",
			turnOn: func(c *commandLine) { c.how = unix.LOCK_SH }},
		{Letters: "xe", Names: []string{"exclusive"}, Usage: "take an exclusive lock (the default; also -e)",
			turnOn: func(c *commandLine) { c.how = unix.LOCK_EX }},
		{Letters: "u", Names: []string{"unlock"}, Usage: "release the lock of DESCRIPTOR",
			turnOn: func(c *commandLine) { c.how = unix.LOCK_UN }},
		{Letters: "n", Names: []string{"nonblock", "nonblocking", "nb"}, Usage: "do not wait if the lock is busy (also --nb)",
			turnOn: func(c *commandLine) { c.noWait = true }},
		{Letters: "w", Names: []string{"wait", "timeout"}, Usage: "wait at most `SECONDS`, such as 0.5 (also --timeout)",
			set: (*commandLine).setTimeout},
		{Letters: "E", Names: []string{"conflict-exit-code"}, Usage: "exit with `N` instead of 1 if the lock is busy",
			set: (*commandLine).setConflictCode},
		{Letters: "o", Names: []string{"close"}, Usage: "do not let COMMAND and its children inherit the lock",
			turnOn: func(c *commandLine) { c.closeFile = true }},
		{Letters: "F", Names: []string{"no-fork"}, Usage: "replace this process with COMMAND",
			turnOn: func(c *commandLine) { c.noFork = true }},
		{Names: []string{"fd"}, Usage: "lock the open `DESCRIPTOR` instead of PATH", yields: true,
			set: (*commandLine).setDescriptor},
		{Letters: "c", Names: []string{"command"}, Usage: "after PATH or with --fd: let $SHELL run `TEXT`", yields: true,
			set: (*commandLine).setShellCommand},
		{Names: []string{"fcntl"}, Usage: "lock with fcntl(2), which flock(2) does not see (Linux)",
			turnOn: func(c *commandLine) { c.fcntl = true }},
		{Names: []string{"start"}, Usage: "like --fcntl, from byte `N`",
			set: func(c *commandLine, v string) bool { return c.setRange(&c.start, v) }},
		{Names: []string{"length"}, Usage: "like --fcntl, for `N` bytes",
			set: func(c *commandLine, v string) bool { return c.setRange(&c.length, v) }},
		{Names: []string{"verbose"}, Usage: "say how long the wait took, or why it failed",
			turnOn: func(c *commandLine) { c.verbose = true }},
		{Letters: "h", Names: []string{"help"}, Usage: "help for flock",
			turnOn: func(c *commandLine) { c.request = Help }},
		{Letters: "V", Names: []string{"version"}, Usage: "print the version",
			turnOn: func(c *commandLine) { c.request = Version }},
	}
}

// number removes the leading blanks that the C library accepts.
func number(text string) string { return strings.TrimLeft(text, " \t\n") }

func (c *commandLine) setTimeout(text string) bool {
	seconds, err := strconv.ParseFloat(strings.Replace(number(text), ",", ".", 1), 64) // many locales have a decimal comma
	c.timeout = forever
	if seconds < forever.Seconds() {
		c.timeout = time.Duration(max(seconds, -1) * float64(time.Second))
	}
	return err == nil && !math.IsNaN(seconds)
}

func (c *commandLine) setConflictCode(text string) bool {
	code, err := strconv.Atoi(number(text))
	c.conflictCode = code
	return err == nil && code >= 0 && code <= math.MaxUint8
}

func (c *commandLine) setRange(field *int64, text string) bool {
	n, err := strconv.ParseInt(number(text), 0, 64)
	*field, c.fcntl = n, true
	return err == nil && n >= 0
}

func (c *commandLine) setDescriptor(text string) bool {
	fd, err := strconv.ParseInt(number(text), 10, 32)
	c.target, c.descriptor, c.inherited = text, int(fd), true
	return err == nil
}

func (c *commandLine) setShellCommand(text string) bool {
	c.command = []string{cmp.Or(os.Getenv("SHELL"), defaultShell), "-c", text}
	return true
}

// parse reads the arguments after the word flock.
func parse(args []string) (*commandLine, *failure) {
	c := &commandLine{how: unix.LOCK_EX, timeout: forever, conflictCode: 1}
	args, f := c.parseFlags(args)
	switch {
	case f != nil, c.request != None:
		return c, f
	case c.noFork && c.closeFile:
		return c, fail(exitUsage, "--no-fork and --close cannot be combined")
	case c.command != nil && !c.inherited:
		return c, fail(exitUsage, "write -c after the file")
	case len(args) == 0 && !c.inherited:
		return c, fail(exitUsage, "missing file, directory or descriptor")
	case c.timeout < 0:
		return c, fail(exitSystem, "--wait must not be negative")
	case c.inherited:
		return c, c.parseCommand(args)
	case len(args) == 1:
		if !c.setDescriptor(args[0]) {
			return c, fail(exitUsage, "missing command after %q", args[0])
		}
		return c, nil
	}
	c.target = args[0]
	return c, c.parseCommand(args[1:])
}

// parseCommand reads the arguments after the flags and the file.
func (c *commandLine) parseCommand(args []string) *failure {
	switch {
	case len(args) == 0:
	case c.command == nil && args[0] != "-c" && args[0] != "--command":
		c.command = args
	case c.command == nil && len(args) == 2:
		c.setShellCommand(args[1])
	default:
		return fail(exitUsage, "-c needs exactly one argument, the shell command in quotes")
	}
	return nil
}
