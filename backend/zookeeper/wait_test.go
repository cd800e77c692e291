package zookeeper

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyWaitersWithCredentialsPoll(t *testing.T) {
	for url, wantPoll := range map[string]bool{"zk://host/x": false, "zk://user:password@host/x": true} {
		synctest.Test(t, func(t *testing.T) {
			opts, err := ParseURL(url)
			if err != nil {
				t.Fatal(err)
			}
			w := waiter{lock: New(opts).lock(&session{life: t.Context(), up: true}, "j"), use: new(use), timeout: 30 * time.Second}
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			if polls := w.wait(ctx) == nil; polls != wantPoll {
				t.Errorf("%s: the waiter polls: %v, want %v", url, polls, wantPoll)
			}
		})
	}
}
