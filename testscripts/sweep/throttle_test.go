//go:build full && linux

package sweep

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	fewestPoints = 24 // at a time, however busy the machine is
	mostPoints   = 200
)

// throttle starts points while the CPUs keep up. A fixed number would leave them idle while points wait for a lease, and
// overload them while points start processes.
type throttle struct {
	door    sync.Mutex
	running atomic.Int64
}

func (t *throttle) enter() {
	t.door.Lock()
	defer t.door.Unlock()
	for t.running.Load() >= fewestPoints {
		time.Sleep(100 * time.Millisecond / time.Duration(runtime.NumCPU()))
		if t.running.Load() < mostPoints && hasSpareCPU() {
			break
		}
	}
	t.running.Add(1)
}

func (t *throttle) leave() { t.running.Add(-1) }

func hasSpareCPU() bool {
	text, _ := os.ReadFile("/proc/loadavg")
	var average float64
	var runnable int // includes this thread
	_, err := fmt.Sscanf(string(text), "%f %f %f %d/", &average, &average, &average, &runnable)
	return err == nil && runnable <= runtime.NumCPU()+1
}
