package queryapi

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/phrase/failure"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// uncertainOf builds one row of ListUncertainAttempts: what is known about an UNKNOWN attempt, and what an operator may
// do about it.
func uncertainOf(
	v *read.View, mv *query.MessageView, g *query.GenerationView, a *record.Attempt,
) (*sealanev1.UncertainAttempt, error) {
	m, gen := mv.Message, g.Generation
	out := &sealanev1.UncertainAttempt{
		MessageId:          m.ID.String(),
		Generation:         gen.Number,
		Attempt:            a.Number,
		AttemptsUnknown:    gen.OpenUnknown,
		Namespace:          m.Namespace,
		Destination:        m.Destination,
		DestinationVersion: uint32(gen.DestinationVersion),
		Slot:               m.Slot,
		Shard:              uint32(v.Shard.Number),
		Since:              convert.Timestamp(a.OutcomeAt),
		Age:                durationpb.New(max(v.Now.Sub(a.OutcomeAt), 0)),
		Cause:              a.Cause(),
		Ledger:             convert.AttemptOf(a, v.Shard.Number),
		GenerationState:    sealanev1.GenerationState_Value(gen.State),
		Known:              describeEvidence(gen, a),
		IdempotencyKey:     record.ShownKey(m),
	}
	if gen.Work != record.WorkNone && !gen.State.Terminal() {
		out.NextAttemptAt = convert.Timestamp(gen.NextAt)
	}
	if gen.OrderHead {
		out.HoldsOrderingKey = m.OrderingKey
	}
	var err error
	if out.ReceiverKey, err = ReceiverKey(v, m, gen); err != nil {
		return nil, err
	}
	moved, err := targetMoved(v, m, gen)
	if err != nil {
		return nil, err
	}
	if moved {
		out.Known = append(out.Known,
			"The destination has another target now. A resolve sends the message to the old one; "+
				"a recover with allow_duplicate sends it to the new one.")
	}
	out.Actions, err = actionsFor(v, gen, a, out.ReceiverKey)
	return out, err
}

// targetMoved reports whether a pending generation is pinned to a destination version whose target differs from the
// newest version's.
func targetMoved(v *read.View, m *record.Message, g *record.Generation) (bool, error) {
	newest, ok, err := record.NewestDestination(v.State, m.Namespace, m.Destination)
	if err != nil || !ok || newest.Deleted || newest.Version == g.DestinationVersion || g.State.Terminal() ||
		stream.IsKey(m.Destination) {
		return false, err
	}
	pinned, ok, err := record.GetDestination(v.State, m.Namespace, m.Destination, g.DestinationVersion)
	return ok && pinned.TargetKey != newest.TargetKey, err
}

// describeEvidence returns sentences for an operator that say what is known about an UNKNOWN attempt and whether the
// message will be sent again.
func describeEvidence(g *record.Generation, a *record.Attempt) []string {
	e := &a.Outcome.Evidence
	var out []string
	if e.BytesWritten > 0 {
		out = append(out, fmt.Sprintf("%d bytes of the request were handed to the network.", e.BytesWritten))
	}
	switch {
	case e.Status != 0:
		out = append(out,
			fmt.Sprintf("The answer had status %d, which does not say whether the message was accepted.", e.Status))
	case e.Rule == "RECOVERY":
		out = append(out,
			"The process that sent it ended before it recorded an outcome; the request may or may not have left it.")
	case e.Rule == shard.RuleRestored:
		out = append(out, "The cluster was restored from a backup; the one that sent it may know the answer.")
	case e.Rule == query.RuleLeaseEnded:
		out = append(out,
			"The lease ended without an ack or a nack ("+e.Detail+"); the handler may or may not have run.")
	default:
		out = append(out, "No complete answer was received.")
	}
	if e.RemoteAddr != "" {
		out = append(out, "The receiver was "+e.RemoteAddr+".")
	}
	if e.Detail != "" && e.Rule != query.RuleLeaseEnded {
		out = append(out, "The sender noted: "+e.Detail)
	}
	if g.OpenUnknown > 1 {
		out = append(out, fmt.Sprintf("%d of its attempts are unknown.", g.OpenUnknown))
	}
	if g.OpenInFlight > 0 {
		out = append(out, "Another attempt is in flight.")
	}
	if again := g.Work != record.WorkNone && !g.State.Terminal(); again && a.Lease != nil {
		out = append(out, "It goes to the next consumer that reads.")
	} else if again && g.NextReason == record.NextAwaitsRecover {
		out = append(out, "A recover sends it again when its turn comes.")
	} else if again {
		out = append(out,
			"It is sent again at "+time.Unix(0, int64(g.NextAt)).UTC().Format(time.RFC3339)+".")
	} else if a.Decision != "" {
		out = append(out, "Nothing is sent again by itself: "+cmp.Or(failure.Reason(a.Decision), a.Decision)+".")
	}
	return out
}

