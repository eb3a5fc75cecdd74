package shard_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/shardtest"
)

// meter counts what an entry writes: keys and values, as a batch of the store would hold them.
type meter struct {
	*shardtest.Mem
	written    map[string]int
	longestKey int
}

func newMeter() *meter { return &meter{Mem: shardtest.NewMem(), written: map[string]int{}} }

func (m *meter) Set(key, value []byte) error {
	m.longestKey = max(m.longestKey, len(key))
	m.written[string(key)] = len(key) + len(value)
	return m.Mem.Set(key, value)
}

func (m *meter) Get(key []byte) ([]byte, bool, error) {
	m.longestKey = max(m.longestKey, len(key))
	return m.Mem.Get(key)
}

func (m *meter) bytes() (sum int) {
	for _, n := range m.written {
		sum += n
	}
	clear(m.written)
	return sum
}

// largest is the largest submit that the limits let through.
func largest(s *shardtest.Shard) *command.Submit {
	name := strings.Repeat("d", record.MaxDestinationName)
	c := s.Submit(name, strings.Repeat("p", record.MaxPayloadBytes))
	c.Namespace, c.OrderingKey, c.IdempotencyKey = name, strings.Repeat("o", record.MaxKeyBytes), strings.Repeat("i", record.MaxKeyBytes)
	c.ContentType, c.TraceParent = strings.Repeat("c", record.MaxContentTypeBytes), strings.Repeat("t", record.MaxTraceParentBytes)
	for range record.MaxAttributes {
		c.Attributes = append(c.Attributes, record.Attribute{Name: "a", Value: strings.Repeat("v", record.MaxAttributeBytes/record.MaxAttributes-1)})
	}
	return c
}

// TestLargestSubmitFits: what the limits allow is accepted, and its effects fit the store: the longest key, and the batch of one entry.
func TestLargestSubmitFits(t *testing.T) {
	st, s := newMeter(), shardtest.NewShard()
	c := largest(s)
	d := shardtest.Destination(c.Destination)
	d.Namespace = c.Namespace
	run := func(cmds ...command.Command) []command.Result {
		s.Index++
		r, _ := apply(t, s.Machine, st, &command.Entry{Index: s.Index, Stamp: s.Now, Commands: cmds})
		return r
	}
	run(&command.InstallDestination{Destination: d})
	st.bytes()
	if r := run(c); r[0].Rejected != nil {
		t.Fatalf("the largest submit is refused: %v", r[0].Rejected)
	}
	if got := st.bytes(); got > storage.MaxBatchBytes {
		t.Errorf("the largest submit writes %d bytes, a batch holds %d", got, storage.MaxBatchBytes)
	}
	op := &command.ControlStep{OperationID: strings.Repeat("x", record.MaxKeyBytes), Actor: strings.Repeat("a", 1<<16), Action: record.ActionPauseLane, Step: 1, Namespace: c.Namespace, Selection: command.Selection{Destination: c.Destination}}
	if r := run(op); r[0].Rejected != nil {
		t.Fatalf("the longest operation id is refused: %v", r[0].Rejected)
	}
	if st.longestKey > storage.MaxKeyBytes {
		t.Errorf("the longest key has %d bytes, the store takes %d", st.longestKey, storage.MaxKeyBytes)
	}
	if record.MaxPayloadBytes+64<<10 > storage.MaxEntryBytes {
		t.Errorf("a log entry of %d bytes has no room for a payload of %d", storage.MaxEntryBytes, record.MaxPayloadBytes)
	}
}

// TestFullEntryOfPagesFits checks that one entry's writes fit a batch, however many operations it holds and however
// large their items. A page that does not fit returns its operation's record, and is proposed again.
func TestFullEntryOfPagesFits(t *testing.T) {
	st, s := newMeter(), shardtest.NewShard()
	run := func(cmds ...command.Command) []command.Result {
		s.Index++
		r, _ := apply(t, s.Machine, st, &command.Entry{Index: s.Index, Stamp: s.Now, Commands: cmds})
		return r
	}
	d := shardtest.Destination("d")
	d.ExportTo = "d"
	run(&command.InstallDestination{Destination: d})
	var pages []command.Command
	for n := range 40 {
		var submits []command.Command
		for range 20 {
			c := s.Submit("d", "x")
			c.Attributes = []record.Attribute{{Name: "a", Value: strings.Repeat("\x01", record.MaxAttributeBytes-1)}}
			submits = append(submits, c)
		}
		run(submits...)
		pages = append(pages, &command.ControlStep{
			OperationID: fmt.Sprint(n), Action: record.ActionCloseLane, Namespace: "default", Step: 1, Max: 20, Selection: command.Selection{Destination: "d"},
		})
	}
	ended := 0
	for n := 0; ended < 800; n++ {
		if n == 4 {
			t.Fatalf("%d of 800 ended in %d entries", ended, n)
		}
		st.bytes()
		for i, r := range run(pages...) {
			if r.Rejected != nil {
				t.Fatal(r.Rejected)
			}
			ended += len(r.Page)
			pages[i].(*command.ControlStep).Step = r.Operation.Steps + 1
		}
		if got := st.bytes(); got > storage.MaxBatchBytes {
			t.Errorf("%d pages write %d bytes, a batch holds %d", len(pages), got, storage.MaxBatchBytes)
		}
	}
}

