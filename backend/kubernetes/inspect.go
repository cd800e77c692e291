package kubernetes

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/dlock/dlock/backend"
)

const (
	pageSize = "500" // Leases in one answer
	fewNames = 20    // are read one by one, since a namespace may have many other Leases
)

func (b *Backend) inspect(ctx context.Context, name string) (*state, error) {
	l, err := b.load(ctx, name)
	if err != nil {
		return nil, err
	}
	return b.read(ctx, l, name)
}

// Inspect returns the state of locks. Without names, it returns all listed locks.
func (b *Backend) Inspect(ctx context.Context, names ...string) ([]backend.Status, error) {
	if len(names) > 0 && len(names) <= fewNames {
		return backend.InspectEach(ctx, names, nil, func(name string) (backend.Status, error) {
			l, err := b.load(ctx, name)
			if err != nil {
				return backend.Status{}, err
			}
			return b.status(ctx, l, name), nil
		})
	}
	locks, err := b.list(ctx, names)
	if err != nil {
		return nil, err
	}
	all := func(context.Context) ([]string, error) { return slices.Sorted(maps.Keys(locks)), nil }
	return backend.InspectEach(ctx, names, all, func(name string) (backend.Status, error) {
		s := locks[name]
		s.Name = name
		return s, nil
	})
}

func (b *Backend) status(ctx context.Context, l *lease, name string) backend.Status {
	s, err := b.read(ctx, l, name)
	if err != nil {
		return backend.Status{Name: name, Err: err}
	}
	return s.status()
}

// list reads all Leases of the namespace. It returns the named locks that exist, or all locks.
func (b *Backend) list(ctx context.Context, names []string) (map[string]backend.Status, error) {
	wanted, locks := map[string]string{}, map[string]backend.Status{}
	for _, name := range names {
		if err := backend.CheckName(name); err != nil {
			return nil, err
		}
		wanted[objectName(b.opts.Prefix, name)] = name
	}
	for query := (url.Values{"limit": {pageSize}}); ; {
		var page struct {
			Metadata struct{ Continue string }
			Items    []lease
		}
		if err := b.request(ctx, http.MethodGet, b.path("")+"?"+query.Encode(), nil, &page); err != nil {
			return nil, err
		}
		for _, l := range page.Items {
			name, ok := wanted[l.Metadata.Name]
			if len(names) == 0 {
				name, ok = b.nameOf(&l)
			}
			if ok {
				locks[name] = b.status(ctx, &l, name)
			}
		}
		if page.Metadata.Continue == "" {
			return locks, nil
		}
		query.Set("continue", page.Metadata.Continue)
	}
}
