package shard_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// crowd is a shard after a random history, for testing listings.
func crowd(t *testing.T, seed uint64) *shardtest.Shard {
	t.Helper()
	traffic, s := shardtest.NewTraffic(rand.New(rand.NewPCG(seed, 3))), shardtest.NewShard()
	traffic.MaxMessages = 60
	for range 150 {
		step(t, traffic, s)
	}
	return s
}

// pages collects a listing page by page and checks each page's size.
func pages(t *testing.T, limit int, next func(cursor []byte) ([]query.ListItem, []byte, error)) []query.ListItem {
	t.Helper()
	var all []query.ListItem
	var cursor []byte
	for range 1000 {
		items, more, err := next(cursor)
		if err != nil {
			t.Fatal(err)
		}
		if len(items) > limit {
			t.Fatalf("a page of %d, the limit is %d", len(items), limit)
		}
		all = append(all, items...)
		if more == nil {
			return all
		}
		cursor = more
	}
	t.Fatal("the listing does not end")
	return nil
}

func refs(items []query.ListItem) []string {
	out := make([]string, len(items))
	for i, it := range items {
		out[i] = fmt.Sprintf("%s-%d %s %s", it.Ref.ID, it.Ref.Generation, it.State, it.Reason)
	}
	return out
}

func lanes(t *testing.T, r record.Reader) []record.LaneRecord {
	t.Helper()
	l, err := query.ScanLanes(r, 0, 1000)
	if err != nil || len(l) == 0 {
		t.Fatalf("%d lanes, %v", len(l), err)
	}
	return l
}

// TestListMessages: whatever the page size, the pages together are the whole list, each message once, newest first, and a state's list is
// what filtering the whole list gives.
func TestListMessages(t *testing.T) {
	s := crowd(t, 1)
	found := 0
	for _, l := range lanes(t, s.State) {
		list := func(state record.GenerationState, limit int) []query.ListItem {
			return pages(t, limit, func(cursor []byte) ([]query.ListItem, []byte, error) {
				return listMessages(s.State, l.ID, state, cursor, limit)
			})
		}
		whole := list(record.StateUnspecified, 1000)
		found += len(whole)
		if !slices.IsSortedFunc(whole, func(a, b query.ListItem) int { return int(b.At - a.At) }) {
			t.Errorf("lane %d is not listed newest first", l.ID)
		}
		for _, limit := range []int{1, 2, 3, 7} {
			if got := list(record.StateUnspecified, limit); !slices.Equal(refs(got), refs(whole)) {
				t.Errorf("lane %d by pages of %d:\n%q\nwant\n%q", l.ID, limit, refs(got), refs(whole))
			}
		}
		for state := record.StateScheduled; state <= record.StateUncertain; state++ {
			want := slices.DeleteFunc(slices.Clone(whole), func(it query.ListItem) bool { return it.State != state })
			for _, limit := range []int{1, 4, 1000} {
				if got := list(state, limit); !slices.Equal(refs(got), refs(want)) {
					t.Errorf("lane %d, %s by pages of %d: %q, want %q", l.ID, state, limit, refs(got), refs(want))
				}
			}
		}
		listTerminal(t, s, l, list)
	}
	if found < 20 {
		t.Fatalf("only %d messages were listed; the test proves little", found)
	}
}

// listTerminal checks that a terminal state's list has every generation that ended in it, as many as the lane counts,
// most recently ended first.
func listTerminal(t *testing.T, s *shardtest.Shard, l record.LaneRecord, list func(record.GenerationState, int) []query.ListItem) {
	t.Helper()
	for state := record.StateDelivered; state <= record.StateSuperseded; state++ {
		whole := list(state, 1000)
		if uint64(len(whole)) != l.Counts.Terminal[state-record.StateDelivered] {
			t.Errorf("lane %d lists %d %s, and counts %v", l.ID, len(whole), state, l.Counts.Terminal)
		}
		for i, it := range whole {
			g, err := query.GetGeneration(s.State, it.Ref)
			if err != nil || g == nil || g.State != state || g.TerminalAt != it.At {
				t.Errorf("%s is listed as %s at %d: %+v %v", it.Ref.ID, state, it.At, g, err)
			}
			if i > 0 && whole[i-1].At < it.At {
				t.Errorf("lane %d, %s is not listed newest first", l.ID, state)
			}
		}
		for _, limit := range []int{1, 3} {
			if got := list(state, limit); !slices.Equal(refs(got), refs(whole)) {
				t.Errorf("lane %d, %s by pages of %d differs", l.ID, state, limit)
			}
		}
		oldest, any, err := query.OldestTerminal(s.State, l.ID, state, 0)
		if err != nil || any != (len(whole) > 0) || any && oldest != whole[len(whole)-1].At {
			t.Errorf("oldest %s of lane %d: %d %v %v", state, l.ID, oldest, any, err)
		}
	}
}

