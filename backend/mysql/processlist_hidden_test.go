package mysql

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestRereadHidden(t *testing.T) {
	shown := func(id uint64) process { return process{id: id, command: "Query", statement: waitStart} }
	hidden := func(id uint64) process { return process{id: id, command: hiddenCommand} }
	for name, c := range map[string]struct {
		answers [][]process // the last one repeats
		want    []process
		reads   int
	}{
		"none is hidden":        {[][]process{{shown(1)}}, []process{shown(1)}, 1},
		"each hides another":    {[][]process{{hidden(1), shown(2)}, {shown(1), hidden(2)}}, []process{shown(1), shown(2)}, 2},
		"hidden twice":          {[][]process{{hidden(1)}, {hidden(1)}, {shown(1)}}, []process{shown(1)}, 3},
		"it was not a waiter":   {[][]process{{hidden(1), shown(2)}, {shown(2)}}, []process{shown(2)}, 2},
		"a later one is hidden": {[][]process{{hidden(1)}, {shown(1), hidden(2)}}, []process{shown(1)}, 2},
		"it stays hidden":       {[][]process{{hidden(1), shown(2)}}, []process{hidden(1), shown(2)}, 9},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, reads := time.Now(), 0
				got, err := rereadHidden(t.Context(), func() ([]process, error) {
					reads++
					return c.answers[min(reads, len(c.answers))-1], nil
				})
				if err != nil || !slices.Equal(got, c.want) || reads != c.reads {
					t.Errorf("%v, %v after %d reads; want %v after %d", got, err, reads, c.want, c.reads)
				}
				if took := time.Since(began); took > 300*time.Millisecond {
					t.Errorf("it took %v", took)
				}
			})
		})
	}
}

func TestRereadHiddenEndsEarly(t *testing.T) {
	first, failure := []process{{id: 1, command: hiddenCommand}}, errors.New("the connection is lost")
	failsSecondTime := func() func() ([]process, error) {
		reads := 0
		return func() ([]process, error) {
			if reads++; reads > 1 {
				return nil, failure
			}
			return first, nil
		}
	}
	synctest.Test(t, func(t *testing.T) {
		if _, err := rereadHidden(t.Context(), failsSecondTime()); !errors.Is(err, failure) {
			t.Errorf("after a failed read: %v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if got, err := rereadHidden(ctx, failsSecondTime()); err != nil || !slices.Equal(got, first) {
			t.Errorf("without time to read again: %v, %v; want the first answer", got, err)
		}
	})
}

// Otherwise a waiter that was read later could seem to have waited longer than the one before it.
func TestRereadEntriesShareOneTime(t *testing.T) {
	first := []process{{id: 1, now: 10}, {id: 2, command: hiddenCommand, now: 10}}
	later := []process{{id: 1, now: 20}, {id: 2, now: 20}}
	if got := replaceHidden(first, later); !slices.Equal(got, later) {
		t.Errorf("%v, want %v", got, later)
	}
}
