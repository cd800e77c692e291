package etcd

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"slices"
	"time"

	"github.com/dlock/dlock/internal/httpclient"
	"github.com/dlock/dlock/internal/limited"
)

// watch says which changes to wait for.
type watch struct {
	span
	keys     []string // within the span
	revision int64    // only later changes count
	changes  bool     // also wait for a new value, not only until a key is deleted
}

// await waits for a change, at most for d, and reports whether there may be one.
func (b *Backend) await(ctx context.Context, w watch, d time.Duration) (changed bool, err error) {
	watching, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	create := w.with(object{"start_revision": w.revision + 1})
	if !w.changes {
		create["filters"] = []string{"NOPUT"}
	}
	began := false
	err = b.send(httpclient.Watch(watching), request{watchPath, object{"create_request": create}, true, func(body io.Reader) error {
		for in := json.NewDecoder(io.LimitReader(body, limited.Record)); !changed; {
			var answer struct {
				Result *struct {
					Canceled bool // for example because etcd has deleted the old revisions
					Events   []struct{ KV pair }
				}
			}
			err := in.Decode(&answer)
			switch {
			case began && watching.Err() != nil:
				return nil // the server works. After an error, the next request would go to another one
			case err != nil:
				return err
			case answer.Result == nil:
				return io.ErrUnexpectedEOF
			}
			began, changed = true, answer.Result.Canceled
			for _, e := range answer.Result.Events {
				changed = changed || slices.Contains(w.keys, string(e.KV.Key))
			}
		}
		return nil
	}})
	return changed, cmp.Or(err, ctx.Err())
}

const watchPath = "watch"
