package upgrade

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/go-zookeeper/zk"
	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/zktest"
)

// In these services, the order of creation is the queue. So each dump has that order.

type zooKeeper struct{ *zktest.Server }

func startZooKeeper(t *testing.T) store {
	return zooKeeper{zktest.Start(t, "maxSessionTimeout=600000")}
}

func (z zooKeeper) create(_ *testing.T, place int) string { return z.URL() + "/" + placeName(place) }

func (z zooKeeper) dump(t *testing.T, place int) (entries []entry) {
	c, created := z.Client(), map[string]int64{}
	for paths := []string{"/" + placeName(place)}; len(paths) > 0; paths = paths[1:] {
		data, stat, err := c.Get(paths[0])
		check(t, err)
		e := entry{Key: paths[0], Value: string(data)}
		if stat.EphemeralOwner != 0 {
			e.Flags = zk.FlagEphemeral
		}
		entries, created[e.Key] = append(entries, e), stat.Czxid
		children, _, err := c.Children(e.Key)
		check(t, err)
		for _, child := range children {
			paths = append(paths, e.Key+"/"+child)
		}
	}
	slices.SortStableFunc(entries, func(a, b entry) int { return cmp.Compare(created[a.Key], created[b.Key]) })
	return entries
}

func (z zooKeeper) restore(t *testing.T, _ int, s *sample) {
	c, open := z.Client(), zk.WorldACL(zk.PermAll)
	for _, e := range s.Entries {
		steps := []any{&zk.CreateRequest{Path: e.Key, Data: []byte(e.Value), Acl: open, Flags: int32(e.Flags)}}
		// A parent numbers its children. New ones must get higher numbers than those of the sample.
		for range 3 {
			steps = append(steps, &zk.CreateRequest{Path: e.Key + "-", Acl: open}, &zk.DeleteRequest{Path: e.Key + "-"})
		}
		_, err := c.Multi(steps...)
		check(t, err)
	}
	// A detached lock stores its fencing token, which is a transaction ID. So this server must catch up with the sample's.
	var transaction uint64
	for _, l := range s.Locks {
		for transaction < l.Fence {
			stat, err := c.Set("/", nil, -1)
			check(t, err)
			transaction = uint64(stat.Mzxid)
		}
	}
}

type consul struct{ *consultest.Server }

func startConsul(t *testing.T) store { return consul{consultest.Start(t)} }

func (c consul) create(_ *testing.T, place int) string { return c.URL() + "/" + placeName(place) }

func (c consul) dump(t *testing.T, place int) (entries []entry) {
	sessions, _, err := c.Client().Session().List(nil)
	check(t, err)
	for _, s := range sessions {
		if s.Node != sampleNode {
			s.Node = "" // the agent's
		}
		entries = append(entries, entry{Kind: "session", Key: s.ID, Value: toJSON(t, s)})
	}
	pairs, _, err := c.Client().KV().List(placeName(place), nil)
	check(t, err)
	slices.SortStableFunc(pairs, func(a, b *api.KVPair) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })
	for _, p := range pairs {
		entries = append(entries, entry{Key: p.Key, Value: string(p.Value), Flags: p.Flags, Lease: p.Session})
	}
	return entries
}

func (c consul) restore(t *testing.T, _ int, s *sample) {
	client := c.Client()
	for _, l := range s.Locks {
		advanceIndex(t, client.KV(), l.Fence)
	}
	for i := range s.Entries {
		e := s.Entries[i]
		pair := &api.KVPair{Key: e.Key, Value: []byte(e.Value), Flags: e.Flags, Session: e.Lease}
		switch {
		case e.Kind == "session":
			var session api.SessionEntry
			check(t, json.Unmarshal([]byte(e.Value), &session))
			if session.Node != "" {
				_, err := client.Catalog().Register(&api.CatalogRegistration{Node: session.Node, Address: "192.0.2.1"}, nil)
				check(t, err)
			}
			id, _, err := client.Session().CreateNoChecks(&session, nil)
			check(t, err)
			s.rewrite(t, strings.NewReplacer(e.Key, id).Replace) // the server chooses the ID
		case e.Lease != "":
			if ok, _, err := client.KV().Acquire(pair, nil); !ok {
				t.Fatalf("%s was not acquired: %v", e.Key, err)
			}
		default:
			_, err := client.KV().Put(pair, nil)
			check(t, err)
		}
	}
}

// advanceIndex writes until Consul's index has passed a fencing token, as it had on the server that the sample is from.
func advanceIndex(t *testing.T, kv *api.KV, fence uint64) {
	for {
		_, meta, err := kv.Get("index", nil)
		check(t, err)
		if meta.LastIndex >= fence {
			return
		}
		_, err = kv.Put(&api.KVPair{Key: "index", Flags: meta.LastIndex}, nil)
		check(t, err)
	}
}

type etcd struct{ *etcdtest.Server }

func startEtcd(t *testing.T) store { return etcd{etcdtest.Start(t)} }

func (e etcd) create(_ *testing.T, place int) string { return e.URL() + "/" + placeName(place) }

func (e etcd) dump(t *testing.T, _ int) (entries []entry) {
	var answer struct {
		KVs []struct {
			Key, Value []byte
			Lease      string
		}
	}
	everything := map[string]any{"key": []byte{0}, "range_end": []byte{0}, "sort_target": "CREATE", "sort_order": "ASCEND"}
	check(t, json.Unmarshal([]byte(e.Post("kv/range", everything)), &answer))
	for _, kv := range answer.KVs {
		entries = append(entries, entry{Key: string(kv.Key), Value: string(kv.Value), Lease: kv.Lease})
	}
	return entries
}

func (e etcd) restore(_ *testing.T, _ int, s *sample) {
	granted := map[string]bool{"": true}
	for _, kv := range s.Entries {
		if !granted[kv.Lease] {
			e.Post("lease/grant", map[string]any{"ID": kv.Lease, "TTL": sampleTTL.Seconds()})
			granted[kv.Lease] = true
		}
		e.Post("kv/put", map[string]any{"key": []byte(kv.Key), "value": []byte(kv.Value), "lease": cmp.Or(kv.Lease, "0")})
	}
}
