package kubernetes

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/internal/boottime"
)

// lease is a Lease object.
type lease struct {
	Metadata metadata `json:"metadata"`
	Spec     spec     `json:"spec"`

	sent boottime.Instant // just before the request left that stored this version
}

type metadata struct {
	Name        string            `json:"name,omitempty"`
	UID         string            `json:"uid,omitempty"` // empty if the object does not exist
	Version     string            `json:"resourceVersion,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`

	// Managed says which fields each client has changed last, and when. The times are those of the server.
	Managed []struct{ Time time.Time } `json:"managedFields,omitempty"`
}

// spec has the fields that client-go uses.
type spec struct {
	Holder      string `json:"holderIdentity"` // empty if the lock is free
	Seconds     int32  `json:"leaseDurationSeconds,omitempty"`
	Acquired    string `json:"acquireTime,omitempty"`
	Renewed     string `json:"renewTime,omitempty"`
	Transitions int32  `json:"leaseTransitions"`
}

// annotation has what dlock remembers about a lock.
const annotation = "dlock/lock"

// note is what the annotation has beside the fields of a record.Record, which keeps them as unknown fields.
type note struct {
	Prefix string `json:"prefix,omitempty"`
	Name   string `json:"name"`
}

// state is a Lease with the content of its annotation.
type state struct {
	lease
	note
	record.Record
	now     record.Time // clock of the server
	changed time.Time   // see Backend.lastChange
	end     []byte      // a new value for endAnnotation, or nil
}

// clockMargin is more than the clocks of two API servers differ.
const clockMargin = time.Minute

// read reads a Lease with its annotation. The error says that dlock did not write the annotation.
//
// The lock of a holder that crashed long ago is free. Only a process that waits can watch a lease until its end. All
// others need the clock of the server, so there is a margin. Times on the clocks of clients do not count.
func (b *Backend) read(ctx context.Context, l *lease, name string) (s *state, err error) {
	s = &state{lease: *l, note: note{Prefix: b.opts.Prefix, Name: name}, now: b.clock.Now()}
	if s.Record, err = b.decode(l, s.note); err != nil {
		return nil, err
	}
	s.RemoveCrashed(func(h record.Holder) bool { return !strings.HasSuffix(s.Spec.Holder, "_"+h.Token) })
	if s.changed, err = b.lastChange(ctx, s); err != nil {
		return nil, err
	}
	if b.clock.Known() && (s.left() < -clockMargin || s.minHoldOver()) {
		s.Spec.Holder = ""
		s.RemoveCrashed(func(record.Holder) bool { return true })
	}
	s.Last = s.Last.NotAfter(s.now)
	return s, nil
}

// decode returns the record in the annotation, or a new one.
func (b *Backend) decode(l *lease, want note) (record.Record, error) {
	text, _ := json.Marshal(want) // strings cannot fail
	if stored, found := l.Metadata.Annotations[annotation]; found {
		text = []byte(stored)
	}
	r, err := record.Decode(text)
	got := note{Prefix: want.Prefix}
	if errors.Is(err, backend.ErrNewerFormat) || err == nil && json.Unmarshal(text, &got) == nil && got == want {
		return r, err
	}
	return r, &backend.ServiceError{
		Msg:  fmt.Sprintf("%s: the annotation %s of the Lease %s is not from dlock, and dlock does not overwrite it", b.opts.address(), annotation, l.Metadata.Name),
		Kind: backend.ErrUnavailable, Err: err, Final: true, Unchanged: true,
	}
}

// minHoldOver reports whether the time of Detach has passed. No command runs under such a lock, so it needs no margin.
func (s *state) minHoldOver() bool {
	return len(s.Holders) == 1 && s.Holders[0].Owner.MinHold && s.Holders[0].Expires != 0 && s.Holders[0].Expires <= s.now
}

// length returns the length of the lease that others must wait for.
func (l *lease) length() time.Duration {
	return time.Duration(cmp.Or(max(0, l.Spec.Seconds), defaultSeconds)) * time.Second
}

// defaultSeconds is the LeaseDuration of client-go.
const defaultSeconds = 15

