package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/shard/host/trim"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testscale"
)

// exporting is a rig whose destination "a" refuses every message permanently and exports its dead letters to "archive".
func (r *rig) exporting(attempts uint32) (archive *receiver) {
	r.Helper()
	archive = r.destination("archive", nil)
	rc := r.destination("a", func(d *record.Destination) {
		d.ExportTo, d.ExportAttempts, d.Limits.MaxInFlight = "archive", attempts, 256
	})
	rc.quiet = true
	rc.answer = func(int, *delivery.Request) delivery.Outcome { return refused(policy.MessagePermanent) }
	return archive
}

func (r *rig) export(id record.MessageID) *record.Export {
	r.Helper()
	x, err := record.GetExport(r.log.store, record.Ref{ID: id, Generation: 1})
	if err != nil {
		r.Fatal(err)
	}
	return x
}

// exported counts the exports in a state.
func (r *rig) exported(ids []record.MessageID, s record.ExportState) int {
	n := 0
	for _, id := range ids {
		if x := r.export(id); x != nil && x.State == s {
			n++
		}
	}
	return n
}

func (r *rig) exportLane() record.LaneRecord {
	r.Helper()
	l, ok, err := query.LaneByName(r.log.store, "default", "archive", record.ExportSlot(1))
	if err != nil || !ok {
		r.Fatalf("export lane: %v %v", ok, err)
	}
	return l
}

// core is the part of the dead letters that must never change.
func (r *rig) core(ids []record.MessageID) map[record.MessageID]record.DeadLetter {
	r.Helper()
	core := map[record.MessageID]record.DeadLetter{}
	for _, id := range ids {
		d, err := query.GetDeadLetter(r.log.store, record.Ref{ID: id, Generation: 1})
		if err != nil || d == nil {
			r.Fatalf("dead letter %s: %v %v", id, d, err)
		}
		core[id] = *d
	}
	return core
}

// auditExports: every physical export has the same id and the same bytes, and was admitted; none is repeated.
func (r *rig) auditExports(rc *receiver, ids []record.MessageID) {
	r.Helper()
	names, bodies, once := map[string]record.MessageID{}, map[string]string{}, map[string]bool{}
	for _, id := range ids {
		names[record.ExportName(id)] = id
	}
	for _, q := range rc.seen() {
		id, ok := names[q.id]
		if !ok || q.attempt == 0 || q.attempt > r.export(id).Attempts {
			r.Errorf("%s was never admitted", q.key())
			continue
		}
		if once[q.key()] {
			r.Errorf("%s was sent twice", q.key())
		}
		once[q.key()] = true
		if bodies[q.id] == "" {
			bodies[q.id] = q.payload
		}
		if bodies[q.id] != q.payload {
			r.Errorf("%s has other bytes than before:\n%s\n%s", q.key(), bodies[q.id], q.payload)
		}
	}
}

func (r *rig) recount() {
	r.Helper()
	problems, err := check.Check(r.log.store)
	if err != nil || len(problems) > 0 {
		r.Errorf("recount: %q %v", problems, err)
	}
}

// TestExport: what arrives is the dead letter's record, under the export's own id, and the dead letter is no longer held.
func TestExport(t *testing.T) {
	inBubble(t, nil, func(r *rig) {
		archive := r.exporting(0)
		ids := r.submit("a", 3, nil)
		r.until("exported", 10*time.Second, func() bool { return r.exported(ids, record.ExportPublished) == 3 })
		seen := archive.seen()
		if len(seen) != 3 {
			t.Fatalf("%d requests", len(seen))
		}
		var body struct {
			Version   int
			ExportID  string `json:"export_id"`
			MessageID string `json:"message_id"`
			Reason    string
			Attempts  []struct {
				Outcome struct{ Evidence struct{ Rule string } }
			}
			Payload []byte
		}
		if err := json.Unmarshal([]byte(seen[0].payload), &body); err != nil {
			t.Fatalf("%v: %s", err, seen[0].payload)
		}
		want := fmt.Sprintf("%s-%d", seen[0].id, seen[0].generation)
		if body.Version != 1 || body.ExportID != want || body.Reason != "PERMANENT_FAILURE" || len(body.Attempts) != 1 ||
			body.Attempts[0].Outcome.Evidence.Rule != "TEST_REFUSED" || !strings.HasPrefix(string(body.Payload), "payload ") {
			t.Errorf("%+v", body)
		}
		if held := r.lane("a").Counts.Held; held != 0 {
			t.Errorf("%d held", held)
		}
		r.auditExports(archive, ids)
		r.recount()
	})
}

