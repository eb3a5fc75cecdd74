package preflight

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/mapping/adapter/kinds"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/hide"
	"github.com/sealane/sealane/internal/service/queryapi"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// maxAnswerPositions bounds the log positions that one preflight answer cites. The newest are kept.
const maxAnswerPositions = 20

const (
	yes = sealanev1.PreflightVerdict_YES
	no  = sealanev1.PreflightVerdict_NO
)

// answers returns the answers to all preflight questions, in the order of the questions' enum values.
func (p *preflight) answers() ([]*sealanev1.PreflightAnswer, error) {
	within, err := p.withinPolicy()
	if err != nil {
		return nil, err
	}
	ready, err := p.laneReady()
	if err != nil {
		return nil, err
	}
	generation, err := p.newGeneration()
	if err != nil {
		return nil, err
	}
	return []*sealanev1.PreflightAnswer{
		p.outcomesDefinite(), within, ready, generation, p.duplicate(), p.audited(),
	}, nil
}

func (p *preflight) newAnswer(
	q sealanev1.PreflightQuestion_Value, v sealanev1.PreflightVerdict_Value, indexes []uint64,
	format string, args ...any,
) *sealanev1.PreflightAnswer {
	a := &sealanev1.PreflightAnswer{Question: q, Verdict: v, Explanation: fmt.Sprintf(format, args...)}
	slices.Sort(indexes)
	indexes = slices.Compact(indexes)
	for _, i := range indexes[max(len(indexes)-maxAnswerPositions, 0):] {
		a.Positions = append(a.Positions, convert.PositionText(p.v.Shard.Number, i))
	}
	return a
}

// outcomesDefinite answers whether all earlier attempts have a definite outcome. It examines every stored attempt of
// every generation.
func (p *preflight) outcomesDefinite() *sealanev1.PreflightAnswer {
	const q = sealanev1.PreflightQuestion_PRIOR_OUTCOME_DEFINITE
	var settled, open []uint64
	unknown, inFlight := p.before.Message.TrimmedUnknown, 0
	for _, g := range p.before.Generations {
		for _, a := range g.Attempts {
			switch {
			case !a.Settled:
				inFlight++
				open = append(open, a.AdmittedIndex)
			case a.SideEffect == policy.Unknown:
				unknown++
				open = append(open, a.OutcomeIndex)
			default:
				settled = append(settled, a.OutcomeIndex)
			}
		}
	}
	switch {
	case p.sentElsewhere():
		return p.newAnswer(q, no, open,
			"The cluster that this one was restored from may have sent it after the backup.")
	case unknown > 0 || inFlight > 0:
		return p.newAnswer(q, no, open,
			"Unknown attempts: %d, in flight: %d. The receiver may have the message.", unknown, inFlight)
	case convert.HadReceiverError(p.before):
		return p.newAnswer(q, no, settled,
			"The receiver answered with an error, and may have acted on the message before that.")
	case len(settled) == 0:
		return p.newAnswer(q, yes, nil, "Nothing was ever sent.")
	}
	return p.newAnswer(q, yes, settled, "All %d attempts ended with evidence.", len(settled))
}

// sentElsewhere reports whether the message may have reached the receiver through an attempt that this cluster has no
// record of, because the original cluster made it after the backup that was restored here.
func (p *preflight) sentElsewhere() bool {
	return slices.ContainsFunc(p.before.Generations, func(g query.GenerationView) bool {
		return g.Generation.Reached && !slices.ContainsFunc(g.Attempts, func(a *record.Attempt) bool {
			return a.SideEffect == policy.Published
		})
	})
}

func (p *preflight) withinPolicy() (*sealanev1.PreflightAnswer, error) {
	const q = sealanev1.PreflightQuestion_WITHIN_POLICY
	g, m := p.subject.Generation, p.before.Message
	d, known, err := record.GetDestination(p.v.State, m.Namespace, m.Destination, g.DestinationVersion)
	if err != nil {
		return nil, err
	}
	until := timeText(g.Deadline)
	made := []uint64{g.CreatedIndex}
	switch used := g.BudgetUsed(); {
	case g.State.Terminal() && p.action == sealanev1.IntendedAction_replay:
		return p.replayWithinTimes(), nil
	case g.State.Terminal():
		return p.newAnswer(q, no, []uint64{g.TerminalIndex}, "Delivery %d has ended: %s.", g.Number, g.State), nil
	case !g.HasDeadline() && g.Ordered && !g.OrderHead && !stream.IsSubscription(m.Destination):
		return p.newAnswer(q, yes, made, "Its lifetime starts when it becomes the head of its ordering key."), nil
	case g.Deadline <= p.v.Now:
		return p.newAnswer(q, no, made, "Its time for attempts ended at %s.", until), nil
	case known && used >= d.Retry.MaxAttempts:
		return p.newAnswer(q, no, made, "All %d attempts that version %d permits are used.",
			d.Retry.MaxAttempts, d.Version), nil
	case !g.HasDeadline():
		return p.newAnswer(q, yes, made,
			"No lifetime is running for it, and it has used %d of %d attempts.", used, d.Retry.MaxAttempts), nil
	default:
		return p.newAnswer(q, yes, made,
			"%d of %d attempts are used, and attempts may begin until %s.", used, d.Retry.MaxAttempts, until), nil
	}
}