// TestListDeadLetters: every dead letter and expired generation once, newest first, over any page size; under every filter it is what filtering
// the whole list gives; and the lanes count exactly what is listed.
func TestListDeadLetters(t *testing.T) {
	s := crowd(t, 2)
	list := func(limit int, f query.DeadLetterFilter) []query.ListItem {
		f.Namespace = "default"
		return pages(t, limit, func(cursor []byte) ([]query.ListItem, []byte, error) {
			return query.ListDeadLetters(s.State, &f, cursor, limit)
		})
	}
	whole := list(1000, query.DeadLetterFilter{})
	if len(whole) < 10 {
		t.Fatalf("only %d dead letters; the test proves little", len(whole))
	}
	for i, it := range whole {
		rec, err := query.GetDeadLetter(s.State, it.Ref)
		if err != nil || rec == nil || rec.FailedAt != it.At || rec.Lane != it.Lane || rec.State != it.State || rec.Reason != it.Reason ||
			rec.LastErrorClass != it.ErrorClass || (rec.ReplayedAs != 0) != it.Replayed {
			t.Errorf("listed %+v, record %+v, %v", it, rec, err)
		}
		if i > 0 && whole[i-1].At < it.At {
			t.Error("not newest first")
		}
	}
	if got := list(10, query.DeadLetterFilter{Destination: "none"}); len(got) != 0 {
		t.Errorf("%d dead letters of a destination that is not there", len(got))
	}
	names := map[record.LaneID]string{}
	for _, l := range lanes(t, s.State) {
		names[l.ID] = l.Destination
	}
	middle := whole[len(whole)/2].At
	for _, f := range []query.DeadLetterFilter{
		{State: record.StateExpired}, {State: record.StateDeadLettered}, {Reason: record.ReasonPermanent}, {Reason: record.ReasonLifetime, State: record.StateDeadLettered},
		{After: middle}, {Before: middle}, {After: middle, Before: middle + 1}, {ErrorClass: "CLASS_1"}, {Pending: true}, {Destination: "hold"},
		{Destination: "hold", Pending: true, ErrorClass: "CLASS_1"}, {Destination: "brief", Reason: record.ReasonLifetime, Before: middle}, {},
	} {
		want := slices.DeleteFunc(slices.Clone(whole), func(it query.ListItem) bool { return !fits(&f, it, names) })
		for _, limit := range []int{1, 2, 5, 1000} {
			if got := list(limit, f); !slices.Equal(refs(got), refs(want)) {
				t.Errorf("%+v by pages of %d: %q, want %q", f, limit, refs(got), refs(want))
			}
		}
	}
	countedAsListed(t, s, whole, names)
}

func fits(f *query.DeadLetterFilter, it query.ListItem, names map[record.LaneID]string) bool {
	outage := f.State == record.StateDeadLettered && it.Reason == record.ReasonLifetime
	return (f.Destination == "" || f.Destination == names[it.Lane]) && (f.State == 0 || f.State == it.State || outage) && (f.Reason == 0 || f.Reason == it.Reason) &&
		(f.ErrorClass == "" || f.ErrorClass == it.ErrorClass) && (f.After == 0 || it.At >= f.After) && (f.Before == 0 || it.At < f.Before) && !(f.Pending && it.Replayed)
}

func countedAsListed(t *testing.T, s *shardtest.Shard, whole []query.ListItem, names map[record.LaneID]string) {
	t.Helper()
	for _, destination := range []string{"hold", "dedup", "twice", "brief", "none"} {
		counts, err := shardtest.CountDeadLetters(s.State, destination)
		if err != nil {
			t.Fatal(err)
		}
		left := slices.DeleteFunc(slices.Clone(whole), func(it query.ListItem) bool { return names[it.Lane] != destination })
		for _, c := range counts {
			var kept, replayed uint64
			left = slices.DeleteFunc(left, func(it query.ListItem) bool {
				if it.Reason != c.Reason || it.State != c.State {
					return false
				}
				kept++
				if it.Replayed {
					replayed++
				}
				return true
			})
			if c.Kept != kept || c.Replayed != replayed || kept == 0 {
				t.Errorf("%s counts %+v, %d are listed, %d of them replayed", destination, c, kept, replayed)
			}
		}
		if len(left) > 0 {
			t.Errorf("%s does not count %q", destination, refs(left))
		}
	}
}

