package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/httpclient"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/limited"
)

// path returns the path of a Lease, or that of all Leases.
func (b *Backend) path(object string) string {
	path := "/apis/coordination.k8s.io/v1/namespaces/" + b.opts.Namespace + "/leases"
	if object != "" {
		path += "/" + object
	}
	return path
}

// load returns the Lease of a lock. If it does not exist, its UID is empty.
func (b *Backend) load(ctx context.Context, name string) (*lease, error) {
	if err := backend.CheckName(name); err != nil {
		return nil, err
	}
	l := &lease{}
	err := b.request(ctx, http.MethodGet, b.path(objectName(b.opts.Prefix, name)), nil, l)
	if code(err) == http.StatusNotFound {
		l, err = &lease{Metadata: metadata{Name: objectName(b.opts.Prefix, name)}}, nil
	}
	if err == nil {
		b.latest.Store(l)
	}
	return l, err
}

// store stores a Lease if nobody has changed it meanwhile. The request names the UID too: a Lease that was deleted
// and created again is another one.
func (b *Backend) store(ctx context.Context, s *state) (*lease, error) {
	changed := lease{Metadata: s.Metadata, Spec: s.Spec}
	changed.Metadata.Annotations, changed.Metadata.Managed = map[string]string{annotation: string(record.Encode(s.Record))}, nil
	if p := s.period(); p.Version != "" {
		changed.Metadata.Annotations[periodText], changed.Metadata.Annotations[periodVersion] = string(p.Text), p.Version
	}
	if s.end != nil {
		changed.Metadata.Annotations[endAnnotation] = string(s.end)
	}
	method, path := http.MethodPatch, b.path(s.Metadata.Name)
	if s.Metadata.UID == "" {
		method, path = http.MethodPost, b.path("")
	}
	stored := &lease{sent: boottime.Now()}
	err := b.request(ctx, method, path, changed, stored)
	if err == nil && !stored.shows(&changed) {
		err = b.translate(method, errors.New("the answer to a write does not show the change; a proxy or a webhook may have dropped it"))
	}
	if err == nil {
		b.latest.Store(stored)
	}
	return stored, err
}

// shows reports whether an answer proves that the server has stored a change.
func (l *lease) shows(change *lease) bool {
	for key, text := range change.Metadata.Annotations {
		if l.Metadata.Annotations[key] != text {
			return false
		}
	}
	return l.Spec == change.Spec && l.Metadata.UID != "" && l.Metadata.Version != ""
}

// change changes a lock. It repeats that if somebody else has changed the Lease meanwhile. It begins with the Lease
// in known, or loads it if known is nil.
func (b *Backend) change(ctx context.Context, name string, known *lease, edit func(*state) error) (*lease, error) {
	return b.changeFrom(ctx, name, func() *lease { return known }, edit)
}

// changeFrom is change, but calls guess before each write. It loads the Lease unless guess returns one that it hasn't tried.
func (b *Backend) changeFrom(ctx context.Context, name string, guess func() *lease, edit func(*state) error) (*lease, error) {
	var tried []*lease
	for conflicts := 0; ; conflicts++ {
		known := guess()
		if known == nil || slices.Contains(tried, known) {
			var err error
			if known, err = b.load(ctx, name); err != nil {
				return nil, err
			}
		}
		tried = append(tried, known)
		s, err := b.read(ctx, known, name)
		if err == nil {
			err = edit(s)
		}
		if err != nil {
			return nil, err
		}
		stored, err := b.store(ctx, s)
		otherUID := code(err) == http.StatusUnprocessableEntity && conflicts == 0
		deleted := (code(err) == http.StatusNotFound || otherUID) && s.Metadata.UID != ""
		if code(err) != http.StatusConflict && !deleted {
			return stored, err
		}
		if conflicts > 0 { // on a slow server, a short pause could keep it in step with the holder's renewals
			_ = retry.Sleep(ctx, rand.N(firstPause+boottime.Now().Sub(stored.sent)/2)) // the next request reports the end of ctx
		}
	}
}

// watch calls changed with each version of a Lease after l, until changed returns true or ctx ends. If the server has
// forgotten l, it begins with the present version.
func (b *Backend) watch(ctx context.Context, l lease, changed func(lease) bool) error {
	err := b.watchAfter(ctx, l.Metadata.Name, l.Metadata.Version, changed)
	if code(err) == http.StatusGone {
		return b.watchAfter(ctx, l.Metadata.Name, "", changed)
	}
	return err
}

func (b *Backend) watchAfter(ctx context.Context, object, version string, changed func(lease) bool) error {
	query := url.Values{"watch": {"1"}, "fieldSelector": {"metadata.name=" + object}, "resourceVersion": {version}}
	if end, ok := retry.Deadline(ctx); ok {
		query.Set("timeoutSeconds", strconv.Itoa(int(time.Until(end)/time.Second)+1))
	}
	resp, err := b.send(httpclient.Watch(ctx), http.MethodGet, b.path("")+"?"+query.Encode(), nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body := &io.LimitedReader{R: resp.Body}
	for events := json.NewDecoder(body); ; {
		body.N = limited.Record // for each event
		var event struct {
			Type   string
			Object json.RawMessage
		}
		if err := events.Decode(&event); err != nil {
			return b.translate(http.MethodGet, err)
		}
		var next lease
		switch event.Type {
		case "ADDED", "MODIFIED":
			err = json.Unmarshal(event.Object, &next)
		case "DELETED":
			next.Metadata.Name = object
		default: // ERROR, if the server has forgotten the version
			err = &refusal{Code: http.StatusGone, Message: "the watch has ended: " + string(event.Object)}
		}
		if err != nil || changed(next) {
			return b.translate(http.MethodGet, err)
		}
	}
}
