package shard_test

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

var pendingFilters = []query.MessageFilter{
	{Pending: true},
	{State: record.StateScheduled},
	{State: record.StateRetryWait},
	{State: record.StateInFlight},
	{State: record.StateUncertain},
}

// In random histories, the shortcuts of the API's reads give what the complete reads give.
func TestShortcutsAgreeWithCompleteReads(t *testing.T) {
	listed := map[query.MessageFilter]int{}
	for seed := range uint64(4) {
		t, s := seeded{t, seed}, shardtest.NewShard()
		next := trafficOfSeed(t, seed, s)
		var uncertain int64
		for step := range 300 {
			e, learn := next()
			results, _ := apply(t, s.Machine, s.State, e)
			learn(results)
			s.Index = e.Index
			uncertain += s.Machine.UncertainChange()
			if step%5 != 0 {
				continue
			}
			compareUncertain(t, s.State, uncertain)
			lanes, err := query.ScanLanes(s.State, 0, 100)
			noError(t, err)
			for i := range lanes {
				for _, filter := range pendingFilters {
					listed[filter] += comparePending(t, s.State, &lanes[i], filter, 1+step%7)
				}
			}
		}
	}
	for _, filter := range pendingFilters {
		if listed[filter] == 0 {
			t.Errorf("no history had a message for %+v", filter)
		}
	}
}

func compareUncertain(t fataler, r record.Reader, counted int64) {
	all, err := query.ScanUncertain(r, nil, 10_000)
	noError(t, err)
	if int64(len(all)) != counted {
		t.Fatalf("the changes add up to %d uncertain attempts, want %d", counted, len(all))
	}
	byMessage := map[record.MessageID][]query.UncertainItem{}
	for _, it := range all {
		byMessage[it.Ref.ID] = append(byMessage[it.Ref.ID], it)
	}
	for id, want := range byMessage {
		got, err := query.UncertainOf(r, id)
		noError(t, err)
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("uncertain attempts of %s: %+v, want %+v", id, got, want)
		}
	}
}

// comparePending compares the cursors too. Those of the unfiltered list are what earlier releases put in page tokens.
func comparePending(t fataler, r record.Reader, l *record.LaneRecord, filter query.MessageFilter, limit int) int {
	all, _, err := listMessages(r, l.ID, record.StateUnspecified, nil, query.MaxListScan)
	noError(t, err)
	var got, want []query.ListItem
	for _, it := range all {
		if it.State == filter.State || filter.Pending && !it.State.Terminal() {
			want = append(want, it)
		}
	}
	for cursor := []byte{}; cursor != nil; {
		page, err := query.FindMessages(r, l, filter, cursor, limit)
		noError(t, err)
		got = append(got, page.Items...)
		cursor = page.More
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("lane %d by %+v:\n got %+v\nwant %+v", l.ID, filter, got, want)
	}
	return len(got)
}

func TestWaitingMessagesAreOnTheFirstPage(t *testing.T) {
	for _, waiting := range []int{1, 12} {
		s := newLookupShard(t)
		for i := range 80 {
			s.Advance(time.Second)
			s.submit("", "", 0, i >= waiting)
		}
		l, _, err := record.GetLane(s.State, 1)
		noError(t, err)
		const limit, budget = 5, 20
		page, err := query.NewestMessages(s.State, &l, query.MessageFilter{Pending: true}, nil, limit, budget)
		noError(t, err)
		if len(page.Items) != min(waiting, limit) {
			t.Errorf("the first page has %d of %d waiting messages", len(page.Items), waiting)
		}
	}
}

// In a long backlog, the queues behind uncertain messages are found from those messages.
func TestBehindUncertainInALongBacklog(t *testing.T) {
	s := newLookupShard(t)
	for _, key := range slices.Repeat([]string{"a", "b", "b", "c"}, 10) {
		s.Advance(time.Second)
		s.submit("", key, 0, false)
	}
	for _, id := range s.ids[:2] {
		unknown := record.Outcome{SideEffect: policy.Unknown, Disposition: policy.MessageRetriable}
		s.do(&command.Admit{ID: id, Generation: 1, Attempt: 1})
		s.do(&command.RecordOutcome{ID: id, Generation: 1, Attempt: 1, Outcome: unknown})
	}
	l, _, err := record.GetLane(s.State, 1)
	noError(t, err)
	count, head, err := query.BehindUncertain(s.State, &l)
	noError(t, err)
	if count != 9+19 {
		t.Errorf("%d messages wait behind the heads of a and b, want 28", count)
	}
	if head.ID != s.ids[1] {
		t.Errorf("the longest queue is behind %s, want %s", head.ID, s.ids[1])
	}
}

// deletedKey hides one key, and counts the scans that a store would make step over its tombstone.
type deletedKey struct {
	record.Reader
	key   []byte
	steps int
}

func (r *deletedKey) Scan(lower, upper []byte, reverse bool, fn func(k, v []byte) (bool, error)) error {
	return r.Reader.Scan(lower, upper, reverse, func(k, v []byte) (bool, error) {
		if bytes.Equal(k, r.key) {
			r.steps++
			return true, nil
		}
		return fn(k, v)
	})
}

func TestFindingAnEventAvoidsWhatRetentionDeleted(t *testing.T) {
	s := newStreamShard(t, pushToD())
	s.must(&command.RaiseVersion{To: 9})
	s.relayed(keyedEntry("", "old"))
	id := s.relayed(keyedEntry("", "new"))
	r := &deletedKey{Reader: s.State}
	index := record.NewKey(record.KeyEntryMessage)
	noError(t, s.State.Scan(index, record.PrefixEnd(index), false, func(k, _ []byte) (bool, error) {
		r.key = bytes.Clone(k)
		return false, nil
	}))
	_, err := query.StreamOfEvent(r, "default", id)
	noError(t, err)
	if r.steps > 0 {
		t.Error("the search has stepped over the oldest key of the index")
	}
}