// TestListScanBound: with a selective filter, a page scans at most MaxListScan entries and returns a cursor to continue
// from.
func TestListScanBound(t *testing.T) {
	s := shardtest.NewShard()
	many(t, s, query.MaxListScan+50)
	l := lanes(t, s.State)[0]
	none := &query.DeadLetterFilter{Namespace: "default", ErrorClass: "NONE"}
	items, more, err := query.ListDeadLetters(s.State, none, nil, 10)
	if err != nil || len(items) != 0 || more == nil {
		t.Fatalf("%d items, more %x, %v: want an empty page with a successor", len(items), more, err)
	}
	if items, more, err = query.ListDeadLetters(s.State, none, more, 10); err != nil || len(items) != 0 || more != nil {
		t.Fatalf("%d items, more %x, %v: want the end", len(items), more, err)
	}
	rare := query.MessageFilter{EventType: "none"}
	page, err := query.FindMessages(s.State, &l, rare, nil, 10)
	if err != nil || len(page.Items) != 0 || page.More == nil {
		t.Fatalf("%+v, %v: want an empty page with a successor", page, err)
	}
	if page, err = query.FindMessages(s.State, &l, rare, page.More, 10); err != nil || len(page.Items) != 0 || page.More != nil {
		t.Fatalf("%+v, %v: want the end", page, err)
	}
	// A terminal state has its own index: no scan, whatever lies between.
	if items, more, err = listMessages(s.State, l.ID, record.StateCancelled, nil, 10); err != nil || len(items) != 0 || more != nil {
		t.Fatalf("%d items, more %x, %v", len(items), more, err)
	}
}

// many makes one pending message and n expired ones behind it.
func many(t *testing.T, s *shardtest.Shard, n int) {
	t.Helper()
	run := func(cmds []command.Command) {
		s.Index++
		apply(t, s.Machine, s.State, &command.Entry{Index: s.Index, Stamp: s.Now, Owner: s.Owner, Commands: cmds})
	}
	run([]command.Command{&command.InstallDestination{Destination: shardtest.Destination("d")}, s.Submit("d", "pending")})
	var submits, expires []command.Command
	for range n {
		c := s.Submit("d", "x")
		c.ExpireAt = s.Now.Add(time.Second)
		submits = append(submits, c)
		expires = append(expires, &command.Expire{ID: c.ID, Generation: 1})
	}
	run(submits)
	s.Advance(time.Second)
	run(expires)
}

// TestCursorsStayInside: a cursor is a client's page token. Whatever bytes it holds, a listing never leaves its own range or fails.
func TestCursorsStayInside(t *testing.T) {
	s := crowd(t, 3)
	all := lanes(t, s.State)
	cursors := [][]byte{nil, {0}, {0xff}, {0x16}, {0x11}, {0x0f}, {0x0e, 1}, []byte("nonsense"), {0x16, 0, 0, 0, 1}, {0x16, 0, 0, 0, 2, 0xff}, {0x0f, 0, 0, 0, 9}}
	for _, l := range all { // real cursors, of other listings too
		for _, state := range []record.GenerationState{record.StateUnspecified, record.StateDelivered, record.StateExpired} {
			items, _, err := listMessages(s.State, l.ID, state, nil, 3)
			if err != nil {
				t.Fatal(err)
			}
			for _, it := range items {
				cursors = append(cursors, it.Cursor)
			}
		}
	}
	for _, c := range cursors {
		for _, l := range all {
			for state := record.StateUnspecified; state <= record.StateSuperseded; state++ {
				items, _, err := listMessages(s.State, l.ID, state, c, 100)
				if err != nil {
					t.Fatalf("lane %d, %s, cursor %x: %v", l.ID, state, c, err)
				}
				checkInside(t, s, l, items)
			}
			for _, target := range l.Targets {
				if _, err := query.ScanDue(s.State, l.ID, target.ID, query.DueCursor(c), 100); err != nil {
					t.Fatalf("due of lane %d, cursor %x: %v", l.ID, c, err)
				}
			}
		}
		if _, _, err := query.ListDeadLetters(s.State, &query.DeadLetterFilter{Namespace: "default"}, c, 100); err != nil {
			t.Fatalf("dead letters, cursor %x: %v", c, err)
		}
		if _, err := query.ScanUncertain(s.State, c, 100); err != nil {
			t.Fatalf("uncertain, cursor %x: %v", c, err)
		}
		if _, err := query.ScanOpenAttempts(s.State, record.OpenCursor(c), 100); err != nil {
			t.Fatalf("open, cursor %x: %v", c, err)
		}
	}
}

func checkInside(t *testing.T, s *shardtest.Shard, l record.LaneRecord, items []query.ListItem) {
	t.Helper()
	for _, it := range items {
		g, err := query.GetGeneration(s.State, it.Ref)
		if err != nil || g == nil || g.Lane != l.ID {
			t.Fatalf("%s is listed in lane %d: %+v %v", it.Ref.ID, l.ID, g, err)
		}
	}
}

