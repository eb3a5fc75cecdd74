package messages

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/semaphore"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/input"
)

const linesHelp = `

--lines FILE submits each line that is not blank as one message. After a refusal it reads no further, but later lines
that were already sent may be accepted; with --ordering-key, none is.

Keys are made from the file's path, or from --idempotency-key, and the line's text.
So within the destination's idempotency window, the
same command can be run again after an interruption or an edit, and submits only what is missing. For standard input
or a pipe, a rerun needs the --idempotency-key that the first run prints. A .jsonl file is sent as application/json.`

const (
	// maxDistinctLines limits the memory of lineKeys.seen, which numbers repeated lines.
	maxDistinctLines = 5_000_000
	// linesWindow limits the payload bytes that are submitted and not yet answered.
	linesWindow = cli.MaxPayload
)

const errInterrupted = cli.SignalError("interrupted")

// lineKeys makes idempotency keys that do not depend on line numbers, so that a bad line can be deleted before a
// rerun. Their form must not change, or a rerun with a newer binary would submit everything again.
type lineKeys struct {
	prefix, file string
	generated    bool // the prefix is random, so a rerun must be given it to get the same keys
	seen         map[[12]byte]uint32
}

// newLineKeys returns the generator of idempotency keys for one run. prefix is the value of --idempotency-key, and file
// the result of fileIdentity. Either may be empty.
func newLineKeys(prefix, file string) lineKeys {
	k := lineKeys{prefix: prefix, seen: map[[12]byte]uint32{}}
	if prefix == "" && file != "" {
		k.prefix = "line"
		k.file = file
	} else if prefix == "" {
		k.prefix = strings.ToLower(rand.Text())
		k.generated = true
	}
	return k
}

