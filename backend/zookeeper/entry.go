package zookeeper

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/queue"
)

// entry is one entry in the queue of a lock: a holder or a waiter. The names of its nodes say
// everything that the order depends on:
//
//	_c_<id>-lock-0000000004         exclusive, ephemeral
//	_c_<id>__lock__0000000005       its twin for kazoo, with the next number
//	_c_<id>-s-lock-…                shared
//	_c_<id>-n3-lock-…               one of 3 slots
//	_c_<id>-__READ__…               shared, with recipe=rwlock, without a twin
//	_c_<id>-__WRIT__…               exclusive or slots, with recipe=rwlock
//	_d_<id>…                        detached, persistent
//	_t_<id>…                        the same, left by --min-hold of the first release
//
// The id is the token without dashes. Curator treats all entries except readers as exclusive, and
// kazoo treats all as exclusive. Both sort the nodes of the other library last, since these start
// with an underscore.
type entry struct {
	node, twin string
	number     int64 // the order of the queue
	detached   bool
	token      string // empty if the entry belongs to another program
	mode       backend.Mode
	recipe     Recipe
}

var (
	// They are compiled when they are first used, since each dlock run loads this package.

	// anyEntry matches the nodes that count for Curator or kazoo.
	anyEntry = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(lock-|__lock__|__rlock__|__READ__|__WRIT__)(-?[0-9]{10})$`)
	})
	// ourEntry matches the first nodes of dlock's entries.
	ourEntry = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^_([cdt])_([0-9a-f]{32})(-s|-n[0-9]+)?-(lock-|__READ__|__WRIT__)(-?[0-9]{10})$`)
	})
)

func isEntry(node string) bool { return anyEntry().MatchString(node) }

// parse returns the queue in a list of nodes. It ignores nodes that are not entries.
func parse(nodes []string) []entry {
	rest := map[string]bool{}
	for _, n := range nodes {
		rest[n] = true
	}
	var entries []entry
	for _, n := range nodes {
		if e, ok := parseOurs(n); ok && (e.twin == "" || rest[e.twin]) {
			entries = append(entries, e)
			delete(rest, e.node)
			delete(rest, e.twin)
		}
	}
	for n := range rest {
		if m := anyEntry().FindStringSubmatch(n); m != nil {
			entries = append(entries, foreignEntry(n, m[1], m[2]))
		}
	}
	slices.SortFunc(entries, func(a, b entry) int { return cmp.Or(cmp.Compare(a.number, b.number), cmp.Compare(a.node, b.node)) })
	return entries
}

// parseOurs parses the first node of an entry, and computes the name of the second one. Without that
// second node, the first one may belong to go-zookeeper's own lock, which uses similar names.
func parseOurs(node string) (entry, bool) {
	m := ourEntry().FindStringSubmatch(node)
	if m == nil {
		return entry{}, false
	}
	id, _ := uuid.Parse(m[2])                   // the pattern
	number, _ := strconv.ParseInt(m[5], 10, 64) // guarantees both
	e := entry{node: node, number: number, detached: m[1] != "c", token: id.String(), mode: backend.Mode{Kind: backend.Exclusive}, recipe: recipeOf(m[4])}
	if e.recipe == Mutex {
		e.twin = fmt.Sprintf("_%s_%s__lock__%010d", m[1], m[2], number+1)
	}
	switch {
	case m[3] == "-s", m[4] == "__READ__":
		e.mode.Kind = backend.Shared
	case m[3] != "":
		n, err := strconv.Atoi(m[3][len("-n"):])
		if err != nil || n < 1 {
			return entry{}, false
		}
		e.mode = backend.Mode{Kind: backend.Slots, N: n}
	}
	return e, true
}

// foreignEntry returns the entry of another program.
func foreignEntry(node, kind, number string) entry {
	e := entry{node: node, mode: backend.Mode{Kind: backend.Exclusive}, recipe: recipeOf(kind)}
	if kind == "__rlock__" || kind == "__READ__" {
		e.mode.Kind = backend.Shared
	}
	e.number, _ = strconv.ParseInt(number, 10, 64) // the pattern guarantees digits
	return e
}

func recipeOf(kind string) Recipe {
	if kind == "__READ__" || kind == "__WRIT__" {
		return ReadWrite
	}
	return Mutex
}

// queueOf returns the entries as package queue expects them.
func queueOf(entries []entry) []queue.Entry {
	list := make([]queue.Entry, len(entries))
	for i, e := range entries {
		list[i] = queue.Entry{Mode: e.mode, Unattended: e.token == "" || e.detached, Leased: e.detached}
	}
	return list
}

// nodes returns the names of the entry's nodes.
func (e entry) nodes() []string {
	if e.twin == "" {
		return []string{e.node}
	}
	return []string{e.node, e.twin}
}

// asDetached returns the same entry with the names of persistent nodes. It keeps its number, and so
// its position in the queue.
func (e entry) asDetached() entry {
	e.detached, e.node = true, "_d_"+e.node[len("_c_"):]
	if e.twin != "" {
		e.twin = "_d_" + e.twin[len("_c_"):]
	}
	return e
}

// prefixes returns the names of the nodes for a new entry. The server adds the numbers.
func prefixes(recipe Recipe, token string, mode backend.Mode) []string {
	id, infix := "_c_"+strings.ReplaceAll(token, "-", ""), "-"
	if mode.Kind == backend.Slots {
		infix = "-n" + strconv.Itoa(mode.N) + "-"
	}
	switch {
	case recipe == ReadWrite && mode.Kind == backend.Shared:
		return []string{id + "-__READ__"}
	case recipe == ReadWrite:
		return []string{id + infix + "__WRIT__"}
	case mode.Kind == backend.Shared:
		infix = "-s-"
	}
	return []string{id + infix + "lock-", id + "__lock__"}
}
