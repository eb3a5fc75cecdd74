package audit

import (
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// A ledger always has a generation's first and newest attempts. Between them it only counts the throttled ones.
const FirstKept, NewestKept = 8, 24

// Message returns the ways in which a message contradicts itself. It may be called while the cluster is busy.
func Message(m *sealanev1.Message) (problems []string) {
	var r Report
	r.checkMessage(m)
	return r.Problems()
}

func (r *Report) checkMessage(m *sealanev1.Message) {
	for i, g := range m.Generations {
		name := webhookID(m.Id, g.Number)
		if later := len(m.Generations) - 1 - i; int(m.Generation)-later != int(g.Number) {
			r.wrong("%s: stands at place %d of %d, and the newest is %d", name, i+1, len(m.Generations), m.Generation)
		}
		r.checkNumbers(name, g)
		r.checkState(name, g)
		for j, at := range g.Attempts {
			r.checkEvidence(name, at)
			r.checkPermitted(name, g.Attempts[:j], at)
			if g.ExpireAt != nil && at.AdmittedAt.AsTime().After(g.ExpireAt.AsTime()) {
				r.wrong("%s attempt %d: admitted after its expire_at", name, at.Number)
			}
		}
	}
}

// checkAtRest requires that nothing is in flight, and that retention has removed nothing.
func (r *Report) checkAtRest(m *sealanev1.Message) {
	if m.State == sealanev1.GenerationState_STATE_UNSPECIFIED {
		r.lost("%s: in no state", m.Id)
	}
	if int(m.Generation) != len(m.Generations) {
		r.lost("%s: is at generation %d and has %d", m.Id, m.Generation, len(m.Generations))
	}
	for _, g := range m.Generations {
		open := slices.ContainsFunc(g.Attempts, func(at *sealanev1.Attempt) bool {
			return at.Outcome == nil || at.SideEffect == sealanev1.SideEffect_SIDE_EFFECT_UNSPECIFIED
		})
		if open || g.State == sealanev1.GenerationState_IN_FLIGHT {
			r.wrong("%s-%d: is %s, and without an outcome although all is at rest", m.Id, g.Number, g.State)
		}
	}
}

func (r *Report) checkNumbers(name string, g *sealanev1.Generation) {
	var last uint32
	for _, at := range g.Attempts {
		if at.Number <= last {
			r.wrong("%s: attempt %d stands behind %d", name, at.Number, last)
		}
		last = at.Number
	}
	if last != g.AttemptsAdmitted {
		r.wrong("%s: counts %d attempts and ends with %d", name, g.AttemptsAdmitted, last)
	}
	for _, n := range omitted(g) {
		if n <= FirstKept || n+NewestKept > g.AttemptsAdmitted {
			r.wrong("%s: attempt %d of %d is missing", name, n, g.AttemptsAdmitted)
		}
	}
}

// omitted returns the numbers of the attempts that a generation counts and does not show.
func omitted(g *sealanev1.Generation) (numbers []uint32) {
	var last uint32
	for _, at := range g.Attempts {
		for n := last + 1; n < at.Number; n++ {
			numbers = append(numbers, n)
		}
		last = at.Number
	}
	return numbers
}

func attemptOf(attempts []*sealanev1.Attempt, number uint32) *sealanev1.Attempt {
	i := slices.IndexFunc(attempts, func(at *sealanev1.Attempt) bool { return at.Number == number })
	if i < 0 {
		return nil
	}
	return attempts[i]
}

func has(g *sealanev1.Generation, side sealanev1.SideEffect_Value) bool {
	return slices.ContainsFunc(g.Attempts, func(at *sealanev1.Attempt) bool { return at.SideEffect == side })
}

func hasEnded(g *sealanev1.Generation) bool { return g.State >= sealanev1.GenerationState_DELIVERED }

func (r *Report) checkState(name string, g *sealanev1.Generation) {
	published, unknown := has(g, sealanev1.SideEffect_PUBLISHED), has(g, sealanev1.SideEffect_UNKNOWN)
	switch {
	case g.State == sealanev1.GenerationState_STATE_UNSPECIFIED:
		r.lost("%s: in no state", name)
	case g.State == sealanev1.GenerationState_DELIVERED && !published:
		r.wrong("%s: is DELIVERED without an attempt that was published", name)
	case hasEnded(g), g.State == sealanev1.GenerationState_IN_FLIGHT:
	case published:
		r.wrong("%s: is %s with an attempt that was published", name, g.State)
	case unknown != (g.State == sealanev1.GenerationState_UNCERTAIN):
		r.wrong("%s: is %s, and whether an attempt is unknown: %t", name, g.State, unknown)
	}
}

func (r *Report) checkEvidence(name string, at *sealanev1.Attempt) {
	switch o := at.Outcome; {
	case o == nil:
	case o.SideEffect != sealanev1.SideEffect_UNKNOWN && o.Evidence.GetRule() == "":
		r.unexplained("%s attempt %d: is %s without evidence", name, at.Number, o.SideEffect)
	case o.SideEffect != at.SideEffect && len(at.Resolutions) == 0:
		r.unexplained("%s attempt %d: was %s and is %s, without evidence", name, at.Number, o.SideEffect, at.SideEffect)
	}
}

// checkPermitted requires that an attempt follows only attempts that were refused, or unknown ones that the
// policy or an operator allowed to be repeated. What counts is what the ledger knew at the admission.
func (r *Report) checkPermitted(name string, earlier []*sealanev1.Attempt, at *sealanev1.Attempt) {
	repeat := at.Work == sealanev1.Work_UNCERTAIN_RETRY || at.Work == sealanev1.Work_OPERATOR_RETRY
	refutedInTime := func(s *sealanev1.Resolution) bool {
		refused := s.SideEffect == sealanev1.SideEffect_NOT_PUBLISHED || s.SideEffect == sealanev1.SideEffect_RECEIVER_ERROR
		return refused && index(s.Position) <= index(at.AdmittedPosition)
	}
	for _, e := range earlier {
		switch side := e.Outcome.GetSideEffect(); {
		case e.Outcome == nil:
			r.unexplained("%s: attempt %d was admitted while %d had no outcome", name, at.Number, e.Number)
		case side == sealanev1.SideEffect_PUBLISHED:
			r.unexplained("%s: attempt %d follows %d, which was published", name, at.Number, e.Number)
		case side == sealanev1.SideEffect_UNKNOWN && !repeat && !slices.ContainsFunc(e.Resolutions, refutedInTime):
			r.unexplained("%s: attempt %d follows unknown attempt %d as %s", name, at.Number, e.Number, at.Work)
		}
	}
}
