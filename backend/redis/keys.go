package redis

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"sync"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
)

// lockKeys are the keys of one lock, in the order of lua/state.lua. All but the index have the same hash
// tag, so that a cluster keeps them in one slot.
type lockKeys []string

// The indexes of lockKeys.
const (
	keyLock = iota
	keyState
	keyQueue
	keyHolders
	keyWithdrawn
	keyPlaces
	keyIndex // not in a cluster
)

const (
	stateSuffix = ":m"
	indexSuffix = ":index"
	plainMark   = ":raw" // marks the side keys of locks without a namespace, whose key is the plain name
)

// keys returns the keys of a lock for a request with this token.
func (b *Backend) keys(name, token string) (lockKeys, error) {
	lock, base, err := b.lockAndBase(name)
	if err != nil {
		return nil, err
	}
	k := lockKeys{lock, base + stateSuffix, base + ":q", base + ":h", base + ":d:" + token, base + ":w", b.index}
	if b.opts.Cluster || b.opts.noIndex {
		return k[:keyIndex], nil
	}
	return k, nil
}

// hasIndex reports whether the scripts can reach the index.
func (k lockKeys) hasIndex() bool { return len(k) > keyIndex }

// channel returns the channel of the waiter with this token. The scripts derive it in the same way.
func (k lockKeys) channel(token string) string {
	return rediscommon.SideKey(k[keyState], "c:"+token)
}

// lockAndBase returns the key of the lock itself, and the prefix of its other keys.
func (b *Backend) lockAndBase(name string) (lock, base string, err error) {
	if err := backend.CheckName(name); err != nil {
		return "", "", err
	}
	if ns := b.opts.Namespace; ns != "" {
		base = escape(ns) + ":{" + escape(name) + "}"
		return base, base, nil
	}
	if ownKey().MatchString(name) {
		return "", "", fmt.Errorf("%w lock name: dlock may use the key %s itself (NS:{NAME} is the lock NAME of --namespace NS)", backend.ErrInvalid, name)
	}
	tag := hashTag(name)
	base = "dlock:{" + tag + "}" + plainMark
	switch {
	case tag != name:
		base += ":" + name
	case b.opts.Cluster && strings.Contains(name, "}"):
		return "", "", fmt.Errorf("%w lock name: in a cluster and without a namespace, %s would need keys in two slots; use another name, or a --namespace", backend.ErrInvalid, name)
	}
	return name, base, nil
}

// indexKey returns the key that lists the locks of a namespace.
func indexKey(namespace string) string {
	if namespace == "" {
		return "dlock:{}" + plainMark + indexSuffix
	}
	return escape(namespace) + ":{}" + indexSuffix
}

// nameOf returns the name of the lock whose STATE has this key.
func (b *Backend) nameOf(key string) (string, bool) {
	rest, ok := strings.CutSuffix(key, stateSuffix)
	if !ok {
		return "", false
	}
	name := ""
	if ns := b.opts.Namespace; ns != "" {
		rest, _ = strings.CutPrefix(rest, escape(ns)+":{")
		name, ok = backend.Unescape(strings.TrimSuffix(rest, "}"))
	} else {
		tag, after, _ := strings.Cut(strings.TrimPrefix(rest, "dlock:{"), "}"+plainMark)
		name = tag
		if after != "" {
			name = strings.TrimPrefix(after, ":")
		}
	}
	if !ok {
		return "", false
	}
	_, base, err := b.lockAndBase(name)
	return name, err == nil && base+stateSuffix == key
}

// statePattern matches the STATE keys of the namespace, and few others.
func (b *Backend) statePattern() string {
	if b.opts.Namespace == "" {
		return `dlock:{*}` + plainMark + "*" + stateSuffix
	}
	return globSpecial.Replace(escape(b.opts.Namespace)) + ":{*}" + stateSuffix
}

// aclPattern matches the keys and channels of a namespace. Without one, it lacks the key of the lock itself.
func aclPattern(namespace string) string {
	prefix := globSpecial.Replace(escape(cmp.Or(namespace, "dlock")))
	return strings.ReplaceAll(prefix, " ", "?") + ":*" // a rule can't contain a space
}

var globSpecial = strings.NewReplacer(`*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`, `\`, `\\`)

// escape replaces the braces in a name, which would end the hash tag or begin another one.
func escape(s string) string {
	return backend.Escape(s, func(_ int, c byte) bool { return c != '{' && c != '}' })
}

// ownKey matches the names that dlock may use for other keys: the side keys of locks without a
// namespace, and all keys of locks with one.
var ownKey = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(dlock:\{|[^{}]*:\{[^{}]*\}(:(q|w|m|h|o|index|d:.*|raw.*))?$)`)
})

// hashTag returns the part of a key that determines its slot in a cluster.
func hashTag(key string) string {
	if _, after, found := strings.Cut(key, "{"); found {
		if tag, _, closed := strings.Cut(after, "}"); closed && tag != "" {
			return tag
		}
	}
	return key
}
