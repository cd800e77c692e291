package runner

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
