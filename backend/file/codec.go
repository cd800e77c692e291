package file

import (
	"errors"
	"strconv"
	"strings"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
)

// codec writes or reads a list of fields as text: quoted strings and numbers, each followed by a space.
// One method for each type lists the fields for both directions.
//
// encoding/json would take 0.5 ms for the first record of a process. A short dlock run takes 4 ms in
// all.
type codec struct {
	out     []byte // the text that was written
	in      string // the text that is still to be read
	reading bool
	damaged bool // the text that was read has the wrong format
}

var errDamaged = errors.New("the record cannot be read: it is damaged")

// encode returns v as text. The method lists its fields.
func encode[T any](v *T, fields func(*codec, *T)) []byte {
	c := &codec{}
	fields(c, v)
	return c.out
}

// decode reads text that encode has written. More text may follow.
func decode[T any](text string, v *T, fields func(*codec, *T)) error {
	c := &codec{in: text, reading: true}
	if fields(c, v); c.damaged {
		return errDamaged
	}
	return nil
}

func (c *codec) stored(s *stored) {
	quoted(c, &s.Name)
	quoted(c, &s.Namespace)
	quoted(c, &s.Boot)
	number(c, &s.BootedAt)
	number(c, &s.Fence)
	list(c, &s.Holders, (*codec).holder)
	optional(c, &s.Last, (*codec).run)
	number(c, &s.LastAt)
	if s.Last != nil && (!c.reading || c.in != "") { // an older dlock did not write it
		number(c, &s.Last.AfterSuccess)
	}
	if !c.reading || c.in != "" { // likewise
		number(c, &s.Written)
	}
	c.attributes(s.subjects(), &s.unknown)
	c.rest(&s.rest)
}

// rest is all further text, which a later release has added.
func (c *codec) rest(text *string) {
	if c.reading {
		*text, c.in = c.in, ""
	} else {
		c.out = append(c.out, *text...)
	}
}

func (c *codec) holder(h *record.Holder) {
	quoted(c, &h.Token)
	c.mode(&h.Mode)
	c.owner(&h.Owner)
	number(c, &h.Fence)
	number(c, &h.Since)
	number(c, &h.TTL)
	number(c, &h.Expires)
	c.flag(&h.Revoked)
}

func (c *codec) waiter(w *record.Waiter) {
	quoted(c, &w.Token)
	c.mode(&w.Mode)
	c.owner(&w.Owner)
	number(c, &w.Since)
	c.attributes([]subject{{w.Token, ownerFields(&w.Owner)}}, new([]attribute))
}

func (c *codec) mode(m *backend.Mode) {
	quoted(c, &m.Kind)
	number(c, &m.N)
}

func (c *codec) owner(o *backend.Owner) {
	quoted(c, &o.Kind)
	quoted(c, &o.User)
	quoted(c, &o.Host)
	quoted(c, &o.BootID)
	quoted(c, &o.PIDNS)
	number(c, &o.PID)
	number(c, &o.Start)
	quoted(c, &o.Command)
	quoted(c, &o.Reason)
}

func (c *codec) run(r *record.Run) {
	quoted(c, &r.Host)
	number(c, &r.Start)
	optional(c, &r.Result, (*codec).result)
}

func (c *codec) result(r *backend.Result) {
	number(c, &r.Took)
	number(c, &r.ExitCode)
}

// list is a number and as many items.
func list[T any](c *codec, items *[]T, fields func(*codec, *T)) {
	n := len(*items)
	number(c, &n)
	for i := 0; i < n && !c.damaged; i++ {
		if c.reading {
			*items = append(*items, *new(T))
		}
		fields(c, &(*items)[i])
	}
}

// optional is a flag, and an item if the flag is set.
func optional[T any](c *codec, item **T, fields func(*codec, *T)) {
	present := *item != nil
	c.flag(&present)
	if !present {
		return
	}
	if c.reading {
		*item = new(T)
	}
	fields(c, *item)
}

func (c *codec) flag(b *bool) {
	n := 0
	if *b {
		n = 1
	}
	number(c, &n)
	*b = n != 0
}

func number[T ~int | ~int64 | ~uint64](c *codec, n *T) {
	if !c.reading {
		c.out = append(strconv.AppendInt(c.out, int64(*n), 10), ' ')
		return
	}
	end := max(strings.IndexByte(c.in, ' '), 0)
	v, err := strconv.ParseInt(c.in[:end], 10, 64)
	*n = T(v)
	c.skip(end, err)
}

func quoted[T ~string](c *codec, s *T) {
	if !c.reading {
		c.out = append(strconv.AppendQuote(c.out, string(*s)), ' ')
		return
	}
	text, err := strconv.QuotedPrefix(c.in)
	if err == nil {
		var v string
		v, err = strconv.Unquote(text)
		*s = T(v)
	}
	c.skip(len(text), err)
}

// skip removes a field of n bytes, and the space after it, from the text to read.
func (c *codec) skip(n int, err error) {
	if err != nil || n >= len(c.in) {
		c.in, c.damaged = "", true
		return
	}
	c.in = c.in[n+1:]
}
