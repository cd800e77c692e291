package queue_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/queue"
)

var (
	exclusive = backend.Mode{Kind: backend.Exclusive}
	shared    = backend.Mode{Kind: backend.Shared}
)

func slots(n int) backend.Mode { return backend.Mode{Kind: backend.Slots, N: n} }

// parse reads a queue. Each word is an entry: "x", "s" or a number of slots, then "f" if the entry
// belongs to another program, or "d" if it is a detached lock.
func parse(text string) []queue.Entry {
	var l []queue.Entry
	for word := range strings.FieldsSeq(text) {
		c := queue.Entry{Mode: exclusive}
		switch {
		case word[0] == 's':
			c.Mode = shared
		case word[0] != 'x':
			c.Mode = slots(int(word[0] - '0'))
		}
		c.Unattended = strings.ContainsAny(word[1:], "fd")
		c.Leased = strings.Contains(word[1:], "d")
		l = append(l, c)
	}
	return l
}

func TestDecide(t *testing.T) {
	none := -1
	for _, tt := range []struct {
		queue string // Decide is called for the last entry
		want  queue.Decision
	}{
		{"x", queue.Decision{Admitted: true}},
		{"s", queue.Decision{Admitted: true}},
		{"2", queue.Decision{Admitted: true}},
		{"x x", queue.Decision{Watch: []int{0}}},
		{"x x x x", queue.Decision{Watch: []int{2}, Ahead: 2}},
		{"s s s", queue.Decision{Admitted: true}},
		{"s s x", queue.Decision{Watch: []int{1}}},
		{"s x s", queue.Decision{Watch: []int{1}, Ahead: 1}},
		{"x s s s", queue.Decision{Watch: []int{0}, Ahead: 2}},
		{"x s x s s", queue.Decision{Watch: []int{2}, Ahead: 3}},
		{"2 2", queue.Decision{Admitted: true}},
		{"2 2 2", queue.Decision{Watch: []int{0, 1}}},
		{"2 2 2 2", queue.Decision{Watch: []int{2}, Changes: true, Ahead: 1}},
		{"2 2 x", queue.Decision{Watch: []int{1}}},
		{"x 2", queue.Decision{Watch: []int{0}}},
		{"x 2 2", queue.Decision{Watch: []int{0}, Ahead: 1}},
		{"x 2 2 2", queue.Decision{Watch: []int{2}, Changes: true, Ahead: 2}},
		{"s 2", queue.Decision{Watch: []int{0}}},
		{"2 s", queue.Decision{Watch: []int{0}}},

		{"2 3", queue.Decision{Watch: []int{0}, Conflict: 1}},
		{"x 2 3", queue.Decision{Watch: []int{1}, Changes: true, Ahead: 1}},
		{"2 x 3", queue.Decision{Watch: []int{1}, Conflict: 1, Ahead: 1}},

		{"xd x", queue.Decision{Watch: []int{0}, Leases: []int{0}}},
		{"xd x x", queue.Decision{Watch: []int{1}, Ahead: 1}},                       // entry 1 watches the lease
		{"xd xf x", queue.Decision{Watch: []int{0, 1}, Leases: []int{0}, Ahead: 1}}, // nobody else does
		{"sd sd x", queue.Decision{Watch: []int{0, 1}, Leases: []int{0, 1}}},
		{"xd s s", queue.Decision{Watch: []int{0}, Leases: []int{0}, Ahead: 1}}, // as entry 1, which may leave
		{"2d 2d 2", queue.Decision{Watch: []int{0, 1}, Leases: []int{0, 1}}},
		{"sd s", queue.Decision{Admitted: true}},
		{"x x xf xf x", queue.Decision{Watch: []int{1, 3}, Ahead: 3}}, // entry 1 watches everything before it
	} {
		t.Run(tt.queue, func(t *testing.T) {
			tt.want.Conflict-- // in the table, 0 means none, and 1 the first entry
			if tt.want.Conflict < none {
				tt.want.Conflict = none
			}
			l := parse(tt.queue)
			if got := queue.Decide(l, len(l)-1); !reflect.DeepEqual(got, tt.want) {
				t.Errorf("%+v, want %+v", got, tt.want)
			}
		})
	}
}

func TestHolders(t *testing.T) {
	for text, want := range map[string]int{
		"": 0, "x": 1, "x x": 1, "s s x s": 2, "3 3 3 3": 3, "2 x 2": 1, "2 3": 1, "xd x": 1, "s 2": 1,
	} {
		t.Run(fmt.Sprintf("%q", text), func(t *testing.T) {
			if got := queue.Holders(parse(text)); got != want {
				t.Errorf("%d, want %d", got, want)
			}
		})
	}
}
