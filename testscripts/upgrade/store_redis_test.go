package upgrade

import (
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/tairtest"
)

// redisServers has a database for each place.
type redisServers struct {
	url   string
	addrs []string
}

func startRedis(scheme string, servers int) func(*testing.T) store {
	return func(t *testing.T) store {
		var addrs []string
		for range servers {
			addrs = append(addrs, redistest.Start(t, "--databases", "100").Addr())
		}
		return redisServers{scheme + "://" + strings.Join(addrs, ","), addrs}
	}
}

func startTair(t *testing.T) store {
	s := tairtest.Start(t, "--databases", "100")
	return redisServers{"tair://" + s.Addr(), []string{s.Server.Addr()}}
}

func (r redisServers) create(_ *testing.T, place int) string { return fmt.Sprint(r.url, "/", place) }

func (r redisServers) clients(t *testing.T, place int) (clients []*redis.Client) {
	for _, addr := range r.addrs {
		c := redis.NewClient(&redis.Options{Addr: addr, DB: place, Protocol: 2})
		t.Cleanup(func() { c.Close() })
		clients = append(clients, c)
	}
	return clients
}

// redisTypes has the commands that read and write a key of each type.
var redisTypes = map[string]struct {
	read, write string
	readArgs    []any
}{
	"string": {"MGET", "SET", nil},
	"hash":   {"HGETALL", "HSET", nil},
	"set":    {"SMEMBERS", "SADD", nil},
	"list":   {"LRANGE", "RPUSH", []any{0, -1}},
	"zset":   {"ZRANGE", "ZADD", []any{0, -1, "WITHSCORES"}},
}

// dump also notes the subscriptions, since they show that a waiter lives.
func (r redisServers) dump(t *testing.T, place int) (entries []entry) {
	ctx := t.Context()
	for i, c := range r.clients(t, place) {
		for _, key := range slices.Sorted(slices.Values(c.Keys(ctx, "*").Val())) {
			kind := c.Type(ctx, key).Val()
			items, err := c.Do(ctx, append([]any{redisTypes[kind].read, key}, redisTypes[kind].readArgs...)...).StringSlice()
			check(t, err)
			for i, item := range items {
				items[i] = escapeBytes(item)
			}
			if kind == "zset" {
				slices.Reverse(items) // ZADD wants each score before its member
			}
			entries = append(entries, entry{Server: i, Kind: kind, Key: key, Items: items, TTL: c.PTTL(ctx, key).Val().Milliseconds()})
		}
		for _, channel := range c.PubSubChannels(ctx, "*").Val() {
			entries = append(entries, entry{Server: i, Kind: "channel", Key: channel})
		}
	}
	return entries
}

func (r redisServers) restore(t *testing.T, place int, s *sample) {
	ctx, clients := t.Context(), r.clients(t, place)
	for _, e := range s.Entries {
		c := clients[e.Server]
		if e.Kind == "channel" {
			subscription := c.Subscribe(ctx, e.Key)
			t.Cleanup(func() { subscription.Close() })
			_, err := subscription.Receive(ctx)
			check(t, err)
			continue
		}
		command := []any{redisTypes[e.Kind].write, e.Key}
		for _, item := range e.Items {
			command = append(command, unescapeBytes(item))
		}
		check(t, c.Do(ctx, command...).Err())
		if e.TTL > 0 {
			check(t, c.Do(ctx, "PEXPIRE", e.Key, e.TTL).Err())
		}
	}
}

// escapeBytes writes all but printable ASCII as «hex». JSON cannot hold binary values, such as MessagePack.
func escapeBytes(value string) string {
	return regexp.MustCompile(`[^ -~]+`).ReplaceAllStringFunc(value, func(bytes string) string { return fmt.Sprintf("«%x»", bytes) })
}

func unescapeBytes(text string) string {
	return regexp.MustCompile(`«([0-9a-f]{2})+»`).ReplaceAllStringFunc(text, func(escape string) string {
		bytes, _ := hex.DecodeString(strings.Trim(escape, "«»")) // the pattern has checked it
		return string(bytes)
	})
}
