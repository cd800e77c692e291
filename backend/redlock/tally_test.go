package redlock

import (
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
)

func TestTally(t *testing.T) {
	t.Parallel()
	errs := map[string]error{"yes": nil, "busy": errBusy, "failed": backend.ErrUnavailable}
	for _, tt := range []struct {
		servers                int
		answers                string
		agreed, works, decided bool
	}{
		{servers: 3, answers: "yes failed"},
		{servers: 3, answers: "busy failed"},
		{servers: 3, answers: "yes busy", works: true},
		{servers: 3, answers: "yes yes", agreed: true, works: true, decided: true},
		{servers: 3, answers: "busy busy", works: true, decided: true},
		{servers: 3, answers: "failed failed", decided: true},
		{servers: 4, answers: "yes yes"},
		{servers: 4, answers: "busy busy"},
		{servers: 4, answers: "failed failed", decided: true},
		{servers: 5, answers: "yes yes busy failed", works: true},
		{servers: 5, answers: "yes busy busy failed", works: true, decided: true},
	} {
		b := &Backend{servers: make([]*server, tt.servers)}
		votes := tally{majority: b.majority(), veto: b.veto()}
		for answer := range strings.FieldsSeq(tt.answers) {
			votes.add(errs[answer])
		}
		if votes.hasAgreed() != tt.agreed || votes.majorityWorks() != tt.works || votes.isDecided() != tt.decided {
			t.Errorf("agreed %v, works %v, decided %v; want %+v", votes.hasAgreed(), votes.majorityWorks(), votes.isDecided(), tt)
		}
	}
}
