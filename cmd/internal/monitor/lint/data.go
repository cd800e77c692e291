package lint

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// A skipped start empties a log as well as a dump, but only the dump is worth a message. This file tells them apart.

// content is what a replaced file probably holds. A higher value is the greater loss.
type content int

const (
	logContent     content = iota // also if nothing is replaced
	scratchContent                // a file in /tmp whose name tells nothing. That is a log, unless the job prints a dump
	dataContent
)

const (
	dataTypes      = "sql|dump|bak|csv|tsv|json|xml|tar|t?gz|bz2|xz|zst|zip|gpg|age"
	rarerDataTypes = "db|sqlite|rdb|dmp|ldif|archive|backup|dat|bin|img|enc|7z|lz4|jsonl|ndjson|parquet|ya?ml|html?|pdf|xlsx?"
)

var (
	logName    = lazyRegexp(`(?i)(^|[./_-])logs?([./_-]|$)|\.(std)?(out|err)$`)
	dataName   = lazyRegexp(`(?i)\.(` + dataTypes + `)$`)
	signOfData = lazyRegexp(`(?i)dump$|\.(` + dataTypes + `|` + rarerDataTypes + `)([^a-z]|$)`)
	inTmp      = lazyRegexp(`^/tmp/[^/]+$`)
)

func contentOf(file string) content {
	switch {
	case logName().MatchString(file) && !dataName().MatchString(file):
		return logContent
	case inTmp().MatchString(file) && !signOfData().MatchString(file):
		return scratchContent
	}
	return dataContent
}

// replacedBy returns what is in the file that a statement's output replaces.
func (s *search) replacedBy(statement *syntax.Stmt) (worst content) {
	for _, r := range statement.Redirs {
		file := s.variables.expand(r.Word.Parts, false)
		hasErrors := r.Op == syntax.RdrAll || mergesErrors(statement) // they belong in a log
		if redirectsOutput(r) && s.overwritesFile(r) && (!hasErrors || dataName().MatchString(file)) {
			worst = max(worst, contentOf(file))
		}
	}
	return worst
}

// replacedThrough is replacedBy for the input of a pipe.
func (s *search) replacedThrough(pipe *syntax.BinaryCmd) content {
	switch {
	case mergesErrors(pipe.X):
		return logContent
	case s.storesInput(pipe.Y):
		return max(s.replacedBy(pipe.Y), s.storedBy(pipe.Y))
	}
	return s.replacedBy(pipe.Y)
}

// storedBy returns what a stage that stores its input replaces. Only tee is commonly used for logs.
func (s *search) storedBy(stage *syntax.Stmt) (worst content) {
	tee, ok := stage.Cmd.(*syntax.CallExpr)
	if !ok || !onlyCalls("tee", stage) {
		return dataContent
	}
	for _, arg := range s.variables.arguments(tee.Args)[1:] {
		if !strings.HasPrefix(arg, "-") {
			worst = max(worst, contentOf(arg))
		}
	}
	return worst
}

// namesData reports whether output replaces the same file in each run, and that has a name such as orders.csv. It is stricter than
// replacedBy, since a job that only skips while its lock is busy rarely loses anything.
func (s *search) namesData(r *syntax.Redirect) bool {
	file := s.variables.with("HOME", "/home").expand(r.Word.Parts, false)
	isFixed := Known(file) || strings.HasPrefix(r.Word.Lit(), "~/")
	isJSONLog := logName().MatchString(file) && strings.HasSuffix(file, ".json")
	isData := dataName().MatchString(file) && !isJSONLog
	return isFixed && isData && redirectsOutput(r) && s.overwritesFile(r)
}

// losesData reports whether a skipped start would probably replace more than a log.
func (j job) losesData() bool {
	isDump := call.printsDump
	if j.replaces == scratchContent {
		isDump = call.mayPrintDump
	}
	printsDump := slices.ContainsFunc(j.command().withInner(), isDump)
	return (j.replaces == dataContent || printsDump) && !j.mayRunOnEveryHost()
}

// mayPrintDump also accepts a dump in a container or on another host, and those of sqlite3, svnadmin, Django and OpenLDAP.
func (c call) mayPrintDump() bool {
	return c.behindRunner().printsDump() || argumentWords(c.args[1:]).has(".dump dump dumpdata") || c.program() == "slapcat"
}
