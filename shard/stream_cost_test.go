package shard_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// recordsRead applies one entry, and returns its last result and how many records it has read.
func (s *streamShard) recordsRead(cmds ...command.Command) (command.Result, int) {
	s.Index++
	st := &countingState{Mem: s.State}
	results, _ := apply(s.t, s.Machine, st, &command.Entry{Index: s.Index, Stamp: s.Now, Owner: s.Owner, Commands: cmds})
	return results[len(results)-1], st.reads + st.scanned
}

// failingGroup adds a group that turns n entries into dead letters.
func (s *streamShard) failingGroup(key string, n uint32) {
	s.install(shardtest.Subscription(key, stream.Subscription{Type: stream.Group}, 0))
	r := s.must(&command.Lease{Part: shardtest.Part(key, 0), Count: n, MaxBytes: 1 << 20})
	leased, err := command.DecodeLeases(r.Stream.Leases, record.Token{})
	noError(s.t, err)
	for _, l := range leased {
		s.must(&command.Settle{Namespace: "default", Subscription: key, Receipt: l.Receipt, Verdict: command.VerdictNack})
	}
}

func TestPageByStreamReadsNoPageForEachGroup(t *testing.T) {
	const groups, each = 40, 20
	failed := newestShard(t, shardtest.Stream("other:", stream.Stream{}))
	failed.must(shardtest.Publish(shardtest.Part("other:", 0), "x"))
	failed.failingGroup("other:g", 1)
	failed.must(keyed("", each)...)
	for i := range groups {
		failed.failingGroup(fmt.Sprint(orders.Key, "g", i), each)
	}
	for _, action := range []record.ControlAction{record.ActionReplay, record.ActionPurge} {
		s := &streamShard{Shard: failed.Clone(), t: t}
		c := s.operation(action, orders.Key)
		c.Max = each
		for done := false; !done; c.Step++ {
			r, read := s.recordsRead(c)
			noError(t, r.Err())
			if read >= groups*each {
				t.Fatalf("%s: page %d of %d items reads %d records", action, c.Step, each, read)
			}
			done = r.Operation.Done
		}
		for key, want := range map[string]string{orders.Key: "0", "other:": "1"} {
			filter := &query.DeadLetterFilter{Namespace: "default", Destination: key, Pending: true}
			left, _, err := query.ListDeadLetters(s.State, filter, nil, each)
			noError(t, err)
			wantText(t, "dead letters left in "+key, len(left), want)
		}
		s.recount()
	}
}

// The cursors are read twice for a log entry, however long the stream is and however many publishes are refused.
func TestFullStreamReadsOnlyItsCursors(t *testing.T) {
	const groups, entries, refused = 50, 1000, 100
	for _, trimSettled := range []bool{false, true} {
		s := retaining(t, stream.Stream{MaxBytes: entries, TrimSettled: trimSettled})
		for i := range groups {
			s.install(plainGroup(fmt.Sprint("g", i)))
		}
		s.must(keyed("", entries)...)
		r, read := s.recordsRead(keyed("", refused)...)
		if !errors.Is(r.Err(), record.ErrStreamFull) || read > 5*groups+refused {
			t.Errorf("trim_settled %v: %v after %d records", trimSettled, r.Err(), read)
		}
	}
}
