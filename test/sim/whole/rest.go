package whole

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testapi"
)

// heal ends all faults and lets every node run.
func (r *Run) heal() {
	r.t.Note("nemesis", "the faults are over")
	r.t.Network.Heal()
	r.receivers.settle()
	for _, id := range r.cluster.all() {
		r.cluster.clockOf(id).Correct()
	}
	for _, id := range r.cluster.down() {
		r.cluster.start(id)
	}
}

// awaitLife waits until every node is open and every shard accepts a write through every node.
func (r *Run) awaitLife() bool {
	if !r.cluster.awaitOpen(openWithin) || !r.awaitShards() {
		return false
	}
	deadline := time.Now().Add(leadWithin)
	left := map[uint32]bool{}
	for i := range r.shards {
		left[i] = true
	}
	for n := 0; len(left) > 0; n++ {
		if time.Now().After(deadline) {
			r.problem("%s after the faults these shards have taken no write: %v", leadWithin, left)
			return false
		}
		s, _ := r.load.submitOnce(audit.Submitted{Key: fmt.Sprint("life-", n), Destination: r.widest})
		if written, err := record.ParsePosition(s.Position); err == nil {
			delete(left, uint32(written.Shard))
		}
		time.Sleep(20 * time.Millisecond)
	}
	return true
}

// awaitRest waits until nothing is in flight and nothing is due: every message has ended, or is held, or lies in the future.
func (r *Run) awaitRest() bool {
	random := rand.New(rand.NewPCG(r.seed, 0x7e57))
	r.load.pausing.Wait()
	began := time.Now()
	for n := 0; ; n++ {
		// A resume without a response may be lost, and such a pause may have been registered late. All other
		// destinations must be open without help.
		for i, dest := range r.load.unanswered {
			if n%5 == 0 {
				if _, err := r.load.operation(resumeOf(dest, 1_000_000+n*100+i), 20*time.Second); err != nil {
					r.problem("resume %s: %v", dest, err)
				}
			}
		}
		held := r.load.resolveSome(random, 1000, true)
		busy, err := r.busy()
		if owed, failed := r.owed(); failed != nil || owed > 0 {
			busy = append(busy, fmt.Sprintf("%d dead letters are to be exported (%v)", owed, failed))
		}
		busy = append(r.stillPaused(), busy...) // a pause explains the other rows, and the report shows only the first few
		if err == nil && len(busy) == 0 && held == 0 {
			if r.receivers.undecided.Load() {
				r.report.rest = time.Since(began)
				return true
			}
			// A held message is still probed, at growing intervals, and a conclusive answer would move it during the
			// audit. The next round sees the effects of the answers that were already given.
			r.receivers.undecided.Store(true)
		} else if time.Since(began) > restWithin {
			if len(busy) > 8 {
				busy = busy[:8]
			}
			r.problem("no rest %s after the faults: %d hold ordering keys, error %v, busy:\n      %s\n%s", restWithin, held, err,
				strings.Join(busy, "\n      "), r.lanes())
			return false
		}
		time.Sleep(time.Second) // each round reads every message
	}
}

// owed counts the dead letters that are not exported yet.
func (r *Run) owed() (held uint64, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for l, err := range r.load.client.Lanes(ctx, &sealanev1.ListLanesRequest{Destination: exporter, PageSize: 100}) {
		if err != nil {
			return held, err
		}
		held += l.GetHeld()
	}
	return held, nil
}

// stillPaused lists the lanes that the operator has resumed and that are not open.
func (r *Run) stillPaused() (out []string) {
	ctx, cancel := context.WithTimeout(context.Background(), callWait)
	defer cancel()
	for l, err := range r.load.client.Lanes(ctx, &sealanev1.ListLanesRequest{PageSize: 100}) {
		if err != nil {
			return append(out, fmt.Sprintf("the lanes cannot be listed: %v", err))
		}
		if slices.Contains(destinations, l.GetDestination()) && l.GetGate() != sealanev1.Gate_OPEN {
			out = append(out, fmt.Sprintf("%s is still %s in shard %d", l.GetDestination(), l.GetGate(), l.GetShard()))
		}
	}
	return out
}