// fileIdentity returns the real path of a regular file. It returns "" for a pipe, whose name does not identify its
// content.
func fileIdentity(path string) (string, error) {
	if path == "-" {
		return "", nil
	}
	switch info, err := os.Stat(path); {
	case err != nil:
		return "", err
	case info.IsDir():
		return "", errors.New("is a directory; name one file in it")
	case !info.Mode().IsRegular(), path == "/dev/stdin", strings.HasPrefix(path, "/dev/fd/"):
		return "", nil
	}
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// withRerunAdvice wraps an error with advice on how to submit the remaining lines.
func (k lineKeys) withRerunAdvice(name string, err error) error {
	if !k.generated {
		return &cli.AboutError{What: name, Err: &cli.RerunError{Err: err}}
	}
	if maybe, ok := errors.AsType[*client.MaybeAcceptedError](err); ok {
		maybe.IdempotencyKey = k.prefix // a rerun needs the run's key prefix, not the line's key
	}
	return &cli.AboutError{What: name + " (resume with --idempotency-key " + k.prefix + ")", Err: err}
}

func (k lineKeys) next(text []byte) (string, error) {
	h := sha256.New()
	h.Write([]byte(k.file + "\x00"))
	h.Write(text)
	sum := [12]byte(h.Sum(nil))
	k.seen[sum]++
	if len(k.seen) > maxDistinctLines {
		return "", fmt.Errorf("more than %d different lines: submit the rest from another file", maxDistinctLines)
	}
	return fmt.Sprintf("%s-%x-%d", k.prefix, sum, k.seen[sum]), nil
}

// lineResults counts the results of the submitted lines, and keeps the error of the first line that failed.
type lineResults struct {
	Accepted     int `json:"accepted"`
	Deduplicated int `json:"deduplicated"`
	Failed       int `json:"failed"`

	mu      sync.Mutex
	stop    context.CancelFunc
	unsent  int // deduplicated lines whose messages will not be sent
	errLine int // the lowest line that failed
	err     error
}

func (r *lineResults) record(line int, answer client.Accepted, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err != nil:
		r.Failed++
		if r.err == nil || line < r.errLine {
			r.errLine = line
			r.err = &cli.AboutError{What: fmt.Sprintf("line %d", line), Err: err}
		}
		r.stop()
	case answer.Deduplicated:
		r.Deduplicated++
		if repeatsUnsent(answer) {
			r.unsent++
		}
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
func submitLines(a *cli.App, cmd *cobra.Command, m client.Message, s submission) error {
	if cmd.Flags().Changed("payload") || cmd.Flags().Changed("file") {
		return cli.Usagef("lines excludes payload and file")
	}
	if err := a.RepeatableTimes(cmd, "lines"); err != nil {
		return err
	}
	identity, err := fileIdentity(s.lines)
	if err != nil {
		return cli.Usagef("lines: %s: %w", s.lines, cli.Cause(err))
	}
	keys := newLineKeys(s.key, identity)
	if m.ContentType == "" && namesJSON(filepath.Ext(s.lines)) {
		m.ContentType = "application/json"
	}
	name, file, err := a.Open("lines", s.lines)
	if err != nil {
		return err
	}
	defer file.Close()
	return a.Call(cmd, func(_ context.Context, c *client.Client) error {
		signalled, release := cli.UntilSignal(cmd.Context())
		defer release()
		context.AfterFunc(signalled, release) // a second signal ends the process without waiting for results
		ctx, stop := context.WithCancel(signalled)
		defer stop()
		results, stream := &lineResults{stop: stop}, c.Stream(cmd.Context())
		if keys.generated {
			fmt.Fprintf(a.Err, "to resume this run without duplicates, add --idempotency-key %s\n", keys.prefix)
		}
		hide := showProgress(a, results)
		err := feedLines(ctx, stream, m, file, keys, results)
		stream.Close()
		hide()
		var printed error
		if a.JSON() {
			printed = a.PrintRaw(results)
		} else {
			_, printed = fmt.Fprintf(a.Out, "%s: %s\n", name, results)
		}
		if results.Deduplicated > 0 {
			fmt.Fprintln(a.Err,
				"lines accepted before were skipped; to send all lines again, give a new --idempotency-key")
		}
		if results.unsent > 0 {
			a.Warnf("%d of the skipped lines had been cancelled, had expired or had failed", results.unsent)
		}
		if err = cmp.Or(results.err, err); err != nil {
			return keys.withRerunAdvice(name, err)
		}
		return printed
	})
}

func namesJSON(typeOrExtension string) bool {
	return strings.Contains(strings.ToLower(typeOrExtension), "json")
}

// feedLines submits the lines of file through a client.Stream, until the file or ctx ends.
func feedLines(
	ctx context.Context, stream *client.Stream, m client.Message, file io.Reader, keys lineKeys, results *lineResults,
) error {
	// A read of standard input cannot be interrupted, so read through an io.Pipe, which can be closed.
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(errInterrupted) })
	go func() {
		_, err := io.Copy(w, file)
		w.CloseWithError(err)
	}()
	window, isJSON := semaphore.NewWeighted(linesWindow), namesJSON(m.ContentType)
	for line, err := range input.Lines(r, cli.MaxPayload) {
		if errors.Is(err, errInterrupted) {
			return errInterrupted
		} else if err != nil {
			return fmt.Errorf("%w; correct the input first", cli.Cause(err))
		}
		if isJSON && !json.Valid(line.Text) { // otherwise an indented JSON document would be sent in fragments
			return fmt.Errorf("line %d is not a JSON value; first correct or delete it, or give another --content-type",
				line.Number)
		}
		weight := int64(len(line.Text))
		if m.OrderingKey != "" {
			weight = linesWindow // send one line at a time, so that none overtakes a retried or refused line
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
func showProgress(a *cli.App, state fmt.Stringer) (hide func()) {
	show, interval := a.StatusLine, 200*time.Millisecond
	if !cli.IsTerminal(a.Err) && !a.JSON() {
		show, interval = func(text string) { fmt.Fprintln(a.Err, text) }, 10*time.Second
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
		a.StatusLine("")
	}
}
