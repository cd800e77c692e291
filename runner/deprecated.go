package runner

import "os"

// Survivors says what happens to the background processes of a command.
//
// Deprecated: use [Background].
type Survivors = Background

// Events about background processes.
//
// Deprecated: use [WaitingForBackground] and [StoppingBackground].
const (
	WaitingSurvivors = WaitingForBackground
	KillingSurvivors = StoppingBackground
)

// StartAgain is StartAgainWith without further descriptors.
//
// Deprecated: use [StartAgainWith].
func StartAgain(name string) (pid int, conn *os.File, err error) { return StartAgainWith(name, nil) }
