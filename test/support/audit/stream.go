package audit

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Stream is what the publishers and consumers of one stream saw.
type Stream struct {
	Name          string
	Subscriptions []*sealanev1.Subscription
	Published     []Publish            // those of one ordering key in the order of publishing
	Handled       []Call               // in the order of the calls
	Killed        map[string]time.Time // by consumer
	// LeasesHold asserts that no fault has ended a lease that a live consumer's handler has seen.
	LeasesHold bool
	// Mirror, if set, is the subscription that pushes every entry to a second stream.
	Mirror string
	// Entries and Mirrored are what the two streams have at the end, from Entries.
	Entries, Mirrored []*sealanev1.Entry
}

// Publish is an entry and its result. Its payload is unique. Without a Key, only its payload is compared.
type Publish struct {
	Payload, Key, OrderingKey, EventType string
	Verdict                              Verdict
	EntryID                              string // of an accepted one
}

// Call is one call of a handler.
type Call struct {
	Subscription, Consumer      string // the consumer may be unknown
	EntryID, Payload, MessageID string
	Attempt                     uint32
	Unmarked                    bool // the handler was told that this is no redelivery
	Result                      Result
}

// Result is how the call of a handler ended.
type Result int

// The results of a call.
const (
	Succeeded Result = iota
	Failed
	Killed
)

// StreamCounts is what the audit of a Stream has met.
type StreamCounts struct {
	Acknowledged, Entries, Pushed, Followed, Kills int
	Handled, Repeats                               int            // calls of the groups' handlers
	Leases                                         map[string]int // by the rule of their outcome
}

func (s *Stream) mirrors(m *sealanev1.Message) bool {
	return s.Mirror != "" && m.Subscription == s.Mirror
}

// Entries reads a stream, partition after partition.
func Entries(
	ctx context.Context, streams sealanev1.StreamServiceClient, name string, partitions uint32,
) ([]*sealanev1.Entry, error) {
	var all []*sealanev1.Entry
	for partition := range partitions {
		request := &sealanev1.ListEntriesRequest{Name: name, Partition: partition, PageSize: 1000}
		for {
			page, err := streams.ListEntries(ctx, request)
			if err != nil {
				return nil, fmt.Errorf("browse %s: %w", name, err)
			}
			if len(page.Entries) == 0 {
				break
			}
			all = append(all, page.Entries...)
			request.After = page.NextAfter
		}
	}
	return all, nil
}

// pair names what one subscription does with one entry.
type pair struct{ subscription, entry string }

// streamAudit takes every message of a stream with addMessage, and then checks the stream.
type streamAudit struct {
	*Stream
	report   *Report
	calls    map[pair][]int // indexes of Handled
	messages map[pair]entryMessage
}

func newStreamAudit(s *Stream, r *Report) *streamAudit {
	a := &streamAudit{Stream: s, report: r, calls: map[pair][]int{}, messages: map[pair]entryMessage{}}
	for i, c := range s.Handled {
		p := pair{c.Subscription, c.EntryID}
		a.calls[p] = append(a.calls[p], i)
	}
	return a
}

func (a *streamAudit) check() {
	r := a.report
	r.Stream.Kills = len(a.Killed)
	r.checkPublishes(a.Published, a.Entries)
	if r.Stream.Acknowledged == 0 {
		r.wrong("no publish was acknowledged: the run proves nothing")
	}
	for _, s := range a.Subscriptions {
		if s.Type == "event_store" {
			a.checkFollower(s)
		} else {
			a.checkMessages(s)
		}
	}
	if a.Mirror != "" {
		a.checkMirror()
	}
	for p, m := range a.messages {
		r.wrong("%v: message %s has no matching entry", p, m.id)
	}
	for p := range a.calls {
		r.unadmitted("%v: handled, but not in the ledger", p)
	}
}

// split parses an entry ID.
func split(id string) (partition string, offset int) {
	partition, tail, _ := strings.Cut(id, "-")
	offset, _ = strconv.Atoi(tail)
	return partition, offset
}

// Publishes audits a stream that has no consumers.
func Publishes(published []Publish, entries []*sealanev1.Entry) *Report {
	r := newReport()
	r.checkPublishes(published, entries)
	return r
}

