package testnode

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testwait"
)

// trace records the logs of a test's nodes and the test's own notes, in order. It is shown when the test fails.
type trace struct {
	mu      sync.Mutex
	began   time.Time
	entries []entry
}

type entry struct{ who, line string }

func (t *trace) note(who, format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := time.Since(t.began).Round(time.Microsecond)
	t.entries = append(t.entries, entry{who, fmt.Sprintf("%12s  %-9s %s\n", at, who, fmt.Sprintf(format, args...))})
}

// text returns the lines of one writer, or all lines if who is empty.
func (t *trace) text(who string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var text strings.Builder
	for _, e := range t.entries {
		if who == "" || e.who == who {
			text.WriteString(e.line)
		}
	}
	return text.String()
}

// shownLines is how many of the last lines of the nodes' logs a failed test prints. CI keeps no files, so those lines
// are all that a failure there leaves to read.
const shownLines = 40

// report logs the end of the trace of a failed test. With go test -artifacts it saves the whole trace of every test.
func (t *trace) report(test testing.TB) {
	text := t.text("")
	if flag.Lookup("test.artifacts").Value.String() == "true" {
		if err := os.WriteFile(filepath.Join(test.ArtifactDir(), "trace"), []byte(text), 0o600); err != nil {
			test.Error(err)
		}
	}
	if test.Failed() && text != "" {
		all := slices.Collect(strings.Lines(text))
		last := all[max(0, len(all)-shownLines):]
		test.Logf("the last %d of %d lines of the trace; go test -artifacts keeps all:\n%s", len(last), len(all),
			strings.Join(last, ""))
	}
}

// Note adds a line to the trace.
func (t *T) Note(who, format string, args ...any) { t.trace.note(who, format, args...) }

// Logger returns a logger that writes into the trace.
func (t *T) Logger(who string) *slog.Logger { return slog.New(&lines{t: t.trace, who: who}) }

// Logged returns what a Logger has written so far. A machine's logger has the name of its node.
func (t *T) Logged(who string) string { return t.trace.text(who) }

// AwaitLog waits until a Logger has written a text.
func (t *T) AwaitLog(who, text string) {
	t.Helper()
	testwait.Until(t, who+" logs "+text, func() bool { return strings.Contains(t.Logged(who), text) })
}

// lines is a slog.Handler that writes into a trace.
type lines struct {
	t     *trace
	who   string
	attrs string
}

func (l *lines) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }

func (l *lines) Handle(_ context.Context, r slog.Record) error {
	text := r.Message + l.attrs
	r.Attrs(func(a slog.Attr) bool {
		text += " " + a.String()
		return true
	})
	l.t.note(l.who, "%s %s", r.Level, text)
	return nil
}

func (l *lines) WithAttrs(attrs []slog.Attr) slog.Handler {
	next := *l
	for _, a := range attrs {
		next.attrs += " " + a.String()
	}
	return &next
}

func (l *lines) WithGroup(string) slog.Handler { return l }
