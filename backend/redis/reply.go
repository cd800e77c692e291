package redis

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
)

// reply is what a script returned: a status, the time of the server in microseconds, and what belongs to
// the status. Other programs may have written anything into the keys, so an element that is missing or has
// another type reads as its zero value. The short scripts return one string with a line for each element, since a list
// costs the server and the client 7 µs more. Only the decoders in results.go know the positions.
type reply []any

func parse(v any) (reply, error) {
	switch v := v.(type) {
	case []any:
		if len(v) >= 2 {
			return v, nil
		}
	case string:
		return reply{v}, nil
	}
	return nil, fmt.Errorf("%w: unexpected reply of a script", backend.ErrUnavailable)
}

func (r reply) text(i int) string {
	if len(r) != 1 {
		return element[string](Reply(r), i)
	}
	line, _ := r[0].(string)
	for range i {
		_, line, _ = strings.Cut(line, "\n")
	}
	line, _, _ = strings.Cut(line, "\n")
	return line
}

func (r reply) number(i int) int64 {
	if text := r.text(i); text != "" {
		return integer(text)
	}
	return element[int64](Reply(r), i)
}

func (r reply) list(i int) reply { return element[[]any](Reply(r), i) }

func (r reply) fence(i int) uint64 {
	n, _ := strconv.ParseUint(r.text(i), 10, 64)
	return n
}

func (r reply) ms(i int) time.Duration { return backend.Millis(r.number(i)) }
