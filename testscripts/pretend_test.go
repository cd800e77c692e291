package testscripts

import (
	"context"
	"regexp"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/services"
)

var storedTime = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+(Z|[-+][\d:]+)`)

// cmdPretend moves a job's stored starts and deadlines, so that the check judges them as it would at another local time.
func cmdPretend(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: pretend NAME 'DATE TIME'")
	}
	then, err := time.ParseInLocation(time.DateTime, args[1], time.Local)
	ts.Check(err)
	url := ts.Getenv("DLOCK_BACKEND")
	b, err := services.Find(url)(url, backend.Settings{})
	ts.Check(err)
	defer b.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	store := b.(backend.PeriodStore)
	old, err := store.LoadPeriod(ctx, args[0])
	ts.Check(err)
	moved := storedTime.ReplaceAllStringFunc(string(old.Text), func(text string) string {
		at, err := time.Parse(time.RFC3339Nano, text)
		ts.Check(err)
		return at.Add(old.Now.Sub(then)).Format(time.RFC3339Nano)
	})
	swapped, err := store.SwapPeriod(ctx, args[0], old, []byte(moved), time.Hour)
	if ts.Check(err); !swapped {
		ts.Fatalf("the record has changed")
	}
}
