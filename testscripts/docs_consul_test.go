//go:build testall

package testscripts

import (
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/testkit/consultest"
)

// TestRightsOfTheConsulPage gives a token the printed policy, which must be enough for a run, a step and dlock doctor.
func TestRightsOfTheConsulPage(t *testing.T) {
	t.Parallel()
	server := consultest.StartSecured(t, "8f2c5d1e-3b7a-4c69-9e04-6a1d2f7b8c35")
	acl := server.Client().ACL()
	rules := blockBelow(t, "../docs/backends/consul.md", "Permissions")
	policy, _, err := acl.PolicyCreate(&api.ACLPolicy{Name: "dlock", Rules: rules}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, _, err := acl.TokenCreate(&api.ACLToken{Policies: []*api.ACLTokenPolicyLink{{ID: policy.ID}}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	dir, url := t.TempDir(), strings.Replace(server.URL(), "//", "//:"+token.SecretID+"@", 1)+"/jobs"
	for _, query := range []string{"", "?node=dlock-sessions"} {
		out, err := shell(dir, dir, "set -e; export DLOCK_BACKEND='"+url+query+`'
			dlock run nightly -- true
			token=$(dlock acquire --shared --ttl 1h deploy)
			dlock run --token "$token" deploy -- true
			dlock release deploy "$token"
			dlock doctor`).CombinedOutput()
		if err != nil || strings.Contains(string(out), "agent_prefix") {
			t.Errorf("%q: %v\n%s", query, err, out)
		}
	}
}

// Without its slash, a prefix would also cover an application's keys, such as jobs-billing/.
func TestConsulHintNamesTheManualsPrefixes(t *testing.T) {
	t.Parallel()
	server := consultest.StartSecured(t, "8f2c5d1e-3b7a-4c69-9e04-6a1d2f7b8c35")
	token, _, err := server.Client().ACL().TokenCreate(&api.ACLToken{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	const prefix = `key_prefix "([^"]*)"`
	hint := advisedCommand(t, "consul://:"+token.SecretID+"@"+server.Addr()+"/jobs", "dlock needs")
	if want := submatches(blockBelow(t, "../docs/backends/consul.md", "Permissions"), prefix); !slices.Equal(submatches(hint, prefix), want) {
		t.Errorf("want %q in: %s", want, hint)
	}
}
