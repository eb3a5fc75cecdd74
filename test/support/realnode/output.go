package realnode

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/sealane/sealane/test/support/testwait"
)

// Output is a buffer that can be read and awaited while it is written. The zero value is empty.
type Output struct {
	mu    sync.Mutex
	text  strings.Builder
	grown chan struct{} // closed by the next write; nil while nobody waits
}

func (o *Output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.grown != nil {
		close(o.grown)
		o.grown = nil
	}
	return o.text.Write(b)
}

func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// Await waits until a text has been written.
func (o *Output) Await(t testing.TB, text string) {
	t.Helper()
	if !o.await(limit(t), text, nil) {
		t.Fatalf("waited %s for %q", testwait.Limit, text)
	}
}

// await reports whether the text was written before the context or the writer ended.
func (o *Output) await(ctx context.Context, text string, writerEnded <-chan struct{}) bool {
	for {
		grown := o.nextWrite()
		if strings.Contains(o.String(), text) {
			return true
		}
		select {
		case <-grown:
		case <-writerEnded:
			return strings.Contains(o.String(), text)
		case <-ctx.Done():
			return false
		}
	}
}

func (o *Output) nextWrite() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.grown == nil {
		o.grown = make(chan struct{})
	}
	return o.grown
}

// LastLines returns the last n lines of a text, indented for a report.
func LastLines(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return "    " + strings.Join(lines[max(0, len(lines)-n):], "\n    ")
}
