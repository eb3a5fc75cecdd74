package host

import (
	"context"
	"slices"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/host/probe"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Probes returns the latest probe report for each generation. The report is zero for a generation that is not being
// probed, even if it was probed earlier.
func (h *Host) Probes(ctx context.Context, refs []record.Ref) ([]probe.Report, error) {
	out := make([]probe.Report, len(refs))
	var err error
	loopErr := h.runOnLoop(ctx, func() {
		if h.leading == 0 {
			err = ErrNotLeading
			return
		}
		for i, ref := range refs {
			out[i] = h.probes.Report(ref)
		}
	})
	if loopErr != nil {
		return nil, loopErr // the loop may still be writing to out, so it cannot be returned
	}
	return out, err
}

// mayProbe reports whether probes may be sent now. None is sent while this node's clock is not trusted, because the
// time for which a lost request can still arrive could wrongly seem to have passed.
func (h *Host) mayProbe() bool {
	return h.leading != 0 && !h.recovering() && !h.draining() && h.clockOpen
}

// probeEarlier looks for messages to probe if a destination has uncertain ones, and its new version can be probed.
func (h *Host) probeEarlier(n destinationName) {
	lanes, err := query.LanesOf(h.opt.Store.Reader(), n.namespace, n.name)
	if h.fails(err) {
		return
	}
	i := slices.IndexFunc(lanes, func(l record.LaneRecord) bool { return l.Counts.Uncertain > 0 })
	if i < 0 {
		return
	}
	newest, _, err := record.NewestVersion(h.opt.Store.Reader(), nil, n.namespace, n.name)
	if h.fails(err) {
		return
	}
	if h.probeReceiver(lanes[i].ID, newest) != nil {
		h.probes.ScanSoon()
	}
}

// probeLoop implements probe.Loop.
type probeLoop struct{ componentLoop }

func (p probeLoop) Receiver(g *record.Generation) *probe.Receiver {
	return p.h.probeReceiver(g.Lane, g.DestinationVersion)
}

// probeReceiver returns the receiver of a version of a lane's destination, or nil if it cannot be probed.
func (h *Host) probeReceiver(id record.LaneID, version uint64) *probe.Receiver {
	l := h.lane(id)
	if l == nil {
		return nil
	}
	opened, err := h.openTarget(l, version)
	if err != nil {
		return nil // a target that cannot be opened blocks its lane, which reports the reason
	}
	promises, ok := opened.adapter.Probes()
	if !ok {
		return nil
	}
	return &probe.Receiver{
		Promises:  promises,
		Dedups:    opened.dest.Uncertainty.ReceiverDedupWindow > 0,
		StableIDs: opened.stableIDs,
		Ask: func(r *delivery.Request, attempts []delivery.UnknownAttempt, done func(delivery.Finding)) {
			h.askProbe(opened, r, attempts, done)
		},
	}
}

// askProbe runs one probe on a goroutine of its own, and keeps the target open until the answer is back on the loop.
func (h *Host) askProbe(
	opened *openedTarget, r *delivery.Request, attempts []delivery.UnknownAttempt, done func(delivery.Finding),
) {
	opened.users++
	h.background.Go(func() {
		ctx, cancel := context.WithTimeout(h.base, probeTimeout)
		defer cancel()
		var found delivery.Finding
		if opened.panics(ctx, func() { found = opened.adapter.Probe(ctx, r, attempts) }) {
			found.Answer = policy.ProbeUnanswered
			found.ErrorClass = errAdapterPanic.Class
			found.Detail = errAdapterPanic.Detail
		}
		h.inbox.put(message{call: func() {
			opened.users--
			opened.usedAt = h.mono
			done(found)
		}})
	})
}

func (p probeLoop) IsClaimed(ref record.Ref) bool {
	it := p.h.windows.get(job{ref: ref})
	return it != nil && it.claim != nil
}

func (p probeLoop) SenderStopped(ref record.Ref, a *record.Attempt) bool {
	h := p.h
	switch a.Outcome.Evidence.Rule {
	case RuleRecovery, RuleSendOverdue:
		// The outcome was recorded without the request having returned, so the request may still be running.
	case shard.RuleRestored:
		return false // the sender belongs to the cluster from before the restore, which may still run
	default:
		return true // the sender reported the outcome itself, after the request had returned
	}
	switch {
	case h.isMine(a.Owner):
		return h.flight[attemptKey{ref: ref, attempt: a.Number}] == nil
	case a.Owner.Node == h.opt.Node:
		return true // an earlier process of this node has ended, because only one can lock the data directory
	}
	return h.opt.ProcessGone(a.Owner.Node, a.Owner.Boot)
}

// Requeue returns a retry that waited for a probe to its target's window. The retry is inserted directly, because
// a refill from the due index would also read all the retries that are still held back.
func (p probeLoop) Requeue(r probe.Retry) {
	h := p.h
	if t := h.target(r.Lane, r.Target); t != nil {
		h.windows.indexed(t, &query.DueItem{Ref: r.Ref, Due: r.Due})
		h.poke(t)
	}
}

// Expedite moves a retry that is due to the front of its target's window. Only the due time in memory changes.
func (p probeLoop) Expedite(r probe.Retry) {
	h := p.h
	t := h.target(r.Lane, r.Target)
	if t == nil {
		return
	}
	first := h.firstDue(t)
	if first == nil || first.due >= r.Due || first.ref == r.Ref {
		return // nothing is ahead of the retry
	}
	if it := h.windows.get(job{ref: r.Ref}); it != nil {
		h.windows.forget(it)
	}
	h.windows.indexed(t, &query.DueItem{Ref: r.Ref, Due: first.due - 1})
	h.poke(t)
}
