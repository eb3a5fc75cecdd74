package streamload

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

// history has two entries of one key. For each, a consumer is killed, another acks, and the follower reads it.
type history struct {
	Load
	entries, mirrored []*sealanev1.Entry
	messages          []*sealanev1.Message // for each entry, the group's and the mirror's
}

func newHistory() *history {
	o := Options{Groups: 1, Lease: time.Second, LeasesHold: true, Mirror: true}
	h := &history{Load: Load{o: o, subscriptions: o.subscriptions(), killed: map[string]time.Time{"dead": {}}}}
	for n := 1; n <= 2; n++ {
		serial, id := fmt.Sprint(n), fmt.Sprint("0-", n)
		payload := []byte(serial)
		h.published = append(h.published, publication{client.Entry{Payload: payload, IdempotencyKey: serial, OrderingKey: "k"}, id, nil})
		h.entries = append(h.entries, &sealanev1.Entry{EntryId: id, Payload: payload, IdempotencyKey: serial, OrderingKey: "k"})
		h.handled = append(h.handled,
			handling{"group0", "dead", id, serial, "group0" + id, 1, false, errKilled},
			handling{"group0", "live", id, serial, "group0" + id, 2, true, nil},
			handling{subscription: follower, entry: id, payload: serial})
		lease := func(number int, consumer, rule string) *sealanev1.Attempt {
			return &sealanev1.Attempt{
				Number: uint32(number), Consumer: consumer, AdmittedPosition: fmt.Sprint("0:", 10*n+number),
				Outcome: &sealanev1.Outcome{
					Evidence: &sealanev1.Evidence{Rule: rule}, Position: fmt.Sprint("0:", 10*n+number+1),
					RecordedAt: &timestamppb.Timestamp{Seconds: 1},
				},
			}
		}
		for _, name := range []string{"group0", mirror} {
			h.messages = append(h.messages, &sealanev1.Message{
				Id: name + id, Subscription: name, EntryId: id, Payload: payload, OrderingKey: "k",
				State: sealanev1.GenerationState_DELIVERED,
				Generations: []*sealanev1.Generation{{
					EndedPosition: fmt.Sprint("0:", 10*n+3),
					Attempts:      []*sealanev1.Attempt{lease(1, "dead", LeaseEnded), lease(2, "live", Acked)},
				}},
			})
		}
	}
	h.mirrored = slices.Clone(h.entries)
	return h
}

func (h *history) outcome(attempt int) *sealanev1.Outcome {
	return h.messages[0].Generations[0].Attempts[attempt-1].Outcome
}

func (h *history) audit() string {
	a := newAudit(&h.Load)
	a.entries, a.mirrored = h.entries, h.mirrored
	for _, m := range h.messages {
		a.Message(m)
	}
	return strings.Join(a.Report().Problems, "\n")
}

func TestAuditFindsEachViolation(t *testing.T) {
	if got := newHistory().audit(); got != "" {
		t.Fatalf("a correct history has problems:\n%s", got)
	}
	for want, spoil := range map[string]func(*history){
		"is lost":                    func(h *history) { h.entries = h.entries[:1] },
		"follows offset":             func(h *history) { h.entries = h.entries[1:] },
		"stored twice":               func(h *history) { h.entries[1].IdempotencyKey = "1" },
		"not what was published":     func(h *history) { h.entries[0].Payload = nil },
		"was refused":                func(h *history) { h.published[0].err = &client.NotAcceptedError{} },
		"nobody published":           func(h *history) { h.published = h.published[1:] },
		"was published after":        func(h *history) { slices.Reverse(h.published) },
		"no message":                 func(h *history) { h.messages = h.messages[:3] },
		"two messages":               func(h *history) { h.messages = append(h.messages, h.messages[1]) },
		"no matching entry":          func(h *history) { h.subscriptions[2].EventTypes = []string{Rare} },
		"differs from its entry":     func(h *history) { h.messages[1].Payload = nil },
		"is DEAD_LETTERED":           func(h *history) { h.messages[0].State = sealanev1.GenerationState_DEAD_LETTERED },
		"mirror differs":             func(h *history) { slices.Reverse(h.mirrored) },
		"never handled":              func(h *history) { h.handled[1].result = errNack },
		"got payload":                func(h *history) { h.handled[1].payload = "" },
		"not in the ledger":          func(h *history) { h.handled[0].entry = "0-3" },
		"without a lease":            func(h *history) { h.handled[1].consumer = "other" },
		"handled twice":              func(h *history) { h.handled = append(h.handled, h.handled[1]) },
		"not marked as redelivered":  func(h *history) { h.handled[1].redelivered = false },
		"before the previous entry":  func(h *history) { h.handled[1], h.handled[3] = h.handled[3], h.handled[1] },
		"the follower went":          func(h *history) { h.handled[2], h.handled[5] = h.handled[5], h.handled[2] },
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
