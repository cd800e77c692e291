package target

import (
	"errors"
	"slices"
	"strings"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/engine"
)

// Finder returns the function that opens a URL, or nil. Outside of tests, it is services.Find.
type Finder func(url string) services.Opener

// NoDefaultError means that this user has no default directory for locks. Its text includes the remedy.
type NoDefaultError struct{ error }

// Silent returns settings for Open that drop all messages.
func Silent() backend.Settings {
	discard := func(string) {}
	return backend.Settings{Alert: discard, Warn: discard, Note: discard, Detail: discard}
}

// Open returns the lock service. It sends no request. say has the functions that receive the messages of the service.
func (t Target) Open(find Finder, say backend.Settings) (*engine.Service, error) {
	b, err := t.backend(find, say)
	if err != nil {
		return nil, err
	}
	service := engine.Open(b)
	service.Outage = t.Outage
	return service, nil
}

func (t Target) backend(find Finder, say backend.Settings) (backend.Backend, error) {
	switch {
	case t.Path != "":
		return file.NewPath(t.Path)
	case t.URL != "":
		return t.openURL(find, say)
	}
	opts, err := file.Default()
	if err != nil {
		return nil, NoDefaultError{err}
	}
	opts.Namespace = t.Namespace
	opts.Alert = say.Alert
	return file.New(opts), nil
}

func (t Target) openURL(find Finder, settings backend.Settings) (backend.Backend, error) {
	open, scheme := find(t.URL), backend.SchemeOf(t.URL)
	switch {
	case open != nil:
	case scheme == "":
		return nil, settingError("%s is not a URL; it must begin with one of: %s://", t.Source, strings.Join(services.Names(), "://, "))
	default:
		return nil, settingError("%s: unknown lock service %q; use one of: %s", t.Source, scheme, strings.Join(services.Names(), ", "))
	}
	settings.Namespace, settings.NamespaceSet = t.Namespace, t.NamespaceSet
	settings.Reread = func() (string, error) {
		now, err := t.Reread()
		return now.URL, err
	}
	b, err := open(t.URL, settings)
	if errors.Is(err, backend.ErrInvalid) {
		return nil, settingError("%s: %v", t.Source, err)
	}
	if wrapped, ok := b.(interface{ WithoutOutage() backend.Backend }); ok { // t has the outage, which a flag may have changed
		b = wrapped.WithoutOutage()
	}
	if err == nil && t.Doubtful && !sameAsDefault(b, open, t.URL) {
		settings.Alert("DLOCK_NAMESPACE is empty, so hosts without this variable use other locks. Unset it, or pass --namespace '' if you mean that")
	}
	return b, err
}

// sameAsDefault reports whether b has the locks that the URL names with the default namespace.
func sameAsDefault(b backend.Backend, open services.Opener, raw string) bool {
	other, err := open(raw, Silent())
	if err != nil {
		return false
	}
	defer other.Close()
	return slices.EqualFunc(backend.Locate(b, "NAME"), backend.Locate(other, "NAME"), func(x, y backend.Location) bool { return x.Value == y.Value })
}