// TestFullEntryFits: an entry of MaxEntryCommands small engine commands writes no more than a batch holds.
func TestFullEntryFits(t *testing.T) {
	st, s := newMeter(), shardtest.NewShard()
	run := func(cmds []command.Command) {
		s.Index++
		apply(t, s.Machine, st, &command.Entry{Index: s.Index, Stamp: s.Now, Commands: cmds})
	}
	run([]command.Command{&command.InstallDestination{Destination: shardtest.Destination("d")}})
	var submits, admits, outcomes []command.Command
	worst := record.Evidence{
		Rule: strings.Repeat("R", 64), Statement: strings.Repeat("S", 64), ErrorClass: strings.Repeat("E", 64), Detail: strings.Repeat("d", record.MaxDetailBytes),
		RemoteAddr: strings.Repeat("1", 64),
	}
	value := strings.Repeat("v", record.MaxDetailsBytes/4-1)
	worst.Details = record.NewDetails(pairs("a", value, "b", value, "c", value, "d", value)...)
	run([]command.Command{&command.RaiseVersion{To: 8}})
	for range record.MaxEntryCommands {
		c := s.Submit("d", "x")
		submits = append(submits, c)
		admits = append(admits, &command.Admit{ID: c.ID, Generation: 1, Attempt: 1})
		outcomes = append(outcomes, &command.RecordOutcome{ID: c.ID, Generation: 1, Attempt: 1, Outcome: record.Outcome{
			SideEffect: policy.NotPublished, Disposition: policy.MessagePermanent, Evidence: worst,
		}})
	}
	for _, e := range []struct {
		what string
		cmds []command.Command
	}{{"submits", submits}, {"admissions", admits}, {"outcomes", outcomes}} {
		st.bytes()
		run(e.cmds)
		if got := st.bytes(); got > storage.MaxBatchBytes {
			t.Errorf("%d %s write %d bytes, a batch holds %d", len(e.cmds), e.what, got, storage.MaxBatchBytes)
		}
	}
}

// TestLimitsRelate writes down what the limits assume of each other.
func TestLimitsRelate(t *testing.T) {
	for _, r := range []struct {
		ok  bool
		why string
	}{
		{record.MaxTrim <= record.MaxTrimScan, "a trim must look at least at what it removes"},
		{record.MaxExpiry >= record.MaxHorizon, "expire_at must be able to follow deliver_at"},
		{policy.MaxLifetime <= record.MaxExpiry, "a lifetime is an expiry"},
		{record.MaxAttributes <= record.MaxAttributeBytes, "every attribute has a byte of name"},
		{record.DefaultLaneBytes >= record.MaxPayloadBytes, "a lane must hold its largest message"},
		{record.DefaultLaneMessages > record.MaxEntryCommands, "an entry must not fill a lane by itself"},
		{query.MaxListScan > record.MaxTrimScan, "reading may look further than removing"},
		{record.MaxKeyBytes >= record.IDTextLen, "a message id is a good idempotency key"},
		{record.MaxDetailBytes >= utf8.UTFMax, "a cut text must be able to hold one character"},
		{record.MaxResolutions >= 2, "an attempt must be able to hold an override and what contradicts it"},
		{record.RescheduleMemory > 1, "the newest generation alone is not a memory"},
		{policy.DefaultRetry().Lifetime > policy.DefaultRetry().MaxBackoff, "the last retry must fit the lifetime"},
		{policy.Time(0).Add(record.MaxExpiry) > 0, "the largest expiry must not overflow from a clock that starts at zero"},
		{shardtest.Start.Add(record.MaxExpiry).Add(policy.MaxLifetime) < policy.MaxTime, "times a year ahead must not saturate today"},
	} {
		if !r.ok {
			t.Error(r.why)
		}
	}
}

