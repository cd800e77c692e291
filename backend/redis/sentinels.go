package redis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend/request/retry"
)

const (
	// latePatience is how long a poll waits for further sentinels after the first answer, on top of the time which that
	// answer took.
	latePatience = 500 * time.Millisecond

	// spreadLimit is the time in which all sentinels learn of a new master. After that, a lower epoch means that an
	// administrator has set them up anew.
	spreadLimit = 10 * time.Second

	maxSentinels = 32
)

// sentinels knows the master from all sentinels: those of the URL, and those that they name. The client library asks
// only one, but during SENTINEL FAILOVER only the sentinel that got this command knows that the master is being replaced.
type sentinels struct {
	opts      *Options
	exchanges *exchanges
	polling   sync.Mutex // one poll at a time

	mu         sync.Mutex
	all        []*sentinel // those of the URL first
	master     master
	switched   time.Time // when master.addr last changed
	next       *poll     // that has not begun
	freshUntil time.Time // a new poll would hardly know more than the last one until then
	unanswered bool      // the last poll waited in vain for all sentinels
	closed     bool
}

// master is the server that the sentinels name.
type master struct {
	addr     string // empty before the first answer
	epoch    int64  // grows with each failover
	switches int    // how often addr has changed
}

// sentinel is one of the sentinels.
type sentinel struct {
	addr    string
	client  *redis.Client
	pending atomic.Bool
	silent  atomic.Bool // it missed a poll, and has not answered since
}

// view is the answer of one sentinel.
type view struct {
	from      *sentinel
	addr      string
	epoch     int64
	promoting bool              // a replica may be the master already, although addr is still the old one
	settings  map[string]string // nil if the user may not read them
	peers     []string
	err       error
}

// poll is one question to all sentinels. Its fields are set when done is closed.
type poll struct {
	done    chan struct{}
	views   []view // at least one, unless err is set
	missing []string
	master  master
	err     error
}

func (p *poll) promoting() bool {
	return slices.ContainsFunc(p.views, func(v view) bool { return v.promoting && v.epoch >= p.master.epoch })
}

func newSentinels(x *exchanges) *sentinels {
	s := &sentinels{opts: x.opts, exchanges: x}
	for _, addr := range s.opts.Addrs {
		s.all = append(s.all, &sentinel{addr: addr, client: newSentinelClient(x, addr)})
	}
	return s
}

func (s *sentinels) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, one := range s.all {
		one.client.Close()
	}
}

func (s *sentinels) current() master {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.master
}

// find returns the address of the master.
func (s *sentinels) find(ctx context.Context) (string, error) {
	s.mu.Lock()
	known, isFresh := s.master.addr, time.Now().Before(s.freshUntil)
	s.mu.Unlock()
	if isFresh {
		return known, nil
	}
	p, err := s.ask(ctx)
	if err != nil {
		return "", err
	}
	return p.master.addr, nil
}

