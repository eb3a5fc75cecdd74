package audit

import (
	"encoding/hex"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// checkSubmit compares a message with the submit that made it, and returns that submit if it was acknowledged.
func (a *auditor) checkSubmit(m *sealanev1.Message, payload [32]byte) *Submitted {
	r, key := a.report, m.IdempotencyKey
	if other := a.idOfKey[key]; other != "" {
		r.wrong("%s: one key and two messages, %s and %s", key, other, m.Id)
	}
	a.idOfKey[key] = m.Id
	s := a.submits[key]
	if s == nil {
		r.wrong("%s: nobody submitted its key %q", m.Id, key)
		return nil
	}
	switch {
	case s.Payload != payload || m.PayloadSha256 != hex.EncodeToString(payload[:]):
		r.wrong("%s: the payload is not what was submitted", m.Id)
	case s.Destination != "" && (s.Destination != m.Destination || s.OrderingKey != m.OrderingKey):
		r.wrong("%s: the destination or the ordering key is not what was submitted", m.Id)
	case !s.DeliverAt.IsZero() && !s.DeliverAt.Equal(m.DeliverAt.AsTime()):
		r.wrong("%s: deliver_at is not what was submitted", m.Id)
	}
	switch {
	case s.Verdict == WasNotAccepted:
		r.wrong("%s: %s was told that it was not accepted (%s)", m.Id, key, s.Why)
	case s.Verdict == MaybeAccepted:
		r.Found++
	case s.Position != "" && s.Position != m.AcceptedPosition:
		r.wrong("%s: acknowledged at %s, and the ledger says %s", m.Id, s.Position, m.AcceptedPosition)
	default:
		a.log.addSubmit(s, m, r)
		return s
	}
	return nil
}

// checkVerdicts requires that the ledger had every acknowledged submit and change.
func (a *auditor) checkVerdicts() {
	r := a.report
	for _, s := range a.Submitted {
		switch s.Verdict {
		case WasAccepted:
			r.Acknowledged++
			if id := a.idOfKey[s.Key]; id == "" && !a.mayLack(s.Ended) || id != "" && id != s.MessageID {
				r.lost("%s: acknowledged to %s at %s and not listed; the ledger has %q", s.MessageID, s.Key, s.Position, id)
			}
		case WasNotAccepted:
			r.Refused++
		case MaybeAccepted:
			r.Open++
		}
	}
	for id := range a.changes {
		r.lost("%s: a change was acknowledged, and the ledger has no such message", id)
	}
}

// checkChanges requires that what clients were told about cancels and reschedules is what the ledger says.
func (a *auditor) checkChanges(m *sealanev1.Message) {
	r := a.report
	for _, c := range a.changes[m.Id] {
		name := webhookID(m.Id, c.Generation)
		if int(c.Generation) > len(m.Generations) {
			r.lost("%s: a change was acknowledged, and the ledger has no such generation", name)
			continue
		}
		g := m.Generations[c.Generation-1]
		if c.RequestID != "" {
			if g.OriginId != c.RequestID {
				r.wrong("%s: was made by %q for its client, and the ledger says %q", name, c.RequestID, g.OriginId)
			}
			continue
		}
		if g.State != sealanev1.GenerationState_CANCELLED || has(g, sealanev1.SideEffect_PUBLISHED) {
			r.wrong("%s: was cancelled for its client, and the ledger has %v", name, g)
		}
		for _, i := range a.requests[name] {
			if late := a.Requests[i].At.Sub(c.At); late > 0 {
				r.wrong("%s: arrived %s after its cancel", name, late)
			}
		}
	}
	delete(a.changes, m.Id)
}
