package record

import (
	"context"
	"testing"

	"github.com/dlock/dlock/backend"
)

// documents is a Store for one client that never waits.
type documents struct {
	Store
	byName map[string]Document
}

func (d documents) Load(_ context.Context, name string) (Document, error) { return d.byName[name], nil }

func (d documents) Swap(_ context.Context, name string, _ Document, c Change) (Document, bool, error) {
	d.byName[name] = Document{Text: c.Text}
	return d.byName[name], true, nil
}

func TestForgetRemovesThePeriod(t *testing.T) {
	for name, period := range map[string]Document{
		"intact":  {Text: []byte("{}"), Version: "1"},
		"damaged": {Err: backend.DamagedPeriod("key"), Version: "1"},
	} {
		store := documents{byName: map[string]Document{PeriodName("j"): period}}
		e := NewEngine(store, func() backend.Limits { return backend.Limits{} })
		if err := e.Forget(t.Context(), "j"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if left, err := e.LoadPeriod(t.Context(), "j"); err != nil || left.Text != nil {
			t.Errorf("%s: the period is %q, %v", name, left.Text, err)
		}
	}
}
