package node

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

func exportTo(name string) func(*sealanev1.Destination) {
	return func(d *sealanev1.Destination) {
		d.DeadLetter = &sealanev1.DeadLetterPolicy{Export: &sealanev1.DeadLetterExportPolicy{Destination: name}}
	}
}

// A dead letter is held until its export has arrived, through the public API and with a real receiver.
func TestExport(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		b := startNode(t)
		_, err := b.destination.ApplyDestination(t.Context(), definition("out", r.URL+"/refuse", exportTo("archive")))
		if got := problemOf(t, err); got.reason != "EXPORT_DESTINATION_INVALID" || !strings.Contains(err.Error(), `"archive"`) {
			t.Fatal(got, err)
		}
		b.apply(t, "archive", "http://127.0.0.1:1/never")
		b.apply(t, "out", r.URL+"/refuse", exportTo("archive"))
		var ids []string
		for range 5 {
			ids = append(ids, b.submit(t, &sealanev1.SubmitRequest{Destination: "out", Payload: []byte("lost")}).GetMessageId())
		}
		for _, id := range ids {
			b.await(t, id, sealanev1.GenerationState_DEAD_LETTERED)
		}
		d := b.deadLetter(t, ids[0])
		if x := d.GetExport(); !d.GetHeld() || x.GetState() != sealanev1.ExportState_PENDING || x.GetDestination() != "archive" || !strings.HasPrefix(x.GetExportId(), "exp_") {
			t.Fatal(d)
		}
		for _, name := range []string{"out", "archive"} {
			_, err := b.destination.DeleteDestination(t.Context(), &sealanev1.DeleteDestinationRequest{Name: name})
			if got := problemOf(t, err); got.reason != "DESTINATION_IN_USE" {
				t.Errorf("deleting %s: %v %v", name, got, err)
			}
		}
		b.exportLanes(t)

		b.apply(t, "archive", r.URL+"/ok") // once the target is fixed, the held exports follow
		for _, id := range ids {
			testwait.Until(t, "exported", func() bool { return b.deadLetter(t, id).GetExport().GetState() == sealanev1.ExportState_PUBLISHED })
		}
		d = b.deadLetter(t, ids[0])
		x := d.GetExport()
		if d.GetHeld() || x.GetLastOutcome().GetEvidence().GetRule() == "" || x.GetSettledAt() == nil || len(x.GetKeptAttempts()) == 0 {
			t.Error(d)
		}
		seen := 0
		for _, q := range r.requests() {
			if q.path != "/ok" {
				continue
			}
			seen++
			var body struct {
				ExportID string `json:"export_id"`
				Payload  []byte
			}
			if err := json.Unmarshal(q.body, &body); err != nil || body.ExportID != q.id || string(body.Payload) != "lost" || q.header.Get("Idempotency-Key") != q.id {
				t.Errorf("%v %+v %s", err, body, q.id)
			}
		}
		if seen != len(ids) {
			t.Errorf("%d exports arrived, want %d", seen, len(ids))
		}
		_, page := b.raw(t, "GET", "/metrics", nil)
		for _, want := range []string{
			`sealane_dead_letters_held{destination="out"} 0`, `sealane_exports_waiting{destination="archive",state="pending"} 0`,
			`sealane_export_attempts_total{side_effect="published"} 5`, `sealane_attempts_total{side_effect="not_published"} 5`,
		} {
			if !strings.Contains(string(page), want) {
				t.Errorf("no %s", want)
			}
		}
	})
}

// exportLanes checks the lanes that carry exports while their target is down.
func (b *bench) exportLanes(t *testnode.T) {
	t.Helper()
	testwait.Until(t, "the export lane says why it does not send", func() bool {
		resp, err := b.query.ListLanes(t.Context(), &sealanev1.ListLanesRequest{Destination: "archive"})
		t.Must(err)
		held := uint64(0)
		for _, l := range resp.GetLanes() {
			if !l.GetExports() {
				t.Errorf("a lane that no message made: %v", l)
			}
			held += l.GetPending()
			got, err := b.query.GetLane(t.Context(), &sealanev1.GetLaneRequest{Destination: "archive", Slot: l.GetSlot()})
			if err != nil || got.GetLane().GetShard() != l.GetShard() {
				t.Errorf("%v %v", got, err)
			}
			if c := l.GetTargets()[0].GetCircuit(); c.GetConsecutiveFailures() == 0 && c.GetPhase() == sealanev1.CircuitPhase_CLOSED {
				return false
			}
		}
		return held == 5
	})
}

func (b *bench) deadLetter(t *testnode.T, id string) *sealanev1.DeadLetter {
	t.Helper()
	resp, err := b.query.GetDeadLetter(t.Context(), &sealanev1.GetDeadLetterRequest{MessageId: id})
	t.Must(err)
	return resp.GetDeadLetter()
}

