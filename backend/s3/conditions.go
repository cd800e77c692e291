package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/httpclient"
)

// conditions is what this process has found out about the conditional writes of the store. Some stores ignore the
// conditions, and would let two holders in. Objects prove nothing, since they may be copies from another store.
type conditions struct {
	probing  chan struct{}        // has an element while a probe runs
	replaces atomic.Bool          // If-Match works
	creates  atomic.Bool          // If-None-Match works too
	bare     atomic.Bool          // If-Match works only without quotes
	deletes  atomic.Pointer[bool] // whether this user can delete with If-Match, or nil if unknown
}

const (
	probeKey  = "dlock-check"
	wrongETag = `"0"`
	replaced  = "replaced" // the content of the probe after a write with the right ETag has succeeded
)

// errRightETag means that the store has refused a write although its condition was met.
var errRightETag = errors.New("this store refuses If-Match with the right ETag, so it cannot keep locks")

// checkConditions checks If-Match, usually with one request. If create is set, it checks If-None-Match too.
func (b *Backend) checkConditions(ctx context.Context, create bool) error {
	c := &b.conditions
	select {
	case c.probing <- struct{}{}:
		defer func() { <-c.probing }()
	case <-ctx.Done():
		return b.translate(http.MethodGet, ctx.Err())
	}
	if !c.replaces.Load() {
		if err := b.quickProbe(ctx); err != nil {
			return err
		}
		c.replaces.Store(true)
	}
	if !create || c.creates.Load() {
		return nil
	}
	err := b.probe(ctx)
	c.creates.Store(err == nil)
	return err
}

// quickKeys spreads the probes of jobs that start together. SeaweedFS and R2 delay a second write to one key by a second.
const quickKeys = 64

// quickProbe tries to replace an object that does not exist.
func (b *Backend) quickProbe(ctx context.Context) error {
	return b.mustRefuse(ctx, fmt.Sprint(b.dir(), probeKey, "-", rand.N(quickKeys)), wrongETag)
}

// probe tries writes that must fail, and once for each prefix a write that must succeed.
func (b *Backend) probe(ctx context.Context) error {
	key := b.dir() + probeKey
	stored, err := b.get(ctx, key)
	if code(err) == "InvalidObjectState" { // a lifecycle rule has archived it, so an earlier probe has written it long ago
		return b.mustRefuse(ctx, key, "")
	}
	if err == nil && stored.etag == "" {
		stored, _, err = b.write(ctx, request{method: http.MethodPut, key: key})
	}
	if err == nil {
		err = b.mustRefuse(ctx, key, "")
	}
	if err != nil || string(stored.body) == replaced {
		return err
	}
	if err := b.mustRefuse(ctx, key, wrongETag); err != nil {
		return err
	}
	_, _, err = b.write(ctx, request{method: http.MethodPut, key: key, body: []byte(replaced), replaces: stored.etag})
	if errors.Is(err, errRightETag) {
		return b.refuse(backend.ErrUnsupported, errRightETag.Error())
	}
	return err
}

// mustRefuse writes a probe with a condition that is not met. It tries twice, since a sound store may accept a write to a
// missing object. A lifecycle rule may just have deleted the probe, and some stores create an object despite If-Match.
func (b *Backend) mustRefuse(ctx context.Context, key, etag string) error {
	for range 2 {
		if a, err := b.send(ctx, request{method: http.MethodPut, key: key, replaces: etag}); err != nil || a.refused {
			return err
		}
	}
	return b.refuse(backend.ErrUnsupported, "this store ignores the conditions If-Match and If-None-Match, so it cannot keep locks")
}

// write sends a conditional PUT or DELETE, and reports whether it succeeded. It returns the object as it is then.
func (b *Backend) write(ctx context.Context, r request) (stored answer, done bool, err error) {
	bare := b.conditions.bare.Load()
	stored, done, err = b.writeOnce(ctx, r, bare)
	if bare || !errors.Is(err, errRightETag) {
		return stored, done, err
	}
	if err := b.mustRefuse(ctx, b.dir()+probeKey, spell(wrongETag, true)); err != nil { // some Ceph stores compare the quotes too
		return stored, false, err
	}
	if stored, done, err = b.writeOnce(ctx, r, true); done {
		b.conditions.bare.Store(true)
	}
	return stored, done, err
}

func (b *Backend) writeOnce(ctx context.Context, r request, bare bool) (answer, bool, error) {
	old := r.replaces
	r.replaces = spell(old, bare)
	a, err := b.send(ctx, r)
	if err != nil {
		return a, false, err
	}
	if !a.refused && r.method == http.MethodPut && a.etag != "" && a.etag != old && len(a.body) == 0 {
		a.body = r.body
		return a, true, nil
	}
	// The answer proves nothing. Even a refusal may be the answer to a second copy of the request.
	stored, err := b.get(ctx, r.key)
	switch {
	case err != nil:
		unknown := httpclient.NetworkError(b.opts.address(), err)
		unknown.Unchanged = false
		return stored, false, unknown
	case stored.etag != old:
		return stored, bytes.Equal(stored.body, r.body), nil
	case !a.refused:
		return stored, false, b.translate(r.method, errors.New("the store has accepted a write, but has not stored it"))
	case a.status == http.StatusPreconditionFailed && old != "":
		return stored, false, b.translate(r.method, errRightETag)
	}
	return stored, false, nil
}

// spell returns an ETag for If-Match.
func spell(etag string, bare bool) string {
	if bare {
		return strings.Trim(etag, `"`)
	}
	return etag
}

// versitygw checks If-Match and deletes in two steps, and a write can come between them. That is too rare for a probe
// to find, so dlock goes by the store's name.
const versitygw = "VERSITYGW"

// canDelete reports whether this user may delete objects, and the store respects If-Match then. MinIO, for one, does not.
func (b *Backend) canDelete(ctx context.Context) bool {
	if known := b.conditions.deletes.Load(); known != nil {
		return *known
	}
	key := b.dir() + probeKey + "-delete"
	_, err := b.send(ctx, request{method: http.MethodPut, key: key})
	var a answer
	if err == nil {
		a, err = b.send(ctx, request{method: http.MethodDelete, key: key, replaces: wrongETag})
	}
	can := a.status == http.StatusPreconditionFailed && !strings.EqualFold(a.server, versitygw)
	if !backend.Retryable(err) {
		b.conditions.deletes.Store(&can)
	}
	return can
}
