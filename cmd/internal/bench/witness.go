package bench

import (
	"bufio"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// witness counts the holders of one lock, independently of the lock service.
type witness struct {
	mu     sync.Mutex
	inside int
	last   uint64 // largest fencing token so far
	tally  Tally

	unfenced bool // the locks are those of flock(1), without fencing tokens
}

// Tally counts what a witness saw.
type Tally struct {
	Holds       int `json:"holds"`
	Overlaps    int `json:"overlaps"`    // another client held the lock already
	Regressions int `json:"regressions"` // the fencing token was not larger than all earlier ones
}

func (w *witness) enter(fence uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tally.Holds++
	if w.inside++; w.inside > 1 {
		w.tally.Overlaps++
	}
	if fence <= w.last {
		w.tally.Regressions++
	}
	w.last = max(w.last, fence)
}

func (w *witness) leave() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inside--
}

// section is the shell command that dlock run executes under the lock. It logs to the file $0
// when it starts and ends. Each echo is a single write, so lines of several shells do not mix.
const section = `echo in "$DLOCK_FENCE" >>"$0"; echo out "$DLOCK_FENCE" >>"$0"`

// read replays the log that sections have written.
func (w *witness) read(log string) error {
	f, err := os.Open(log)
	if os.IsNotExist(err) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		what, text, _ := strings.Cut(lines.Text(), " ")
		if what == "out" {
			w.leave()
			continue
		}
		fence, err := strconv.ParseUint(text, 10, 64)
		if w.unfenced {
			fence, err = w.last+1, nil
		}
		if err != nil {
			return err
		}
		w.enter(fence)
	}
	return lines.Err()
}

// Safe reports whether the service never had two holders at once, and only gave out growing
// fencing tokens.
func (s *Result) Safe() bool { return s.Overlaps+s.Regressions == 0 }

// Safe reports whether all services were safe.
func (r Report) Safe() bool {
	return !slices.ContainsFunc(r.Services, func(s *Result) bool { return !s.Safe() })
}

// Verdict answers in one or two sentences how fast the lock changes hands, and whether the
// service is safe.
func (s *Result) Verdict() string {
	var text string
	switch times := s.handOverTimes(); {
	case s.Holds == 0:
		text = "Nothing was measured."
	case !s.Safe():
		text = fmt.Sprintf("NOT SAFE: overlaps: %s, fencing tokens that did not grow: %s, in %s acquisitions.",
			thousands(s.Overlaps), thousands(s.Regressions), thousands(s.Holds))
	case s.Competing == 0:
		text = "No clients competed for a lock, so exclusion was not tested."
	case len(times) > 0:
		text = fmt.Sprintf("The lock changes hands %s. No overlap in %s acquisitions.", strings.Join(times, ", or "), thousands(s.Competing))
	default:
		text = fmt.Sprintf("No overlap in %s acquisitions.", thousands(s.Competing))
	}
	if s.Contention != nil && s.Contention.hasOtherClients() {
		text += " Requests aren't shown, because other clients were using the server."
	}
	if s.Errors > 0 {
		text += fmt.Sprintf(" Errors: %s. The first: %s", thousands(s.Errors), s.FirstError)
	}
	return text
}

// handOverTimes says how fast the lock changes hands, normally and after a crash, as far as measured.
func (s *Result) handOverTimes() (when []string) {
	if c := s.Contention; c != nil && c.HandOver.Count() > 0 {
		when = append(when, "in "+roughly(c.HandOver.At(50)))
	}
	if c := s.Crash; c != nil && c.Next.Count() > 0 {
		when = append(when, fmt.Sprintf("in %s if dlock is killed but its host stays up", roughly(c.Next.At(50))))
	}
	return when
}

// roughly prints two digits, such as "1.4 ms", or whole milliseconds.
func roughly(d time.Duration) string {
	switch ms := float64(d) / 1e6; {
	case ms >= 1000:
		return fmt.Sprintf("%.1f s", ms/1000)
	case ms >= 10:
		return fmt.Sprintf("%.0f ms", ms)
	case ms >= 1:
		return fmt.Sprintf("%.1f ms", ms)
	default:
		return fmt.Sprintf("%.2f ms", ms)
	}
}

// thousands prints n with commas, such as 22,010.
func thousands(n int) string {
	digits := strconv.Itoa(n)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}
