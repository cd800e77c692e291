package upgrade

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlock/dlock/cmd"
	"github.com/dlock/dlock/internal/proc"
)

// TestCommandLines runs the command lines that worked with each release. With -record, the latest release runs its own.
func TestCommandLines(t *testing.T) {
	t.Parallel()
	const functions = `exits() { want=$1 got=0; shift; "$@" || got=$?; test $got = $want; }` + "\n"
	for _, r := range releases(t) {
		program := today
		if *record && r.latest {
			program = r.program(t)
		}
		for _, line := range readLines(t, r.file("commands.txt")) {
			if !proc.Subreapers && strings.Contains(line, "wait-daemons") {
				continue // it has always needed Linux
			}
			host{t, program, "file://" + t.TempDir()}.shell(functions + line)
		}
	}
}

// TestInterface checks that today's dlock has every flag, variable, JSON field and metric that a release has had. With -record,
// the latest release adds its own.
func TestInterface(t *testing.T) {
	t.Parallel()
	has := outputs(t, today)
	root := cmd.Root()
	for _, c := range root.Commands() {
		c.InitDefaultHelpFlag()
		c.Flags().AddFlagSet(root.PersistentFlags())
		c.Flags().VisitAll(func(f *pflag.Flag) { has.addFlag(c.Name(), f.Shorthand, f.Name, f.NoOptDefVal == "") })
	}
	const path = "testdata/interface.txt"
	if *record {
		list := releases(t)
		program := list[len(list)-1].program(t)
		had := outputs(t, program)
		had.addHelp(host{t, program, "file://" + t.TempDir()})
		for _, name := range readLines(t, path) {
			had[name] = true
		}
		writeFile(t, path, strings.Join(slices.Sorted(maps.Keys(had)), "\n")+"\n")
	}
	for _, name := range readLines(t, path) {
		if !has[name] {
			t.Errorf("a release had this, and today's dlock does not: %s", name)
		}
	}
}

// names is a set of things that other programs may rely on.
type names map[string]bool

func (n names) addFlag(command, short, long string, takesValue bool) {
	if takesValue {
		long += " VALUE"
	}
	n["flag "+command+" --"+long] = true
	if short != "" {
		n["flag "+command+" --"+long+" -"+short] = true
	}
}

// addHelp adds the flags that the help of a release lists.
func (n names) addHelp(h host) {
	commands := h.want(0, cobra.ShellCompNoDescRequestCmd, "")
	commands, _, _ = strings.Cut(commands, "\n:") // a directive for the shell follows
	flag := regexp.MustCompile(`(?m)^  (?:-(\w), | {4})--([\w-]+)( \S+)?  `)
	for line := range strings.Lines(commands) {
		if command := strings.Fields(line)[0]; command != "help" {
			for _, m := range flag.FindAllStringSubmatch(h.want(0, command, "--help"), -1) {
				n.addFlag(command, m[1], m[2], m[3] != "")
			}
		}
	}
}

// outputs returns the names in all that a program prints for other programs.
func outputs(t *testing.T, program string) names {
	h, n := host{t, program, "file://" + t.TempDir()}, names{}
	h.want(0, "run", "held", "true")
	h.accepts("run", "--min-hold=1h", "tail", "true")
	h.accepts("run", "--cron=@yearly", "job", "true")
	h.want(0, "acquire", "--ttl=1h", "--slots=2", "slots")
	h.start("held", "--reason=holder").running()
	h.start("held", "--reason=waiter")
	h.awaitWaiters("held", 1)
	for document, script := range map[string]string{
		"acquire": `dlock acquire --json a`,
		"renew":   `dlock renew --json b $(dlock acquire b)`,
		"report":  `dlock run --report 1 c true; ! dlock run --report 2 c -c 'kill -9 $$'; ! dlock run --report 3 -n held true; cat 1 2 3`,
		"log":     `! dlock run --log-format json -n held true 2>&1`,
		"held":    `dlock run d printenv DLOCK_HELD`,
		"inspect": `dlock inspect --json held slots tail job`,
		"doctor":  `mkdir -m 777 open; dlock doctor --json -b "file://$PWD/open"`,
		"bench":   `dlock bench --json --duration 0.5 --clients 2 --hold 1ms`,
	} {
		for d := json.NewDecoder(strings.NewReader(h.shell(script))); d.More(); {
			var v any
			check(t, d.Decode(&v))
			n.addJSON("json "+document+" ", v)
		}
	}
	for _, name := range regexp.MustCompile(`(?m)^DLOCK_\w+`).FindAllString(h.want(0, "run", "e", "env"), -1) {
		n["variable "+name] = true
	}
	values := regexp.MustCompile(`="[^"]*"| [-+.e\d]+$`)
	for line := range strings.SplitSeq(h.want(0, "inspect", "--format=prometheus"), "\n") {
		if !strings.HasPrefix(line, "# HELP") {
			n["metric "+values.ReplaceAllString(strings.TrimPrefix(line, "# TYPE "), "")] = true
		}
	}
	return n
}

// addJSON adds the path and the type of each value in v.
func (n names) addJSON(path string, v any) {
	switch v := v.(type) {
	case map[string]any:
		for name, field := range v {
			n.addJSON(path+"."+name, field)
		}
	case []any:
		for _, item := range v {
			n.addJSON(path+"[]", item)
		}
	default:
		n[fmt.Sprintf("%s %T", path, v)] = true
	}
}