// left estimates how long the lease still lasts, or for how long it has been over. The server tells only the
// second of the last change, and servers may have different clocks. If the server does not tell it, the lease has just
// begun.
func (s *state) left() time.Duration {
	if s.changed.IsZero() {
		return s.length()
	}
	return s.changed.Add(s.length() - spare).Sub(time.UnixMicro(int64(s.now)))
}

// spare is what dlock adds to the length of a lease, as a margin for clients that count in whole seconds.
const spare = time.Second

// extend renews the lease for ttl, and never shortens it. It returns the length of the lease for its holder.
func (s *state) extend(ttl time.Duration) time.Duration {
	if s.Spec.Seconds > 0 {
		ttl = max(ttl, s.mostLeft())
	}
	s.Spec.Seconds = int32((ttl + spare + time.Second - 1) / time.Second)
	// client-go sees a renewal only if it is in another second than the one before, also if the clock was set back.
	renewed := time.UnixMicro(int64(s.now)).UTC()
	if last, err := time.Parse(timeFormat, s.Spec.Renewed); err == nil && renewed.Before(last.Add(time.Second)) {
		renewed = last.Add(time.Second)
	}
	s.Spec.Renewed = renewed.Format(timeFormat)
	s.noteEnd(ttl)
	return ttl
}

// timeFormat is that of the fields acquireTime and renewTime. The server accepts no other number of digits.
const timeFormat = "2006-01-02T15:04:05.000000Z"

func (s *state) time() string { return time.UnixMicro(int64(s.now)).UTC().Format(timeFormat) }

// release ends the hold of token after left, or returns ErrLost if it has none. If ran is set, it becomes the last run.
func (s *state) release(token string, left time.Duration, ran *backend.Result) error {
	if err := s.Detach(s.now, token, left, ran); err != nil {
		return err
	}
	if len(s.Holders) == 0 {
		s.free()
		return nil
	}
	s.Spec.Seconds = 0 // the lease may get shorter
	s.extend(left)
	return nil
}

// free makes the lock free, as client-go does.
func (s *state) free() {
	s.Spec = spec{Seconds: 1, Acquired: s.time(), Renewed: s.time(), Transitions: s.Spec.Transitions}
}

// status returns the state of the lock for people.
func (s *state) status() backend.Status {
	status := s.Status(s.Name, s.now)
	if s.Spec.Holder != "" && len(status.Holders) == 0 {
		host, _, _ := strings.Cut(s.Spec.Holder, "_")
		status.Holders = []backend.Holder{{
			Owner: backend.Owner{Kind: backend.Foreign, Host: host}, Mode: backend.Mode{Kind: backend.Exclusive}, Held: -1,
		}}
	}
	for i := range status.Holders {
		status.Holders[i].Leased, status.Holders[i].Left = true, s.left()
	}
	if p := s.period(); p.Text != nil {
		status.Period = &p
	}
	return status
}

// nameOf returns the name of the lock to which a Lease belongs, or false if its name has another prefix.
func (b *Backend) nameOf(l *lease) (string, bool) {
	var n note
	if json.Unmarshal([]byte(l.Metadata.Annotations[annotation]), &n) == nil && objectName(n.Prefix, n.Name) == l.Metadata.Name {
		return n.Name, n.Prefix == b.opts.Prefix
	}
	return l.Metadata.Name, b.opts.Prefix == "" && !isHashed(l.Metadata.Name)
}

// objectName returns the name of the Lease for a lock. It is the name of the lock, if Kubernetes allows that.
func objectName(prefix, name string) string {
	if prefix == "" && isObjectName(name) && !isHashed(name) {
		return name
	}
	sum := sha256.Sum256([]byte(prefix + "\n" + name)) // neither contains a line break
	return hashed + hex.EncodeToString(sum[:hashBytes])
}

const (
	hashed    = "dlock-"
	hashBytes = 20
)

// isHashed reports whether objectName may return name for another lock.
func isHashed(name string) bool {
	return strings.HasPrefix(name, hashed) && len(name) == len(hashed)+2*hashBytes
}

// isObjectName reports whether a Lease can have this name.
func isObjectName(name string) bool {
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" || label[0] == '-' || label[len(label)-1] == '-' {
			return false
		}
	}
	return len(name) <= 253
}