// Pausing a destination pauses the exports to it in every shard. Giving up an export releases its dead letter.
func TestGiveUpExport(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		b := startNode(t)
		b.apply(t, "archive", "http://127.0.0.1:1/never")
		b.apply(t, "out", r.URL+"/refuse", exportTo("archive"))
		id := b.submit(t, &sealanev1.SubmitRequest{Destination: "out"}).GetMessageId()
		b.await(t, id, sealanev1.GenerationState_DEAD_LETTERED)
		order := func(id, kind, parameters string) {
			t.Helper()
			if code, out := b.call(t, "POST", "/v1/operations", `{"operation_id":"`+id+`","reason":"r","`+kind+`":`+parameters+`}`); code != 200 {
				t.Fatal(code, out)
			}
			testwait.Until(t, kind, func() bool {
				_, out := b.call(t, "GET", "/v1/operations/"+id, "")
				return out["state"] == "COMPLETED"
			})
		}
		order("o0", "reset_circuit", `{"destination":"archive"}`) // most shards have no lane of it yet
		order("o1", "pause_lane", `{"destination":"archive"}`)
		resp, err := b.query.ListLanes(t.Context(), &sealanev1.ListLanesRequest{Destination: "archive"})
		t.Must(err)
		exports := 0
		for _, l := range resp.GetLanes() {
			if l.GetGate() != sealanev1.Gate_PAUSED {
				t.Errorf("%v", l)
			}
			if l.GetExports() {
				exports++
			}
		}
		if exports != 4 {
			t.Errorf("%d export lanes are paused, want one a shard", exports)
		}
		order("o2", "abandon_export", `{"message_ids":["`+id+`"]}`)
		d := b.deadLetter(t, id)
		if x := d.GetExport(); d.GetHeld() || x.GetState() != sealanev1.ExportState_ABANDONED || x.GetAbandonedReason() != "r" || x.GetAbandonedBy() == "" {
			t.Error(d)
		}
		order("o3", "purge", `{"message_ids":["`+id+`"]}`)
	})
}

// A paused destination also holds back exports that are configured later, until it is resumed.
func TestExportToPaused(t *testing.T) {
	for _, spread := range []uint32{1, 4} { // with one slot, most shards have nothing to resume
		t.Run(fmt.Sprint(spread), func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) { exportToPaused(t, spread) })
		})
	}
}

func exportToPaused(t *testnode.T, spread uint32) {
	r := newReceiver(t)
	b := startNode(t)
	gate := func(id, kind string) {
		t.Helper()
		if code, out := b.call(t, "POST", "/v1/operations", `{"operation_id":"`+id+`","reason":"they move","`+kind+`":{"destination":"archive"}}`); code != 200 {
			t.Fatal(code, out)
		}
		if o := b.api(t).AwaitEnd(id); o.GetState() != sealanev1.OperationState_COMPLETED {
			t.Fatal(o)
		}
	}
	b.apply(t, "archive", r.URL+"/ok")
	gate("pause", "pause_lane")
	b.apply(t, "out", r.URL+"/refuse", exportTo("archive"), func(d *sealanev1.Destination) { d.Lane = &sealanev1.LaneLimits{Spread: spread} })
	var ids []string
	for range 12 {
		ids = append(ids, b.submit(t, &sealanev1.SubmitRequest{Destination: "out"}).GetMessageId())
	}
	for _, id := range ids {
		b.await(t, id, sealanev1.GenerationState_DEAD_LETTERED)
	}
	resp, err := b.query.ListLanes(t.Context(), &sealanev1.ListLanesRequest{Destination: "archive"})
	t.Must(err)
	held := uint64(0)
	for _, l := range resp.GetLanes() {
		if held += l.GetPending(); l.GetGate() != sealanev1.Gate_PAUSED || l.GetGateReason() != "they move" || l.GetGateActor() != "local" {
			t.Errorf("%v", l)
		}
	}
	if held != uint64(len(ids)) {
		t.Errorf("%d of %d are held", held, len(ids))
	}
	gate("resume", "resume_lane")
	for _, id := range ids {
		testwait.Until(t, "exported", func() bool { return b.deadLetter(t, id).GetExport().GetState() == sealanev1.ExportState_PUBLISHED })
	}
}

// Pending exports still go to a destination that is no longer an export target. They can be paused, resumed and sent to
// its newest address.
func TestFormerExportTarget(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		b := startNode(t)
		gate := func(kind string) {
			t.Helper()
			if code, out := b.call(t, "POST", "/v1/operations", `{"operation_id":"`+kind+`","reason":"they move","`+kind+`":{"destination":"archive"}}`); code != 200 {
				t.Fatal(code, out)
			}
			b.api(t).AwaitEnd(kind)
		}
		spread := func(d *sealanev1.Destination) { d.Lane = &sealanev1.LaneLimits{Spread: 4} }
		b.apply(t, "archive", "http://127.0.0.1:1/never")
		b.apply(t, "out", r.URL+"/refuse", exportTo("archive"), spread)
		var ids []string
		for range 12 {
			ids = append(ids, b.submit(t, &sealanev1.SubmitRequest{Destination: "out"}).GetMessageId())
		}
		for _, id := range ids {
			b.await(t, id, sealanev1.GenerationState_DEAD_LETTERED)
		}
		gate("pause_lane")
		b.apply(t, "out", r.URL+"/refuse", spread)
		b.apply(t, "archive", r.URL+"/ok")
		gate("resume_lane")
		for _, id := range ids {
			testwait.Until(t, "exported", func() bool { return b.deadLetter(t, id).GetExport().GetState() == sealanev1.ExportState_PUBLISHED })
		}
	})
}
