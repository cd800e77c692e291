package cmd

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/cmd/internal/ui"
	"github.com/dlock/dlock/engine"
	"github.com/dlock/dlock/internal/secret"
)

const (
	copyReportPause = 2 * time.Second
	maxCopiedNames  = 5 // in the summary
)

// copyProgress tells a person how far dlock copy has got.
type copyProgress struct {
	ui       *ui.Printer
	from, to string
	stop     func() // ends the reports, and may be called again

	total, done atomic.Int64
	copied      []string
	unchanged   int
}

func startCopyProgress(u *ui.Printer, from, to string) *copyProgress {
	p := &copyProgress{ui: u, from: from, to: to}
	stopped := make(chan struct{})
	var reporter sync.WaitGroup
	reporter.Go(func() {
		for {
			select {
			case <-stopped:
				return
			case <-time.After(copyReportPause):
				p.report()
			}
		}
	})
	p.stop = sync.OnceFunc(func() {
		close(stopped)
		reporter.Wait()
	})
	return p
}

func (p *copyProgress) report() {
	if total := p.total.Load(); total > 0 {
		p.ui.Note("", "copying: %d of %d locks done", p.done.Load(), total)
	} else {
		p.ui.Note("", "reading the locks in %s", p.from)
	}
}

func (p *copyProgress) begin(total int) { p.total.Store(int64(total)) }

func (p *copyProgress) count(c engine.Copied) {
	p.done.Add(1)
	switch {
	case c.Err != nil:
	case c.Changed:
		p.copied = append(p.copied, secret.HideInName(c.Name))
	default:
		p.unchanged++
	}
}

func (p *copyProgress) summarize() {
	slices.Sort(p.copied)
	names := p.copied
	if len(names) > maxCopiedNames {
		names = append(names[:maxCopiedNames:maxCopiedNames], "…")
	}
	summary := fmt.Sprintf("histories copied from %s to %s: %d", p.from, p.to, len(p.copied))
	if len(names) > 0 {
		summary += " (" + strings.Join(names, ", ") + ")"
	}
	if p.unchanged > 0 {
		summary += fmt.Sprintf("; already up to date: %d", p.unchanged)
	}
	p.ui.Note("", "%s", summary)
}
