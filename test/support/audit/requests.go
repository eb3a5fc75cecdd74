package audit

import (
	"encoding/hex"
	"fmt"
	"maps"
	"net/http"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// beforeOwnership is the evidence statement of an attempt that was never sent.
const beforeOwnership = "BEFORE_OWNERSHIP"

// generationRules prove only that the receiver has some attempt of a generation: a probe has found it, or a broker has
// dropped a duplicate.
var generationRules = []string{"PROBE_FOUND", "NATS_J2", "REDIS_R2"}

func (q Request) name() string { return fmt.Sprintf("%s attempt %d", q.ID, q.Attempt) }

// take removes and returns the requests that have the given webhook ID. It reports an attempt that made two of them.
func (a *auditor) take(id string) (seen []Request) {
	for _, i := range a.requests[id] {
		q := a.Requests[i]
		if _, again := requestOf(seen, q.Attempt); again {
			a.report.unexplained("%s: the receiver saw it again", q.name())
		}
		seen = append(seen, q)
	}
	delete(a.requests, id)
	return seen
}

func requestOf(seen []Request, attempt uint32) (Request, bool) {
	i := slices.IndexFunc(seen, func(q Request) bool { return q.Attempt == attempt })
	if i < 0 {
		return Request{}, false
	}
	return seen[i], true
}

func took(q Request) bool { return q.Took }

// checkUnadmitted reports the requests that no generation and no export has taken.
func (a *auditor) checkUnadmitted() {
	for id := range a.requests {
		for _, q := range a.take(id) {
			if !a.mayLack(q.At) {
				a.report.unadmitted("%s: not in the ledger", q.name())
			}
		}
	}
}

// checkRepeats requires that a message is marked if the receiver has acted on it twice, and that its webhook ID has one
// form.
func (a *auditor) checkRepeats(m *sealanev1.Message) {
	acted, forms := 0, map[bool]bool{}
	for _, g := range m.Generations {
		actedHere := 0
		for _, i := range a.requests[webhookID(m.Id, g.Number)] {
			q := a.Requests[i]
			forms[q.stableID] = true
			dropped := attemptOf(g.Attempts, q.Attempt).GetDuplicateSafe()
			if q.Took && (actedHere == 0 || !dropped) {
				actedHere++
			}
		}
		acted += actedHere
	}
	if acted > 1 && !m.PossibleDuplicate {
		a.report.unexplained("%s: the receiver acted on it %d times, and it is no possible duplicate", m.Id, acted)
	}
	if len(forms) > 1 {
		a.report.wrong("%s: was sent both with and without the generation in its webhook ID", m.Id)
	}
}

// checkRequests compares the attempts of a generation with the requests that the receiver saw, in both directions.
func (a *auditor) checkRequests(m *sealanev1.Message, g *sealanev1.Generation, payload [32]byte) {
	r, id := a.report, webhookID(m.Id, g.Number)
	seen, throttled := a.take(id), omitted(g)
	for _, q := range seen {
		if q.Payload != payload {
			r.wrong("%s: the receiver saw another body than the message's", q.name())
		}
		a.checkTime(m, g, q)
		switch at := attemptOf(g.Attempts, q.Attempt); {
		case at != nil:
			a.checkSender(m, at, q)
		case a.mayLack(q.At):
		case !slices.Contains(throttled, q.Attempt):
			r.unadmitted("%s: not in the ledger", q.name())
		case q.Status != http.StatusTooManyRequests && q.Status != http.StatusServiceUnavailable:
			r.unexplained("%s: counted as throttled, and the receiver answered %d", q.name(), q.Status)
		}
	}
	for _, n := range throttled {
		r.Omitted++
		if _, arrived := requestOf(seen, n); !arrived && !a.Broker {
			r.wrong("%s attempt %d: counted as throttled and never seen", id, n)
		}
	}
	for _, at := range g.Attempts {
		a.checkOutcome(id, at, seen)
	}
	delivered := g.State == sealanev1.GenerationState_DELIVERED
	if a.Broker && (len(seen) > 1 || delivered != (len(seen) == 1)) {
		r.wrong("%s: is stored %d times, and the ledger has %v", id, len(seen), g)
	}
}

// checkTime requires that a request comes no earlier than its submit or its reschedule asked for.
func (a *auditor) checkTime(m *sealanev1.Message, g *sealanev1.Generation, q Request) {
	due := m.DeliverAt
	if g.Origin == sealanev1.GenerationOrigin_RESCHEDULE {
		due = g.DeliverAt
	}
	if q.At.IsZero() || g.Origin == sealanev1.GenerationOrigin_REPLAY || !q.At.Before(due.AsTime()) {
		return
	}
	a.report.Early++
	if !a.ClockFaults {
		a.report.wrong("%s: came %s early", q.name(), due.AsTime().Sub(q.At))
	}
}

func (a *auditor) checkSender(m *sealanev1.Message, at *sealanev1.Attempt, q Request) {
	switch s := q.Sender; {
	case s == nil:
	case hex.EncodeToString(s.RequestHash[:]) != at.RequestSha256:
		a.report.wrong("%s: is not the request that was admitted", q.name())
	case s.EventID != m.EventId:
		a.report.wrong("%s: was sent as event %s, and its message is of event %s", q.name(), s.EventID, m.EventId)
	case s.Node != at.Owner.GetNode():
		a.report.wrong("%s: was sent by %s, and its admission is of %s", q.name(), s.Node, at.Owner.GetNode())
	}
}

// checkOutcome compares what the ledger says of an attempt with what the receiver did with the generation's requests.
func (a *auditor) checkOutcome(id string, at *sealanev1.Attempt, seen []Request) {
	r, evidence := a.report, at.Outcome.GetEvidence()
	q, arrived := requestOf(seen, at.Number)
	if at.SideEffect == sealanev1.SideEffect_PUBLISHED {
		a.checkPublished(id, at, seen)
	}
	switch {
	case !arrived:
	case evidence.GetStatement() == beforeOwnership:
		r.wrong("%s: said never to have been sent, and the receiver saw it", q.name())
	case a.Gateway && at.SideEffect == sealanev1.SideEffect_UNKNOWN && evidence.GetStatus() >= 500:
	case !a.Broker && evidence.GetStatus() != 0 && int(evidence.GetStatus()) != q.Status:
		r.wrong("%s: the ledger has status %d, and the receiver answered %d", q.name(), evidence.GetStatus(), q.Status)
	case !q.Took:
	case at.SideEffect == sealanev1.SideEffect_RECEIVER_ERROR:
		r.Lies++
	case at.SideEffect == sealanev1.SideEffect_NOT_PUBLISHED:
		r.wrong("%s: NOT_PUBLISHED (%s), and the receiver accepted it", q.name(), evidence.GetStatement())
	}
}

func (a *auditor) checkPublished(id string, at *sealanev1.Attempt, seen []Request) {
	r, proof := a.report, proofOf(at)
	q, arrived := requestOf(seen, at.Number)
	other := slices.IndexFunc(seen, took)
	switch {
	case q.Took:
	case other >= 0 && slices.Contains(generationRules, proof.GetRule()):
		r.Credited++
		q = seen[other]
	case arrived:
		r.wrong("%s: PUBLISHED, and the receiver answered %d", q.name(), q.Status)
	default:
		r.wrong("%s attempt %d: PUBLISHED and never seen", id, at.Number)
	}
	if a.Broker && q.Took && !maps.Equal(proof.GetDetails(), q.Place) {
		r.wrong("%s: is stored at %v, and the ledger says %v", q.name(), q.Place, proof.GetDetails())
	}
}

// proofOf returns the first evidence that an attempt was published.
func proofOf(at *sealanev1.Attempt) *sealanev1.Evidence {
	for _, s := range at.Resolutions {
		if at.Outcome.GetSideEffect() != sealanev1.SideEffect_PUBLISHED && s.SideEffect == sealanev1.SideEffect_PUBLISHED {
			return s.Evidence
		}
	}
	return at.Outcome.GetEvidence()
}
