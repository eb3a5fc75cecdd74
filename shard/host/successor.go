package host

import (
	"slices"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// The messages of one ordering key go one at a time, so each log entry between two of them limits the key's rate. When
// a message is delivered, the Host therefore claims its successor at once, and proposes that admission behind the
// outcome. Apply checks the admission like any other: it is stale unless the outcome has made the successor the head of
// the ordering key. The request leaves only when the log entry with both commands is applied.

// proposeSuccessors finds the queued outcomes whose successors can be claimed. It takes those outcomes from the
// settler, and proposes them in one vector with the successors' admissions.
func (h *Host) proposeSuccessors() {
	var outcomes []*settlement
	var claims []*claim
	for _, s := range h.settler.outbox {
		if len(claims) == submitVector || !h.admitting() {
			break
		}
		if c := h.claimSuccessor(s); c != nil {
			outcomes = append(outcomes, s)
			claims = append(claims, c)
		}
	}
	if len(claims) == 0 || h.failed != nil {
		return
	}
	h.settler.outbox = slices.DeleteFunc(h.settler.outbox, func(s *settlement) bool {
		return slices.Contains(outcomes, s)
	})
	n := len(claims)
	cmds := make([]command.Command, 2*n)
	for i := range n {
		cmds[i] = outcomes[i].command()
		cmds[n+i] = claims[i].admission()
	}
	term := h.leading
	done := func(results []command.Result, err error) {
		half := len(results) / 2
		h.settler.answered(outcomes, term, results[:half], err)
		h.admissionsDone(claims, results[half:], err)
	}
	h.opt.Observer.Claimed(n)
	// The vector is of ClassAdmission because an admission must not be forwarded to another leader. If the log refuses
	// the vector, the settler proposes the outcomes again without the admissions.
	h.log.propose(cmds, ClassAdmission, done)
}

// claimSuccessor claims the message that a delivery will make the head of its ordering key, or returns nil.
func (h *Host) claimSuccessor(s *settlement) *claim {
	if s.claim == nil || !s.claim.ordered || s.export || s.cmd.Outcome.SideEffect != policy.Published {
		return nil
	}
	t := s.claim.target
	if !h.isCurrent(t) || !h.mayClaimBeforeDue(t) || t.trials.fromLatest {
		return nil
	}
	ref, g, err := query.Successor(h.opt.Store.Reader(), s.claim.key().ref)
	if h.fails(err) || g == nil || g.Work != record.WorkInitial || g.Target != t.id || g.NextAt > h.stamp {
		return nil
	}
	it := &item{ref: ref, target: t, due: g.NextAt, version: g.DestinationVersion, era: t.lane.era, pos: -1}
	if h.windows.get(it.job) != nil {
		return nil
	}
	h.windows.track(it)
	c, _, _ := h.claimItem(it)
	if c == nil {
		h.windows.forget(it) // an effect announces the message again when it becomes the head
	}
	return c
}