// TestExportThroughTrouble has a target that is down, then refuses, then confirms late, then recovers. Meanwhile the
// leader changes, once by a transfer and once by a crash. All exports settle, nothing stays held, and no dead letter
// changes.
func TestExportThroughTrouble(t *testing.T) {
	inBubble(t, nil, func(r *rig) {
		archive := r.exporting(0)
		archive.set(func(rc *receiver) {
			rc.connect = func(int) error { return &delivery.ConnectError{Class: "DIAL_REFUSED", Detail: "down"} }
		})
		ids := r.submit("a", 50, nil)
		r.until("all dead", 10*time.Second, func() bool { return r.lane("a").Counts.Held == 50 })
		core := r.core(ids)
		elapse(time.Hour)
		if n := archive.count(); n != 0 {
			t.Fatalf("%d requests while it was down", n)
		}
		if c := r.exportLane().Targets[0].Circuit; c.Phase != lane.CircuitOpen {
			t.Errorf("circuit is %s", c.Phase)
		}

		archive.set(func(rc *receiver) {
			rc.connect = nil
			rc.answer = func(int, *delivery.Request) delivery.Outcome { return refused(policy.MessagePermanent) }
		})
		r.until("each was refused", time.Hour, func() bool { return archive.count() >= 50 })
		n2 := r.node("n2", nil)
		r.log.lead(n2)

		archive.set(func(rc *receiver) { rc.answer = nil; rc.hang = func(int) bool { return true } })
		r.until("some are unknown", 3*time.Hour, func() bool { return r.exported(ids, record.ExportUncertain) > 0 })
		r.until("one is in flight", 3*time.Hour, func() bool { return archive.now() > 0 })
		r.crash(n2)
		r.log.lead(r.nodes[0])
		if held := r.lane("a").Counts.Held; held != 50 {
			t.Errorf("%d held", held)
		}

		archive.set(func(rc *receiver) { rc.hang = nil })
		r.until("all published", 24*time.Hour, func() bool { return r.exported(ids, record.ExportPublished) == 50 })
		if held := r.lane("a").Counts.Held; held != 0 {
			t.Errorf("%d held", held)
		}
		if c := r.exportLane().Counts; c != (record.LaneCounts{}) {
			t.Errorf("the export lane still counts %+v", c)
		}
		for id, was := range core {
			if now := r.core([]record.MessageID{id})[id]; now != was {
				t.Errorf("the decision changed:\n%+v\n%+v", was, now)
			}
		}
		r.auditExports(archive, ids)
		r.recount()
	})
}

// TestExportFailover: an export in flight when its process dies is unknown, and is sent again under the same id; one whose process lives is
// reported by it.
func TestExportFailover(t *testing.T) {
	for _, crash := range []bool{false, true} {
		t.Run(fmt.Sprintf("crash=%v", crash), func(t *testing.T) {
			inBubble(t, nil, func(r *rig) {
				archive := r.exporting(0)
				archive.set(func(rc *receiver) { rc.latency = 3 * time.Second })
				ids := r.submit("a", 5, nil)
				r.until("in flight", 10*time.Second, func() bool { return archive.now() == 5 })
				n1, n2 := r.nodes[0], r.node("n2", nil)
				if crash {
					r.crash(n1)
				}
				r.log.lead(n2)
				if !crash { // an RPC hands outcomes over; here the old leader leads again
					elapse(4 * time.Second)
					r.log.lead(n1)
				}
				r.until("published", time.Hour, func() bool { return r.exported(ids, record.ExportPublished) == 5 })
				for _, id := range ids {
					x := r.export(id)
					if lost := x.Unknown; (lost == 1) != crash || crash && x.First.Outcome.Evidence.Rule != RuleRecovery {
						t.Errorf("%d unknown, %+v", lost, x.First)
					}
				}
				r.auditExports(archive, ids)
				r.recount()
			})
		})
	}
}

