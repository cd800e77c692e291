package cmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/mistakes"
	"github.com/dlock/dlock/internal/text"
)

// runOptions are the options of dlock run.
type runOptions struct {
	jobOptions
	report  reportFlags
	oncePer oncePerFlags

	named      bool // "--" shows that name is not the command
	afterDash  bool // name follows "--", where the command is expected
	path       string
	token      tokenSource
	also       []string
	alsoShared []string
	minHold    duration

	log         *string // nil without --log
	command     []string
	shellText   string // of -c
	skippedCode count
}

func (o *runOptions) addFlags(c *cobra.Command) {
	flags := c.Flags()
	flags.SetInterspersed(false)
	o.lockFlags.addFlags(flags)
	o.report.addFlags(flags)
	o.oncePer.addFlags(c)
	o.stop.addFlags(c, "", "the command")
	o.token.addFileFlag(flags)
	flags.StringVar(&o.token.value, "token", "", "run under the lock for which dlock acquire printed `TOKEN`, without releasing it")
	flags.StringVar(&o.path, "path", "", "lock exactly this `FILE` or directory, as flock(1) does, instead of NAME")
	flags.StringArrayVar(&o.also, "also", nil, "take the exclusive lock `NAME` as well; may be repeated")
	flags.StringArrayVar(&o.alsoShared, "also-shared", nil, "take the shared lock `NAME` as well; may be repeated")
	flags.Var(&o.pool, "pool", "take one free member of `LIST`, such as gpu0,gpu1. The command finds it in $DLOCK_SLOT")
	flags.Var(&o.grace, "grace", "to stop the command, send SIGTERM, then SIGKILL after `D`"+graceLimit)
	flags.Var(&o.skippedCode, "skipped-exit-code", "with --cron or --once-per: exit with `N` if the command is skipped (default 0)")
	flags.Var(&o.minHold, "min-hold", "hold the lock for at least `D`, even if the command ends sooner; after a crash, only for the TTL")
	flags.Var(&o.maxRun, "max-run", "stop the command after `D`")
	flags.Func("log", logUsage, func(path string) error {
		o.log = &path
		return nil
	})
	flags.BoolVar(&o.reentrant, "reentrant", false, "if a parent dlock already holds this lock, reuse it")
	flags.StringVar(&o.onLost, "on-lost", "kill", "`ACTION` if the lock is lost: kill the command, or warn and let it continue (unsafe)")
	flags.StringVar(&o.background, "background", "wait", "`ACTION` for background processes left by the command: wait for them, kill or ignore them, or wait-daemons to wait for daemons too")
	completeValues(c, "on-lost", "kill", "warn")
	completeValues(c, "background", "wait", "wait-daemons", "kill", "ignore")
	hide(flags, "close", func() { flags.BoolVarP(&o.closes, "close", "o", false, "") })
	hide(flags, "command", func() { flags.StringP("command", "c", "", "") }) // with --path, no name ends the flags
}

// conflict is a flag with those that it excludes.
type conflict struct{ flag, others, why string }

var runConflicts = []conflict{
	{"token", "token-file", "both supply the token"},
	{"token", takingFlags, "dlock acquire has already taken the lock"},
	{"token-file", takingFlags, "dlock acquire has already taken the lock"},
	{"path", "backend backend-file namespace also also-shared", "the file itself is the only lock"},
	{"path", "cron once-per min-hold slots pool replace supersede sequence reentrant reason", "dlock stores nothing about such a lock"},
	{"also", singleLockFlags, "that flag is for a run with one lock"},
	{"also-shared", singleLockFlags, "that flag is for a run with one lock"},
	{"cron", "replace", "the stopped run would count"},
	{"once-per", "replace", "the stopped run would count"},
	{"reentrant", "min-hold", "the outer run decides how long the lock is held"},
}

const (
	takingFlags     = "no-wait wait max-waiters replace supersede sequence pool busy-exit-code shared exclusive e slots reason cron once-per min-hold reentrant also also-shared path"
	singleLockFlags = "replace supersede max-waiters reentrant"
)

func checkConflicts(flags flagSet, lists ...[]conflict) error {
	for _, c := range slices.Concat(lists...) {
		for other := range strings.FieldsSeq(c.others) {
			if isOn(flags, c.flag) && isOn(flags, other) {
				return conflictError(flags, c.flag, other, c.why)
			}
		}
	}
	return nil
}

// isOn reports whether the user gave a flag. --replace=false and --min-hold 0 do not count.
func isOn(flags flagSet, name string) bool {
	f := flags.Lookup(name)
	return f != nil && f.Changed && f.Value.String() != f.DefValue
}

// parse completes the options from the arguments and the environment, and checks them.
func (o *runOptions) parse(flags flagSet, args []string) error {
	if err := o.report.open(flags); err != nil {
		return err
	}
	if err := o.validate(settings{flags: flags}, args); err != nil {
		return o.withProgramHint(err)
	}
	if o.path == "" && (flags.Changed("token") || flags.Changed("token-file")) {
		if err := o.token.read(flags, o.name, false); err != nil {
			return err
		}
	}
	return checkBackgroundWorks(o.background)
}