// busy lists the messages that still have to move.
func (r *Run) busy() ([]string, error) {
	var out []string
	now := time.Now()
	ms, err := r.list()
	for _, m := range ms {
		switch m.GetState() {
		case sealanev1.GenerationState_SCHEDULED, sealanev1.GenerationState_RETRY_WAIT:
			if m.GetDestination() == spare {
				continue
			}
		case sealanev1.GenerationState_UNCERTAIN:
			if m.GetNextAttemptAt() == nil {
				continue
			}
		case sealanev1.GenerationState_IN_FLIGHT:
		default:
			continue
		}
		out = append(out, fmt.Sprintf("%s to %s: %s, %d attempts, accepted %s, next %s", m.GetId(), m.GetDestination(), m.GetState(), m.GetAttempts(),
			now.Sub(m.GetAcceptedAt().AsTime()), m.GetNextAttemptAt().AsTime().Sub(now)))
	}
	return out, err
}

// list reads all messages linearizably.
func (r *Run) list() ([]*sealanev1.MessageSummary, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var out []*sealanev1.MessageSummary
	req := &sealanev1.ListMessagesRequest{PageSize: 1000, Consistency: sealanev1.Consistency_linearizable, Wait: durationpb.New(10 * time.Second)}
	for m, err := range r.load.client.Messages(ctx, req) {
		if err != nil {
			return nil, err
		}
		out = append(out, m)
	}
	return out, nil
}

// lanes describes all lanes as their leaders see them.
func (r *Run) lanes() string {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	var b strings.Builder
	for l, err := range r.load.client.Lanes(ctx, &sealanev1.ListLanesRequest{PageSize: 100}) {
		if err != nil {
			fmt.Fprintf(&b, "      lanes: %v\n", err)
			break
		}
		fmt.Fprintf(&b, "      %v\n", l)
	}
	return b.String()
}

func (r *Run) status() (*sealanev1.Cluster, error) {
	ctx, cancel := context.WithTimeout(context.Background(), callWait)
	defer cancel()
	out, err := r.load.client.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{})
	return out.GetCluster(), err
}

func groupsOf(c *sealanev1.Cluster) []*sealanev1.Shard {
	return append(c.GetShards(), c.GetControlGroup())
}

// awaitVoters waits until no replica is on the move. One that is still being filled has no digest to compare.
func (r *Run) awaitVoters() bool {
	moves := func(r *sealanev1.Replica) bool { return r.GetPlacement() != "VOTER" && r.GetPlacement() != "LEARNER" }
	unsettled := func(g *sealanev1.Shard) bool { return !g.GetAvailable() || slices.ContainsFunc(g.GetReplicas(), moves) }
	for deadline := time.Now().Add(restWithin); ; time.Sleep(250 * time.Millisecond) {
		status, err := r.status()
		if err == nil && !slices.ContainsFunc(groupsOf(status), unsettled) {
			return true
		}
		if time.Now().After(deadline) {
			r.problem("replicas are still on the move %s after the faults: %v, error %v", restWithin, status, err)
			return false
		}
	}
}

// compareDigests lets the cluster compare all replicas.
func (r *Run) compareDigests() {
	req := testapi.Request("digests", `"verify_digests": {}`)
	o, err := r.load.operation(req, time.Minute)
	if err != nil {
		r.problem("compare digests: %v", err)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for o.GetState() < sealanev1.OperationState_COMPLETED {
		if rest(ctx, 200*time.Millisecond) != nil {
			r.problem("the comparison of digests did not end: %v", o)
			return
		}
		got, err := r.load.client.Control().GetOperation(ctx, &sealanev1.GetOperationRequest{Id: "digests"})
		if err == nil {
			o = got.GetOperation()
		}
	}
	if o.GetState() != sealanev1.OperationState_COMPLETED {
		r.problem("the comparison of digests ended as %s: %v", o.GetState(), o)
	}
	for _, t := range o.GetTargets() {
		var sums []string
		for _, d := range t.GetDigests() {
			if s := d.GetState(); s != "EQUAL" && s != "DONE" {
				r.problem("shard %d (control group %v): the digest of %s is %s", t.GetShard(), t.GetControlGroup(), d.GetNodeId(), d.GetState())
				continue
			}
			sums = append(sums, d.GetSha256())
			r.report.digests++
		}
		slices.Sort(sums)
		if len(slices.Compact(sums)) > 1 {
			r.problem("shard %d (control group %v): replicas differ: %v", t.GetShard(), t.GetControlGroup(), t.GetDigests())
		}
	}
}