// actionsFor returns, for each verdict of a resolve operation, whether the shard would accept the verdict now and what
// its effect would be.
func actionsFor(
	v *read.View, g *record.Generation, a *record.Attempt, key *sealanev1.ReceiverKey,
) ([]*sealanev1.SafeAction, error) {
	if v.Judge == nil {
		var err error
		if v.Judge, err = shard.NewJudge(v.State, v.Shard.Number, v.Cluster().Incarnation, v.Now); err != nil {
			return nil, err
		}
	}
	deadline, err := query.Deadline(v.State, g, v.Now)
	if err != nil {
		return nil, err
	}
	actions := []*sealanev1.SafeAction{
		{
			Verdict: sealanev1.ResolveVerdict_PUBLISHED, Override: true,
			Explanation: "Right if the receiver's own records show the message. The message counts as delivered.",
		},
		{
			Verdict:           sealanev1.ResolveVerdict_NOT_PUBLISHED,
			Override:          true,
			DuplicatePossible: true,
			Explanation:       notPublishedText(deadline, v.Now),
		},
		{
			Verdict: sealanev1.ResolveVerdict_RETRY, DuplicatePossible: true,
			Explanation: "Sends once more. If the receiver has the message already, it gets it twice, " +
				"unless it treats a repeated " + key.GetName() + " as one.",
		},
		{
			Verdict: sealanev1.ResolveVerdict_DEAD_LETTER,
			Explanation: "The message becomes a dead letter that is marked as a possible duplicate. " +
				"The attempt stays unknown in its history.",
		},
	}
	for _, act := range actions {
		refused, err := v.Judge.Resolve(g, a, command.ResolveVerdict(act.Verdict))
		if err != nil {
			return nil, err
		}
		act.Allowed = refused == nil
		if !act.Allowed {
			act.Explanation = "Refused now: " + apierr.StatusOf(refused).Message() + "."
		}
	}
	return actions, nil
}

func notPublishedText(deadline, clock policy.Time) string {
	s := "Right if the receiver's own records show that it never arrived. " +
		"It is then sent again as the retry policy says; if that is wrong, the receiver gets it twice."
	if deadline <= clock {
		s = "Right if the receiver's own records show that it never arrived. " +
			"Its time for attempts is over, so it expires."
	}
	return s
}

// ReceiverKey returns the identifier under which the receiver sees a generation, such as its webhook-id. It returns nil
// if the shard does not have the generation's destination version.
func ReceiverKey(v *read.View, m *record.Message, g *record.Generation) (*sealanev1.ReceiverKey, error) {
	r := delivery.Request{MessageID: m.ID.String(), Generation: g.Number, EventID: m.EventID()}
	target, err := targetAt(v, m, g.DestinationVersion)
	if err != nil || target.Definition == nil {
		return nil, err
	}
	r.StableID = target.stableID
	return target.ReceiverKey(&r), nil
}

func messageOf(v *read.View, mv *query.MessageView, withPayload bool) (out *sealanev1.Message, err error) {
	if current := GenerationNumber(mv, mv.Message.Current); current != nil {
		if err := v.CreditHolds(current.Generation); err != nil {
			return nil, err
		}
	}
	out = convert.MessageOf(mv, v.Shard.Number, withPayload)
	if out.WithdrawnAt, err = withdrawnAt(v, mv.Message); err != nil {
		return nil, err
	}
	if g := GenerationNumber(mv, mv.Message.Current); g != nil && !stream.IsStream(mv.Message.Destination) {
		out.ReceiverKey, err = ReceiverKey(v, mv.Message, g.Generation)
	}
	return out, err
}

// withdrawnAt returns when the withdrawal of a message's event began, or nil if none holds.
func withdrawnAt(v *read.View, m *record.Message) (*timestamppb.Timestamp, error) {
	all, err := record.GetWithdrawals(v.State, m.Namespace)
	if w := all.Of(m.Publication()); w != nil {
		return convert.Timestamp(w.Began), nil
	}
	return nil, err
}
