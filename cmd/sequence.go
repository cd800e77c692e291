package cmd

import (
	"errors"
	"strconv"

	"github.com/dlock/dlock/engine/schedule"
)

const sequenceUsage = "do not start if a run with a higher `N` has already started. Use a number that grows with each version, such as a pipeline ID"

// sequenceFlag is the value of --sequence.
type sequenceFlag string

func (s *sequenceFlag) String() string { return string(*s) }
func (s *sequenceFlag) Type() string   { return "N" }

// Set drops leading zeros.
func (s *sequenceFlag) Set(value string) error {
	n, err := strconv.ParseUint(value, 10, 64)
	switch {
	case value == "":
		return errors.New("the number is empty; check the name of its variable")
	case errors.Is(err, strconv.ErrRange):
		return errors.New("the number is too large; use at most 19 digits")
	case err != nil:
		return errors.New("use a whole number that grows with each version, such as a pipeline's ID")
	}
	*s = sequenceFlag(strconv.FormatUint(n, 10))
	return nil
}

var sequenceConflicts = []conflict{
	{"sequence", "shared slots pool", "the numbers order the holders of one exclusive lock"},
	{"sequence", "cron once-per", "a periodic job follows its schedule"},
	{"sequence", "reentrant", "give the number to the dlock that takes the lock"},
}

// outdated returns the error for a run after a higher number.
func (a *app) outdated(lock string, e *schedule.OutdatedError) *exitError {
	rollBack := "leave out --sequence"
	if startedByAction() {
		rollBack = `run a job with the input "sequence: none"`
	}
	return &exitError{
		code: exitLost, lock: lock, msg: e.Error(),
		hint: "to roll back, " + rollBack + ". If the counter was reset: " + a.settings.suggest("forget", lock),
	}
}
