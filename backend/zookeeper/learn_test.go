package zookeeper

import "testing"

// With an old version, every later renewal would fail.
func TestLateAnswerDoesNotTakeTheVersionBack(t *testing.T) {
	var h hold
	h.learn(entryData{}, 6)
	h.learn(entryData{}, 5)
	if _, version := h.stored(); version != 6 {
		t.Errorf("version %d", version)
	}
}
