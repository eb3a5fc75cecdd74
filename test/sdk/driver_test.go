package sdk

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// command is what a driver is told to do. It reports events meanwhile, and the event "end" last.
type command struct {
	// Do is one of:
	//   - publish or submit: the items, with the event accepted, refused or maybe for each, in their order
	//   - share: Count threads, tasks or goroutines publish the items through one client; each event has its payload
	//   - consume or follow: with the event handled as each handler begins
	//   - settle: plain reads until it has Count deliveries, each reported as handled. It extends all, nacks those
	//     whose payload is "nack", and acks the others and the receipt "wrong". A failed result is reported as refused.
	//   - commit: plain reads of an event store until it has Count entries, each reported as handled, and one commit
	//   - repeat: Count calls of publish, or of submit if the first item has a destination, each with that item. The
	//     option concurrency is the number of callers. It reports nothing, and the Go driver lacks it.
	//   - cancel or reschedule: the message whose ID is Name, with the fields of the first item
	//   - replay (all dead letters of a group), apply (a stream), or the benchmark's flood or drain
	Do    string `json:"do"`
	Name  string `json:"name"` // of the subscription or the stream
	Items []item `json:"items"`
	Batch int    `json:"batch"` // items in one call of the client; 1 uses the call for a single one
	Count int    `json:"count"`
	// Options are concurrency, prefetch, limit, standby, until_idle, and in seconds handler_timeout and stop_timeout.
	Options map[string]any `json:"options"`
	// Hooks gives a worker hooks that report the events error and health, and then throw.
	Hooks bool `json:"hooks"`
	// The first word of a payload tells the handler what to do: hold, until the file Gate exists or the lease is lost;
	// fail, later or busy, at the first attempt; permanent; skip. Nothing fails once Gate exists.
	// A handler that is cancelled or told to end while it holds reports the event lost. Further words: hang, for ever and
	// without looking whether it should end; block, its thread or event loop for 0.3 s; wrong, which at the first attempt
	// gives RetryAfter an argument that makes no sense.
	Gate string `json:"gate"`
	// Clock is how many seconds the wall clock that the client sees is ahead during this command. Frozen also stops it,
	// as the language's usual tools for tests do.
	Clock  float64 `json:"clock"`
	Frozen bool    `json:"frozen"`

	URLs       []string `json:"urls"`
	Addrs      []string `json:"addrs"`
	Namespace  string   `json:"namespace"`
	Timeout    float64  `json:"timeout"` // in seconds
	TryTimeout float64  `json:"try_timeout"`
	APIKey     string   `json:"api_key"`
	CA         string   `json:"ca"`
	Cert       string   `json:"cert"`
	Key        string   `json:"key"`
}

type item struct {
	Stream         string `json:"stream,omitempty"`
	Destination    string `json:"destination,omitempty"`
	Payload        string `json:"payload"`
	IdempotencyKey string `json:"idempotency_key,omitempty"`
	OrderingKey    string `json:"ordering_key,omitempty"`
	SubmitBy       string `json:"submit_by,omitempty"` // RFC 3339, like the next two
	DeliverAt      string `json:"deliver_at,omitempty"`
	ExpireAt       string `json:"expire_at,omitempty"`

	EventType string            `json:"event_type,omitempty"`
	Versions  map[string]string `json:"versions,omitempty"`
}

type event struct {
	Event        string `json:"event"`   // accepted, refused, maybe, handled, lost, error, health, replayed or end
	ID           string `json:"id"`      // of the entry or message; in an error, of the hook's delivery if it has one
	Message      string `json:"message"` // the error as users see it, in refused, maybe, error, health and end
	Healthy      bool   `json:"healthy"`
	Key          string `json:"key"`
	Deduplicated bool   `json:"deduplicated"`
	Reason       string `json:"reason"`
	Field        string `json:"field"`
	Payload      string `json:"payload"`
	MessageID    string `json:"message_id"`
	Attempt      uint32 `json:"attempt"`
	ExpireAt     int64  `json:"expire_at"` // of a delivery, in Unix seconds
	EventID      string `json:"event_id"`  // of a delayed publish
	Versions     string `json:"versions"`  // of a delivery, as sorted TYPE=PAYLOAD with spaces between
	Withdrawn    bool   `json:"withdrawn"`
}

