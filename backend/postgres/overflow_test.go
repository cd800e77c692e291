//go:build testall

package postgres

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/postgrestest"
)

// A renewal moves waiters from the overflow into the row. It reads as many at a time as the row has room for.
func TestOneWaiterMoreThanAPage(t *testing.T) {
	t.Parallel()
	st := store{use(t, postgrestest.Start(t).URL("d"))}
	page := st.Room()
	for name, c := range map[string]struct{ expired, leftOver int }{"all wait": {0, 1}, "only the last waits": {page, 0}} {
		h := backendtest.MustAcquire(t, st.b, backendtest.Request(name, backendtest.Exclusive))
		for i := range page + 1 {
			w := record.Waiter{Token: fmt.Sprint(i), Mode: backendtest.Exclusive, Expires: 1}
			if i >= c.expired {
				w.Expires = record.Time(time.Now().Add(time.Hour).UnixMicro())
			}
			text, _ := json.Marshal(w) // it has only strings and numbers
			if _, err := st.Add(t.Context(), name, record.Entry{Key: w.Token, Text: text}); err != nil {
				t.Fatal(err)
			}
		}
		wantWaiters := func() {
			t.Helper()
			if list, err := st.b.Inspect(t.Context(), name); err != nil || len(list[0].Waiters) != page+1-c.expired {
				t.Errorf("%s: %+v, %v", name, list, err)
			}
		}
		wantWaiters()
		if _, err := h.Renew(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantWaiters()
		if left, err := st.Entries(t.Context(), name, "", page); err != nil || len(left) != c.leftOver {
			t.Errorf("%s: %d entries are left: %v", name, len(left), err)
		}
	}
}
