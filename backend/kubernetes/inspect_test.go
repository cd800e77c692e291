package kubernetes

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"testing"

	"github.com/dlock/dlock/backend"
)

func TestInspectOneLeaseMoreThanAPage(t *testing.T) {
	size, _ := strconv.Atoi(pageSize)
	var names []string
	var stored []lease
	for i := range size + 1 {
		names = append(names, fmt.Sprintf("n%04d", i))
		stored = append(stored, lease{Metadata: metadata{Name: names[i], UID: "1", Version: "1"}, Spec: spec{Holder: "x", Seconds: 3600}})
	}
	b, _ := imitate(t, func(w http.ResponseWriter, r *http.Request) {
		items, next := stored[:size], "second"
		if r.FormValue("continue") == next {
			items, next = stored[size:], ""
		}
		json.NewEncoder(w).Encode(map[string]any{"items": items, "metadata": map[string]string{"continue": next}})
	})
	isHeld := func(s backend.Status, name string) bool { return s.Name == name && len(s.Holders) == 1 }
	last := names[len(names)-(fewNames+1):]
	for _, tt := range []struct{ asked, want []string }{{nil, names}, {names, names}, {last, last}} {
		if list, err := b.Inspect(t.Context(), tt.asked...); err != nil || !slices.EqualFunc(list, tt.want, isHeld) {
			t.Errorf("asking for %d names shows %d locks, want %d that are held: %v", len(tt.asked), len(list), len(tt.want), err)
		}
	}
}
