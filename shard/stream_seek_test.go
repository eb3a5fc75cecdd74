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

var streamDefaults stream.Stream

// newestShard is a streamShard at the newest version.
func newestShard(t fataler, definitions ...record.Destination) *streamShard {
	s := newStreamShard(t)
	s.must(&command.RaiseVersion{To: uint32(rules.Newest)})
	s.install(definitions...)
	return s
}

// keyed makes n publishes under one ordering key.
func keyed(key string, n int) (all []command.Command) {
	for range n {
		c := shardtest.Publish(orders, "x")
		c.Entry.OrderingKey = key
		all = append(all, c)
	}
	return all
}

// handle leases and acks up to n entries of the group "workers", and returns their offsets.
func (s *streamShard) handle(n int) (offsets []uint64) {
	for len(offsets) < n {
		leased := s.lease(uint32(min(10, n-len(offsets)+1)))
		if len(leased) == 0 {
			break
		}
		for _, l := range leased {
			offsets = append(offsets, l.Entry.Offset)
		}
		s.settle(command.VerdictAck, leased...)
	}
	return offsets
}

func (s *streamShard) seekTo(to string) *command.ControlStep {
	c := s.operation(record.ActionSeek, workers.Key)
	c.SeekTo = to
	return c
}

func wantText(t *testing.T, what string, got any, want string) {
	t.Helper()
	if fmt.Sprint(got) != want {
		t.Errorf("%s: %v, want %s", what, got, want)
	}
}

func TestSeekDropsWhatWaitsBehindAKey(t *testing.T) {
	for to, want := range map[string]string{
		"beginning": "[1 2 3 4 5 6]", "0-2": "[2 3 4 5 6]", "0-6": "[4 5 6]", "0-7": "[4 5 6]", "end": "[]",
	} {
		s := newestShard(t, workerGroup())
		s.must(keyed("k", 6)...)
		s.handle(3)
		s.must(s.seekTo(to))
		wantText(t, to, s.handle(20), want)
		s.recount()
	}
	s := newStreamShard(t, workerGroup())
	s.must(keyed("k", 6)...)
	s.handle(3)
	s.must(s.seekTo("beginning"))
	wantText(t, "at version 8", s.handle(20), "[4 5 6 1 2 3 4 5 6]")
}

func TestSeekKeepsWhatIsNotReadAgain(t *testing.T) {
	s := newestShard(t, workerGroup())
	s.must(keyed("k", 6)...)
	leased := s.lease(10)
	s.install(nextVersion(shardtest.Stream(orders.Key, stream.Stream{Maxlen: new(uint64(3))})))
	s.Advance(query.RetentionGrace)
	s.trim()
	s.must(s.seekTo("beginning"))
	s.settle(command.VerdictNack, leased...)
	s.Advance(time.Second)
	wantText(t, "leased, trimmed, read again", s.handle(20), "[1 2 3 4 5 6]")

	s.must(keyed("k", 3)...)
	s.handle(1)
	s.install(nextVersion(shardtest.Subscription(workers.Key, stream.Subscription{Type: stream.Group, Filter: stream.Filter{Origin: "shop"}}, 3)))
	s.must(s.seekTo("beginning"))
	wantText(t, "no longer selected", s.handle(20), "[8 9]")
	s.recount()
}

func nextVersion(d record.Destination) record.Destination {
	d.Version++
	return d
}

// waitingGroup has handled 3 of n entries of one key, and taken all the others.
func waitingGroup(t *testing.T, n int) *streamShard {
	s := newestShard(t, workerGroup())
	s.must(keyed("k", n)...)
	leased := s.lease(10)
	for range n / 100 {
		s.lease(10)
	}
	s.settle(command.VerdictAck, leased...)
	s.handle(2)
	return s
}

func TestSeekOfManyPagesLeasesNothingBetweenThem(t *testing.T) {
	const n = 2*record.MaxControlPage + 10
	s := waitingGroup(t, n)
	c := s.seekTo("beginning")
	op := s.must(c).Operation
	for ; !op.Done; op = s.must(c).Operation {
		wantText(t, "between pages", s.handle(1), "[]")
		s.Advance(10 * time.Second)
		c.Step++
	}
	wantText(t, "pages and items", []uint64{uint64(op.Steps), op.Applied}, fmt.Sprint([]int{3, 1 + n - 3}))
	offsets := s.handle(2 * n)
	for i, offset := range offsets {
		if offset != uint64(i+1) {
			t.Fatalf("delivery %d is entry %d", i+1, offset)
		}
	}
	wantText(t, "deliveries", len(offsets), fmt.Sprint(n))
	s.recount()
}

func TestUnfinishedSeekLosesNothing(t *testing.T) {
	const n = record.MaxControlPage + 50
	s := waitingGroup(t, n)
	c := s.seekTo("beginning")
	s.must(c)
	s.Advance(time.Minute)
	seen := map[uint64]bool{}
	handle := func(n int) {
		for _, offset := range s.handle(n) {
			seen[offset] = true
		}
	}
	handle(5)
	for c.Step++; !s.must(c).Operation.Done; c.Step++ {
	}
	handle(2 * n)
	wantText(t, "entries handled", len(seen), fmt.Sprint(n))
	s.recount()
}

func TestNewRetryPolicyReachesWhatWasNeverLeased(t *testing.T) {
	s := newestShard(t, workerGroup())
	s.must(keyed("k", 3)...)
	s.must(keyed("other", 1)...)
	leased := s.lease(10)
	s.settle(command.VerdictAck, leased[0]) // entry 2 becomes the head under the old policy, and entry 3 under the new
	s.install(nextVersion(shardtest.Subscription(workers.Key, stream.Subscription{Type: stream.Group}, 0)))
	s.settle(command.VerdictNack, leased[1])
	deliveries := map[uint64]int{}
	for range 10 {
		for _, l := range s.lease(10) {
			deliveries[l.Entry.Offset]++
			s.settle(command.VerdictNack, l)
		}
		s.Advance(time.Second)
	}
	wantText(t, "deliveries by offset", deliveries, "map[2:1 3:1 4:3]")
	s.recount()
}
