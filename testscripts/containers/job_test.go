//go:build containers

package containers

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/signal"
	"syscall"
	"testing"
)

// jobVariable has the address at which a test waits for its jobs.
const jobVariable = "JOB_ADDRESS"

// playJob is the program under the lock. It reports SIGTERM but goes on, answers each line, and ends when the test hangs up.
func playJob(address string) (exitCode int) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	conn, err := net.Dial("tcp", address)
	if err != nil {
		fmt.Println(err)
		return 1
	}
	go func() {
		<-signals
		fmt.Fprintln(conn, "SIGTERM")
	}()
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		fmt.Fprintln(conn, "running")
	}
	return 0
}

// job is the test's connection to a playJob.
type job struct {
	conn       net.Conn
	answers    chan bool // closed when the job has ended
	terminated chan struct{}
}

func watchJob(conn net.Conn) *job {
	j := &job{conn, make(chan bool, 1), make(chan struct{})}
	go func() {
		defer close(j.answers)
		for lines := bufio.NewScanner(conn); lines.Scan(); {
			if lines.Text() == "SIGTERM" {
				close(j.terminated)
			} else {
				j.answers <- true
			}
		}
	}()
	return j
}

func (j *job) runs(t *testing.T) bool {
	t.Helper()
	fmt.Fprintln(j.conn)
	return receive(t, "an answer or the end of the job", j.answers)
}

// finish lets the job exit with 0.
func (j *job) finish() { j.conn.Close() }
