package testnode

import (
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/sealane/sealane/internal/bug"
)

// bugGuard fails a test whose nodes have met a bug. A node survives most bugs, so nothing else might show them.
type bugGuard struct {
	mu       sync.Mutex
	errors   strings.Builder // the nodes' lines at level error
	expected []string
}

// newBugGuard must be called before any node is made, so that it checks the logs after the nodes have stopped.
func newBugGuard(t testing.TB) *bugGuard {
	g := &bugGuard{}
	t.Cleanup(func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if err := bug.CheckLog(g.errors.String(), g.expected...); err != nil {
			t.Error(err)
		}
	})
	return g
}

// ExpectBug lets the test pass although a node reports a bug whose log line contains the text. A bug from
// Config.Seams.Bug needs no such call.
func (t *T) ExpectBug(text string) {
	t.bugs.mu.Lock()
	defer t.bugs.mu.Unlock()
	t.bugs.expected = append(t.bugs.expected, text)
}

// watch returns a logger that also writes to the guard, whichever logger the test has given to its node.
func (g *bugGuard) watch(node string, log *slog.Logger) *slog.Logger {
	errorLines := slog.NewTextHandler(g, &slog.HandlerOptions{Level: slog.LevelError})
	return slog.New(slog.NewMultiHandler(log.Handler(), errorLines.WithAttrs([]slog.Attr{slog.String("on", node)})))
}

func (g *bugGuard) Write(line []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.errors.Write(line)
}