// TestExportDownForLong: ten thousand are held while the target is down for a month. After the first round only the target's hourly counts grow,
// up to their retention. The rest of the state and the leader's memory do not, and the log gets a few entries a round, whatever is held.
func TestExportDownForLong(t *testing.T) {
	testscale.Nightly(t)
	const many = 10_000
	inBubble(t, nil, func(r *rig) {
		archive := r.exporting(0)
		archive.set(func(rc *receiver) {
			rc.quiet, rc.answer = true, func(int, *delivery.Request) delivery.Outcome { return refused(policy.MessagePermanent) }
		})
		var ids []record.MessageID
		for range many / 1000 {
			ids = append(ids, r.submit("a", 1000, nil)...)
		}
		r.until("all dead", time.Hour, func() bool { return r.lane("a").Counts.Held == many })
		elapse(10 * time.Second) // each is refused several times, so its first and last attempts are recorded
		archive.set(func(rc *receiver) {
			rc.quiet, rc.answer = false, func(int, *delivery.Request) delivery.Outcome { return refused(policy.LaneUnavailable) }
		})
		elapse(time.Hour)
		keys, _, bytes := r.log.store.size()
		r.log.mu.Lock()
		entries := r.log.entries
		r.log.mu.Unlock()
		const days = 28
		elapse(days * 24 * time.Hour)
		moreKeys, counts, moreBytes := r.log.store.size()
		// Beside the hours, there are the first day's usage and the calendar.
		if most := int((record.HoursKept+trim.HoursTrimmedEvery)/time.Hour) + 2; counts > most {
			t.Errorf("%d keys of hourly and daily counts, want at most %d", counts, most)
		}
		if moreKeys != keys || moreBytes > bytes+bytes/1000 {
			t.Errorf("%d keys of %d bytes became %d of %d", keys, bytes, moreKeys, moreBytes)
		}
		r.log.mu.Lock()
		entries = r.log.entries - entries
		r.log.mu.Unlock()
		// A round is an open time of ten minutes: its end, a trial, and its outcome.
		if most := days * 24 * 6 * 6; entries > most {
			t.Errorf("%d log entries in %d days, want at most %d", entries, days, most)
		}
		st, err := r.nodes[0].host.Status(context.Background())
		if err != nil || st.Windowed > 2*1024 {
			t.Errorf("%+v %v", st, err)
		}
		t.Logf("%d held: %d keys, %d bytes, %d requests, %d log entries in %d days", many, moreKeys, moreBytes, archive.count(), entries, days)

		archive.set(func(rc *receiver) { rc.answer, rc.quiet = nil, true })
		r.until("all published", 24*time.Hour, func() bool { return r.lane("a").Counts.Held == 0 })
		if n := r.exported(ids, record.ExportPublished); n != many {
			t.Errorf("%d published", n)
		}
		r.recount()
	})
}

// size counts the ordinary keys, those of hourly and daily counts, and the bytes of all.
func (m *memStore) size() (keys, counts, bytes int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, p := range m.pages {
		for _, kv := range p {
			switch kv.k[0] {
			case record.KeyHour, record.KeyUsage, record.KeyCalendar:
				counts++
			default:
				keys++
			}
			bytes += len(kv.k) + len(kv.v)
		}
	}
	return keys, counts, bytes
}

// TestExportNewestVersion: a corrected target is used at once, for what was held before the correction too.
func TestExportNewestVersion(t *testing.T) {
	inBubble(t, nil, func(r *rig) {
		wrong := r.exporting(0)
		wrong.set(func(rc *receiver) { rc.connect = func(int) error { return errors.New("gone") } })
		ids := r.submit("a", 5, nil)
		elapse(time.Hour)
		right := r.destination("archive", func(d *record.Destination) { d.TargetKey = "archive2" })
		r.until("exported", time.Minute, func() bool { return r.exported(ids, record.ExportPublished) == 5 })
		if wrong.count() != 0 || right.count() != 5 {
			t.Errorf("%d and %d requests", wrong.count(), right.count())
		}
		r.auditExports(right, ids)
	})
}

// TestExportNotInstalled: a target that this shard does not know yet holds its exports back, and nothing else.
func TestExportNotInstalled(t *testing.T) {
	inBubble(t, nil, func(r *rig) {
		rc := r.destination("a", func(d *record.Destination) { d.ExportTo = "archive" })
		rc.answer = func(int, *delivery.Request) delivery.Outcome { return refused(policy.MessagePermanent) }
		ids := r.submit("a", 2, nil)
		elapse(time.Minute)
		st, err := r.nodes[0].host.LaneStatus(context.Background(), r.exportLane().ID)
		if err != nil || st.Why != WhyBlocked || !strings.Contains(st.BlockedReason, "NOT_INSTALLED") {
			t.Errorf("%+v %v", st, err)
		}
		r.destination("archive", nil)
		r.until("exported", time.Minute, func() bool { return r.exported(ids, record.ExportPublished) == 2 })
	})
}

// TestExportLimits: the limits of the target are split over the shards, and its own messages are not counted against them.
func TestExportLimits(t *testing.T) {
	secondOfFour := func(_, _ string) (uint32, uint16) { return 4, 1 }
	inBubble(t, func(o *Options) { o.ExportLanes = secondOfFour }, func(r *rig) {
		archive := r.destination("archive", func(d *record.Destination) { d.Limits.MaxInFlight = 10 })
		rc := r.destination("a", func(d *record.Destination) { d.ExportTo = "archive" })
		rc.answer = func(int, *delivery.Request) delivery.Outcome { return refused(policy.MessagePermanent) }
		archive.set(func(rc *receiver) { rc.latency = time.Second })
		ids := r.submit("a", 20, nil)
		r.until("exported", time.Minute, func() bool { return r.exported(ids, record.ExportPublished) == 20 })
		if most, _ := archive.peak(); most != 3 {
			t.Errorf("%d at a time, want 3 of 10 for the second of four shards", most)
		}
	})
}
