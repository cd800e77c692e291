package rediscommon

import (
	"embed"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/internal/limited"
)

// scripts maps the hash of each script to its text.
var scripts sync.Map

// NewScript returns a script that is built on first use. It joins the files of the directory lua, whose names are separated
// by blanks. Its first lines declare the constants of this package.
//
// Scripts run in Lua 5.1 and, on some compatible servers, in Lua 5.4. There, unpack is in table, math.min and math.max do
// not convert strings, and a float becomes "1.0" in a string.
func NewScript(files embed.FS, names string) func() *redis.Script {
	return sync.OnceValue(func() *redis.Script {
		owner, _ := json.Marshal(PlaceholderOwner) // cannot fail
		text := fmt.Sprintf("local FORMAT, MAX_TOKEN, MAX_RECORD, WITNESS_TTL = %d, %d, %d, %d\nlocal PLACEHOLDER, PLACEHOLDER_OWNER = %q, %q\n"+
			"local unpack = table.unpack or unpack\n",
			Format, MaxToken, limited.Record, WitnessTTL.Milliseconds(), Placeholder, owner)
		for name := range strings.FieldsSeq(names) {
			part, err := files.ReadFile("lua/" + name + ".lua")
			if err != nil {
				panic(err) // the file is part of the program
			}
			text += string(part)
		}
		script := redis.NewScript(text)
		scripts.Store(script.Hash(), text)
		return script
	})
}

// Source returns the text of the script with this hash, or "" if it isn't from NewScript.
func Source(hash string) string {
	stored, _ := scripts.Load(hash)
	text, _ := stored.(string)
	return text
}

// ForbiddenError means that a server does not let scripts run a command.
type ForbiddenError struct {
	Command string // empty if unknown
	Answer  error
}

// Error returns the answer of the server.
func (e *ForbiddenError) Error() string { return e.Answer.Error() }

// Unwrap returns the answer of the server.
func (e *ForbiddenError) Unwrap() error { return e.Answer }

// NameCommand turns an answer that a command is forbidden in scripts into a *ForbiddenError, and returns other errors
// unchanged. The server names only the line of the script with this hash.
func NameCommand(hash string, err error) error {
	answer, ok := err.(redis.Error)
	if !ok {
		return err
	}
	words := strings.ToLower(OwnWords(answer))
	if !strings.Contains(words, "not allowed from script") && !strings.Contains(words, "command called from") {
		return err
	}
	return &ForbiddenError{Command: commandAt(hash, words), Answer: err}
}

// commandAt returns the first command in the line of a script that an error names, or "".
func commandAt(hash, answer string) string {
	lines := strings.Split(Source(hash), "\n")
	number, _ := strconv.Atoi(submatch(`user_script: ?(\d+)`, answer))
	if number < 1 || number > len(lines) {
		return ""
	}
	return strings.ToUpper(submatch(`redis\.call\('([a-z]+)'`, lines[number-1]))
}

func submatch(pattern, text string) string {
	if m := regexp.MustCompile(pattern).FindStringSubmatch(text); m != nil {
		return m[1]
	}
	return ""
}
