package shard_test

import (
	"strings"
	"testing"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// countingState counts the accesses to a state.
type countingState struct {
	*shardtest.Mem
	reads, writes, scans int
	scanned              int // the records that scans have returned
}

func (s *countingState) Get(key []byte) ([]byte, bool, error) {
	s.reads++
	return s.Mem.Get(key)
}

func (s *countingState) Set(key, value []byte) error {
	s.writes++
	return s.Mem.Set(key, value)
}

func (s *countingState) Delete(key []byte) error {
	s.writes++
	return s.Mem.Delete(key)
}

func (s *countingState) Scan(lower, upper []byte, reverse bool, fn func(k, v []byte) (bool, error)) error {
	s.scans++
	return s.Mem.Scan(lower, upper, reverse, func(k, v []byte) (bool, error) {
		s.scanned++
		return fn(k, v)
	})
}

func deliveredAtOnce(id record.MessageID) *command.RecordOutcome {
	outcome := record.Outcome{SideEffect: policy.Published, Disposition: policy.OK, Evidence: record.Evidence{Rule: "TEST"}}
	return &command.RecordOutcome{ID: id, Generation: 1, Attempt: 1, Outcome: outcome}
}

// Every replica pays for each access, and each write is also an encoding. A change that raises a count must be worth it.
func TestAccessesOfADeliveredMessage(t *testing.T) {
	s, lanes := newServedEndpoints(t, 1)
	s.must(s.Submit("d", "first"))
	entry := func(name string, reads, writes int, cmds ...command.Command) {
		s.Index++
		st := &countingState{Mem: s.State}
		results, _ := apply(t, s.Machine, st, &command.Entry{Index: s.Index, Stamp: s.Now, Owner: s.Owner, Commands: cmds})
		for _, r := range results {
			noError(t, r.Err())
		}
		if st.reads != reads || st.writes != writes || st.scans != 0 {
			t.Errorf("%s: %d reads, %d writes and %d scans, want %d, %d and 0", name, st.reads, st.writes, st.scans, reads, writes)
		}
	}
	c := s.Submit("d", "x")
	c.IdempotencyKey = "a"
	entry("a submit with its admission", 5, 7, c, &command.Admit{ID: c.ID, Generation: 1, Attempt: 1})
	entry("its outcome", 3, 5, deliveredAtOnce(c.ID))

	c = s.Submit("d", "x")
	c.IdempotencyKey = "b"
	entry("a submit alone", 5, 8, c)
	entry("its admission", 4, 6, &command.Admit{ID: c.ID, Generation: 1, Attempt: 1})
	entry("its outcome", 3, 5, deliveredAtOnce(c.ID))

	p, id := paidEvent(strings.Repeat("x", 2000)), s.NextID()
	p.Entry.IdempotencyKey = "c"
	entry("a publish with its admission", 11, 13, p, admitPublished(id, lanes[0])) // its key is sought in two days
	entry("its outcome", 3, 5, deliveredAtOnce(id))
}