// TestShape: each bound is exact, the rejection names the field and the limit, and nothing is stored.
func TestShape(t *testing.T) {
	s := shardtest.NewShard()
	x := func(n int) string { return strings.Repeat("x", n) }
	submit := func(change func(*command.Submit)) command.Command {
		c := s.Submit("d", "x")
		change(c)
		c.PayloadHash = sha256.Sum256(c.Payload)
		return c
	}
	control := func(change func(*command.ControlStep)) command.Command {
		c := &command.ControlStep{OperationID: "o", Action: record.ActionPauseLane, Step: 1, Selection: command.Selection{Destination: "d"}}
		if change != nil {
			change(c)
		}
		return c
	}
	resolve := func(change func(*command.ControlStep)) command.Command {
		return control(func(c *command.ControlStep) {
			c.Action, c.Verdict, c.Selection = record.ActionResolve, command.ResolveRetry, command.Selection{Destination: "d"}
			if change != nil {
				change(c)
			}
		})
	}
	attributes := func(n, size int) []record.Attribute {
		a := make([]record.Attribute, n)
		for i := range a {
			a[i].Name = x(size)
		}
		return a
	}
	for _, c := range []struct {
		field string
		limit int // what the text must name
		over  command.Command
		at    command.Command
	}{
		{"namespace", 63, submit(func(c *command.Submit) { c.Namespace = x(64) }), submit(func(c *command.Submit) { c.Namespace = x(63) })},
		{"destination", 63, submit(func(c *command.Submit) { c.Destination = x(64) }), submit(func(c *command.Submit) { c.Destination = x(63) })},
		{"ordering_key", 255, submit(func(c *command.Submit) { c.OrderingKey = x(256) }), submit(func(c *command.Submit) { c.OrderingKey = x(255) })},
		{"idempotency_key", 255, submit(func(c *command.Submit) { c.IdempotencyKey = x(256) }), submit(func(c *command.Submit) { c.IdempotencyKey = x(255) })},
		{"content_type", 255, submit(func(c *command.Submit) { c.ContentType = x(256) }), submit(func(c *command.Submit) { c.ContentType = x(255) })},
		{"traceparent", 255, submit(func(c *command.Submit) { c.TraceParent = x(256) }), submit(func(c *command.Submit) { c.TraceParent = x(255) })},
		{"payload", 16 << 20, submit(func(c *command.Submit) { c.Payload = bytes.Repeat([]byte("x"), 16<<20+1) }), submit(func(c *command.Submit) { c.Payload = bytes.Repeat([]byte("x"), 16<<20) })},
		{"attributes", 64, submit(func(c *command.Submit) { c.Attributes = attributes(65, 1) }), submit(func(c *command.Submit) { c.Attributes = attributes(64, 1) })},
		{"attributes", 8192, submit(func(c *command.Submit) { c.Attributes = attributes(1, 8193) }), submit(func(c *command.Submit) { c.Attributes = attributes(1, 8192) })},
		{"request_id", 255, &command.Reschedule{RequestID: x(256)}, &command.Reschedule{RequestID: x(255)}},
		{"operation_id", 319, control(func(c *command.ControlStep) { c.OperationID = x(320) }), control(func(c *command.ControlStep) { c.OperationID = x(319) })},
		{"operation_id", 0, control(func(c *command.ControlStep) { c.OperationID = "" }), control(nil)},
		{"step", 1, control(func(c *command.ControlStep) { c.Step = 0 }), control(func(c *command.ControlStep) { c.Step, c.End = 0, true })},
		{"namespace", 63, control(func(c *command.ControlStep) { c.Namespace = x(64) }), control(func(c *command.ControlStep) { c.Namespace = x(63) })},
		{"destination", 63, control(func(c *command.ControlStep) { c.Selection.Destination = x(64) }), control(func(c *command.ControlStep) { c.Selection.Destination = x(63) })},
		{"destination", 0, control(func(c *command.ControlStep) { c.Selection.Destination = "" }), control(nil)},
		{"error_class", 256, control(func(c *command.ControlStep) { c.Selection.ErrorClass = x(257) }), control(func(c *command.ControlStep) { c.Selection.ErrorClass = x(256) })},
		{"slots", 256, control(func(c *command.ControlStep) { c.Selection.Slots = make([]uint32, 257) }), control(func(c *command.ControlStep) { c.Selection.Slots = make([]uint32, 256) })},
		{"message_ids", 1000, control(func(c *command.ControlStep) { c.Selection.Messages = make([]record.MessageID, 1001) }), resolve(func(c *command.ControlStep) { c.Selection.Messages = make([]record.MessageID, 1000) })},
		{"message_ids", 0, control(func(c *command.ControlStep) { c.Selection.Messages = make([]record.MessageID, 1) }), control(nil)},
		{"state", 0, control(func(c *command.ControlStep) { c.Selection.State = record.StateDelivered }), control(func(c *command.ControlStep) { c.Selection.State = record.StateExpired })},
		{"reason", 0, control(func(c *command.ControlStep) { c.Selection.Reason = 13 }), control(func(c *command.ControlStep) { c.Selection.Reason = 12 })},
		{"generation", 0, resolve(func(c *command.ControlStep) { c.Selection.Generation = 1 }), resolve(nil)},
		{"verdict", 0, resolve(func(c *command.ControlStep) { c.Verdict = 0 }), resolve(nil)},
		{"namespace", 63, &command.InstallDestination{Destination: record.Destination{Namespace: x(64)}}, &command.InstallDestination{Destination: record.Destination{Namespace: x(63)}}},
		{"name", 63, &command.InstallDestination{Destination: record.Destination{Name: x(64)}}, &command.InstallDestination{Destination: record.Destination{Name: x(63)}}},
	} {
		trial := s.Clone()
		before := trial.State.Clone()
		results, _ := apply(t, trial.Machine, trial.State, &command.Entry{Index: 1, Commands: []command.Command{c.over}})
		rej := results[0].Rejected
		if !errors.Is(rej, record.ErrInvalidArgument) || rej.Field != c.field {
			t.Errorf("%T over the limit of %s: %v", c.over, c.field, rej)
			continue
		}
		if c.limit > 0 && !strings.Contains(rej.Detail, strconv.Itoa(c.limit)) {
			t.Errorf("the refusal does not name the limit %d: %s", c.limit, rej.Detail)
		}
		if n := trial.State.Len() - before.Len(); n > 2 { // the shard clock and the state's owner
			t.Errorf("a refused %T left %d keys", c.over, n)
		}
		trial = s.Clone()
		results, _ = apply(t, trial.Machine, trial.State, &command.Entry{Index: 1, Commands: []command.Command{c.at}})
		if errors.Is(results[0].Err(), record.ErrInvalidArgument) {
			t.Errorf("%T at the limit of %s is refused: %v", c.at, c.field, results[0].Rejected)
		}
	}
}

