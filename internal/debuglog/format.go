package debuglog

import (
	"io"
	"log/slog"
	"os"
	"regexp"
	"sync"
	"time"

	"github.com/dlock/dlock/internal/secret"
	"github.com/dlock/dlock/internal/text"
)

const timeLayout = "2006-01-02T15:04:05.000Z07:00"

// tokenPattern matches a UUID, which ZooKeeper's nodes spell without dashes. Its group is enough to tell holders apart.
var tokenPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`([[:xdigit:]]{8})(?:-?[[:xdigit:]]{4}){6,}`)
})

// Format says how an Output writes its lines.
type Format struct {
	JSON bool
	Args []string // the command line, whose URLs may contain passwords
}

func newLine(msg string, attrs ...slog.Attr) slog.Record {
	line := slog.NewRecord(time.Now(), slog.LevelDebug, msg, 0)
	line.AddAttrs(attrs...)
	return line
}

// handler returns a handler that writes each line with a single call, so that processes can share a file.
func (f Format) handler(w io.Writer) slog.Handler {
	options := &slog.HandlerOptions{ReplaceAttr: f.rewrite}
	if f.JSON {
		return slog.NewJSONHandler(w, options).WithAttrs([]slog.Attr{pid()})
	}
	return slog.NewTextHandler(w, options)
}

func pid() slog.Attr { return slog.Int("pid", os.Getpid()) }

func (f Format) rewrite(_ []string, a slog.Attr) slog.Attr {
	switch kind := a.Value.Kind(); {
	case a.Key == slog.LevelKey && f.JSON:
		return slog.String(a.Key, "debug") // in lower case, like the levels of messages
	case a.Key == slog.LevelKey:
		return pid() // all lines have the same level, and the PID is easier to follow in a column
	case kind == slog.KindTime:
		return slog.String(a.Key, a.Value.Time().Local().Format(timeLayout))
	case kind == slog.KindDuration:
		return slog.String(a.Key, a.Value.Duration().Round(time.Millisecond).String())
	case kind == slog.KindString && a.Value.String() == "":
		return slog.Attr{}
	case kind == slog.KindString:
		return slog.String(a.Key, f.mask(a.Value.String()))
	}
	return a
}

func (f Format) mask(value string) string {
	value = secret.HideInNames(secret.Hide(value, f.Args...))
	return text.Safe(tokenPattern().ReplaceAllString(value, "$1…"))
}
