package shard_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// keyedShard has the stream "orders", which keeps its entries for a month.
type keyedShard struct {
	*streamShard
	versions uint64
}

func newKeyedShard(t *testing.T, at rules.Version) *keyedShard {
	s := &keyedShard{streamShard: newStreamShard(t), versions: 1}
	s.must(&command.RaiseVersion{To: uint32(at)})
	s.setWindow(record.Day)
	return s
}

func (s *keyedShard) setWindow(window time.Duration) {
	s.versions++
	d := shardtest.Stream(orders.Key, stream.Stream{MaxAge: 30 * record.Day})
	d.Version = s.versions
	d.IdempotencyWindow = window
	s.install(d)
}

func keyedPublish(key string) *command.Publish {
	c := shardtest.Publish(orders, "payload")
	c.Entry.IdempotencyKey = key
	return c
}

func (s *keyedShard) wantRepeat(key string, want bool) {
	s.t.Helper()
	s.want(fmt.Sprintf("%s is a repeat at %s", key, s.Now.Sub(shardtest.Start)), s.must(keyedPublish(key)).Deduplicated, want)
	s.recount()
}

func TestAKeyLastsForItsWindowWheneverTheDayEnds(t *testing.T) {
	for _, window := range []time.Duration{time.Minute, record.Day, record.Day + 1, 9 * record.Day} {
		for _, beforeMidnight := range []time.Duration{0, 1, 12 * time.Hour} {
			s := newKeyedShard(t, rules.Newest)
			s.setWindow(window)
			s.Now = record.PeriodOf(s.Now, record.Day).Add(2*record.Day - beforeMidnight)
			s.wantRepeat("k", false)
			s.setWindow(time.Hour) // the key keeps the window that it has got
			s.Advance(window)
			s.wantRepeat("other", false)
			s.wantRepeat("k", true)
			s.Advance(1)
			s.wantRepeat("k", false)
			s.wantRepeat("k", true)
			s.Advance(31 * record.Day)
			for s.trim() {
			}
			s.recount()
			days, err := record.KeyDays(s.State)
			noError(t, err)
			s.want("tables after the retention", len(days), 1)
		}
	}
}

func TestKeysFromBeforeTheUpgradeKeepTheirWindow(t *testing.T) {
	for _, laterVersions := range []int{1, 120} {
		s := newKeyedShard(t, rules.Floor)
		s.setWindow(20 * record.Day)
		s.wantRepeat("old", false)
		for range laterVersions {
			s.setWindow(record.Day)
		}
		plan, err := query.PlanVersions(s.State, orders.Namespace, orders.Key)
		if noError(t, err); len(plan.Versions) > 0 {
			s.must(&plan.RemoveVersions)
		}
		s.must(&command.RaiseVersion{To: uint32(rules.Newest)})
		s.wantRepeat("old", true)
		s.wantRepeat("new", false)
		s.Advance(20 * record.Day)
		s.wantRepeat("old", true)
		s.Advance(1)
		s.wantRepeat("old", false)
	}
}

func TestKeysSurviveAResetOfTheClock(t *testing.T) {
	s := newKeyedShard(t, rules.Newest)
	s.wantRepeat("before", false)
	right := s.Now.Add(time.Hour)
	s.Advance(400 * record.Day)
	s.wantRepeat("during", false)
	s.must(&command.ResetClock{Order: s.Index, To: right})
	s.Now = right
	for (aheadShard{s.streamShard}).page() {
	}
	s.wantRepeat("before", true)
	s.wantRepeat("during", true)
}

// keyReads notes the tables of idempotency keys that are read.
type keyReads struct {
	*shardtest.Mem
	tables map[string]bool
}

func (r keyReads) Get(key []byte) ([]byte, bool, error) {
	switch key[0] {
	case record.KeyEntryDedup:
		r.tables["undated"] = true
	case record.KeyDatedDedup:
		r.tables[string(key[:5])] = true
	}
	return r.Mem.Get(key)
}

func TestAPublishReadsTheKeysOfTwoDays(t *testing.T) {
	s := newKeyedShard(t, rules.Floor)
	s.wantRepeat("old", false)
	s.must(&command.RaiseVersion{To: uint32(rules.Newest)})
	for day := range 20 {
		s.wantRepeat(fmt.Sprint("key-", day), false)
		s.Advance(record.Day)
	}
	reads := keyReads{Mem: s.State, tables: map[string]bool{}}
	s.Index++
	apply(t, s.Machine, reads, &command.Entry{Index: s.Index, Stamp: s.Now, Commands: []command.Command{keyedPublish("k")}})
	s.want("tables read", fmt.Sprint(len(reads.tables), reads.tables["undated"]), "2 false")
}

func TestASearchFindsTheKeysOfEveryDay(t *testing.T) {
	s := newKeyedShard(t, rules.Floor)
	const days = 4
	for day := range days {
		if day == 1 {
			s.must(&command.RaiseVersion{To: uint32(rules.Newest)})
		}
		for _, orderingKey := range []string{"", "a", "b"} {
			for _, key := range []string{"wanted", "other"} {
				c := keyedPublish(key)
				c.Entry.OrderingKey = orderingKey
				s.must(c)
			}
		}
		s.Advance(2 * record.Day)
	}
	for _, budget := range []int{1, 3, 1000} {
		search := &query.KeySearch{Key: "wanted"}
		for first := true; first || search.Cursor != nil; first = false {
			search.Budget = budget
			noError(t, search.In(s.State, s.partition()))
		}
		s.want(fmt.Sprint("events found with a budget of ", budget), len(search.Found), 3*days)
	}
	holder, err := query.HolderOfKey(s.State, orders, "a", "wanted", record.LastUseOfKey)
	noError(t, err)
	s.want("the last use", holder.Appended.Entry().Offset, uint64(6*(days-1)+3))
}