// TestWindowBounds checks the bounds of deliver_at and expire_at, to the nanosecond.
func TestWindowBounds(t *testing.T) {
	now := shardtest.Start
	for _, c := range []struct {
		deliver, expire policy.Time
		field           string // "" where it is accepted
	}{
		{0, 0, ""}, {now - 1, 0, ""}, {-1, 0, ""}, {now.Add(record.MaxHorizon), 0, ""}, {now.Add(record.MaxHorizon) + 1, 0, "deliver_at"}, {policy.MaxTime, 0, "deliver_at"},
		{0, now, "expire_at"}, {0, now + 1, ""}, {now.Add(time.Hour), now.Add(time.Hour), "expire_at"}, {now.Add(time.Hour), now.Add(time.Hour) + 1, ""},
		{0, now.Add(record.MaxExpiry), ""}, {0, now.Add(record.MaxExpiry) + 1, "expire_at"}, {0, -1, "expire_at"}, {0, policy.MaxTime, "expire_at"},
	} {
		s := shardtest.NewShard()
		if _, _, err := s.Apply(&command.InstallDestination{Destination: shardtest.Destination("d")}); err != nil {
			t.Fatal(err)
		}
		cmd := s.Submit("d", "x")
		cmd.DeliverAt, cmd.ExpireAt = c.deliver, c.expire
		results, _, err := s.Apply(cmd)
		if err != nil {
			t.Fatal(err)
		}
		switch rej := results[0].Rejected; {
		case c.field == "" && rej != nil:
			t.Errorf("deliver %d expire %d: %v", c.deliver-now, c.expire-now, rej)
		case c.field != "" && (!errors.Is(rej, record.ErrDeliveryWindow) || rej.Field != c.field):
			t.Errorf("deliver %d expire %d: %v, want a refusal of %s", c.deliver-now, c.expire-now, rej, c.field)
		}
	}
}

