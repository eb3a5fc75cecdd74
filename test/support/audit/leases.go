package audit

import (
	"slices"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// The rules in the outcomes of leases.
const (
	Acked      = "ACK"
	Nacked     = "NACK"
	Released   = "RELEASED"
	LeaseEnded = "LEASE_ENDED"
)

// entryMessage is what the audit keeps of a subscription's message.
type entryMessage struct {
	id, payload, key string
	began, ended     uint64 // log indexes between which it held its ordering key
}

func (a *streamAudit) addMessage(m *sealanev1.Message) {
	p := pair{m.Subscription, m.EntryId}
	if other, found := a.messages[p]; found {
		a.report.unexplained("%v: two messages, %s and %s", p, other.id, m.Id)
	}
	if len(m.Generations) != 1 {
		a.report.wrong("%v: %d generations", p, len(m.Generations))
		return
	}
	g := m.Generations[0]
	kept := entryMessage{id: m.Id, payload: string(m.Payload), key: m.OrderingKey, ended: index(g.EndedPosition)}
	if len(g.Attempts) > 0 {
		kept.began = index(g.Attempts[0].AdmittedPosition)
	}
	mayFail := !isLeased(m) && !a.mirrors(m) // only a receiver refuses for good
	if kept.ended == 0 || !mayFail && m.State != sealanev1.GenerationState_DELIVERED {
		a.report.wrong("%v: is %s: %v", p, m.State, g)
	}
	if isLeased(m) {
		a.checkCalls(p, m.Id, g.Attempts)
		kept.ended = max(kept.ended, a.checkLeases(p, g.Attempts))
	} else {
		a.report.Stream.Pushed++
	}
	a.messages[p] = kept
}

func (a *streamAudit) leaseOf(subscription string) time.Duration {
	for _, s := range a.Subscriptions {
		if s.Name == subscription {
			return s.Lease.AsDuration()
		}
	}
	return 0
}

// checkLeases expects a reason in the ledger for every repeat. It returns the index at which the last lease closed.
func (a *streamAudit) checkLeases(p pair, attempts []*sealanev1.Attempt) (closed uint64) {
	r := a.report
	for i, at := range attempts {
		rule := at.GetOutcome().GetEvidence().GetRule()
		r.Stream.Leases[rule]++
		seen := func(result Result) bool {
			return slices.ContainsFunc(a.calls[p], func(call int) bool {
				return a.Handled[call].Attempt == at.Number && a.Handled[call].Result == result
			})
		}
		recorded := at.GetOutcome().GetRecordedAt().AsTime()
		killedAt, killed := a.Killed[at.Consumer]
		held := seen(Succeeded) || seen(Failed)
		switch {
		case !slices.Contains([]string{Acked, Nacked, Released, LeaseEnded}, rule):
			r.wrong("%v: not the outcome of a lease: %v", p, at)
		case index(at.AdmittedPosition) < closed:
			r.unexplained("%v: two leases at once: %v", p, attempts)
		case rule == Acked && i < len(attempts)-1:
			r.unexplained("%v: repeated after its ack: %v", p, attempts)
		case at.SideEffect == sealanev1.SideEffect_PUBLISHED && !seen(Succeeded), rule == Nacked && !seen(Failed),
			rule == Released && (held || seen(Killed)):
			r.wrong("%v: the outcome contradicts the handler: %v", p, at)
		case rule == LeaseEnded && recorded.Sub(at.AdmittedAt.AsTime()) < a.leaseOf(p.subscription):
			r.wrong("%v: the lease ended early: %v", p, at)
		case rule == LeaseEnded && a.LeasesHold && held && (!killed || killedAt.After(recorded)):
			r.wrong("%v: a live consumer lost its lease: %v", p, at)
		}
		closed = index(at.GetOutcome().GetPosition())
	}
	return closed
}

// checkCalls expects a separate lease for every call of a handler.
func (a *streamAudit) checkCalls(p pair, id string, attempts []*sealanev1.Attempt) {
	r := a.report
	var numbers []uint32
	for i, call := range a.calls[p] {
		c := a.Handled[call]
		r.Stream.Handled++
		r.Stream.Repeats += min(i, 1)
		switch at := attemptOf(attempts, c.Attempt); {
		case c.MessageID != id || at == nil || c.Consumer != "" && at.Consumer != c.Consumer:
			r.unadmitted("%v: %s handled attempt %d of %s without a lease", p, c.Consumer, c.Attempt, c.MessageID)
		case slices.Contains(numbers, c.Attempt):
			r.unexplained("%v: attempt %d was handled twice", p, c.Attempt)
		case c.Unmarked && slices.ContainsFunc(attempts[:slices.Index(attempts, at)], ranOut):
			r.wrong("%v: attempt %d is not marked as redelivered", p, c.Attempt)
		}
		numbers = append(numbers, c.Attempt)
	}
}

func ranOut(at *sealanev1.Attempt) bool { return at.GetOutcome().GetEvidence().GetRule() == LeaseEnded }
