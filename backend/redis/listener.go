package redis

import (
	"context"
	"slices"
	"sync"

	"github.com/redis/go-redis/v9"
)

// listeners lets all waiters of a client share one connection for their subscriptions, or one for each node of a cluster.
type listeners struct {
	conn      *connection
	translate func(error) error

	mu     sync.Mutex
	byNode map[string]*listener
}

// listener is one such connection. It ends with its first error, or with its last subscription.
type listener struct {
	life     context.Context
	end      context.CancelCauseFunc
	changed  chan struct{}            // channels has a new or an unused entry
	channels map[string]*channelState // guarded by listeners.mu
}

type channelState struct {
	subscriptions []*subscription
	sent          bool // SUBSCRIBE
	confirmed     bool
}

// subscription receives the messages of one channel, until its context ends with an error.
type subscription struct {
	messages chan string // the first one is empty, since the server may have sent something before the subscription began
	life     context.Context
	end      context.CancelCauseFunc
	listener *listener // guarded by listeners.mu; nil at first
	from     *listeners
}

// backlog is the number of messages that wait for a subscription. One busy waiter must not hold up the others.
const backlog = 64

// deliver never blocks. It drops the oldest message if there is no room.
func (s *subscription) deliver(payload string) {
	if len(s.messages) == backlog {
		select {
		case <-s.messages:
		default:
		}
	}
	s.messages <- payload
}

func (s *subscription) close() { s.end(nil) }

// abandon also ends the other subscriptions of the same connection, which does not get the messages of scripts.
func (s *subscription) abandon() {
	s.from.mu.Lock()
	defer s.from.mu.Unlock()
	if s.listener != nil {
		s.listener.end(errMoved)
	}
	s.close()
}

// subscribe subscribes to a channel in the background.
func (ls *listeners) subscribe(channel string) *subscription {
	s := &subscription{messages: make(chan string, backlog), from: ls}
	s.life, s.end = context.WithCancelCause(context.Background())
	go func() {
		node, err := ls.conn.masterOf(s.life, channel)
		if err != nil {
			s.end(ls.translate(err))
			return
		}
		l := ls.join(node.Options().Addr, channel, s)
		select {
		case <-l.life.Done():
			s.end(context.Cause(l.life))
		case <-s.life.Done():
			ls.leave(l, channel, s)
		}
	}()
	return s
}

func (ls *listeners) join(node, channel string, s *subscription) *listener {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.byNode[node]
	if l == nil || l.life.Err() != nil {
		l = &listener{changed: make(chan struct{}, 1), channels: map[string]*channelState{}}
		l.life, l.end = context.WithCancelCause(context.Background())
		ls.byNode[node] = l
		go ls.serve(l)
	}
	state := l.channels[channel]
	if state == nil {
		state = &channelState{}
		l.channels[channel] = state
		l.notify()
	}
	state.subscriptions = append(state.subscriptions, s)
	s.listener = l
	if state.confirmed {
		s.deliver("")
	}
	return l
}

func (ls *listeners) leave(l *listener, channel string, s *subscription) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	state := l.channels[channel]
	state.subscriptions = slices.DeleteFunc(state.subscriptions, func(other *subscription) bool { return other == s })
	l.notify()
	for _, state := range l.channels {
		if len(state.subscriptions) > 0 {
			return
		}
	}
	l.end(nil)
}

func (l *listener) notify() {
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// endAll ends all subscriptions with err.
func (ls *listeners) endAll(err error) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, l := range ls.byNode {
		l.end(err)
	}
}

// serve keeps the server's list of channels equal to that of l.
func (ls *listeners) serve(l *listener) {
	if opts := &ls.conn.opts; opts.Master != "" {
		for _, addr := range opts.Addrs {
			go watchSentinel(l.life, newSentinelClient(ls.conn.dialer.exchanges, addr), func() { l.end(errMoved) })
		}
	}
	sub := ls.conn.client.Subscribe(l.life)
	defer sub.Close() // ends Receive, which does not watch the context
	receive := sync.OnceFunc(func() { go ls.receive(l, sub) })
	for {
		select {
		case <-l.life.Done():
			return
		case <-l.changed:
		}
		var err error
		added, removed := ls.changes(l)
		if len(added) > 0 {
			err = sub.Subscribe(l.life, added...)
		}
		if len(added) > 0 && err == nil {
			receive() // not earlier: the first channel selects the node of a cluster
		}
		if len(removed) > 0 && err == nil {
			err = sub.Unsubscribe(l.life, removed...)
		}
		if err != nil {
			ls.fail(l, err)
		}
	}
}

// changes returns the channels to subscribe to and to unsubscribe from.
func (ls *listeners) changes(l *listener) (added, removed []string) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for channel, state := range l.channels {
		switch {
		case len(state.subscriptions) == 0:
			delete(l.channels, channel)
			if state.sent {
				removed = append(removed, channel)
			}
		case !state.sent:
			state.sent = true
			added = append(added, channel)
		}
	}
	return added, removed
}

func (ls *listeners) receive(l *listener, sub *redis.PubSub) {
	for l.life.Err() == nil {
		received, err := sub.Receive(l.life)
		switch m := received.(type) {
		case *redis.Message:
			if m.Payload != testMessage {
				ls.deliver(l, m.Channel, m.Payload)
			}
		case *redis.Subscription:
			if m.Kind == "subscribe" {
				ls.deliver(l, m.Channel, "")
			}
		}
		if err != nil {
			ls.fail(l, err)
		}
	}
}

func (ls *listeners) deliver(l *listener, channel, payload string) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if state := l.channels[channel]; state != nil {
		state.confirmed = state.sent
		for _, s := range state.subscriptions {
			s.deliver(payload)
		}
	}
}

func (ls *listeners) fail(l *listener, err error) {
	if l.life.Err() == nil {
		l.end(ls.translate(err))
	}
}
