//go:build !linux || portable

package proc

import (
	"encoding/binary"
	"strings"
)

// Arguments returns the command line of a process, or its short name if that is hidden.
func Arguments(pid int) []string {
	if args := procArgsOf(pid).args; len(args) > 0 {
		return args
	}
	return []string{ShortName(pid)}
}

// Executable returns the path of the program that a process runs, or "" if it is hidden.
func Executable(pid int) string { return procArgsOf(pid).path }

// Environment returns the variables that a process started with, each followed by NUL. macOS hides those of other users,
// and of most programs that Apple ships, such as /bin/sh.
func Environment(pid int) string { return procArgsOf(pid).env }

// procArgs are the arguments of a process's last execve(2).
type procArgs struct {
	path string
	args []string
	env  string
}

func procArgsOf(pid int) procArgs {
	data, _ := readProcArgs(pid)
	return parseProcArgs(data)
}

// parseProcArgs parses the format of macOS's kern.procargs2: the number of arguments, the path, NULs as padding, the
// arguments and the variables. A process can overwrite all but the number.
func parseProcArgs(data []byte) procArgs {
	const countSize = 4
	if len(data) < countSize {
		return procArgs{}
	}
	path, rest, _ := strings.Cut(string(data[countSize:]), "\x00")
	rest = strings.TrimLeft(rest, "\x00")
	var args []string
	for count := binary.NativeEndian.Uint32(data); count > 0 && rest != ""; count-- {
		var arg string
		arg, rest, _ = strings.Cut(rest, "\x00")
		args = append(args, arg)
	}
	return procArgs{path, args, rest}
}
