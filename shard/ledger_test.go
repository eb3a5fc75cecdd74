package shard_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

var throttled = record.Outcome{
	SideEffect: policy.NotPublished, Disposition: policy.LaneThrottled, HasRetryAfter: true, RetryAfter: time.Second,
}

// ledgerRun leads one message through its attempts. The model and the recount check every step.
type ledgerRun struct {
	*shardtest.Shard
	t        *testing.T
	model    *shardtest.Model
	id       record.MessageID
	attempts uint32
}

func newLedgerRun(t *testing.T, version uint32, changes ...func(*record.Destination)) *ledgerRun {
	r := &ledgerRun{Shard: shardtest.NewShard(), t: t, model: shardtest.NewModel()}
	d := shardtest.Destination("d")
	d.ExportTo = "archive"
	d.Uncertainty = policy.Uncertainty{
		OnUncertain: policy.UncertainRetry, AcceptDuplicates: true, MaxRetries: 3,
		WhenExhausted: policy.ExhaustedDeadLetter,
	}
	for _, change := range changes {
		change(&d)
	}
	submit := r.Submit("d", "x")
	r.id = submit.ID
	noError(t, r.do(&command.RaiseVersion{To: version}))
	noError(t, r.do(&command.InstallDestination{Destination: shardtest.Destination("archive")}))
	noError(t, r.do(&command.InstallDestination{Destination: d}))
	noError(t, r.do(submit))
	return r
}

// do returns the command's rejection.
func (r *ledgerRun) do(c command.Command) error {
	r.t.Helper()
	results, _, err := r.Apply(c)
	noError(r.t, err)
	entry := &command.Entry{Index: r.Index, Stamp: r.Now, Commands: []command.Command{c}}
	noError(r.t, r.model.Step(entry, results, r.State))
	return results[0].Err()
}

func (r *ledgerRun) outcome(attempt uint32, o record.Outcome) error {
	return r.do(&command.RecordOutcome{ID: r.id, Generation: 1, Attempt: attempt, Outcome: o})
}

// answerThrough makes attempts up to a number, all with the same outcome.
func (r *ledgerRun) answerThrough(last uint32, o record.Outcome) {
	for r.attempts < last {
		r.attempts++
		r.Advance(20 * time.Minute)
		g := r.ledger().Generation
		noError(r.t, r.do(&command.LaneEvent{Lane: g.Lane, Target: g.Target, Event: command.LaneReadyToTry}))
		noError(r.t, r.do(&command.Admit{ID: r.id, Generation: 1, Attempt: r.attempts}))
		noError(r.t, r.outcome(r.attempts, o))
	}
}

func (r *ledgerRun) ledger() query.GenerationView {
	v, _, err := query.GetLedger(r.State, record.Ref{ID: r.id, Generation: 1})
	noError(r.t, err)
	return v
}

// between returns the numbers of the kept attempts, without the first 8 and the newest 24.
func (r *ledgerRun) between() (numbers []uint32) {
	kept := r.ledger().Attempts
	for _, a := range kept[8 : len(kept)-24] {
		numbers = append(numbers, a.Number)
	}
	return numbers
}

func TestThrottledAttemptsAreCounted(t *testing.T) {
	r := newLedgerRun(t, 12)
	unknown := record.Outcome{SideEffect: policy.Unknown, Disposition: policy.MessageRetriable}
	r.answerThrough(14, throttled)
	r.answerThrough(15, record.Outcome{SideEffect: policy.NotPublished, Disposition: policy.MessageRetriable})
	r.answerThrough(19, throttled)
	noError(t, r.do(&command.AttachEvidence{ID: r.id, Generation: 1, Attempt: 17, SideEffect: policy.NotPublished}))
	r.answerThrough(20, unknown)
	noError(t, r.outcome(20, throttled))
	r.answerThrough(29, throttled)
	r.answerThrough(30, unknown)
	r.answerThrough(80, throttled)
	wantText(t, "kept", r.between(), "[15 17 20 30]")
	if err := r.outcome(16, throttled); !errors.Is(err, record.ErrStale) {
		t.Errorf("the repeated outcome of an omitted attempt: got %v, want it stale", err)
	}

	r.answerThrough(81, record.Outcome{SideEffect: policy.NotPublished, Disposition: policy.MessagePermanent})
	wantText(t, "the end", r.ledger().Generation.State, "DEAD_LETTERED")

	noError(t, r.State.Delete(record.AttemptKey(nil, r.id.Local(), 1, 15)))
	if problems, err := check.Check(r.State); err != nil || len(problems) == 0 {
		t.Errorf("the recount took a lost attempt for a throttled one: %v", err)
	}
}

func TestThrottledAttemptsOfVersion11Stay(t *testing.T) {
	r := newLedgerRun(t, 11)
	r.answerThrough(35, throttled)
	noError(t, r.do(&command.RaiseVersion{To: 12}))
	r.answerThrough(50, throttled)
	r.answerThrough(51, record.Outcome{SideEffect: policy.Published, Disposition: policy.OK})
	wantText(t, "kept", r.between(), "[9 10 11]")

	r.Advance(8 * 24 * time.Hour)
	noError(t, r.do(&command.Trim{Lane: r.ledger().Generation.Lane, State: record.StateDelivered, Before: r.Now, Max: 1}))
	prefix := record.AttemptPrefix(r.id.Local(), 1)
	noError(t, r.State.Scan(prefix, record.PrefixEnd(prefix), false, func(k, _ []byte) (bool, error) {
		return false, fmt.Errorf("retention has left the attempt %x", k)
	}))
}
