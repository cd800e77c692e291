package backend

import (
	"sync"
	"sync/atomic"
	"time"
)

// reloadPause is the shortest time between two reads of the options. The server's password
// may change a little earlier than the file.
const reloadPause = time.Second

// Reload returns a function for Reloader.Read that reads the URL again and parses it.
func Reload[O any](s Settings, parse func(raw string) (O, error)) func() (O, error) {
	if s.Reread == nil {
		return nil
	}
	return func() (O, error) {
		raw, err := s.Reread()
		if err != nil {
			return *new(O), err
		}
		return parse(raw)
	}
}

// ReloadURLOrCertificates is Reload, except that without Settings.Reread it parses raw again, so that a Go program picks
// up renewed certificates. parse must read nothing but the TLS files, since the program may have changed its environment.
func ReloadURLOrCertificates[O any](s Settings, raw string, parse func(string) (O, error)) func() (O, error) {
	if s.Reread == nil {
		return func() (O, error) { return parse(raw) }
	}
	return Reload(s, parse)
}

// Reloader reads the options of a lock service again after the service refused the
// credentials in them. The zero value reads nothing.
type Reloader[O any] struct {
	Read    func() (O, error) // nil if there is nothing to read
	Address func(O) string    // where the service is, without secrets
	Warn    func(string)

	accepted atomic.Bool // Connect has succeeded before

	mu     sync.Mutex
	last   time.Time
	warned bool
}

// Connect calls connect. If the service refuses credentials that it accepted before, Connect reads
// them again, calls use with the new options, and repeats. If the file is still the old one, the error is
// retryable: the file with the new password may follow a little later.
func (r *Reloader[O]) Connect(address string, connect func() error, refused func(error) bool, use func(O)) error {
	for first := true; ; first = false {
		err := connect()
		switch {
		case err == nil:
			r.accepted.Store(true)
			return nil
		case !r.accepted.Load() || !refused(err):
			return err
		}
		if first {
			if o, ok := r.Reload(address); ok {
				use(o)
				continue
			}
		}
		if Retryable(err) {
			return err
		}
		return &ServiceError{Msg: err.Error(), Kind: ErrUnavailable, Err: err, Unchanged: true}
	}
}

// Reload returns the options as they are now. It reports false if there is nothing to read,
// if they cannot be read, or if they were read less than a second ago. The caller takes only
// the credentials and the TLS settings from them: a lock cannot move to another service.
func (r *Reloader[O]) Reload(address string) (O, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var none O
	if r.Read == nil || !r.last.IsZero() && time.Since(r.last) < reloadPause {
		return none, false
	}
	r.last = time.Now()
	o, err := r.Read()
	if err != nil { // somebody may be writing the file
		return none, false
	}
	if now := r.Address(o); now != address && !r.warned {
		r.warned = true
		r.Warn("the settings now name " + now + "; this process stays at " + address + " and only takes the new credentials")
	}
	return o, true
}
