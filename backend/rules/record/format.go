package record

import (
	"bytes"
	"encoding/json"
	"errors"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/stored"
)

// FormatVersion is the field "version" in the JSON of a Record, a Holder and a Run. Holders and runs have their own,
// since some services store them without a record. JSON without the field has version 1.
const FormatVersion = 1

// The types without their JSON methods.
type (
	holderFields Holder
	waiterFields Waiter
	runFields    Run
)

// The stored forms.
type (
	storedRecord struct {
		Record
		Created   Time `json:"created,omitempty"`
		Forgotten bool `json:"forgotten,omitempty"`
		Version   int  `json:"version"`
	}
	// plainRecord has waiters without unknown fields. Their JSON methods would make a long queue several times slower.
	plainRecord struct {
		storedRecord
		Queue []waiterFields `json:"queue,omitempty"`
	}
	storedHolder struct {
		holderFields
		Version int `json:"version"`
	}
	storedRun struct {
		runFields
		Version int `json:"version"`
	}
)

// Decode reads the JSON of a record, and keeps unknown fields for Encode. The error for a higher version is a
// backend.ErrNewerFormat.
func Decode(text []byte) (Record, error) {
	var plain plainRecord
	if decodeKnown(text, &plain) && plain.Version <= FormatVersion {
		r := plain.record("")
		for _, w := range plain.Queue {
			r.Queue = append(r.Queue, Waiter(w))
		}
		return r, nil
	}
	var s storedRecord
	rest, err := decode(text, &s, &s.Version, "the record")
	if err != nil {
		return Record{}, err
	}
	return s.record(rest.top), nil
}

func (s storedRecord) record(unknown stored.Unknown) Record {
	s.unknown, s.created, s.forgotten = unknown, s.Created, s.Forgotten
	return s.Record
}

// Encode returns the JSON of a record, in ASCII.
func Encode(r Record) []byte {
	plain := plainRecord{storedRecord{r, r.created, r.forgotten, FormatVersion}, make([]waiterFields, len(r.Queue))}
	for i, w := range r.Queue {
		if w.unknown != (unknownFields{}) {
			return ascii(stored.Marshal(plain.storedRecord, r.unknown))
		}
		plain.Queue[i] = waiterFields(w)
	}
	return ascii(stored.Marshal(plain, r.unknown))
}

// UnmarshalJSON keeps unknown fields. The error for a higher version is a backend.ErrNewerFormat.
func (h *Holder) UnmarshalJSON(text []byte) error {
	var s storedHolder
	rest, err := decode(text, &s, &s.Version, "a holder")
	*h = Holder(s.holderFields)
	h.unknown = rest
	if h.Tail {
		h.Owner.Kind, h.Owner.MinHold = backend.Detached, true
	}
	return err
}

// MarshalJSON adds the version and the unknown fields.
func (h Holder) MarshalJSON() ([]byte, error) {
	h.Tail = h.Tail || h.Owner.MinHold
	return h.unknown.marshal(storedHolder{holderFields(h), FormatVersion})
}

// UnmarshalJSON keeps unknown fields.
func (w *Waiter) UnmarshalJSON(text []byte) (err error) {
	w.unknown, err = decode(text, (*waiterFields)(w), new(FormatVersion), "a waiter")
	return err
}

// MarshalJSON adds the unknown fields.
func (w Waiter) MarshalJSON() ([]byte, error) { return w.unknown.marshal(waiterFields(w)) }

// UnmarshalJSON keeps unknown fields. The error for a higher version is a backend.ErrNewerFormat.
func (r *Run) UnmarshalJSON(text []byte) error {
	var s storedRun
	rest, err := decode(text, &s, &s.Version, "the last run")
	*r = Run(s.runFields)
	r.unknown = rest
	return err
}

// MarshalJSON adds the version and the unknown fields.
func (r Run) MarshalJSON() ([]byte, error) {
	return r.unknown.marshal(storedRun{runFields(r), FormatVersion})
}

// unknownFields are the fields that a later release has added to an object, and to the objects in it.
type unknownFields struct{ top, owner, mode, result stored.Unknown }

// decode decodes text into v, whose field "version" is at version.
func decode[T any](text []byte, v *T, version *int, what string) (rest unknownFields, err error) {
	if decodeKnown(text, v) && *version <= FormatVersion {
		return rest, nil // the usual case needs one pass
	}
	var parts struct {
		Version             int
		Owner, Mode, Result json.RawMessage
	}
	if json.Unmarshal(text, &parts) == nil && parts.Version > FormatVersion { // its other fields may have any type
		return rest, backend.NewerFormat(what, parts.Version, FormatVersion)
	}
	rest.top, err = stored.Unmarshal(text, v)
	rest.owner, _ = stored.Unmarshal(parts.Owner, new(backend.Owner)) // each may be absent
	rest.mode, _ = stored.Unmarshal(parts.Mode, new(backend.Mode))
	rest.result, _ = stored.Unmarshal(parts.Result, new(backend.Result))
	return rest, err
}

// decodeKnown decodes text into v, and reports whether it is valid and has no unknown fields.
func decodeKnown(text []byte, v any) bool {
	strict := json.NewDecoder(bytes.NewReader(text))
	strict.DisallowUnknownFields()
	return strict.Decode(v) == nil && strict.InputOffset() == int64(len(text))
}

// marshal returns the JSON of v with the unknown fields.
func (u unknownFields) marshal(v any) ([]byte, error) {
	if u == (unknownFields{top: u.top}) {
		return stored.Marshal(v, u.top)
	}
	var fields map[string]json.RawMessage
	err := json.Unmarshal(encode(v), &fields)
	for name, rest := range map[string]stored.Unknown{"owner": u.owner, "mode": u.mode, "result": u.result} {
		if known, ok := fields[name]; ok && err == nil {
			fields[name], err = stored.Marshal(known, rest)
		}
	}
	if err != nil {
		return nil, err
	}
	return stored.Marshal(fields, u.top)
}

// encode returns v as JSON in ASCII.
func encode(v any) []byte { return ascii(json.Marshal(v)) }

// ascii passes the results of json.Marshal to stored.ASCII.
func ascii(text []byte, err error) []byte {
	if err != nil { // no field can cause that
		panic(errors.Join(errors.New("encoding a record"), err))
	}
	return stored.ASCII(text)
}
