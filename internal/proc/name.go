package proc

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// A process can replace its command line with a title, such as "npm run sync --token SECRET", and its short name with the
// title's beginning. Nothing in the text tells a title from a command line, so only the names of files may leave this host.

// Title returns what a process calls itself, without its arguments. It may contain a secret, so only a terminal may show it.
func Title(pid int) string {
	title, _, _ := strings.Cut(Program(Arguments(pid)), ": ") // "postgres: user database host"
	return title
}

// fileTimeout is how long a search waits for the files of a process, which may be on a server that hangs.
const fileTimeout = time.Second

// Name returns the program and script of a process as its command line has them, but only as far as such files exist. Otherwise
// it returns ExecutableName.
func Name(pid int) string {
	return cmp.Or(searchFiles(func() string { return existingProgram(pid) }), ExecutableName(pid))
}

// ProgramCalled returns the name of the executable file that a Title begins with, or "" if this process finds no such file. It
// names a process whose executable is hidden, and that may have ended.
func ProgramCalled(title string) string {
	firstWord, _, _ := strings.Cut(title, " ")
	return searchFiles(func() string {
		for _, program := range []string{title, firstWord} { // a path may contain blanks
			if isProgram(os.Getpid(), program) {
				return path.Base(program)
			}
		}
		return ""
	})
}

// hangingSearches counts the searches that have outlasted fileTimeout and still go on.
var hangingSearches atomic.Int32

// searchFiles returns the result of search, or "" after fileTimeout. While one search hangs it starts no other, so a list of
// processes only waits once.
func searchFiles(search func() string) string {
	if hangingSearches.Load() > 0 {
		return ""
	}
	found := make(chan string, 1)
	go func() { found <- search() }()
	select {
	case name := <-found:
		return name
	case <-time.After(fileTimeout):
		hangingSearches.Add(1)
		go func() {
			<-found
			hangingSearches.Add(-1)
		}()
		return ""
	}
}

func existingProgram(pid int) string {
	program, script := programAndScript(Arguments(pid))
	if !isProgram(pid, program) {
		if own := ExecutableName(os.Getpid()); path.Base(program) == own {
			return own // another user's dlock must be recognized, even if its directory is hidden
		}
		return ""
	}
	if script == "-c" || isScript(pid, script) {
		return program + " " + script
	}
	return program
}

// isProgram reports whether a word names an executable file.
func isProgram(pid int, word string) bool {
	isExecutable := func(name string) bool { return modeOf(pid, name)&0o111 != 0 }
	if strings.Contains(word, "/") {
		return isExecutable(word)
	}
	return slices.ContainsFunc(filepath.SplitList(os.Getenv("PATH")), func(dir string) bool { return isExecutable(dir + "/" + word) })
}

// isScript reports whether a word names a file. If a shell has changed its directory, it still has its script open.
func isScript(pid int, word string) bool {
	if word == "" {
		return false
	}
	end := "/" + strings.TrimLeft(word, "./")
	return modeOf(pid, word) != 0 || slices.ContainsFunc(openFiles(pid), func(open string) bool { return strings.HasSuffix(open, end) })
}

// modeOf returns the permissions of the regular file that a process would find under a name, or 0.
func modeOf(pid int, name string) os.FileMode {
	if !path.IsAbs(name) {
		name = workingDirectory(pid) + "/" + name // path.Join would accept "SECRET/../job.sh"
	}
	if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() {
		return info.Mode()
	}
	return 0
}
