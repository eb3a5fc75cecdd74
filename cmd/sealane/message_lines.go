package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/semaphore"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/input"
)

const linesHelp = `

--lines FILE submits each line that is not blank as one message, and stops at the first that is refused. Keys are made
from the file's name, or from --idempotency-key, and the line's text. So within the destination's idempotency window, the
same command can be run again after an interruption or an edit, and submits only what is missing.`

const (
	// maxDistinctLines bounds the memory that tells equal lines apart.
	maxDistinctLines = 5_000_000
	// linesWindow bounds the payload bytes that wait for an answer.
	linesWindow = maxPayload
)

var errInterrupted = errors.New("interrupted")

// rerunError ends a command that did part of its work, and is safe to run again.
type rerunError struct{ error }

// lineKeys makes idempotency keys that do not depend on line numbers, so that a bad line can be deleted before a
// rerun. Their form must not change, or a rerun with a newer binary would submit everything again.
type lineKeys struct {
	prefix, file string
	seen         map[[12]byte]uint32
}

func newLineKeys(prefix, path string) lineKeys {
	k := lineKeys{prefix: cmp.Or(prefix, "line"), seen: map[[12]byte]uint32{}}
	if prefix == "" {
		k.file = filepath.Base(path)
	}
	return k
}

func (k lineKeys) next(text []byte) (string, error) {
	h := sha256.New()
	h.Write([]byte(k.file + "\x00"))
	h.Write(text)
	sum := [12]byte(h.Sum(nil))
	if k.seen[sum]++; len(k.seen) > maxDistinctLines {
		return "", fmt.Errorf("more than %d different lines: submit the rest from another file", maxDistinctLines)
	}
	return fmt.Sprintf("%s-%x-%d", k.prefix, sum, k.seen[sum]), nil
}

// lineResults gathers the answers.
type lineResults struct {
	Accepted     int `json:"accepted"`
	Deduplicated int `json:"deduplicated"`
	Failed       int `json:"failed"`

	mu      sync.Mutex
	stop    context.CancelFunc
	errLine int // the lowest line that failed
	err     error
}

func (r *lineResults) record(line int, answer client.Accepted, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err != nil:
		if r.Failed++; r.err == nil || line < r.errLine {
			r.errLine, r.err = line, &aboutError{fmt.Sprintf("line %d", line), err}
		}
		r.stop()
	case answer.Deduplicated:
		r.Deduplicated++
	default:
		r.Accepted++
	}
}

func (r *lineResults) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return fmt.Sprintf("%d accepted, %d accepted before, %d failed", r.Accepted, r.Deduplicated, r.Failed)
}

// submitLines submits a copy of m for each line.
func (a *app) submitLines(cmd *cobra.Command, m client.Message, s submission) error {
	if cmd.Flags().Changed("payload") || cmd.Flags().Changed("file") {
		return usagef("lines excludes payload and file")
	}
	if fromNow(s.deliver) || fromNow(s.expire) {
		return usagef("a time counted from now would differ in a rerun; with lines give it as 2030-01-02T15:04:05Z")
	}
	name, file, err := a.open("lines", s.lines)
	if err != nil {
		return err
	}
	defer file.Close()
	return a.call(cmd, func(_ context.Context, c *client.Client) error {
		signalled, release := signal.NotifyContext(cmd.Context(), syscall.SIGTERM, syscall.SIGINT)
		defer release()
		context.AfterFunc(signalled, release) // a second signal does not wait for answers
		ctx, stop := context.WithCancel(signalled)
		defer stop()
		results, stream := &lineResults{stop: stop}, c.Stream(cmd.Context())
		hide := a.showProgress(results)
		err := feedLines(ctx, stream, m, file, s, results)
		stream.Close()
		hide()
		var printed error
		if a.output == outputJSON {
			printed = a.printRaw(results)
		} else {
			_, printed = fmt.Fprintf(a.out, "%s: %s\n", name, results)
		}
		if err = cmp.Or(results.err, err); err != nil {
			return &aboutError{name, &rerunError{err}}
		}
		return printed
	})
}

// linesAreJSON tells whether lines are checked, so that an indented document is not sent in fragments.
func (s submission) linesAreJSON() bool {
	return strings.Contains(strings.ToLower(cmp.Or(s.contentType, filepath.Ext(s.lines))), "json")
}

// feedLines hands lines to the stream until they or ctx end.
func feedLines(ctx context.Context, stream *client.Stream, m client.Message, file io.Reader, s submission, results *lineResults) error {
	// A read of standard input cannot be interrupted, but one of a pipe can.
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(errInterrupted) })
	go func() {
		_, err := io.Copy(w, file)
		w.CloseWithError(err)
	}()
	window, keys, isJSON := semaphore.NewWeighted(linesWindow), newLineKeys(s.key, s.lines), s.linesAreJSON()
	for line, err := range input.Lines(r, maxPayload) {
		if err != nil {
			return cause(err)
		}
		if isJSON && !json.Valid(line.Text) {
			return fmt.Errorf("line %d is not a JSON value; want one on each line, or another --content-type", line.Number)
		}
		weight := int64(len(line.Text))
		if m.OrderingKey != "" {
			weight = linesWindow // one at a time, or a line could overtake one that is retried or refused
		}
		if window.Acquire(ctx, weight) != nil {
			return errInterrupted
		}
		done := func(answer client.Accepted, err error) {
			results.record(line.Number, answer, err)
			window.Release(weight)
		}
		m.Payload = line.Text
		if m.IdempotencyKey, err = keys.next(line.Text); err == nil {
			err = stream.Submit(m, done)
		}
		if err != nil {
			done(client.Accepted{}, err)
		}
	}
	return nil
}

// showProgress reports to standard error until hide is called: in place on a terminal, and rarely elsewhere.
func (a *app) showProgress(state fmt.Stringer) (hide func()) {
	show, interval := a.statusLine, 200*time.Millisecond
	if !isTerminal(a.err) && a.output != outputJSON {
		show, interval = func(text string) { fmt.Fprintln(a.err, text) }, 10*time.Second
	}
	done := make(chan struct{})
	go func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(interval):
				show(state.String())
			}
		}
	}()
	return func() {
		done <- struct{}{}
		a.statusLine("")
	}
}
