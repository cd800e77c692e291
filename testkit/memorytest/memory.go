// Package memorytest is a lock service in memory, for tests of package record and of whatever
// works with any service.
package memorytest

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
)

// Server stores the locks of all namespaces.
type Server struct {
	NoDetached string        // why a lock cannot outlive its process, or empty if it can
	Silent     bool          // the server does not notify waiters
	Ahead      time.Duration // how far its clock is ahead
	Margin     time.Duration // see record.Document
	Latency    time.Duration // how long each Load takes
	Table      bool          // without any document, the server reports record.Document.NoTable
	Room       int           // waiters that a document has room for, or 0 without an overflow

	// Fail, if set, is called before and after each Swap, and before each Remove. Its error is the answer to the
	// request. If it comes after the Swap, the Swap has happened all the same.
	Fail func(after bool) error

	mu       sync.Mutex
	docs     map[key]record.Document
	overflow map[key][]entry                 // in order
	waiters  map[string]chan record.Document // by token
	version  int
	requests int
}

type key struct{ namespace, name string }

type entry struct {
	record.Entry
	updated time.Time
}

// before returns how many waiters before the entry i are alive.
func before(list []entry, i int) (n int) {
	for _, e := range list[:i] {
		if time.Since(e.updated) < time.Minute {
			n++
		}
	}
	return n
}

// Open returns the locks of one namespace.
func (s *Server) Open(namespace string) backend.Backend {
	var docs record.Store = store{s, namespace}
	if s.Room == 0 {
		docs = struct{ record.Store }{docs}
	}
	return client{namespace: namespace, Engine: record.NewEngine(docs, func() backend.Limits {
		return backend.Limits{
			Kind: "memory", Address: "memory://", Modes: backend.AllModes,
			MinTTL: time.Second, MaxTTL: 24 * time.Hour, NoDetached: s.NoDetached,
		}
	})}
}

type client struct {
	*record.Engine
	namespace string
}

// Locate implements backend.Locator.
func (c client) Locate(name string) []backend.Location {
	return []backend.Location{{What: "key", Value: c.namespace + "/" + name, Source: "namespace"}}
}

// Requests returns the number of requests so far.
func (s *Server) Requests() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests
}

// Put stores a text as another program would.
func (s *Server) Put(namespace, name, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.put(key{namespace, name}, []byte(text))
}

// Text returns the stored text of a lock.
func (s *Server) Text(namespace, name string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return string(s.docs[key{namespace, name}].Text)
}

// Wipe removes all data, as a restart without persistence does.
func (s *Server) Wipe() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.docs)
	clear(s.overflow)
}

// Snapshot returns a function that takes the documents back to their present state, as the restore of a backup does.
func (s *Server) Snapshot() (restore func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	saved := maps.Clone(s.docs)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.docs = maps.Clone(saved)
	}
}

// Newer replaces the record of a lock by one of a later release.
func (s *Server) Newer(namespace, name string) {
	s.Put(namespace, name, `{"version":99,"holders":"elsewhere"}`)
}

func (s *Server) put(k key, text []byte) {
	if s.docs == nil {
		s.docs, s.overflow, s.waiters = map[key]record.Document{}, map[key][]entry{}, map[string]chan record.Document{}
	}
	s.version++
	if s.docs[k] = (record.Document{Text: text, Version: strconv.Itoa(s.version)}); text == nil {
		delete(s.docs, k)
	}
}

// store is the part of a Server in one namespace.
type store struct {
	*Server
	namespace string
}

func (s store) Load(_ context.Context, name string) (record.Document, error) {
	time.Sleep(s.latency())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	return s.get(name), nil
}

// latency takes the mutex, so that a test can change Latency between its own requests while waiters sleep.
func (s store) latency() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Latency
}

func (s store) get(name string) record.Document {
	d := s.docs[key{s.namespace, name}]
	d.Overflow = len(s.overflow[key{s.namespace, name}]) > 0
	d.NoTable = s.Table && len(s.docs) == 0
	d.Now, d.Margin = record.Time(time.Now().Add(s.Ahead).UnixMicro()), s.Margin
	return d
}

func (s store) Swap(_ context.Context, name string, old record.Document, c record.Change) (record.Document, bool, error) {
	if s.Fail != nil {
		if err := s.Fail(false); err != nil {
			return record.Document{}, false, err
		}
	}
	d, swapped := s.swap(name, old, c)
	if s.Fail != nil {
		if err := s.Fail(true); err != nil {
			return record.Document{}, false, err
		}
	}
	return d, swapped, nil
}

func (s store) swap(name string, old record.Document, c record.Change) (record.Document, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	if d := s.get(name); d.Version != old.Version {
		return d, false
	}
	k := key{s.namespace, name}
	s.put(k, c.Text)
	s.overflow[k] = slices.DeleteFunc(s.overflow[k], func(e entry) bool { return slices.Contains(c.Remove, e.Key) })
	for _, token := range c.Wake {
		select {
		case s.waiter(token) <- s.get(name):
		default: // it was notified before, and has not looked yet
		}
	}
	return s.get(name), true
}

func (s store) Room() int { return s.Server.Room }

func (s store) Add(_ context.Context, name string, e record.Entry) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	k := key{s.namespace, name}
	i, _ := s.find(k, e.Key)
	s.overflow[k] = slices.Insert(s.overflow[k], i, entry{e, time.Now()})
	return before(s.overflow[k], i), nil
}

func (s store) Update(_ context.Context, name string, e record.Entry) (int, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	k := key{s.namespace, name}
	i, found := s.find(k, e.Key)
	if found {
		s.overflow[k][i] = entry{e, time.Now()}
	}
	return before(s.overflow[k], i), found, nil
}

func (s store) Remove(_ context.Context, name, entryKey string) (bool, error) {
	if s.Fail != nil {
		if err := s.Fail(false); err != nil {
			return false, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	k := key{s.namespace, name}
	i, found := s.find(k, entryKey)
	if found {
		s.overflow[k] = slices.Delete(s.overflow[k], i, i+1)
	}
	return found, nil
}

func (s store) Entries(_ context.Context, name, after string, n int) ([]record.Entry, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	k := key{s.namespace, name}
	i, found := s.find(k, after)
	if found {
		i++
	}
	var list []record.Entry
	for _, e := range s.overflow[k][i:] {
		if len(list) < n {
			list = append(list, e.Entry)
		}
	}
	return list, nil
}

func (s store) find(k key, entryKey string) (int, bool) {
	return slices.BinarySearchFunc(s.overflow[k], entryKey, func(e entry, key string) int { return strings.Compare(e.Key, key) })
}

// waiter returns the channel of a waiter.
func (s store) waiter(token string) chan record.Document {
	if s.waiters[token] == nil {
		s.waiters[token] = make(chan record.Document, 1)
	}
	return s.waiters[token]
}

func (s store) List(context.Context) (map[string]record.Document, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	list := map[string]record.Document{}
	for k := range s.docs {
		if k.namespace == s.namespace {
			list[k.name] = s.get(k.name)
		}
	}
	return list, nil
}

func (s store) Wait(ctx context.Context, token string, d time.Duration) (doc record.Document, err error) {
	s.mu.Lock()
	notified := s.waiter(token)
	s.mu.Unlock()
	if s.Silent {
		notified = nil
	}
	select {
	case doc = <-notified:
	case <-time.After(d):
	case <-ctx.Done():
	}
	return doc, context.Cause(ctx)
}

func (s store) Pause() time.Duration {
	if s.Silent {
		return 5 * time.Millisecond
	}
	return 2 * time.Second
}
