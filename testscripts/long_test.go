package testscripts

import "os"

// long reports whether this is the long pass of "make full". Its pass with the race detector repeats no more than
// "make test" does, since the detector makes each start of dlock about five times as expensive.
var long = os.Getenv("DLOCK_FULL") != "" && len(raceFlags) == 0

// repetitions returns how often or how long to repeat a test: normally, or in the long pass.
func repetitions[N ~int | ~int64](normal, inLongPass N) N {
	if long {
		return inLongPass
	}
	return normal
}
