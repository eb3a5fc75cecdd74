package shard_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/shardtest"
)

// stored is a shard on disk, for measuring costs that must not grow with the number of messages.
type stored struct {
	*shardtest.Shard
	state *storage.State
	batch *storage.Batch

	through record.State // what the machine writes to: batch, or a counting wrapper of it
	written int          // keys, by the last run
}

func openStored(b *testing.B) *stored {
	b.Helper()
	st, err := storage.Open(storage.Options{Dir: b.TempDir(), CreatedBy: "bench"})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := st.Close(); err != nil {
			b.Error(err)
		}
	})
	s := &stored{Shard: shardtest.NewShard(), state: st.State(1)}
	s.state.KeepRecent(record.HotKinds()...)
	s.state.KeepLasting(record.LastingKinds()...)
	if err := s.state.ExpectAbsent(record.NewKinds()...); err != nil {
		b.Fatal(err)
	}
	s.batch = s.state.NewBatch()
	s.through = s.batch
	b.Cleanup(s.batch.Close)
	return s
}

func (s *stored) run(b *testing.B, cmds ...command.Command) []command.Result {
	b.Helper()
	s.Index++
	results, _, err := s.Machine.ApplyEntry(s.through, &command.Entry{Index: s.Index, Stamp: s.Now, Owner: s.Owner, Commands: cmds})
	if err != nil {
		b.Fatal(err)
	}
	s.written = s.batch.Len()
	s.batch.SetApplied(s.Index)
	if err := s.batch.Commit(); err != nil {
		b.Fatal(err)
	}
	s.batch.Reset()
	return results
}

// fail gives the shard n expired messages of "old", and ten of "new" behind them.
func (s *stored) fail(b *testing.B, n int) {
	b.Helper()
	s.run(b, &command.InstallDestination{Destination: shardtest.Destination("old")}, &command.InstallDestination{Destination: shardtest.Destination("new")})
	for done := 0; done < n+10; {
		var submits, expires []command.Command
		for ; len(submits) < 1000 && done < n+10; done++ {
			c := s.Submit([]string{"old", "new"}[done/n], "x")
			c.ExpireAt = s.Now.Add(time.Second)
			submits, expires = append(submits, c), append(expires, &command.Expire{ID: c.ID, Generation: 1})
		}
		s.run(b, submits...)
		s.Advance(time.Second)
		s.run(b, expires...)
	}
}

