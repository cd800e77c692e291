package background

import (
	"io"
	"os"
	"testing"
	"time"
)

// After "exec 2> >(tee log)", a killed script keeps its lock until tee has ended.
func TestPipeOfAnEndedScriptIsClosedAfterAMessage(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	s := &stderr{link: &Link{}, shared: w}
	_, _ = io.WriteString(s, "warning")
	go s.dropShared(time.Millisecond)
	_ = r.SetReadDeadline(time.Now().Add(time.Minute))
	if got, err := io.ReadAll(r); err != nil || string(got) != "warning" {
		t.Errorf("read %q, %v", got, err)
	}
}
