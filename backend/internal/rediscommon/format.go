// Package rediscommon has the rules that Redis, Redlock and Tair share: the version of their stored data, the
// parameters of their URLs, and how a waiter notices that a server has lost a lock.
package rediscommon

import (
	"fmt"
	"strings"
	"time"
)

// Format is the version of the hash that Redis and Redlock store beside a lock.
const Format = 2

// MaxToken is the size of the longest value of a lock's key that dlock reads, in bytes. A longer one belongs to
// another program.
const MaxToken = 64 << 10

// LargeValue describes a key with more than MaxToken bytes.
func LargeValue(key string) string {
	return fmt.Sprintf("the key %s has a value of more than %d KiB, which is probably another program's data: use another lock name", key, MaxToken>>10)
}

// SideKey returns another key of the lock whose hash has the key meta.
func SideKey(meta, suffix string) string { return strings.TrimSuffix(meta, "m") + suffix }

// PeriodKey returns the key for the period of a lock. No release accepts a lock name with ":d:" at this place.
func PeriodKey(meta string) string { return SideKey(meta, "d:period") }

// Millis returns a lease in milliseconds, rounded up.
func Millis(d time.Duration) int64 { return (d + time.Millisecond - 1).Milliseconds() }
