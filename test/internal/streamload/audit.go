package streamload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

// maxProblems bounds a report, because one cause often shows in every entry.
const maxProblems = 30

// Report is the result of an audit. Problems must be empty.
type Report struct {
	Acknowledged, Entries, Pushed, Kills int
	Handled, Repeats                     int            // calls of the groups' handlers
	Leases                               map[string]int // by the rule of their outcome
	Followed                             int
	Problems                             []string
}

func (r Report) String() string {
	return fmt.Sprintf("publishes acknowledged %d, entries %d, handled by groups %d (repeats %d), leases %v, "+
		"followed %d, pushed %d, consumers killed %d, problems %d",
		r.Acknowledged, r.Entries, r.Handled, r.Repeats, r.Leases, r.Followed, r.Pushed, r.Kills, len(r.Problems))
}

// pair names what one subscription does with one entry.
type pair struct{ subscription, entry string }

// Audit compares a load's record with the ledger. Pass every message that has a subscription to Message, one at a
// time, and then call Report.
type Audit struct {
	load              *Load
	entries, mirrored []*sealanev1.Entry // by partition and offset
	calls             map[pair][]int     // indexes of load.handled
	messages          map[pair]message
	report            Report
}

// Audit closes a load that has drained, and reads its streams.
func (l *Load) Audit(ctx context.Context) (a *Audit, err error) {
	l.Close()
	a = newAudit(l)
	if a.entries, err = l.browse(ctx, Stream); err == nil && l.o.Mirror {
		a.mirrored, err = l.browse(ctx, mirror)
	}
	return a, err
}

func newAudit(l *Load) *Audit {
	a := &Audit{load: l, calls: map[pair][]int{}, messages: map[pair]message{}}
	a.report = Report{Kills: len(l.killed), Leases: map[string]int{}, Problems: l.problems}
	for i, h := range l.handled {
		p := pair{h.subscription, h.entry}
		a.calls[p] = append(a.calls[p], i)
	}
	return a
}

func (l *Load) browse(ctx context.Context, stream string) (all []*sealanev1.Entry, err error) {
	for partition := range l.o.Partitions {
		q := &sealanev1.ListEntriesRequest{Name: stream, Partition: partition, PageSize: 1000}
		for more := true; more; {
			r, err := l.admin.Streams().ListEntries(ctx, q)
			if err != nil {
				return nil, fmt.Errorf("browse %s: %w", stream, err)
			}
			all, q.After, more = append(all, r.GetEntries()...), r.GetNextAfter(), len(r.GetEntries()) > 0
		}
	}
	return all, nil
}

func (a *Audit) problem(format string, args ...any) {
	if len(a.report.Problems) < maxProblems {
		a.report.Problems = append(a.report.Problems, fmt.Sprintf(format, args...))
	}
}

// Entries returns the entries of the load's stream.
func (a *Audit) Entries() []*sealanev1.Entry { return a.entries }

// Report ends the audit.
func (a *Audit) Report() Report {
	a.checkPublishes()
	a.checkFollower()
	for _, s := range a.load.subscriptions {
		if s.Name != follower {
			a.checkMessages(s)
		}
	}
	if a.load.o.Mirror {
		a.checkMirror()
	}
	for p, m := range a.messages {
		a.problem("%v: message %s has no matching entry", p, m.id)
	}
	for p := range a.calls {
		a.problem("%v: handled, but not in the ledger", p)
	}
	return a.report
}

// split parses an entry ID or a log position.
func split(text, separator string) (string, int) {
	head, tail, _ := strings.Cut(text, separator)
	n, _ := strconv.Atoi(tail)
	return head, n
}