const missingCommand = "missing command"

// withProgramHint improves the hint for "dlock run ./job", which lacks the name and not the command.
func (o *runOptions) withProgramHint(err error) error {
	mayBePath := !o.named && strings.Contains(o.name, "/")
	if err.Error() == missingCommand && mayBePath && mistakes.IsProgram(o.name) {
		return &exitError{code: exitUsage, msg: missingCommand, hint: "the lock name comes first: dlock run NAME -- " + text.ShellQuote(o.name)}
	}
	return err
}

// validate is the part of parse that dlock lint shares, so it must not touch any file that the arguments name. Lint
// also removes the values from its errors, and for that they must be quoted.
func (o *runOptions) validate(s settings, args []string) error {
	flags := s.flags
	if err := cmp.Or(o.check(flags), o.oncePer.check(flags, o.wait), s.fromVariables(jobVariables...), checkConflicts(flags, runConflicts, poolConflicts), o.checkValues(flags)); err != nil {
		return err
	}
	o.useCronDefaults(flags)
	if flags.Changed("path") {
		return o.parsePath(flags, args)
	}
	switch {
	case flags.Changed("command"):
		return &exitError{code: exitUsage, msg: "-c comes before the lock name", hint: mistakes.ShellCommandHint}
	case len(args) == 0:
		return &exitError{code: exitUsage, msg: "missing lock name and command", hint: "usage: dlock run NAME -- COMMAND"}
	}
	o.name, o.afterDash = args[0], flags.ArgsLenAtDash() == 0
	names := slices.Concat([]string{o.name}, o.also, o.alsoShared, o.pool)
	return cmp.Or(o.usePool(), checkDistinctNames(names), o.parseCommand(args[1:]))
}

func (o *runOptions) checkValues(flags flagSet) error {
	switch {
	case o.onLost != "kill" && o.onLost != "warn":
		return usageError("invalid --on-lost %q: use kill or warn", o.onLost)
	case o.oncePer.set() && (o.reentrant || o.shared || o.slots > 0):
		return usageError("%s needs its own exclusive lock, without --reentrant, --shared or --slots", o.oncePer.flag())
	case flags.Changed("skipped-exit-code") && !o.oncePer.set():
		return usageError("--skipped-exit-code needs --once-per or --cron. For a busy lock or a full queue, use --busy-exit-code")
	case time.Duration(o.minHold) > backend.MaxTTL:
		return usageError("--min-hold must be at most %s", text.Exact(backend.MaxTTL))
	}
	return cmp.Or(checkReportFlags(flags), checkBackground(o.background), checkMaxRun(flags, o.maxRun),
		o.oncePer.checkWarnAfter(flags, o.maxRun), checkExitCode("skipped-exit-code", o.skippedCode))
}

// checkDistinctNames refuses invalid names, and a run that would wait for itself.
func checkDistinctNames(names []string) error {
	for i, name := range names {
		if err := backend.CheckName(name); err != nil {
			return err
		}
		if slices.Contains(names[:i], name) {
			return usageError("the lock %q is named twice", name)
		}
	}
	return nil
}

// parsePath reads the arguments of a run with --path, which has no lock name.
func (o *runOptions) parsePath(flags flagSet, args []string) error {
	if o.path == "" {
		return usageError("--path is empty")
	}
	o.name, o.named = o.path, true
	if flags.Changed("command") {
		return o.parseCommand(append([]string{"-c", flags.Lookup("command").Value.String()}, args...))
	}
	if flags.ArgsLenAtDash() < 0 && len(args) > 1 && args[1] == "--" {
		return &exitError{code: exitUsage, msg: "--path takes the place of the lock name", hint: o.usage("-- COMMAND")}
	}
	return o.parseCommand(append([]string{"--"}, args...))
}

// usage returns a hint with the lock of this run, followed by rest.
func (o *runOptions) usage(rest string) string {
	lock := text.ShellQuote(o.name)
	if o.path != "" {
		lock = "--path " + lock
	} else if strings.HasPrefix(o.name, "-") {
		lock = "-- " + lock
	}
	return "usage: dlock run " + lock + " " + rest
}

func (o *runOptions) parseCommand(args []string) error {
	switch {
	case len(args) > 0 && args[0] == "--":
		o.named, args = true, args[1:]
	case len(args) > 0 && (args[0] == "-c" || args[0] == "--command"):
		if len(args) != 2 {
			return &exitError{
				code: exitUsage, msg: fmt.Sprintf("%s needs exactly one argument, the shell command in quotes", args[0]),
				hint: o.usage("-c 'SHELL COMMAND'"),
			}
		}
		o.afterDash = false
		o.shellText = args[1]
		args = []string{"/bin/sh", "-c", args[1]} // not $SHELL: sudo sets it to nologin for a service account
	}
	if len(args) == 0 {
		return &exitError{code: exitUsage, msg: missingCommand, hint: o.usage("-- COMMAND")}
	}
	o.command = args
	return nil
}
