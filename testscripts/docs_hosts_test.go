package testscripts

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/integration/programs"
)

var (
	takesLock    = regexp.MustCompile(`dlock (run|acquire) `)
	namesService = regexp.MustCompile(`\bDLOCK_BACKEND\b| (-b|--backend) `)
	hasSchedule  = regexp.MustCompile(`dlock run .*--cron `)
	eachHost     = regexp.MustCompile(`(?i)\b(each|every) (host|replica)\b`)
	otherHosts   = regexp.MustCompile(`(?i)\b(hosts|replicas|(each|every|any|another) (host|replica))\b`)
)

// isForSeveralHosts reports whether the block takes a lock that hosts share through machineFile.
func (b codeBlock) isForSeveralHosts() bool {
	switch {
	case !takesLock.MatchString(b.text), namesService.MatchString(b.text):
		return false
	case strings.Contains(b.text, machineFile), b.language == "ini":
		return true
	case b.language == "sh": // most are typed by hand, and the user sees which lock they take
		return eachHost.MatchString(b.prose)
	case b.language == "crontab":
		return hasSchedule.MatchString(b.text) || otherHosts.MatchString(b.prose)
	}
	return otherHosts.MatchString(b.prose) && !namesService.MatchString(b.prose)
}

// recipeFaults runs the commands of a block, which must succeed. A crontab runs as an ordinary user. A recipe for
// several hosts first runs on a host without machineFile.
func recipeFaults(t *testing.T, b codeBlock) (faults []string) {
	lines := commandLines(b.language, b.text)
	if len(lines) == 0 {
		t.Fatalf("no command found in a block of %q; mark output as text:\n%s", b.language, b.text)
	}
	commands := withoutElsewhere(strings.Join(lines, "\n"))
	if b.language == "crontab" {
		if strings.Count(commands, "%") != strings.Count(commands, `\%`) {
			return []string{"cron ends a command at an unescaped %:\n" + commands}
		}
		commands = strings.ReplaceAll(commands, `\%`, "%")
	}
	h := recipeHost{dir: standInsThatRun(t, `: >>"$HOME/ran"`), underCron: b.language == "crontab"}
	const separator = "\n# commands\n" // one call of withServices gives both parts the same servers
	h.setup, commands, _ = strings.Cut(withServices(t, h.dir, b.files+b.exports()+separator+commands), separator)
	if h.underCron {
		h.giveToUser(t)
	}
	if b.isForSeveralHosts() {
		jobs := []string{commands}
		if b.language != "sh" { // each line is a job
			jobs = slices.DeleteFunc(strings.Split(commands, "\n"), func(line string) bool { return !takesLock.MatchString(line) })
		}
		faults = h.faultsWithoutMachineFile(t, jobs)
	}
	out, err := h.run("set -eu\n"+commands, "DLOCK_BACKEND="+localLocks(h.dir))
	if err != nil || strings.Contains(out, "ermission denied") { // dlock only warns about a log that it cannot open
		faults = append(faults, fmt.Sprintf("the recipe fails: %v\n%s\n%s", err, commands, out))
	}
	return faults
}

// recipeHost is a directory that stands for a host, and for the home of its user.
type recipeHost struct {
	dir       string
	setup     string // a script that precedes the commands
	underCron bool
}

// ordinaryUser runs the crontabs if root runs the tests.
const ordinaryUser = 4242