// TestScans: the runtime's scans give the same by any page size: due work, open attempts, deadlines, the inbox.
func TestScans(t *testing.T) {
	s := crowd(t, 4)
	total := 0
	for _, l := range lanes(t, s.State) {
		for _, target := range l.Targets {
			whole := scanDue(t, s.State, l.ID, target.ID, 1000)
			total += len(whole)
			for i, it := range whole {
				if i > 0 && whole[i-1].Due > it.Due {
					t.Errorf("lane %d is not in the order of falling due", l.ID)
				}
			}
			for _, limit := range []int{1, 2} {
				if got := scanDue(t, s.State, l.ID, target.ID, limit); len(got) != len(whole) || len(got) > 0 && got[len(got)-1].Ref != whole[len(whole)-1].Ref {
					t.Errorf("due of lane %d by pages of %d: %d, want %d", l.ID, limit, len(got), len(whole))
				}
			}
		}
	}
	all, err := query.ScanDeadlines(s.State, policy.MaxTime, 1000)
	if err != nil || len(all) == 0 || total == 0 {
		t.Fatalf("%d deadlines, %d due, %v", len(all), total, err)
	}
	at, any, err := query.NextDeadline(s.State)
	if err != nil || !any || at != all[0].At {
		t.Errorf("next deadline %d %v %v, want %d", at, any, err, all[0].At)
	}
	for i, it := range all {
		upTo, err := query.ScanDeadlines(s.State, it.At, 1000)
		if err != nil || len(upTo) <= i || upTo[len(upTo)-1].At != it.At {
			t.Errorf("deadlines up to %d: %d %v", it.At, len(upTo), err)
		}
	}
}

func scanDue(t *testing.T, r record.Reader, l record.LaneID, target record.TargetID, limit int) []query.DueItem {
	t.Helper()
	var all []query.DueItem
	var cursor query.DueCursor
	for range 1000 {
		items, err := query.ScanDue(r, l, target, cursor, limit)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, items...)
		if len(items) < limit {
			return all
		}
		cursor = items[len(items)-1].Cursor
	}
	t.Fatal("the scan does not end")
	return nil
}

// TestLaneListings: lanes by number and by name, page by page.
func TestLaneListings(t *testing.T) {
	s := crowd(t, 5)
	all := lanes(t, s.State)
	var byNumber, byName []record.LaneID
	for from := record.LaneID(0); ; {
		l, err := query.ScanLanes(s.State, from, 2)
		if err != nil {
			t.Fatal(err)
		}
		if len(l) == 0 {
			break
		}
		for _, rec := range l {
			byNumber = append(byNumber, rec.ID)
		}
		from = l[len(l)-1].ID
	}
	destination, slot := "", uint32(0)
	for {
		l, err := query.ScanLaneNames(s.State, "default", destination, slot, 2)
		if err != nil {
			t.Fatal(err)
		}
		if len(l) == 0 {
			break
		}
		for _, rec := range l {
			byName = append(byName, rec.ID)
			got, ok, err := query.LaneByName(s.State, rec.Namespace, rec.Destination, rec.Slot)
			if err != nil || !ok || got.ID != rec.ID {
				t.Errorf("lane %s slot %d by name: %d %v %v", rec.Destination, rec.Slot, got.ID, ok, err)
			}
		}
		last := l[len(l)-1]
		if len(destination) > len(last.Destination) || len(destination) == len(last.Destination) && destination > last.Destination ||
			destination == last.Destination && slot >= last.Slot {
			t.Fatalf("%s slot %d comes after %s slot %d", last.Destination, last.Slot, destination, slot)
		}
		destination, slot = last.Destination, last.Slot
	}
	if len(byNumber) != len(all) || len(byName) != len(all) || !slices.IsSorted(byNumber) {
		t.Errorf("by number %v, by name %v, want %d each", byNumber, byName, len(all))
	}
	if l, err := query.ScanLanes(s.State, 1<<32-1, 10); err != nil || len(l) != 0 {
		t.Errorf("after the last number: %v %v", l, err)
	}
	if l, err := query.ScanLaneNames(s.State, "other", "", 0, 10); err != nil || len(l) != 0 {
		t.Errorf("another namespace lists %v, %v", l, err)
	}
}

// listMessages lists a lane's messages, or only those in one state.
func listMessages(
	r record.Reader, l record.LaneID, state record.GenerationState, cursor []byte, limit int,
) (items []query.ListItem, more []byte, err error) {
	lane, _, err := record.GetLane(r, l)
	if err != nil {
		return nil, nil, err
	}
	page, err := query.FindMessages(r, &lane, query.MessageFilter{State: state}, cursor, limit)
	return page.Items, page.More, err
}
