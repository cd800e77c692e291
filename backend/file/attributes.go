package file

import (
	"slices"
	"strconv"
	"strings"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
)

// attribute is a named value after the fixed fields of a record or a waiter. New fields are stored this way, since
// earlier releases ignore what follows the fields that they know.
type attribute struct {
	of    string // a token, the result of runID, or "" for the whole record
	key   string
	value string
}

// attributesMark begins the list of attributes.
const attributesMark = "attributes "

// flagSet is the value of a flag that is true.
const flagSet = "1"

// field binds an attribute to a flag or a text.
type field struct {
	key  string
	flag *bool
	text *string
}

func (f field) get() string {
	switch {
	case f.text != nil:
		return *f.text
	case *f.flag:
		return flagSet
	}
	return ""
}

func (f field) set(value string) {
	if f.text != nil {
		*f.text = value
	} else {
		*f.flag = value == flagSet
	}
}

// subject is a holder, a waiter, the last run or the whole record. Its attributes carry its id in attribute.of.
type subject struct {
	id     string
	fields []field
}

func ownerFields(o *backend.Owner) []field {
	return []field{
		{key: "watched", flag: &o.Watched}, {key: "replaces", flag: &o.Replaces}, {key: "min_hold", flag: &o.MinHold},
		{key: "ordered", flag: &o.Ordered}, {key: "pool", text: &o.Pool}, {key: "sequence", text: &o.Sequence},
	}
}

func (s *stored) subjects() []subject {
	all := []subject{{id: ""}}
	for i := range s.Holders {
		h := &s.Holders[i]
		all = append(all, subject{h.Token, append(ownerFields(&h.Owner),
			field{key: "tracked", flag: &h.Tracked}, field{key: "revoked_by", text: &h.RevokedBy})})
	}
	if s.Last != nil {
		all = append(all, subject{runID(s.Last, s.LastAt), []field{{key: "tracked", flag: &s.Last.Tracked}}})
	}
	return all
}

const runPrefix = "run-"

// runID names the last run by its start, so that the next run does not inherit unknown attributes.
func runID(r *record.Run, lastAt record.Time) string {
	start := r.Start
	if start < 0 {
		start = lastAt // see dateLastRun
	}
	return runPrefix + strconv.FormatInt(int64(start), 10)
}

// attributes writes or reads the fields of the subjects. The attributes of later releases are kept in unknown, for as
// long as their subject exists.
func (c *codec) attributes(subjects []subject, unknown *[]attribute) {
	fields := make(map[string][]field, len(subjects))
	for _, s := range subjects {
		fields[s.id] = s.fields
	}
	if c.reading {
		*unknown = c.readAttributes(fields)
		return
	}
	var all []attribute
	for _, s := range subjects {
		for _, f := range s.fields {
			if value := f.get(); value != "" {
				all = append(all, attribute{s.id, f.key, value})
			}
		}
	}
	for _, a := range *unknown {
		if _, exists := fields[a.of]; exists {
			all = append(all, a)
		}
	}
	c.out = append(c.out, attributesMark...)
	list(c, &all, (*codec).attribute)
}

// readAttributes sets the fields, and returns the other attributes.
func (c *codec) readAttributes(fields map[string][]field) (unknown []attribute) {
	var present bool
	if c.in, present = strings.CutPrefix(c.in, attributesMark); !present {
		return nil
	}
	var all []attribute
	list(c, &all, (*codec).attribute)
	for _, a := range all {
		if i := slices.IndexFunc(fields[a.of], func(f field) bool { return f.key == a.key }); i >= 0 {
			fields[a.of][i].set(a.value)
		} else {
			unknown = append(unknown, a)
		}
	}
	return unknown
}

func (c *codec) attribute(a *attribute) {
	quoted(c, &a.of)
	quoted(c, &a.key)
	quoted(c, &a.value)
}
