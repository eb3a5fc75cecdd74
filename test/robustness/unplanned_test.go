package robustness

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// TestLeaderKilled kills the leader of one shard after the other. Goal: sending again within two seconds in the median.
func TestLeaderKilled(t *testing.T) {
	testscale.Nightly(t)
	ctx, r := startScenario(t, nil)
	var sends, writes []time.Duration
	for i := range rounds {
		p := r.Probes[i%len(r.Probes)]
		m := mustLead(t, r, p.Shard)
		began := time.Now()
		must(t, r.Kill(m))
		mustRun(t, r, testwait.Poll(testwait.Context(t, 30*time.Second), func() error {
			at, ok := p.SentSince(r.Receiver, began)
			if !ok {
				return fmt.Errorf("shard %d does not send", p.Shard)
			}
			sends = append(sends, at.Sub(began))
			return nil
		}))
		at, _ := p.WrittenSince(began)
		writes = append(writes, at.Sub(began))
		_, err := r.Recover(ctx, rand.New(rand.NewPCG(uint64(i), 1)))
		mustRun(t, r, err)
		must(t, r.AwaitCaughtUp(ctx, m))
	}
	show(t, "leader killed: until its shard sends again", sends)
	show(t, "leader killed: until its shard takes a write again", writes)
	finish(ctx, t, r, nil)
}

func mustLead(t testing.TB, r *Run, shard uint32) *Member {
	t.Helper()
	m, err := r.AwaitLeader(testwait.Context(t, recoverWithin), shard)
	mustRun(t, r, err)
	return m
}

// TestMinority cuts a leader off from its peers, not from the receiver: it takes no write, its linearizable reads are refused, and its
// local reads say how old they are. The audit shows that it sent nothing that was not admitted before.
func TestMinority(t *testing.T) {
	testscale.Nightly(t)
	ctx, r := startScenario(t, nil)
	p := r.Probes[0]
	m := mustLead(t, r, p.Shard)
	var known audit.Submitted
	testwait.Until(t, "an accepted message that the leader has applied", func() bool {
		var ok bool
		known, ok = r.Load.Recent(rand.New(rand.NewPCG(1, 1)))
		if !ok {
			return false
		}
		_, err := m.Query().GetMessage(ctx, &sealanev1.GetMessageRequest{Id: known.MessageID, Consistency: sealanev1.Consistency_local})
		return err == nil
	})
	var others []string
	for _, o := range r.Members() {
		if o != m {
			others = append(others, o.ID)
		}
	}
	cuts := both([]string{m.ID}, others)
	must(t, r.cut(ctx, cuts))
	testwait.Sleep(ctx, 4*time.Second) // longer than any leadership can last without a majority
	for range testscale.Pick(4, 20) {
		call, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		key := client.NewKey()
		a, err := m.Delivery().Submit(call, &sealanev1.SubmitRequest{Destination: p.Destination, Payload: []byte(key), IdempotencyKey: key})
		if err == nil {
			t.Errorf("the minority accepted a write: %v", a)
		}
		// It may still be accepted, by the majority and after the cut has healed.
		r.record(audit.Submitted{Key: key, Destination: p.Destination, Payload: sha256.Sum256([]byte(key)), Verdict: audit.MaybeAccepted})
		_, err = m.Query().GetMessage(call, &sealanev1.GetMessageRequest{Id: known.MessageID, Consistency: sealanev1.Consistency_linearizable})
		if err == nil || status.Code(err) == codes.NotFound {
			t.Errorf("the minority answered a linearizable read: %v", err)
		}
		cancel()
	}
	call, cancel := context.WithTimeout(ctx, testwait.Limit)
	defer cancel()
	a, err := m.Query().GetMessage(call, &sealanev1.GetMessageRequest{Id: known.MessageID, Consistency: sealanev1.Consistency_local})
	switch {
	case err != nil:
		t.Errorf("a local read on the minority: %v", err)
	case a.GetRead().GetLeader() || a.GetRead().GetLeaderContact().AsDuration() < 2*time.Second:
		t.Errorf("a local read on the minority does not say how old it is: %v", a.GetRead())
	default:
		t.Logf("FIGURE minority: a local read says that the leader was heard %s ago", round(a.GetRead().GetLeaderContact().AsDuration()))
	}
	if _, err := r.AwaitWritable(ctx, time.Now()); err != nil {
		t.Errorf("the majority takes no writes: %v", err)
	}
	must(t, r.heal(ctx, cuts))
	finish(ctx, t, r, nil)
}

// TestPausedLeader pauses a leader for longer than an election takes and then resumes it. It must not serve stale
// reads, which porcupine checks through the registers, and must not resend what the new leader has taken over, which
// the audit checks.
func TestPausedLeader(t *testing.T) {
	ctx, r := startScenario(t, func(o *RunOptions) { o.Registers = 8 })
	for i := range testscale.Pick(1, rounds) {
		p := r.Probes[i%len(r.Probes)]
		m := mustLead(t, r, p.Shard)
		must(t, m.Signal(syscall.SIGSTOP))
		testwait.Sleep(ctx, 5*time.Second)
		must(t, m.Signal(syscall.SIGCONT))
		testwait.Sleep(ctx, time.Second)
		_, err := r.Recover(ctx, rand.New(rand.NewPCG(uint64(i), 1)))
		mustRun(t, r, err)
	}
	finish(ctx, t, r, nil)
}

// TestReplaceDead kills a node permanently under load, and replaces it with a new one.
func TestReplaceDead(t *testing.T) {
	testscale.Nightly(t)
	ctx, r := startScenario(t, nil)
	limit, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	began := time.Now()
	mustRun(t, r, r.Replace(limit, r.Member("n3")))
	t.Logf("FIGURE a dead node replaced: %s, longest time without a write of some shard meanwhile %s", round(time.Since(began)), round(r.WriteGap(began, time.Now())))
	finish(ctx, t, r, nil)
}
