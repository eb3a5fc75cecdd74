package audit

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"google.golang.org/protobuf/types/known/durationpb"
)

// history has two entries of one key. For each, a consumer is killed, another acks, and the follower reads it.
type history struct {
	Stream
	messages []*sealanev1.Message // for each entry, the group's and the mirror's
}

func newHistory() *history {
	h := &history{Stream: Stream{
		Subscriptions: []*sealanev1.Subscription{
			{Name: "follower", Type: "event_store", PositionUpdateInterval: new(uint32(10))},
			{Name: "group0", Type: "stream", Lease: durationpb.New(time.Second)},
			{Name: "mirror", Type: "push"},
		},
		Killed: map[string]time.Time{"dead": {}}, LeasesHold: true, Mirror: "mirror",
	}}
	for n := 1; n <= 2; n++ {
		serial, id := fmt.Sprint(n), fmt.Sprint("0-", n)
		payload := []byte(serial)
		h.Published = append(h.Published, Publish{Payload: serial, Key: serial, OrderingKey: "k", EntryID: id})
		h.Entries = append(h.Entries, &sealanev1.Entry{EntryId: id, Payload: payload, IdempotencyKey: serial, OrderingKey: "k"})
		h.Handled = append(h.Handled,
			Call{"group0", "dead", id, serial, "group0" + id, 1, true, Killed},
			Call{"group0", "live", id, serial, "group0" + id, 2, false, Succeeded},
			Call{Subscription: "follower", EntryID: id, Payload: serial})
		lease := func(number int, consumer, rule string) *sealanev1.Attempt {
			return &sealanev1.Attempt{
				Number: uint32(number), Consumer: consumer, AdmittedPosition: fmt.Sprint("0:", 10*n+number),
				Outcome: &sealanev1.Outcome{
					Evidence: &sealanev1.Evidence{Rule: rule}, Position: fmt.Sprint("0:", 10*n+number+1),
					RecordedAt: &timestamppb.Timestamp{Seconds: 1},
				},
			}
		}
		for _, destination := range []string{"events:group0", "mirror"} {
			name := strings.TrimPrefix(destination, "events:")
			h.messages = append(h.messages, &sealanev1.Message{
				Id: name + id, Destination: destination, Subscription: name, EntryId: id, Payload: payload, OrderingKey: "k",
				State: sealanev1.GenerationState_DELIVERED,
				Generations: []*sealanev1.Generation{{
					EndedPosition: fmt.Sprint("0:", 10*n+3),
					Attempts:      []*sealanev1.Attempt{lease(1, "dead", LeaseEnded), lease(2, "live", Acked)},
				}},
			})
		}
	}
	h.Mirrored = slices.Clone(h.Entries)
	return h
}

func (h *history) outcome(attempt int) *sealanev1.Outcome {
	return h.messages[0].Generations[0].Attempts[attempt-1].Outcome
}

func (h *history) audit() string {
	a := newStreamAudit(&h.Stream, newReport())
	for _, m := range h.messages {
		a.addMessage(m)
	}
	a.check()
	return strings.Join(a.report.Problems(), "\n")
}

func TestStreamViolations(t *testing.T) {
	if got := newHistory().audit(); got != "" {
		t.Fatalf("a correct history has problems:\n%s", got)
	}
	for want, spoil := range map[string]func(*history){
		"is lost":                    func(h *history) { h.Entries = h.Entries[:1] },
		"follows offset":             func(h *history) { h.Entries = h.Entries[1:] },
		"stored twice":               func(h *history) { h.Entries[1].Payload = []byte("1") },
		"not what was published":     func(h *history) { h.Entries[0].EventType = "other" },
		"was refused":                func(h *history) { h.Published[0].Verdict = WasNotAccepted },
		"nobody published":           func(h *history) { h.Published = h.Published[1:] },
		"was published after":        func(h *history) { slices.Reverse(h.Published) },
		"no message":                 func(h *history) { h.messages = h.messages[:3] },
		"two messages":               func(h *history) { h.messages = append(h.messages, h.messages[1]) },
		"no matching entry":          func(h *history) { h.Subscriptions[2].EventTypes = []string{"rare"} },
		"differs from its entry":     func(h *history) { h.messages[1].Payload = nil },
		"is DEAD_LETTERED":           func(h *history) { h.messages[0].State = sealanev1.GenerationState_DEAD_LETTERED },
		"mirror differs":             func(h *history) { slices.Reverse(h.Mirrored) },
		"never handled":              func(h *history) { h.Handled[1].Result = Failed },
		"got payload":                func(h *history) { h.Handled[1].Payload = "" },
		"not in the ledger":          func(h *history) { h.Handled[0].EntryID = "0-3" },
		"without a lease":            func(h *history) { h.Handled[1].Consumer = "other" },
		"handled twice":              func(h *history) { h.Handled = append(h.Handled, h.Handled[1]) },
		"not marked as redelivered":  func(h *history) { h.Handled[1].Unmarked = true },
		"before the previous entry":  func(h *history) { h.Handled[1], h.Handled[3] = h.Handled[3], h.Handled[1] },
		"the follower went":          func(h *history) { h.Handled[2], h.Handled[5] = h.Handled[5], h.Handled[2] },
		"held k until":               func(h *history) { h.outcome(2).Position = "0:22" },
		"two leases at once":         func(h *history) { h.outcome(1).Position = "0:13" },
		"not the outcome of a lease": func(h *history) { h.outcome(1).Evidence.Rule = "RECOVERY" },
		"repeated after its ack":     func(h *history) { h.outcome(1).Evidence.Rule = Acked },
		"contradicts the handler":    func(h *history) { h.outcome(1).Evidence.Rule = Released },
		"ended early":                func(h *history) { h.outcome(1).RecordedAt = nil },
		"a live consumer lost":       func(h *history) { h.outcome(2).Evidence.Rule = LeaseEnded },
	} {
		h := newHistory()
		spoil(h)
		if got := h.audit(); !strings.Contains(got, want) {
			t.Errorf("want a problem with %q, got:\n%s", want, got)
		}
	}
}