func (a *Audit) checkPublishes() {
	a.report.Entries = len(a.entries)
	stored, heads := map[string]*sealanev1.Entry{}, map[string]int{}
	for _, e := range a.entries {
		partition, offset := split(e.EntryId, "-")
		if offset != heads[partition]+1 {
			a.problem("entry %s follows offset %d", e.EntryId, heads[partition])
		}
		if other := stored[e.IdempotencyKey]; other != nil {
			a.problem("publish %s is stored twice, as %s and %s", e.IdempotencyKey, other.EntryId, e.EntryId)
		}
		stored[e.IdempotencyKey], heads[partition] = e, offset
	}
	newest := map[string]string{} // by ordering key
	for _, p := range a.load.published {
		e := stored[p.IdempotencyKey]
		delete(stored, p.IdempotencyKey)
		switch {
		case p.err == nil && e.GetEntryId() != p.id:
			a.problem("publish %s is lost: acknowledged as %s, stored as %q", p.IdempotencyKey, p.id, e.GetEntryId())
		case e == nil:
		case errors.As(p.err, new(*client.NotAcceptedError)):
			a.problem("entry %s was refused: %v", e.EntryId, p.err)
		case !slices.Equal(e.Payload, p.Payload) || e.OrderingKey != p.OrderingKey || e.EventType != p.EventType:
			a.problem("entry %s is not what was published", e.EntryId)
		}
		if p.err != nil {
			continue
		}
		a.report.Acknowledged++
		partition, offset := split(p.id, "-")
		if in, at := split(newest[p.OrderingKey], "-"); p.OrderingKey != "" && at > 0 && (in != partition || at >= offset) {
			a.problem("%s: entry %s was published after %s", p.OrderingKey, p.id, newest[p.OrderingKey])
		}
		newest[p.OrderingKey] = p.id
	}
	for _, e := range stored {
		a.problem("nobody published entry %s", e.EntryId)
	}
	if a.report.Acknowledged == 0 {
		a.problem("no publish was acknowledged: the run proves nothing")
	}
}

// checkFollower expects each partition without a gap, and no step back beyond what may be uncommitted.
func (a *Audit) checkFollower() {
	highest := map[string]int{}
	for _, h := range a.load.handled {
		if h.subscription != follower {
			continue
		}
		a.report.Followed++
		partition, offset := split(h.entry, "-")
		if offset > highest[partition]+1 || offset <= highest[partition]-a.load.o.commitEvery() {
			a.problem("the follower went from offset %d to entry %s", highest[partition], h.entry)
		}
		highest[partition] = max(highest[partition], offset)
	}
	for _, e := range a.entries {
		a.takeCalls(follower, e)
	}
}

// takeCalls expects that a handler succeeded with an entry. It returns the first call and the first successful one.
func (a *Audit) takeCalls(subscription string, e *sealanev1.Entry) (first, success int) {
	p := pair{subscription, e.EntryId}
	success = -1
	for _, first = range slices.Backward(a.calls[p]) {
		h := a.load.handled[first]
		if h.payload != string(e.Payload) {
			a.problem("%v: the handler got payload %q, want %q", p, h.payload, e.Payload)
		}
		if h.result == nil {
			success = first
		}
	}
	if delete(a.calls, p); success < 0 {
		a.problem("%v: never handled", p)
	}
	return first, success
}

// checkMessages expects one message for each matching entry, and those of one ordering key one after another.
func (a *Audit) checkMessages(s *sealanev1.Subscription) {
	previous, succeeded := map[string]message{}, map[string]int{} // by ordering key
	for _, e := range a.entries {
		if len(s.EventTypes) > 0 && !slices.Contains(s.EventTypes, e.EventType) {
			continue
		}
		p, key := pair{s.Name, e.EntryId}, e.OrderingKey
		m, found := a.messages[p]
		delete(a.messages, p)
		switch before := previous[key]; {
		case !found:
			a.problem("%v: no message", p)
		case m.payload != string(e.Payload) || m.key != key:
			a.problem("%v: message %s differs from its entry", p, m.id)
		case key != "" && m.began != 0 && m.began < before.ended:
			a.problem("%v: admitted at %d, while %s held %s until %d", p, m.began, before.id, key, before.ended)
		}
		if previous[key] = m; s.Type == "push" {
			continue
		}
		first, success := a.takeCalls(s.Name, e)
		if key != "" && success >= 0 && first < succeeded[key] {
			a.problem("%v: handled before the previous entry of %s", p, key)
		}
		succeeded[key] = success
	}
}

// checkMirror expects the same payloads in both streams, and in the same order for each key.
func (a *Audit) checkMirror() {
	byKey := func(entries []*sealanev1.Entry) map[string][]string {
		out := map[string][]string{}
		for _, e := range entries {
			out[e.OrderingKey] = append(out[e.OrderingKey], e.EventType+" "+string(e.Payload))
		}
		slices.Sort(out[""])
		return out
	}
	if len(a.mirrored) != len(a.entries) {
		a.problem("the mirror has %d entries, want %d", len(a.mirrored), len(a.entries))
	}
	got := byKey(a.mirrored)
	for key, want := range byKey(a.entries) {
		if !slices.Equal(got[key], want) {
			a.problem("the mirror differs for ordering key %q", key)
		}
	}
}
