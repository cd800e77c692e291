package rediscommon

import (
	"crypto/sha1"
	"encoding/hex"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"
)

// scripts maps the hash of each script to its text.
var scripts sync.Map

// Register remembers the text of a script for NameCommand, and returns the hash under which servers know it.
func Register(text string) string {
	sum := sha1.Sum([]byte(text))
	hash := hex.EncodeToString(sum[:])
	scripts.Store(hash, text)
	return hash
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
	stored, _ := scripts.Load(hash)
	text, _ := stored.(string)
	lines := strings.Split(text, "\n")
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
