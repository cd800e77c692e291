package lint

import (
	"hash/fnv"
	"strings"
)

// setting is a digest of what a command gets beside its arguments: its user, directory, variables and input. The same
// command in another setting is probably another job.
type setting uint64

func (s setting) with(words ...string) setting {
	digest := fnv.New64a()
	digest.Write([]byte(strings.Join(words, "\n")))
	return s + setting(digest.Sum64())
}

// changed returns the setting after a variable of the crontab has got another value. Those of cron and dlock don't count.
func (s setting) changed(name, from, to string) setting {
	if strings.HasPrefix(name, "MAIL") || strings.HasPrefix(name, "DLOCK_") {
		return s
	}
	return s.with(name, to) - setting(0).with(name, from)
}