// ask returns a poll that began after the call, and that some sentinel has answered.
func (s *sentinels) ask(ctx context.Context) (*poll, error) {
	p, _ := s.start()
	_, end := s.exchanges.begin(ctx, s.opts.Addrs[0])
	defer end()
	select {
	case <-p.done:
		return p, p.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// start returns the next poll, which all callers share, and reports whether it is worth waiting for.
func (s *sentinels) start() (p *poll, promising bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = &poll{done: make(chan struct{})}
		go s.run(s.next)
	}
	return s.next, !s.unanswered
}

func (s *sentinels) run(p *poll) {
	defer close(p.done)
	s.polling.Lock()
	defer s.polling.Unlock()
	s.mu.Lock()
	s.next = nil
	all := slices.Clone(s.all)
	s.mu.Unlock()

	began := time.Now()
	p.views, p.err = s.collect(all)
	for _, one := range all {
		if !slices.ContainsFunc(p.views, func(v view) bool { return v.from == one }) {
			p.missing = append(p.missing, one.addr)
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.unanswered = p.err != nil && time.Since(began) > latePatience
	if p.err == nil && !s.closed {
		s.chooseMaster(p.views)
		s.adoptPeers(p.views)
		s.freshUntil = time.Now().Add(retry.Timeout(p.views[0].from.addr, 0) / 2)
	}
	p.master = s.master
}

// collect asks the sentinels at the same time. Once it has an answer, it does not wait for those that were silent before.
func (s *sentinels) collect(all []*sentinel) ([]view, error) {
	began, answers := time.Now(), make(chan view, len(all))
	asked := slices.DeleteFunc(slices.Clone(all), func(one *sentinel) bool { return one.pending.Swap(true) })
	for _, one := range asked {
		go func() { answers <- s.look(one) }()
	}
	var views []view
	var errs []error
	var late <-chan time.Time
	awaited := func(one *sentinel) bool { return len(views) == 0 || !one.silent.Load() }
	for slices.ContainsFunc(asked, awaited) {
		select {
		case v := <-answers:
			asked = slices.DeleteFunc(asked, func(one *sentinel) bool { return one == v.from })
			if v.err != nil {
				errs = append(errs, v.err)
				continue
			}
			views = append(views, v)
			if late == nil {
				late = time.After(time.Since(began) + latePatience)
			}
		case <-late:
			for _, one := range asked {
				one.silent.Store(true)
			}
			return views, nil
		}
	}
	switch {
	case len(views) > 0:
		return views, nil
	case len(errs) == 0:
		return nil, context.DeadlineExceeded
	}
	return nil, fmt.Errorf("no sentinel names the master: %w", errors.Join(errs...))
}

// look asks one sentinel. Only the address is required, since an ACL or another product may refuse the other commands.
func (s *sentinels) look(one *sentinel) view {
	defer one.pending.Store(false)
	ctx := context.Background() // the client has a timeout
	name := s.opts.Master
	settings := redis.NewMapStringStringCmd(ctx, "sentinel", "master", name)
	addr := redis.NewStringSliceCmd(ctx, "sentinel", "get-master-addr-by-name", name)
	peers := redis.NewMapStringStringSliceCmd(ctx, "sentinel", "sentinels", name)
	p := one.client.Pipeline()
	_ = p.BatchProcess(ctx, settings, addr, peers) // only queues them
	err := exec(ctx, p)
	if err == nil {
		err = addr.Err()
	}
	if err == nil && len(addr.Val()) != 2 {
		err = redis.Nil
	}
	if err != nil {
		return view{from: one, err: err}
	}
	one.silent.Store(false)
	fields := settings.Val()
	v := view{from: one, addr: net.JoinHostPort(addr.Val()[0], addr.Val()[1]), epoch: integer(fields["config-epoch"]), settings: fields}
	v.promoting = strings.Contains(fields["flags"], "failover_in_progress") && v.addr == addrIn(fields)
	for _, peer := range peers.Val() {
		if !strings.Contains(peer["flags"], "s_down") {
			v.peers = append(v.peers, addrIn(peer))
		}
	}
	return v
}

func addrIn(fields map[string]string) string { return net.JoinHostPort(fields["ip"], fields["port"]) }

// chooseMaster follows the sentinels with the latest epoch. They may have different addresses for one server.
func (s *sentinels) chooseMaster(views []view) {
	best := views[0]
	for _, v := range views {
		if v.epoch > best.epoch || v.epoch == best.epoch && v.addr == s.master.addr {
			best = v
		}
	}
	if best.epoch < s.master.epoch && time.Since(s.switched) < spreadLimit {
		return
	}
	if best.addr != s.master.addr {
		s.switched = time.Now()
		if s.master.addr != "" {
			s.master.switches++
		}
	}
	s.master.addr, s.master.epoch = best.addr, best.epoch
}

// adoptPeers adds the sentinels that the answers name, and drops added ones that no longer answer and are not named.
func (s *sentinels) adoptPeers(views []view) {
	var alive []string
	for _, v := range views {
		alive = append(append(alive, v.from.addr), v.peers...)
	}
	s.all = slices.DeleteFunc(s.all, func(one *sentinel) bool {
		gone := !slices.Contains(alive, one.addr) && !slices.Contains(s.opts.Addrs, one.addr)
		if gone {
			one.client.Close()
		}
		return gone
	})
	for _, addr := range alive {
		if len(s.all) < maxSentinels && !slices.ContainsFunc(s.all, func(one *sentinel) bool { return one.addr == addr }) {
			s.all = append(s.all, &sentinel{addr: addr, client: newSentinelClient(s.exchanges, addr)})
		}
	}
}
