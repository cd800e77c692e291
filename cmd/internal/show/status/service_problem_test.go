package status

import (
	"slices"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/show/terminal"
)

func TestServiceProblemIsShownOnce(t *testing.T) {
	const down = "a server is down"
	r := Report{Named: true, Locks: []backend.Status{
		{Name: "idle", Fence: 1, Problems: []string{down}, ServiceProblem: down},
		{Name: "damaged", Fence: 1, Problems: []string{"too large", down}, ServiceProblem: down},
		{Name: "misspelled", Problems: []string{down}, ServiceProblem: down},
	}}
	var got []string
	for _, f := range r.Check(suggest).Findings {
		got = append(got, f.Line())
	}
	want := []string{"damaged: problem: too large", "misspelled: " + unknownName("misspelled"), "problem with the lock service: " + down}
	if !slices.Equal(got, want) {
		t.Errorf("findings %q, want %q", got, want)
	}
	var table, json strings.Builder
	if err := r.WriteTable(&table, terminal.Screen{}); err != nil || strings.Count(table.String(), down) != 1 {
		t.Errorf("%v, table:\n%s", err, &table)
	}
	if err := r.WriteJSON(&json, false); err != nil || strings.Count(json.String(), down) != len(r.Locks) {
		t.Errorf("%v, JSON:\n%s", err, &json)
	}
}