// checkPublishes requires that an accepted entry is stored once under its ID, a refused one never, one in doubt at most
// once, and nothing else.
func (r *Report) checkPublishes(published []Publish, entries []*sealanev1.Entry) {
	r.Stream.Entries = len(entries)
	stored, heads := map[string]*sealanev1.Entry{}, map[string]int{}
	for _, e := range entries {
		partition, offset := split(e.EntryId)
		if offset != heads[partition]+1 {
			r.lost("entry %s follows offset %d", e.EntryId, heads[partition])
		}
		heads[partition] = offset
		if other := stored[string(e.Payload)]; other != nil {
			r.unexplained("publish %.40q is stored twice, as %s and %s", e.Payload, other.EntryId, e.EntryId)
		}
		stored[string(e.Payload)] = e
	}
	newest := map[string]string{} // by ordering key
	for _, p := range published {
		e := stored[p.Payload]
		delete(stored, p.Payload)
		switch {
		case p.Verdict == WasAccepted && (e == nil || e.EntryId != p.EntryID):
			r.lost("publish %.40q is lost: acknowledged as %s, stored as %q", p.Payload, p.EntryID, e.GetEntryId())
		case e == nil:
		case p.Verdict == WasNotAccepted:
			r.wrong("entry %s was refused", e.EntryId)
		case p.Key != "" && (e.IdempotencyKey != p.Key || e.OrderingKey != p.OrderingKey || e.EventType != p.EventType):
			r.wrong("entry %s is not what was published", e.EntryId)
		}
		if p.Verdict != WasAccepted {
			continue
		}
		r.Stream.Acknowledged++
		partition, offset := split(p.EntryID)
		if in, at := split(newest[p.OrderingKey]); p.OrderingKey != "" && at > 0 && (in != partition || at >= offset) {
			r.disorder("%s: entry %s was published after %s", p.OrderingKey, p.EntryID, newest[p.OrderingKey])
		}
		newest[p.OrderingKey] = p.EntryID
	}
	for _, e := range stored {
		r.wrong("nobody published entry %s", e.EntryId)
	}
}

// checkFollower requires that a follower skips no entry, and repeats only entries whose position may be uncommitted.
func (a *streamAudit) checkFollower(s *sealanev1.Subscription) {
	highest := map[string]int{}
	for _, c := range a.Handled {
		if c.Subscription != s.Name {
			continue
		}
		a.report.Stream.Followed++
		partition, offset := split(c.EntryID)
		if offset > highest[partition]+1 || offset <= highest[partition]-int(s.GetPositionUpdateInterval()) {
			a.report.disorder("the follower went from offset %d to entry %s", highest[partition], c.EntryID)
		}
		highest[partition] = max(highest[partition], offset)
	}
	for _, e := range a.Entries {
		a.takeCalls(s.Name, e)
	}
}

// takeCalls expects that a handler succeeded with an entry. It returns the first call and the first successful one.
func (a *streamAudit) takeCalls(subscription string, e *sealanev1.Entry) (first, success int) {
	p := pair{subscription, e.EntryId}
	success = -1
	for _, first = range slices.Backward(a.calls[p]) {
		c := a.Handled[first]
		if c.Payload != string(e.Payload) {
			a.report.wrong("%v: the handler got payload %q, want %q", p, c.Payload, e.Payload)
		}
		if c.Result == Succeeded {
			success = first
		}
	}
	delete(a.calls, p)
	if success < 0 {
		a.report.lost("%v: never handled", p)
	}
	return first, success
}

// checkMessages expects one message for each matching entry, and those of one ordering key one after another.
func (a *streamAudit) checkMessages(s *sealanev1.Subscription) {
	previous, succeeded := map[string]entryMessage{}, map[string]int{} // by ordering key
	for _, e := range a.Entries {
		if len(s.EventTypes) > 0 && !slices.Contains(s.EventTypes, e.EventType) {
			continue
		}
		p, key := pair{s.Name, e.EntryId}, e.OrderingKey
		m, found := a.messages[p]
		delete(a.messages, p)
		switch before := previous[key]; {
		case !found:
			a.report.lost("%v: no message", p)
		case m.payload != string(e.Payload) || m.key != key:
			a.report.wrong("%v: message %s differs from its entry", p, m.id)
		case key != "" && m.began != 0 && m.began < before.ended:
			a.report.disorder("%v: admitted at %d, while %s held %s until %d", p, m.began, before.id, key, before.ended)
		}
		previous[key] = m
		if s.Type == "push" {
			continue
		}
		first, success := a.takeCalls(s.Name, e)
		if key != "" && success >= 0 && first < succeeded[key] {
			a.report.disorder("%v: handled before the previous entry of %s", p, key)
		}
		succeeded[key] = success
	}
}

// checkMirror expects the same payloads in both streams, and in the same order for each key.
func (a *streamAudit) checkMirror() {
	byKey := func(entries []*sealanev1.Entry) map[string][]string {
		out := map[string][]string{}
		for _, e := range entries {
			out[e.OrderingKey] = append(out[e.OrderingKey], e.EventType+" "+string(e.Payload))
		}
		slices.Sort(out[""])
		return out
	}
	if len(a.Mirrored) != len(a.Entries) {
		a.report.wrong("the mirror has %d entries, want %d", len(a.Mirrored), len(a.Entries))
	}
	got := byKey(a.Mirrored)
	for key, want := range byKey(a.Entries) {
		if !slices.Equal(got[key], want) {
			a.report.wrong("the mirror differs for ordering key %q", key)
		}
	}
}