// replayWithinTimes is withinPolicy for the replay of a generation that has ended. A replay restarts the retry policy,
// so only the sender's expire_at can make the answer negative.
func (p *preflight) replayWithinTimes() *sealanev1.PreflightAnswer {
	const q = sealanev1.PreflightQuestion_WITHIN_POLICY
	g := p.subject.Generation
	ended := []uint64{g.TerminalIndex}
	if p.refused != nil && p.refused.Is(record.ErrExpireAtPassed) {
		return p.newAnswer(q, no, ended, "It is past its expire_at; a replay needs ignore_expire_at.")
	}
	expireAt := g.ExpireAt
	if repeated := queryapi.GenerationNumber(p.before, g.Repeats); repeated != nil && g.State == record.StateCancelled {
		expireAt = cmp.Or(expireAt, repeated.Generation.ExpireAt)
	}
	if expireAt != 0 && expireAt <= p.v.Now {
		return p.newAnswer(q, no, ended,
			"Its expire_at passed at %s; a replay would be later than its sender allowed.", timeText(expireAt))
	}
	kept := ""
	if p.after != nil {
		next := p.after.Generations[len(p.after.Generations)-1].Generation
		if next.DeliverAt > next.CreatedAt {
			kept += fmt.Sprintf(" It waits for its deliver_at, %s.", timeText(next.DeliverAt))
		}
		if next.ExpireAt != 0 {
			kept += fmt.Sprintf(" It keeps its expire_at, %s.", timeText(next.ExpireAt))
		}
	}
	return p.newAnswer(q, sealanev1.PreflightVerdict_NOT_APPLICABLE, ended,
		"It has ended; a replay gets a fresh budget and a fresh lifetime.%s", kept)
}

func timeText(at policy.Time) string { return time.Unix(0, int64(at)).UTC().Format(time.RFC3339) }

// laneReady answers whether the message's lane can send now. It combines the lane's replicated gate (open, paused or
// closed) and circuit with the leader's in-memory knowledge of the target.
func (p *preflight) laneReady() (*sealanev1.PreflightAnswer, error) {
	const q = sealanev1.PreflightQuestion_LANE_READY
	g := p.subject.Generation
	rec, ok, err := record.GetLane(p.v.State, g.Lane)
	if err == nil && !ok {
		err = fmt.Errorf("%w: lane %d of %s", record.ErrCorrupt, g.Lane, p.ID)
	}
	if err != nil {
		return nil, err
	}
	l, err := queryapi.LaneOf(p.ctx, p.v, &rec)
	if err != nil {
		return nil, err
	}
	// A lane drops the record of a target that nothing uses. Such a target would start again with a closed circuit, so
	// that is the default.
	t := &sealanev1.LaneTarget{
		Readiness: sealanev1.Readiness_RECOVERING,
		Circuit:   convert.CircuitOf(&record.TargetRecord{}),
	}
	if i := slices.IndexFunc(rec.Targets, func(r record.TargetRecord) bool { return r.ID == g.Target }); i >= 0 {
		t = l.GetTargets()[i]
	}
	switch {
	case l.GetGate() != sealanev1.Gate_OPEN:
		reason := cmp.Or(l.GetGateReason(), "no reason was given")
		if l.GetGateActor() == "" {
			return p.newAnswer(q, no, nil, "The destination is %s: %s.", l.GetGate(), reason), nil
		}
		by := hide.Signed(access.From(p.ctx), l.GetGateActor(), reason)
		return p.newAnswer(q, no, nil, "The destination is %s by %s.", l.GetGate(), by), nil
	case l.GetHold() == sealanev1.SendHold_SWITCHED_OFF, l.GetHold() == sealanev1.SendHold_PAUSED:
		return p.newAnswer(q, no, nil, "Nothing is sent: %s.", l.GetHoldExplanation()), nil
	case stream.IsSubscription(p.before.Message.Destination):
		return p.newAnswer(q, yes, nil, "The group's consumers can read it."), nil
	case t.GetBlocked() != nil:
		return p.newAnswer(q, no, nil, "The target is not as the destination says: %s %s.", t.GetBlocked().GetClass(),
			t.GetBlocked().GetDetail()), nil
	case t.GetCircuit().GetPhase() != sealanev1.CircuitPhase_CLOSED:
		return p.newAnswer(q, no, nil, "The target's circuit is %s after %s.", t.GetCircuit().GetPhase(),
			cmp.Or(t.GetCircuit().GetLastErrorClass(), "failures")), nil
	case t.GetReadiness() == sealanev1.Readiness_READY:
		return p.newAnswer(q, yes, nil, "The receiver was reached and verified."), nil
	case t.GetReadiness() == sealanev1.Readiness_RECOVERING:
		return p.newAnswer(q, sealanev1.PreflightVerdict_NOT_KNOWN, nil,
			"Nothing stops it, but there has been no recent connection to the receiver."), nil
	}
	return p.newAnswer(q, sealanev1.PreflightVerdict_NOT_KNOWN, nil,
		"Nothing stops it, but the sending node could not be asked about the receiver."), nil
}

