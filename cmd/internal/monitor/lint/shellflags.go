package lint

import (
	"slices"
	"strings"
)

// shellFlags is what a shell makes of its arguments.
type shellFlags struct {
	script       string // of -c
	scriptFlag   string // the argument with the c, such as -lc, or "" if there is no script
	exitsOnError bool   // -e
}

// shellFlags reads a call such as bash -euo pipefail -c SCRIPT. For other programs, it returns the zero value.
func (c call) shellFlags() (f shellFlags) {
	if _, isShell := dialectOf(c.args[0]); !isShell {
		return f
	}
	args := c.args[1:]
	for len(args) > 0 && isShellFlag(args[0]) {
		flag := args[0]
		args = args[1:]
		if flag == "--" || flag == "-" {
			break
		}
		if strings.HasPrefix(flag, "--") {
			continue
		}
		values := min(len(args), strings.Count(strings.ToLower(flag), "o")) // each -o and -O takes the next argument
		if strings.Contains(flag, "c") {
			f.scriptFlag = flag
		}
		f.exitsOnError = f.exitsOnError || strings.Contains(flag, "e") || slices.Contains(args[:values], "errexit")
		args = args[values:]
	}
	if f.scriptFlag == "" || len(args) == 0 {
		return shellFlags{}
	}
	f.script = args[0]
	return f
}

func isShellFlag(arg string) bool { return strings.HasPrefix(arg, "-") || strings.HasPrefix(arg, "+") }

// shellText returns the script of a call such as bash -l -c SCRIPT, and whether all of it is Known.
func (c call) shellText() (string, bool) {
	f := c.shellFlags()
	return f.script, f.scriptFlag != "" && Known(f.script)
}
