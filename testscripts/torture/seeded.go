package torture

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
)

// This file derives the random numbers of many tests from one seed.

// SeededRandom returns the random numbers for one part of a setup. Each setup gets its own, so that the setups of a run meet
// different faults. They do not depend on which other setups run.
func SeededRandom(seed uint64, setup string, part int) *rand.Rand {
	return rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Appendln(nil, seed, setup, part))))
}