// sends reports whether the action can cause another request to the receiver.
func (p *preflight) sends() bool {
	switch p.action {
	case sealanev1.IntendedAction_reschedule, sealanev1.IntendedAction_replay,
		sealanev1.IntendedAction_resolve_not_published, sealanev1.IntendedAction_resolve_retry:
		return true
	}
	return false
}

func (p *preflight) newGeneration() (*sealanev1.PreflightAnswer, error) {
	const q = sealanev1.PreflightQuestion_MAKES_NEW_GENERATION
	makes := p.action == sealanev1.IntendedAction_reschedule || p.action == sealanev1.IntendedAction_replay
	next := p.before.Message.Current + 1
	switch {
	case makes && p.after == nil:
		return p.newAnswer(q, yes, nil, "It would start delivery %d.", next), nil
	case makes:
		g := p.after.Generations[len(p.after.Generations)-1].Generation
		before, errBefore := queryapi.ReceiverKey(p.v, p.before.Message,
			p.before.Generations[len(p.before.Generations)-1].Generation)
		key, err := queryapi.ReceiverKey(p.v, p.before.Message, g)
		effect := "is new with it: a receiver does not take it for a repetition"
		if key.GetValue() == before.GetValue() {
			effect = "stays the same: a receiver that has seen it may drop it"
		}
		moved, errMoved := p.otherReceiver(g)
		return p.newAnswer(q, yes, nil,
			"It starts delivery %d under version %d of the destination.%s The %s %s.",
			next, g.DestinationVersion, moved, key.GetName(), effect), errors.Join(errBefore, err, errMoved)
	}
	return p.newAnswer(q, no, nil, "No new delivery starts."), nil
}

// otherReceiver returns a sentence if the next generation goes to another target than the one that it follows.
func (p *preflight) otherReceiver(next *record.Generation) (string, error) {
	m := p.before.Message
	was, _, err := record.GetDestination(p.v.State, m.Namespace, m.Destination, p.subject.Generation.DestinationVersion)
	if err != nil {
		return "", err
	}
	now, _, err := record.GetDestination(p.v.State, m.Namespace, m.Destination, next.DestinationVersion)
	if err != nil || now.TargetKey == was.TargetKey {
		return "", err
	}
	return fmt.Sprintf(" It goes to another receiver than before, at %s.", kinds.DescribeForLog(now.TargetKey)), nil
}

// duplicate says whether the receiver can end up with the message twice because of the action.
func (p *preflight) duplicate() *sealanev1.PreflightAnswer {
	const q = sealanev1.PreflightQuestion_DUPLICATE_POSSIBLE
	var may []uint64
	for _, g := range p.before.Generations {
		for _, a := range g.Attempts {
			if !a.Settled || a.SideEffect != policy.NotPublished || a.GotReceiverError() {
				may = append(may, a.AdmittedIndex)
			}
		}
	}
	switch gone := p.before.Message.TrimmedUnknown; {
	case !p.sends():
		return p.newAnswer(q, no, nil, "Nothing is sent because of it.")
	case len(may) == 0 && gone == 0 && !p.needsAllow && !p.sentElsewhere() && !convert.HadReceiverError(p.before):
		return p.newAnswer(q, no, nil, "No earlier attempt can have reached the receiver.")
	case p.action == sealanev1.IntendedAction_resolve_not_published:
		return p.newAnswer(q, yes, may,
			"If the receiver has the message after all, it gets it twice: nothing verifies your word.")
	}
	return p.newAnswer(q, yes, may, "An earlier attempt may have reached the receiver, and the message is sent again.")
}

func (p *preflight) audited() *sealanev1.PreflightAnswer {
	const q = sealanev1.PreflightQuestion_REGISTERED_AND_AUDITED
	if p.action == sealanev1.IntendedAction_cancel || p.action == sealanev1.IntendedAction_reschedule {
		return p.newAnswer(q, no, nil,
			"It is a client's call, not a control operation: the message's history keeps it with its position.")
	}
	return p.newAnswer(q, yes, nil,
		"It is a control operation: registered under your operation id, as %s, with your reason.", p.actor)
}
