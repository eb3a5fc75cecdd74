package shard_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
	"github.com/sealane/sealane/test/support/testscale"
)

// lookupShard has one lane, whose keys expire after a second.
type lookupShard struct {
	*shardtest.Shard
	t   *testing.T
	ids []record.MessageID
}

func newLookupShard(t *testing.T) *lookupShard {
	s := &lookupShard{Shard: shardtest.NewShard(), t: t}
	d := shardtest.Destination("d")
	d.IdempotencyWindow = time.Second
	s.do(&command.InstallDestination{Destination: d})
	return s
}

func (s *lookupShard) do(c command.Command) command.Result {
	s.t.Helper()
	results, _, err := s.Apply(c)
	if err != nil {
		s.t.Fatal(err)
	}
	return results[0]
}

// submit takes a message from a node whose clock is off by skew.
func (s *lookupShard) submit(key, order string, skew time.Duration, cancel bool) {
	s.Advance(skew)
	c := s.Submit("d", "x")
	s.Advance(-skew)
	c.IdempotencyKey, c.OrderingKey = key, order
	r := s.do(c)
	if r.Rejected != nil {
		s.t.Fatal(r.Rejected)
	}
	if !r.Deduplicated {
		s.ids = append(s.ids, c.ID)
	}
	if cancel {
		s.do(&command.Cancel{ID: r.Ref.ID})
	}
}

func (s *lookupShard) find(f query.MessageFilter, limit int) (ids []string, looked int) {
	s.t.Helper()
	l, _, err := record.GetLane(s.State, 1)
	for page := (query.MessagePage{}); err == nil; {
		page, err = query.FindMessages(s.State, &l, f, page.More, limit)
		for _, it := range page.Items {
			ids = append(ids, it.Ref.ID.String())
		}
		if looked += page.Looked; page.More == nil && err == nil {
			return slices.Sorted(slices.Values(ids)), looked
		}
	}
	s.t.Fatal(err)
	return nil, 0
}

// readAll answers without any index.
func (s *lookupShard) readAll(f query.MessageFilter) (ids []string) {
	for _, id := range s.ids {
		v, err := query.GetMessage(s.State, id, false)
		if err != nil {
			s.t.Fatal(err)
		}
		if v == nil {
			continue
		}
		m := v.Message
		if m.AcceptedAt >= f.After && (f.Before == 0 || m.AcceptedAt < f.Before) &&
			(f.IdempotencyKey == "" || f.IdempotencyKey == m.IdempotencyKey) &&
			(f.State == record.StateUnspecified || f.State == v.Generations[0].Generation.State) {
			ids = append(ids, id.String())
		}
	}
	return slices.Sorted(slices.Values(ids))
}

func TestLookupsAgreeWithReadingEverything(t *testing.T) {
	testscale.Check(t)
	found := 0
	for seed := range uint64(40) {
		r, s := rand.New(rand.NewPCG(seed, 0)), newLookupShard(t)
		key := func() string { return []string{"", "", "a", "ab", "b"}[r.IntN(5)] }
		moment := func() policy.Time {
			return policy.Time(r.IntN(2)) * (shardtest.Start + policy.Time(r.Int64N(int64(s.Now-shardtest.Start)+1)))
		}
		raiseAt := r.IntN(2) * r.IntN(60)
		for step := range 100 {
			if step == raiseAt {
				s.do(&command.RaiseVersion{To: uint32(rules.Newest)})
			}
			s.Advance(time.Duration(r.IntN(900_000)) * time.Microsecond)
			skew := time.Duration(r.IntN(2001)-1000) * time.Duration(seed%4*3) * time.Millisecond
			s.submit(key(), []string{"", "", "k", "l"}[r.IntN(4)], skew, seed%5 == 0 || r.IntN(3) > 0)
			if r.IntN(25) == 0 {
				s.Advance(2 * time.Second)
				s.do(&command.Trim{Lane: 1, State: record.StateCancelled, Before: s.Now, Max: uint32(r.IntN(40))})
			}
			f := query.MessageFilter{IdempotencyKey: key(), After: moment(), Before: moment()}
			f.State = []record.GenerationState{record.StateUnspecified, record.StateScheduled, record.StateCancelled}[r.IntN(3)]
			got, _ := s.find(f, 1+r.IntN(4))
			if want := s.readAll(f); !slices.Equal(got, want) {
				t.Fatalf("seed %d, step %d, %+v:\n got %v\nwant %v", seed, step, f, got, want)
			}
			found += len(got)
		}
		if problems, err := check.Check(s.State); err != nil || len(problems) > 0 {
			t.Fatalf("seed %d: %v %v", seed, problems, err)
		}
	}
	if found < 4000 {
		t.Errorf("only %d matches were compared", found)
	}
}

func TestLookupsReadWhatTheyReturn(t *testing.T) {
	testscale.Check(t)
	s := newLookupShard(t)
	s.do(&command.RaiseVersion{To: uint32(rules.Newest)})
	for i := range 600 {
		s.Advance(time.Second)
		s.submit(fmt.Sprint("key-", i), []string{"", "customer"}[i%2], 0, i%3 == 0)
	}
	at := func(second time.Duration) policy.Time { return shardtest.Start.Add(second * time.Second) }
	for f, want := range map[query.MessageFilter]int{
		{IdempotencyKey: "key-10"}:                     1,
		{IdempotencyKey: "key-11"}:                     1,
		{IdempotencyKey: "key-"}:                       0,
		{Before: at(0)}:                                0,
		{After: at(601)}:                               0,
		{After: at(300), Before: at(305)}:              5,
		{State: record.StateCancelled, Before: at(0)}:  0,
		{State: record.StateCancelled, After: at(595)}: 2,
	} {
		if got, looked := s.find(f, 100); len(got) != want || looked > want+2 {
			t.Errorf("%+v: found %d and read %d, want %d", f, len(got), looked, want)
		}
	}
}