// TestTrimBounds: one Trim removes at most MaxTrim, whatever it is asked for.
func TestTrimBounds(t *testing.T) {
	s := shardtest.NewShard()
	many(t, s, record.MaxTrim+10)
	l := lanes(t, s.State)[0]
	for _, c := range []struct{ max, removed uint32 }{{0, 0}, {3, 3}, {1<<32 - 1, record.MaxTrim}, {100, 7}} {
		results, _, err := s.Apply(&command.Trim{Lane: l.ID, State: record.StateExpired, Before: s.Now, Max: c.max})
		if err != nil || results[0].Rejected != nil || results[0].Removed != c.removed {
			t.Errorf("trim of up to %d removed %d, want %d: %v %v", c.max, results[0].Removed, c.removed, results[0].Rejected, err)
		}
	}
}

// TestDetailIsCut: a detail text is truncated, never refused, and never in the middle of a character.
func TestDetailIsCut(t *testing.T) {
	for _, text := range []string{"", "short", strings.Repeat("x", record.MaxDetailBytes), strings.Repeat("x", 1000), "x" + strings.Repeat("ä", 200), "xy" + strings.Repeat("€", 100), strings.Repeat("🚀", 100)} {
		s := shardtest.NewScript()
		for _, line := range []string{"install d", "submit a", "admit a"} {
			if _, err := s.Do(line); err != nil {
				t.Fatal(err)
			}
		}
		o := record.Outcome{SideEffect: policy.Unknown, Disposition: policy.MessageRetriable, Evidence: record.Evidence{Detail: text}}
		if _, _, err := s.Apply(&command.RecordOutcome{ID: s.ID("a"), Generation: 1, Attempt: 1, Outcome: o}); err != nil {
			t.Fatal(err)
		}
		v, err := query.GetMessage(s.State, s.ID("a"), false)
		if err != nil {
			t.Fatal(err)
		}
		got := v.Generations[0].Attempts[0].Outcome.Evidence.Detail
		if len(got) > record.MaxDetailBytes || !strings.HasPrefix(text, got) || !utf8.ValidString(got) || len(got) < min(len(text), record.MaxDetailBytes-utf8.UTFMax+1) {
			t.Errorf("%d bytes were kept as %d: %q", len(text), len(got), got)
		}
	}
}

// TestResolutionBound: repetitions do not grow an attempt's record past MaxResolutions, and what decides is kept even then.
func TestResolutionBound(t *testing.T) {
	s := shardtest.NewScript()
	for _, line := range []string{"install d", "submit a", "admit a", "outcome a is=unknown"} {
		if out, err := s.Do(line); err != nil || !strings.HasPrefix(out, "ok") {
			t.Fatalf("%q: %s%v", line, out, err)
		}
	}
	id := s.ID("a")
	retry := func(op string) {
		t.Helper()
		results, _, err := s.Apply(&command.ControlStep{OperationID: op, Action: record.ActionResolve, Namespace: "default", Step: 1, Verdict: command.ResolveRetry, Actor: op,
			Selection: command.Selection{Messages: []record.MessageID{id}, Attempt: 1}})
		if err != nil || results[0].Rejected != nil || results[0].Operation.Applied != 1 {
			t.Fatalf("%v %v", results, err)
		}
	}
	for i := range record.MaxResolutions + 5 {
		retry("op-" + string(rune('a'+i)))
	}
	evidence := func(effect policy.SideEffect, rule string) {
		t.Helper()
		results, _, err := s.Apply(&command.AttachEvidence{ID: id, Generation: 1, Attempt: 1, SideEffect: effect, Evidence: record.Evidence{Rule: rule}})
		if err != nil || results[0].Rejected != nil {
			t.Fatalf("%v %v", results, err)
		}
	}
	evidence(policy.NotPublished, "ABSENT")
	for i := range 5 {
		evidence(policy.NotPublished, "AGAIN_"+string(rune('a'+i)))
	}
	evidence(policy.Published, "RECEIPT")
	v, err := query.GetMessage(s.State, id, false)
	if err != nil {
		t.Fatal(err)
	}
	a := v.Generations[0].Attempts[0]
	if len(a.Resolutions) != record.MaxResolutions+2 {
		t.Fatalf("%d resolutions, want %d and the two that decided", len(a.Resolutions), record.MaxResolutions)
	}
	last := a.Resolutions[record.MaxResolutions:]
	if last[0].Evidence.Rule != "ABSENT" || last[1].Evidence.Rule != "RECEIPT" || a.SideEffect != policy.Published {
		t.Errorf("what decided was not kept: %+v", last)
	}
}