// giveToUser lets an ordinary user write to the host, except for /etc, /var/lib and /var/log.
func (h recipeHost) giveToUser(t *testing.T) {
	err := filepath.WalkDir(h.dir, func(path string, _ fs.DirEntry, err error) error {
		if err == nil && integration.IsRoot() {
			err = os.Chown(path, ordinaryUser, ordinaryUser)
		}
		return err
	})
	for _, system := range []string{"/etc", "/var/lib", "/var/log"} {
		if path := h.dir + system; err == nil && exists(path) {
			err = os.Chmod(path, 0o555)
			t.Cleanup(func() { _ = os.Chmod(path, 0o755) })
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

// run returns the output of a script. The variable names the lock service of commands that name none.
func (h recipeHost) run(script, variable string) (string, error) {
	c := shell(h.dir, h.dir, h.setup+"\n"+script)
	if h.underCron {
		path := append([]string{binDir, h.dir, "/usr/bin", "/bin"}, programs.UnpackedDirs()...)
		c.Env = []string{"PATH=" + strings.Join(path, ":"), "GORACE=" + os.Getenv("GORACE"), noNameServer}
		if integration.IsRoot() {
			c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: ordinaryUser, Gid: ordinaryUser}}
		}
	}
	c.Env = slices.DeleteFunc(c.Env, func(v string) bool { return strings.HasPrefix(v, "DLOCK_BACKEND=") })
	c.Env = append(c.Env, "HOME="+h.dir, variable)
	out, err := c.CombinedOutput()
	return string(out), err
}

// faultsWithoutMachineFile runs jobs on a rebuilt host. Each must fail and name the file, and none may take a local lock.
func (h recipeHost) faultsWithoutMachineFile(t *testing.T, jobs []string) (faults []string) {
	// The file "default" stands for dlock's last choice, whose real directory is not the test's own.
	localDir, defaultFile := filepath.Join(h.dir, "local"), filepath.Join(h.dir, "default")
	if err := os.WriteFile(defaultFile, []byte("file://"+localDir), 0o644); err != nil {
		t.Fatal(err)
	}
	if file := h.dir + machineFile; exists(file) {
		rename(t, file, file+".away")
		defer rename(t, file+".away", file)
	}
	for _, job := range jobs {
		out, err := h.run("set -e\n"+job, "DLOCK_BACKEND_FILE="+defaultFile)
		failed := err != nil && strings.Contains(out, machineFile)
		if failed {
			_, _ = h.run(job, "DLOCK_BACKEND_FILE="+defaultFile) // a user's script goes on after an error
		}
		if !failed || exists(localDir) || exists(filepath.Join(h.dir, "ran")) {
			faults = append(faults, fmt.Sprintf("a host without %[1]s must fail and run nothing; "+
				"add DLOCK_BACKEND_FILE=%[1]s or --backend-file:\n%s\n%s", machineFile, job, out))
		}
	}
	return faults
}

func rename(t *testing.T, from, to string) {
	if err := os.Rename(from, to); err != nil {
		t.Fatal(err)
	}
}

// TestUnsafeRecipesAreFound gives the rules of TestPages some recipes that they must refuse.
func TestUnsafeRecipesAreFound(t *testing.T) {
	t.Parallel()
	type recipe struct{ prose, language, text, fault string }
	const local, file = "a host without", " --backend-file " + machineFile
	together(t, map[string]recipe{
		"unit":       {"", "ini", "ExecStart=dlock run job -- work", local},
		"schedule":   {"", "crontab", "@daily dlock run --cron @daily job -- work", local},
		"crontab":    {"On both\nhosts:", "crontab", "* * * * * dlock run job -- work", local},
		"task":       {"The hosts take turns.", "yaml", "- command: dlock run job -- work", local},
		"script":     {"Each host runs:", "sh", "dlock acquire job", local},
		"later line": {"", "sh", "dlock run" + file + " job -- true\ndlock run job -- true", local},
		"goes on":    {"", "sh", "dlock acquire" + file + " job\nwork", local},
		"root's log": {"", "crontab", "* * * * * dlock run job -c 'work >>/var/log/job.log'", "the recipe fails"},
		"percent":    {"", "crontab", "* * * * * dlock run job -- work $(date +%F)", "cron ends"},
	}, func(t *testing.T, r recipe) {
		page := "# Title\n\n" + r.prose + "\n\n```" + r.language + "\n# comment\n" + r.text + "\n```\n"
		if faults := recipeFaults(t, codeBlocks(page)[0]); len(faults) != 1 || !strings.HasPrefix(faults[0], r.fault) {
			t.Errorf("the faults are %q, want %q", faults, r.fault)
		}
	})
}
