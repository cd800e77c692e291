package cmd

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/dlock/dlock/cmd/internal/job/interrupt"
	"github.com/dlock/dlock/cmd/internal/show/status"
	"github.com/dlock/dlock/cmd/internal/show/terminal"
)

// watcher implements dlock inspect --watch.
type watcher struct {
	*app
	opts    *inspectOptions
	read    func(context.Context) status.Report
	display *status.Display // nil if the output is not redrawn in place
	keys    terminal.Keyboard
}

// keyInterval is how often the display looks for the key q.
const keyInterval = 100 * time.Millisecond

// watch shows the locks until the user presses q, or a signal ends dlock.
func (a *app) watch(o *inspectOptions, read func(context.Context) status.Report) error {
	w := &watcher{app: a, opts: o, read: read}
	wanted := []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT}
	canRedraw := terminal.IsTerminal(a.stdout) && os.Getenv("TERM") != "dumb"
	if o.format == formatText && o.output == "" && canRedraw {
		w.display = &status.Display{Out: a.stdout, Details: len(o.names) > 0}
		w.keys.In = a.stdin
		defer w.restoreTerminal()
		wanted = append(wanted, syscall.SIGTSTP, syscall.SIGCONT, syscall.SIGWINCH)
	}
	signals := make(chan os.Signal, 8)
	interrupt.Notify(signals, wanted...)
	defer signal.Stop(signals)
	return w.run(signals)
}

// run refreshes the output at each interval, and handles keys and signals meanwhile.
func (w *watcher) run(signals <-chan os.Signal) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	looked := make(chan status.Report, 1)
	look := func() { looked <- w.read(ctx) }
	go look()
	var next, keyCheck <-chan time.Time
	if w.display != nil {
		keyCheck = time.Tick(keyInterval)
	}
	first := true
	for {
		select {
		case <-keyCheck:
			if w.keys.Pressed('q') {
				return nil
			}
		case r := <-looked:
			if first && r.Err != nil {
				return r.Err
			}
			first = false
			if err := w.show(r); err != nil {
				return err
			}
			next = time.After(time.Duration(w.opts.interval))
		case <-next:
			go look()
		case s := <-signals:
			if err := w.signalled(s.(syscall.Signal)); err != nil {
				return err
			}
		}
	}
}

// signalled handles a signal. It returns an error if the signal ends dlock.
func (w *watcher) signalled(sig syscall.Signal) error {
	switch sig {
	case syscall.SIGWINCH, syscall.SIGCONT:
		return w.display.Redraw()
	case syscall.SIGTSTP:
		w.restoreTerminal()
		return syscall.Kill(os.Getpid(), syscall.SIGSTOP)
	}
	return &interrupt.SignalError{Signal: sig}
}

func (w *watcher) restoreTerminal() {
	w.keys.Restore()
	w.display.Leave()
}

// show prints a report. If the service failed, it says so, and watching continues.
func (w *watcher) show(r status.Report) error {
	switch {
	case w.display != nil:
		return w.display.Show(r.WithoutSecrets())
	case w.opts.output != "":
		if err := w.emit(w.opts, r); err != nil {
			w.ui.Warn("", "%v", err)
		}
		return nil
	case r.Err != nil && w.opts.format == formatText:
		w.ui.Warn("", "%v. Trying again", r.Err)
		return nil
	case w.opts.format == formatText:
		fmt.Fprintf(w.stdout, "%s\n", r.Time.Format(time.DateTime))
		defer fmt.Fprintln(w.stdout)
	}
	return w.emit(w.opts, r)
}
