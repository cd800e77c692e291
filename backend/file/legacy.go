package file

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/internal/boottime"
)

// The first release shares the lock file and the mutex with us, but has other files for the rest. Its holders stay in
// its record, which we read and keep up to date. It does not read our record. So while we have holders from which the
// kernel lock does not exclude it, its record has a version that it refuses.
const (
	legacyRecordName    = "record.json"
	legacyQueueName     = "turnstile"
	legacyProcessPrefix = "live-"

	legacyOpen   = 1 // the version that the first release accepts
	legacyClosed = 2

	// legacyBarrier is record.json for a lock that the first release has never used. It exists only while needed.
	legacyBarrier = `{"version":2}`
)

// legacyRecord is the content of record.json.
type legacyRecord struct {
	Version   int           `json:"version"`
	Name      string        `json:"name"`
	Namespace string        `json:"namespace,omitempty"`
	Boot      string        `json:"boot"`
	Fence     uint64        `json:"fence"`
	Holders   legacyHolders `json:"holders,omitempty"`
}

type legacyHolders []record.Holder

// maxLegacyHolders is more real holders than fit into maxRecord bytes.
const maxLegacyHolders = 1 << 16

var errTooManyHolders = fmt.Errorf("%s lists more than %d holders, so dlock didn't write it; "+hintElsewhere, legacyRecordName, maxLegacyHolders)

// UnmarshalJSON counts first, because an empty holder takes a hundred times as much memory as text.
func (h *legacyHolders) UnmarshalJSON(data []byte) error {
	var count []struct{}
	_ = json.Unmarshal(data, &count) // the second pass reports any error
	if len(count) > maxLegacyHolders {
		return errTooManyHolders
	}
	return json.Unmarshal(data, (*[]record.Holder)(h))
}

// used reports whether the first release has used the lock.
func (r legacyRecord) used() bool { return r.Fence != 0 }

// has reports whether h is a holder of the first release.
func (r legacyRecord) has(h record.Holder) bool {
	return slices.ContainsFunc(r.Holders, func(old record.Holder) bool { return old.Token == h.Token })
}

// legacyBoot returns the boot ID as the first release writes it.
func legacyBoot() string { return strings.Replace(boottime.BootID(), boottime.InContainer, "", 1) }

// readLegacy reads record.json. If it is missing, the result is empty.
func (l *lock) readLegacy() (legacyRecord, error) {
	data, err := l.read(legacyRecordName)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return legacyRecord{}, nil
	case err != nil:
		return legacyRecord{}, err
	}
	return parseLegacy(data)
}

// parseLegacy reads the content of record.json. A damaged one is empty, as it is for the first release.
func parseLegacy(data []byte) (r legacyRecord, err error) {
	if string(data) == legacyBarrier {
		return legacyRecord{Version: legacyClosed}, nil
	}
	var head struct{ Version int }
	if json.Unmarshal(data, &head) == nil && head.Version > legacyClosed {
		return legacyRecord{}, backend.NewerFormat(legacyRecordName, head.Version, legacyClosed)
	}
	switch err := json.Unmarshal(data, &r); {
	case errors.Is(err, errTooManyHolders):
		return legacyRecord{}, failed("state of the lock", err)
	case err != nil, r.Version < legacyOpen, !r.used(), slices.ContainsFunc(r.Holders, impossible):
		return legacyRecord{}, nil
	}
	return r, nil
}

// addLegacy adds the holders and the fencing token of the first release to s.
func (l *lock) addLegacy(s *stored) (err error) {
	if s.legacy, err = l.readLegacy(); err != nil || !s.legacy.used() {
		return err
	}
	if s.BootedAt == 0 {
		s.Fence = 0 // it was only an estimate
	}
	s.RaiseFence(s.legacy.Fence)
	current, _, _ := strings.Cut(legacyBoot(), boottime.Apart)
	recorded, _, _ := strings.Cut(s.legacy.Boot, boottime.Apart)
	if current == recorded && legacyBoot() != s.legacy.Boot && len(s.legacy.Holders) > 0 {
		return errOtherClock
	}
	for _, h := range s.legacy.Holders {
		rebooted := current != recorded || current == "" && h.Since > s.now
		if h.Expires != 0 && rebooted || h.Expires == 0 && !l.locked(legacyProcessPrefix+h.Token) {
			s.dead = append(s.dead, legacyProcessPrefix+h.Token)
			continue
		}
		if h.Tail {
			h.Owner.Kind, h.Owner.MinHold = backend.Detached, true
		}
		s.Holders = append(s.Holders, h)
	}
	return nil
}

// storeLegacy brings record.json up to date, and returns the holders that belong into our record.
func (l *lock) storeLegacy(s *stored) (ours []record.Holder, err error) {
	next := legacyRecord{Version: legacyOpen, Name: l.name, Namespace: l.namespace, Boot: legacyBoot(), Fence: s.Fence}
	for _, h := range s.Holders {
		if s.legacy.has(h) {
			next.Holders = append(next.Holders, h)
			continue
		}
		ours = append(ours, h)
		if h.Expires != 0 || h.Mode.Kind != backend.Exclusive {
			next.Version = legacyClosed
		}
	}
	switch was := s.legacy.Version; {
	case s.legacy.used():
		var data []byte
		if data, err = json.Marshal(next); err == nil {
			err = l.replace(legacyRecordName, spareName, data)
		}
	case next.Version == legacyClosed && was != legacyClosed:
		err = l.write(legacyRecordName, []byte(legacyBarrier))
		if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
			err = nil // a lock that was used before must work on a full disk, since its job may be the cleanup
		}
	case next.Version == legacyOpen && was == legacyClosed:
		err = l.state.remove(legacyRecordName)
	}
	return ours, err
}
