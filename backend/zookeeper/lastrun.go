package zookeeper

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/queued"
	"github.com/dlock/dlock/backend/rules/record"
)

// A lock remembers its runs in persistent nodes outside of its own node, since Curator counts all children of
// that one:
//
//	/PATH/_runs%/NAME          the last run that has ended
//	/PATH/_runs%/NAME/TOKEN    a run that has not ended
//
// The node of a run is created in the step that makes its entry a holder, and deleted in the step that deletes the
// entry. So a run with a node and without an entry has crashed.

// lastRun is the last run that has ended, as it was read.
type lastRun struct {
	run  *record.Run // nil if none is known
	stat zk.Stat
}

// readLast reads the last run that has ended.
func (l lock) readLast(ctx context.Context) (lastRun, error) {
	data, stat, err := l.s.get(ctx, l.runs)
	last := lastRun{stat: stat}
	if err != nil || len(data) == 0 {
		return last, err
	}
	if err := json.Unmarshal(data, &last.run); err == nil || queued.IsNewer(err) {
		return last, err
	}
	return last, fmt.Errorf("%w: the node %s does not contain the last run of a lock, and dlock does not overwrite it; use another lock name on all hosts", backend.ErrInvalid, l.runs)
}

// knows reports whether the last run was read after the latest change of a queue. One step changes both when a run begins
// or ends.
func (r lastRun) knows(s state) bool { return max(r.stat.Mzxid, r.stat.Pzxid) >= s.stat.Pzxid }

// write returns the request that replaces the last run.
func (l lock) write(last lastRun, run *record.Run) any {
	return &zk.SetDataRequest{Path: l.runs, Data: queued.Encode(run), Version: last.stat.Version}
}

// runNode returns the node of a run that has not ended.
func (l lock) runNode(token string) string { return l.runs + "/" + token }

// trackedVersion is the version of the node of a run that is backend.LastRun.Tracked. The data cannot say that, since the
// previous release takes all of it for the host. That release writes the node at most once.
const trackedVersion = 2

// createRun returns the requests that create the node of our run. The last answer has the time of the server.
func (l lock) createRun(data entryData) []any {
	path, host := l.runNode(data.Token), []byte(data.Owner.Host)
	changes := []any{&zk.CreateRequest{Path: path, Data: host, Acl: l.b.opts.acl(), Flags: zk.FlagPersistent}}
	for range trackedVersion {
		changes = append(changes, &zk.SetDataRequest{Path: path, Data: host, Version: anyVersion})
	}
	return changes
}

// crashedRuns returns the runs that have crashed, by token.
func (l lock) crashedRuns(ctx context.Context) (map[string]*record.Run, error) {
	tokens, err := l.s.children(ctx, l.runs)
	if err != nil {
		return nil, l.b.lacks(err, l.runs, "read its children")
	}
	now, err := l.list(ctx) // after the runs, which never come before their entries
	if err != nil {
		return nil, err
	}
	return l.readRuns(ctx, slices.DeleteFunc(tokens, func(token string) bool {
		return slices.ContainsFunc(now.entries, func(e entry) bool { return e.token == token })
	}))
}

// readRuns returns those of these runs that still have a node, by token. A crowd can leave thousands, and reading them one
// by one would use up the lease of the next holder.
func (l lock) readRuns(ctx context.Context, tokens []string) (map[string]*record.Run, error) {
	var mu sync.Mutex
	runs := map[string]*record.Run{}
	var reads []func() error
	for _, token := range tokens {
		reads = append(reads, func() error {
			host, stat, err := l.s.get(ctx, l.runNode(token))
			if stat.Czxid != 0 {
				mu.Lock()
				defer mu.Unlock()
				runs[token] = &record.Run{Host: string(host), Start: serverTime(stat.Ctime), Tracked: stat.Version >= trackedVersion}
			}
			return err
		})
	}
	for batch := range slices.Chunk(reads, pipelined) {
		if err := together(batch...); err != nil {
			return nil, err
		}
	}
	return runs, nil
}

// lastOf returns the last run, after the crashed ones have been added.
func lastOf(last lastRun, crashed map[string]*record.Run) *record.Run {
	for _, run := range crashed {
		last.run = last.run.Add(*run)
	}
	return last.run
}

// tidy reports whether no run has crashed or is in the future. The caller has own nodes of runs itself.
func (r lastRun) tidy(own int32, now record.Time) bool {
	return r.stat.NumChildren <= own && !queued.InFuture(r.run, now)
}

// tidyRuns returns the last run, after it has replaced the nodes of crashed runs, and corrected a start in the future.
func (l lock) tidyRuns(ctx context.Context, own int32, now record.Time) (lastRun, error) {
	for {
		last, err := l.readLast(ctx)
		if err != nil || last.tidy(own, now) {
			return last, err
		}
		crashed, err := l.crashedRuns(ctx)
		if err != nil || len(crashed) == 0 && !queued.InFuture(last.run, now) {
			return last, err
		}
		err = l.replaceCrashed(ctx, last, crashed, lastOf(last, crashed).NotAfter(now))
		if err != nil && !is(err, zk.ErrBadVersion, zk.ErrNoNode) {
			return last, err
		}
	}
}

// replaceCrashed makes newest the last run, and deletes the nodes of the crashed runs, in as many requests as that takes.
// Each request includes the write, so no crash is lost if a later one fails.
func (l lock) replaceCrashed(ctx context.Context, last lastRun, crashed map[string]*record.Run, newest *record.Run) error {
	for tokens := slices.Collect(maps.Keys(crashed)); ; {
		deletions, rest := l.runDeletions(tokens)
		results, err := l.multi(ctx, append([]any{l.write(last, newest)}, deletions...)...)
		if err != nil || len(rest) == 0 {
			return err
		}
		last.stat = *results[0].Stat
		tokens = rest
	}
}

// runDeletions returns deletions for as many of these runs as fit into half a request, and the tokens of the others.
func (l lock) runDeletions(tokens []string) (deletions []any, rest []string) {
	const overhead = 17 // bytes of a deletion, apart from its path
	size := 0
	for i, token := range tokens {
		if size >= sendBuffer/2 {
			return deletions, tokens[i:]
		}
		node := l.runNode(token)
		size += overhead + len(node)
		deletions = append(deletions, &zk.DeleteRequest{Path: node, Version: anyVersion})
	}
	return deletions, nil
}

// endRun makes changes to the queue, and deletes the node of the run, if there is one. In the same step, it adds ended to
// the last run, unless ended is nil. The error is backend.ErrLost if the nodes of the queue are gone.
func (l lock) endRun(ctx context.Context, token string, nodes []any, last lastRun, ended *record.Run) error {
	run := []any{&zk.DeleteRequest{Path: l.runNode(token), Version: anyVersion}}
	for {
		changes := slices.Concat(nodes, run)
		if ended != nil {
			changes = append(changes, l.write(last, last.run.Add(*ended)))
		}
		_, err := l.multi(ctx, changes...)
		refused, _ := errors.AsType[*refusedChange](err)
		switch {
		case expired(err), refused != nil && refused.index < len(nodes) && is(err, zk.ErrNoNode):
			return backend.ErrLost
		case refused == nil, refused.index < len(nodes), !is(err, zk.ErrNoNode, zk.ErrBadVersion):
			return err
		case refused.index < len(nodes)+len(run):
			run = nil
			continue
		}
		if err := l.b.makeNode(ctx, l.s, l.runs); err != nil {
			return err
		}
		if last, err = l.readLast(ctx); queued.IsNewer(err) {
			ended = nil
		} else if err != nil {
			return err
		}
	}
}
