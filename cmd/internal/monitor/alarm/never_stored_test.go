package alarm

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"testing"
)

// 0.11.0 wrote this memory after its alarm for 40 jobs, of which 11 only fit into the overflow.
func TestNeverStartedAlarmsOfARelease(t *testing.T) {
	text, err := os.ReadFile("testdata/never-started-0.11.0.json")
	if err != nil {
		t.Fatal(err)
	}
	m := decode(text, math.MaxInt64)
	for job := 1; job <= 41; job++ {
		e, _ := m.find(neverStartedTopic(fmt.Sprint("nightly-export-of-customer-", job)))
		if delivered := e.Kinds != 0; delivered != (job <= 40) {
			t.Errorf("job %d: delivered is %v", job, delivered)
		}
	}
	if again := m.encode(); !bytes.Equal(again, bytes.TrimSpace(text)) {
		t.Errorf("the memory is written back as %s", again)
	}
}