// BenchmarkDeadLetters shows that neither a page of a listing, nor the counts, nor a page of a replay costs more under a million dead letters. With
// -short it stops at a hundred thousand.
func BenchmarkDeadLetters(b *testing.B) {
	for _, n := range []int{1000, 100_000, 1_000_000} {
		if n > 100_000 && testing.Short() {
			break
		}
		s := openStored(b)
		s.fail(b, n)
		for name, f := range map[string]query.DeadLetterFilter{
			"all": {}, "destination": {Destination: "old"}, "rare-destination": {Destination: "new"}, "reason": {Reason: record.ReasonExpireAt}, "no-such-reason": {Destination: "old", Reason: record.ReasonExhausted},
		} {
			b.Run(fmt.Sprintf("list/%s/%d", name, n), func(b *testing.B) {
				b.ReportAllocs()
				f.Namespace = "default"
				for b.Loop() {
					if _, _, err := query.ListDeadLetters(s.state, &f, nil, 50); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
		b.Run(fmt.Sprintf("count/%d", n), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				counts, err := shardtest.CountDeadLetters(s.state, "old")
				if err != nil || len(counts) != 1 || counts[0].Kept != uint64(n) {
					b.Fatal(counts, err)
				}
			}
		})
		b.Run(fmt.Sprintf("replay-page-of-100/%d", n), func(b *testing.B) { benchReplay(b, s) })
	}
}

func benchReplay(b *testing.B, s *stored) {
	b.ReportAllocs()
	c := command.ControlStep{
		OperationID: fmt.Sprint("op-", s.Index), Action: record.ActionReplay, Namespace: "default", Max: 100, Selection: command.Selection{State: record.StateExpired},
	}
	for b.Loop() {
		c.Step++
		o := s.run(b, &c)[0].Operation
		if o == nil || o.Steps != c.Step {
			b.Fatalf("page %d: %+v", c.Step, o)
		}
		if o.Done { // the messages are used up, so continue with dry runs
			c.OperationID, c.Step, c.DryRun = fmt.Sprint("op-", s.Index), 0, true
		}
	}
}

// vectorLen is how many messages an entry of the benchmarks has, as under load.
const vectorLen = 64

// deliveries are two entries for as many new messages: one with their submits and admissions, one with their outcomes.
func (s *stored) deliveries() (sends, outcomes []command.Command) {
	for range vectorLen {
		c := s.Submit("d", benchPayload)
		c.IdempotencyKey = fmt.Sprintf("%016x-%016x", uint64(s.Now), benchRandom.Uint64()) // begins with the time, as those of the Go client do
		sends = append(sends, c, &command.Admit{ID: c.ID, Generation: 1, Attempt: 1})
		outcomes = append(outcomes, &command.RecordOutcome{ID: c.ID, Generation: 1, Attempt: 1, Outcome: record.Outcome{
			SideEffect: policy.Published, Disposition: policy.OK, Evidence: record.Evidence{Rule: "H1", Statement: "RECEIVER", Status: 200, RemoteAddr: "127.0.0.1:8080"},
		}})
	}
	return sends, outcomes
}

var (
	benchPayload = strings.Repeat("x", 256)
	benchRandom  = rand.New(rand.NewPCG(1, 2))
)

// BenchmarkMessage is what the machine and the store take for a delivered message.
func BenchmarkMessage(b *testing.B) {
	s := openStored(b)
	s.run(b, &command.InstallDestination{Destination: shardtest.Destination("d")})
	writes := 0
	b.ReportAllocs()
	b.ResetTimer()
	for sent := 0; sent < b.N; sent += vectorLen {
		sends, outcomes := s.deliveries()
		for _, cmds := range [][]command.Command{sends, outcomes} {
			s.Advance(time.Millisecond)
			for _, r := range s.run(b, cmds...) {
				if r.Rejected != nil {
					b.Fatal(r.Rejected)
				}
			}
			writes += s.written
		}
	}
	b.ReportMetric(float64(writes)/float64(b.N), "writes/op")
}

// BenchmarkWritten shows what a delivered message writes to the state, by kind of key.
func BenchmarkWritten(b *testing.B) {
	s := openStored(b)
	s.run(b, &command.InstallDestination{Destination: shardtest.Destination("d")})
	w := &weighed{State: s.batch, keys: map[byte]int{}, bytes: map[byte]int{}}
	s.through = w
	messages := 0
	for b.Loop() {
		sends, outcomes := s.deliveries()
		s.run(b, sends...)
		s.run(b, outcomes...)
		messages += vectorLen
	}
	for k, n := range w.keys {
		kind := strings.ReplaceAll(kinds[k], " ", "-")
		b.ReportMetric(float64(n)/float64(messages), kind+"-keys/message")
		b.ReportMetric(float64(w.bytes[k])/float64(messages), kind+"-B/message")
	}
}

// weighed counts what is written, by kind of key.
type weighed struct {
	record.State
	keys, bytes map[byte]int
}

func (w *weighed) Set(key, value []byte) error {
	w.count(key, value)
	return w.State.Set(key, value)
}

func (w *weighed) Delete(key []byte) error {
	w.count(key, nil)
	return w.State.Delete(key)
}

func (w *weighed) count(key, value []byte) {
	w.keys[key[0]]++
	w.bytes[key[0]] += len(key) + len(value)
}

// BenchmarkTrim is what removing a delivered message costs, in vectors as retention has them.
func BenchmarkTrim(b *testing.B) {
	s := openStored(b)
	s.run(b, &command.InstallDestination{Destination: shardtest.Destination("d")})
	for range b.N/vectorLen + 1 {
		sends, outcomes := s.deliveries()
		s.run(b, sends...)
		s.run(b, outcomes...)
	}
	s.Advance(366 * 24 * time.Hour) // the idempotency keys' windows are over
	b.ReportAllocs()
	b.ResetTimer()
	var after []byte
	for removed := 0; removed < b.N; {
		r := s.run(b, &command.Trim{Lane: 1, State: record.StateDelivered, Before: s.Now, Max: record.MaxTrim, After: after})[0]
		if r.Removed == 0 {
			b.Fatalf("%+v", r)
		}
		removed += int(r.Removed)
		after = r.More
	}
}

// BenchmarkHold pauses and resumes the cluster, a namespace and a lane in which messages wait. With -short, the largest
// backlog is a tenth as large.
func BenchmarkHold(b *testing.B) {
	for _, waiting := range []int{10, map[bool]int{false: 1_000_000, true: 100_000}[testing.Short()]} {
		b.Run(fmt.Sprint(waiting), func(b *testing.B) {
			s := openStored(b)
			s.run(b, &command.RaiseVersion{To: uint32(rules.Newest)})
			s.run(b, &command.InstallDestination{Destination: shardtest.Destination("d")})
			for left := waiting; left > 0; {
				var submits []command.Command
				for ; left > 0 && len(submits) < 1000; left-- {
					submits = append(submits, s.Submit("d", "x"))
				}
				s.run(b, submits...)
			}
			var revision uint64
			for b.Loop() {
				for _, action := range []record.ControlAction{record.ActionPauseLane, record.ActionResumeLane} {
					stops := action == record.ActionPauseLane
					pauses := []record.Pause{{Stops: stops}, {Namespace: "default", Stops: stops}}
					s.Advance(time.Millisecond)
					results := s.run(b, &command.SetPauses{Revision: revision, Changes: pauses}, &command.ControlStep{
						OperationID: fmt.Sprint(revision), Action: action, Namespace: "default", Step: 1,
						Selection: command.Selection{Destination: "d"},
					})
					noError(b, errors.Join(results[0].Err(), results[1].Err()))
					revision++
				}
			}
		})
	}
}
