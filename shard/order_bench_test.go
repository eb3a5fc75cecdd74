//go:build unix

package shard_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// keyBacklog is how many messages wait under one ordering key. With -short it is a fifth of that.
const keyBacklog = 100_000

// BenchmarkDrainKey reports the processor time per message in the first and in the last tenth of one ordering key's backlog.
func BenchmarkDrainKey(b *testing.B) {
	kinds := []struct {
		name string
		fill func(*testing.B, *stored, int) (next func())
	}{{"group", groupBacklog}, {"group-after-another-key", overtakenBacklog}, {"destination", destinationBacklog}}
	for _, version := range []rules.Version{8, rules.Newest} {
		n := keyBacklog
		if testing.Short() || version == 8 { // its cost grows with the square
			n /= 5
		}
		for _, kind := range kinds {
			b.Run(fmt.Sprintf("version-%d/%s", version, kind.name), func(b *testing.B) {
				var tenths [10]time.Duration
				for b.Loop() {
					s := openStored(b)
					s.run(b, &command.RaiseVersion{To: uint32(version)})
					next := kind.fill(b, s, n)
					for i := range tenths {
						began := processorTime(b)
						for range n / 10 {
							s.Advance(time.Millisecond)
							next()
						}
						tenths[i] += processorTime(b) - began
					}
				}
				b.ReportMetric(tenths[0].Seconds()*1e7/float64(n*b.N), "first-tenth-µs/message")
				b.ReportMetric(tenths[9].Seconds()*1e7/float64(n*b.N), "last-tenth-µs/message")
			})
		}
	}
}

func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	noError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// groupBacklog has a group take all entries before it handles the first, as reads do while the head is leased.
func groupBacklog(b *testing.B, s *stored, n int) (next func()) {
	handle := keyBacklogs(b, s, n, "k")
	return func() { handle("k") }
}

// overtakenBacklog is groupBacklog after as many entries of another key, which arrived in between, were handled.
func overtakenBacklog(b *testing.B, s *stored, n int) (next func()) {
	handle := keyBacklogs(b, s, n, "k", "other")
	for range n {
		handle("other")
	}
	return func() { handle("k") }
}

func keyBacklogs(b *testing.B, s *stored, n int, keys ...string) (handle func(key string)) {
	s.run(b, &command.InstallDestination{Destination: shardtest.Stream(orders.Key, streamDefaults)}, &command.InstallDestination{Destination: workerGroup()})
	heads := map[string]command.Receipt{}
	lease := func() {
		got, err := command.DecodeLeases(s.run(b, &command.Lease{Part: workers, Count: 10, MaxBytes: 1 << 20})[0].Stream.Leases, record.Token{})
		noError(b, err)
		for _, l := range got {
			heads[l.Entry.OrderingKey] = l.Receipt
		}
	}
	for range n / 100 {
		for _, key := range keys {
			s.Advance(time.Millisecond)
			s.run(b, keyed(key, 100)...)
			lease()
		}
	}
	return func(key string) {
		noError(b, s.run(b, &command.Settle{Namespace: "default", Subscription: workers.Key, Receipt: heads[key], Verdict: command.VerdictAck})[0].Err())
		delete(heads, key)
		lease()
	}
}

func destinationBacklog(b *testing.B, s *stored, n int) (next func()) {
	s.run(b, &command.InstallDestination{Destination: shardtest.Destination("d")})
	var ids []record.MessageID
	for range n / 100 {
		var submits []command.Command
		for range 100 {
			c := s.Submit("d", "x")
			c.OrderingKey = "k"
			submits, ids = append(submits, c), append(ids, c.ID)
		}
		s.Advance(time.Millisecond)
		s.run(b, submits...)
	}
	return func() {
		id, delivered := ids[0], record.Outcome{SideEffect: policy.Published, Disposition: policy.OK}
		ids = ids[1:]
		noError(b, s.run(b, &command.Admit{ID: id, Generation: 1, Attempt: 1})[0].Err())
		noError(b, s.run(b, &command.RecordOutcome{ID: id, Generation: 1, Attempt: 1, Outcome: delivered})[0].Err())
	}
}

// BenchmarkSeekBehindKey is a seek to the beginning while the backlog of one ordering key waits.
func BenchmarkSeekBehindKey(b *testing.B) {
	var seeking time.Duration
	for b.Loop() {
		s := openStored(b)
		s.run(b, &command.RaiseVersion{To: uint32(rules.Newest)})
		groupBacklog(b, s, keyBacklog)
		c := &command.ControlStep{
			OperationID: "op", Action: record.ActionSeek, Namespace: "default", SeekTo: "beginning", Selection: command.Selection{Destination: workers.Key},
		}
		began, op := time.Now(), &record.OperationRecord{}
		for c.Step = 1; !op.Done; c.Step++ {
			op = s.run(b, c)[0].Operation
		}
		if seeking += time.Since(began); op.Applied != keyBacklog { // the cursor, and all but the leased head
			b.Fatalf("%d items", op.Applied)
		}
	}
	b.ReportMetric(seeking.Seconds()/float64(b.N), "s/seek")
}
