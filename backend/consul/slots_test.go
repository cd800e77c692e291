package consul

import (
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
)

// Another program may store an empty semaphore without its list of holders.
func TestTakeSlotOfSemaphoreWithoutHolders(t *testing.T) {
	k := keys{lockDir: "j/", queueDir: ".dlock/j/"}
	for _, value := range []string{`{"Limit":2}`, `{"Limit":2,"Holders":null}`, `{"Limit":2,"Holders":{"gone":false}}`} {
		v := newView(k, api.KVPairs{{Key: k.lock(), Value: []byte(value), Flags: api.SemaphoreFlagValue}})
		c, err := slots{}.take(t.Context(), nil, v, &session{id: "s"}, info{Mode: backend.Mode{Kind: backend.Slots, N: 2}})
		if err != nil {
			t.Fatalf("%s: %v", value, err)
		}
		if got, want := string(c.ops[len(c.ops)-1].Value), `{"Limit":2,"Holders":{"s":true}}`; got != want {
			t.Errorf("%s became %s, want %s", value, got, want)
		}
	}
}
