package consul

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/queue"
	"github.com/dlock/dlock/backend/rules/record"
)

// A lock remembers each run in a key of its own. The transaction that takes the lock stores the run
// without a result, and the transaction that releases it adds the result. No session locks the key,
// so it stays after a crash.

// setRuns reads the runs that pairs contain, except that of one holder.
func (v *view) setRuns(pairs []*api.KVPair, except string) {
	v.runs = nil
	dir := v.keys.run("")
	for _, p := range pairs {
		id, ok := strings.CutPrefix(p.Key, dir)
		r := queue.StoredRun{ID: id, Created: p.CreateIndex}
		if ok && id != except && v.decoded(json.Unmarshal(p.Value, &r.Run)) && r.Run.Start != 0 {
			v.runs = append(v.runs, r)
		}
	}
}

// run returns the run of a holder. Without a result, it has not ended.
func (in info) run(ran *backend.Result) record.Run {
	return record.Run{Host: in.Owner.Host, Start: in.Since, Result: ran, Tracked: true}
}

// endedRuns returns the runs whose holders no longer have the lock, oldest first.
func (v *view) endedRuns() []queue.StoredRun {
	runs := slices.DeleteFunc(slices.Clone(v.runs), func(r queue.StoredRun) bool {
		e := v.entry(r.ID)
		return e != nil && v.holds(e)
	})
	queue.SortRuns(runs)
	return runs
}

// mostRemoved limits the runs that one transaction deletes, since Consul limits its operations.
const mostRemoved = 30

// removeRuns returns the operations that delete runs.
func removeRuns(k keys, runs []queue.StoredRun) (ops []*api.KVTxnOp) {
	for _, r := range runs[:min(len(runs), mostRemoved)] {
		ops = append(ops, remove(k.run(r.ID)))
	}
	return ops
}