// language starts the driver of one client.
type language struct {
	name       string
	production string // a variable that only this language reads
	command    func(testing.TB) *exec.Cmd
}

// journal is a file that drivers append their events to, which gives the events of several processes one order.
type journal struct {
	path   string
	file   *os.File
	rest   []byte // an incomplete line
	events []event
}

func newJournal(t testing.TB) *journal {
	j := &journal{path: filepath.Join(t.TempDir(), "events")}
	j.file = must(os.Create(j.path))
	t.Cleanup(func() { j.file.Close() })
	return j
}

// read returns the events so far of one kind, or all of them.
func (j *journal) read(kind string) []event {
	j.rest = append(j.rest, must(io.ReadAll(j.file))...)
	for {
		line, rest, whole := bytes.Cut(j.rest, []byte("\n"))
		if !whole {
			break
		}
		var e event
		if err := json.Unmarshal(line, &e); err != nil {
			panic(err)
		}
		j.rest, j.events = rest, append(j.events, e)
	}
	return slices.DeleteFunc(slices.Clone(j.events), func(e event) bool { return kind != "" && e.Event != kind })
}

// driver is a running driver.
type driver struct {
	*journal
	*realnode.Process // its output is the driver's standard error
	t                 testing.TB
	defaults          command
	stdin             io.WriteCloser
	seen              int // events that finish has returned
}

func startDriver(t testing.TB, l language, defaults command, j *journal, env ...string) *driver {
	events := must(os.OpenFile(j.path, os.O_WRONLY|os.O_APPEND, 0))
	defer events.Close()
	cmd := l.command(t)
	cmd.Stdout = events
	cmd.Env = append(cmd.Env, env...)
	stdin := must(cmd.StdinPipe())
	return &driver{journal: j, Process: realnode.Background(t, cmd), t: t, defaults: defaults, stdin: stdin}
}

func (d *driver) start(c command) {
	if c.URLs == nil {
		c.URLs, c.Addrs = d.defaults.URLs, d.defaults.Addrs
	}
	if c.Options == nil {
		c.Options = map[string]any{}
	}
	c.Gate = d.defaults.Gate
	c.Batch = cmp.Or(c.Batch, 1)
	// Long enough that only a proxy ends a try, also on a busy machine.
	c.Timeout = cmp.Or(c.Timeout, testwait.Limit.Seconds())
	c.TryTimeout = cmp.Or(c.TryTimeout, 30)
	check(d.t, json.NewEncoder(d.stdin).Encode(c))
}

// await waits for a condition while the driver runs.
func (d *driver) await(what string, done func() bool) {
	d.t.Helper()
	testwait.Until(d.t, what, func() bool {
		if !d.Running() {
			d.t.Fatalf("the driver ended while waiting for %s: %v", what, d.Why())
		}
		return done()
	})
}

// finish waits for the end of the command, and returns its other events and that one.
func (d *driver) finish() (events []event, end event) {
	d.t.Helper()
	d.await("the end of the command", func() bool {
		events = d.read("")[d.seen:]
		return len(events) > 0 && events[len(events)-1].Event == "end"
	})
	d.seen += len(events)
	return events[:len(events)-1], events[len(events)-1]
}

// succeed is finish for a command that must end without an error.
func (d *driver) succeed() []event {
	d.t.Helper()
	events, end := d.finish()
	if end.Reason != "" {
		d.t.Fatalf("the command ended with %s, after %+v", end.Reason, events)
	}
	return events
}

func (d *driver) run(c command) []event {
	d.t.Helper()
	d.start(c)
	return d.succeed()
}

// fail runs a command that must end with a reason.
func (d *driver) fail(c command, reason string) (events []event, end event) {
	d.t.Helper()
	d.start(c)
	events, end = d.finish()
	equal(d.t, "the reason of the end", end.Reason, reason)
	return events, end
}

// exit closes the driver's input. Its process must then end by itself, whatever the client has left running.
func (d *driver) exit() {
	d.t.Helper()
	check(d.t, d.stdin.Close())
	testwait.Until(d.t, "the driver to exit", func() bool { return !d.Running() })
	check(d.t, d.Why())
}

func (d *driver) terminate() { check(d.t, d.Signal(syscall.SIGTERM)) }
