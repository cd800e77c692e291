package alarm

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"slices"
)

// neverField is how a memory stores the jobs that never started.
type neverField struct {
	Groups   []jobGroup `json:"groups,omitempty"`
	Overflow overflow   `json:"overflow,omitzero"`
}

// groupsSize limits neverField.Groups, in bytes, so that a broken crontab leaves room for other alarms.
const groupsSize = 1024

// jobGroup stands for entries that differ only in their job, since lines tend to break together.
type jobGroup struct {
	entry             // without a topic
	Subjects []string `json:"jobs"`
}

func groupsOf(entries []entry) (groups []jobGroup) {
	for _, e := range entries {
		if !e.isNeverStarted() {
			continue
		}
		common := entry{Kinds: e.Kinds, Since: e.Since, Witness: e.Witness, Seen: e.Seen}
		i := slices.IndexFunc(groups, func(g jobGroup) bool { return g.entry == common })
		if i < 0 {
			i = len(groups)
			groups = append(groups, jobGroup{entry: common})
		}
		groups[i].Subjects = append(groups[i].Subjects, e.subject())
	}
	return groups
}

// withGroups returns the entries of "open" together with those of the groups. An old memory may have a job in both.
func withGroups(open []entry, groups []jobGroup) []entry {
	for _, g := range groups {
		for _, subject := range g.Subjects {
			e := g.entry
			e.topic = neverStartedTopic(subject)
			if i := slices.IndexFunc(open, func(other entry) bool { return other.topic == e.topic }); i >= 0 {
				open[i].Kinds |= e.Kinds
				open[i].Since = cmp.Or(e.Since, open[i].Since)
			} else {
				open = append(open, e)
			}
		}
	}
	return open
}

// withNeverStarted returns the memory with only the jobs that never started among these entries. Those that don't fit go
// into its overflow.
func (m memory) withNeverStarted(entries []entry) memory {
	m.Open = nil
	for _, e := range entries {
		if !e.isNeverStarted() {
			continue
		}
		if more := append(m.Open, e); jsonSize(groupsOf(more)) <= groupsSize {
			m.Open = more
		} else if e.Kinds != 0 {
			m.overflow = m.overflow.with(e)
		}
	}
	return m
}

func jsonSize(v any) int {
	text, _ := json.Marshal(v) // numbers and strings cannot fail
	return len(text)
}

// overflow remembers which further jobs were reported, without their names. Hosts may have different lines, so a digest of
// all of them would change with each check. It's a Bloom filter: with 100 jobs in it, one new job in 4,000 is taken for a
// reported one, and waits for the reminder.
type overflow struct {
	Bits []byte  `json:"bits"`
	Seen seconds `json:"s"` // when a check last found one of them
}

const (
	overflowSize = 300 // bytes
	bitsPerJob   = 5
)

func (o overflow) with(e entry) overflow {
	bits := make([]byte, overflowSize)
	copy(bits, o.Bits)
	sum := sha256.Sum256([]byte(e.subject()))
	for i := range bitsPerJob {
		bit := binary.BigEndian.Uint32(sum[4*i:]) % (8 * overflowSize)
		bits[bit/8] |= 1 << (bit % 8)
	}
	return overflow{Bits: bits, Seen: max(o.Seen, e.Seen)}
}

func (o overflow) has(t topic) bool {
	return t.isNeverStarted() && slices.Equal(o.with(entry{topic: t}).Bits, o.Bits)
}
