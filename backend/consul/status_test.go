package consul

import (
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
)

func TestLatestEnd(t *testing.T) {
	const renewed, index = record.Time(1e15), 7
	readers := func(changed uint64) view {
		return view{group: &group{Delay: time.Minute}, lock: &api.KVPair{ModifyIndex: changed}}
	}
	for what, tt := range map[string]struct {
		v           view
		in          info
		after, want time.Duration
	}{
		"during the lease":       {after: time.Hour, want: 7 * time.Hour},
		"after the lease":        {after: 7 * time.Hour, want: time.Hour},
		"after a step":           {in: info{Delay: time.Minute}, after: 7 * time.Hour, want: time.Hour + time.Minute},
		"at the very end":        {after: 8 * time.Hour, want: time.Second},
		"after an election":      {after: 9 * time.Hour, want: 8 * time.Hour},
		"--min-hold":             {in: info{Owner: backend.Owner{MinHold: true}}, after: time.Hour, want: 7 * time.Hour},
		"the only reader":        {v: readers(index), after: time.Hour, want: 7*time.Hour + time.Minute},
		"after a passing reader": {v: readers(index + 1), after: time.Hour, want: 8*time.Hour + time.Minute},
	} {
		e := &entry{info: tt.in, pair: &api.KVPair{ModifyIndex: index}}
		e.TTL = 4 * time.Hour
		e.Until = renewed.Add(e.lasts())
		if h := tt.v.describeHolder(e, renewed.Add(tt.after)); h.Left+h.Extra != tt.want {
			t.Errorf("%s: %v and %v more, want %v in all", what, h.Left, h.Extra, tt.want)
		}
	}
}
