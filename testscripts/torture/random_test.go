package torture

import "testing"

func TestEachSetupRepeatsItsOwnNumbers(t *testing.T) {
	first := SeededRandom(1, "redis", 0).Uint64()
	for _, c := range []struct {
		seed  uint64
		setup string
		part  int
		same  bool
	}{{1, "redis", 0, true}, {2, "redis", 0, false}, {1, "etcd", 0, false}, {1, "redis", 1, false}} {
		if got := SeededRandom(c.seed, c.setup, c.part).Uint64(); (got == first) != c.same {
			t.Errorf("%+v: %d after %d", c, got, first)
		}
	}
}
