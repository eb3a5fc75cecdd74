package preflight

import (
	"cmp"
	"context"
	"errors"
	"strconv"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/service/queryapi"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Run reports what an action would do to a message, by rehearsing it on a snapshot of the message's shard.
func Run(
	ctx context.Context, reader *read.Reader, m *sealanev1.PreflightRequest,
) (*sealanev1.PreflightResponse, error) {
	i, err := intentionOf(m)
	if err != nil {
		return nil, err
	}
	var out *sealanev1.PreflightResponse
	read, err := reader.ReadOne(ctx, "id", m.GetId(), func(r *group.Shard) (read.Freshness, error) {
		return reader.Single(r, m.GetConsistency(), m.GetPosition(), m.GetWait())
	}, func(v *read.View, id record.MessageID) error {
		p := &preflight{
			intention:   i,
			ctx:         ctx,
			v:           v,
			incarnation: v.Cluster().Incarnation,
			namespace:   auth.NamespaceOf(ctx),
			actor:       auth.ActorOf(ctx),
		}
		p.ID = id
		out, err = p.answer()
		return err
	})
	if err != nil {
		return nil, err
	}
	out = cmp.Or(out, &sealanev1.PreflightResponse{}) // nil if the replica did not reach the log position in time
	out.Read = read
	return out, nil
}

// DeliveredWithStableID reports whether a message was delivered, and a replay would reach the receiver under the same
// ID. It returns false if the message cannot be read.
func DeliveredWithStableID(ctx context.Context, reader *read.Reader, id string) (same bool) {
	fresh := func(r *group.Shard) (read.Freshness, error) {
		return reader.Single(r, sealanev1.Consistency_linearizable, "", nil)
	}
	_, err := reader.ReadOne(ctx, "id", id, fresh, func(v *read.View, id record.MessageID) error {
		found, err := query.GetMessage(v.State, id, false)
		if err != nil || found == nil || found.Message.Namespace != auth.NamespaceOf(ctx) {
			return err
		}
		summary := convert.SummaryOf(found)
		delivered := summary.State == sealanev1.GenerationState_DELIVERED || summary.EarlierDeliveryAt != nil
		g := *found.Generations[len(found.Generations)-1].Generation
		before, errBefore := queryapi.ReceiverKey(v, found.Message, &g)
		g.Number++
		after, err := queryapi.ReceiverKey(v, found.Message, &g)
		same = delivered && before.GetName() == "webhook-id" && before.GetValue() == after.GetValue()
		return errors.Join(errBefore, err)
	})
	return same && err == nil
}

// intention is the action that the operator is considering.
type intention struct {
	action     sealanev1.IntendedAction_Value
	ID         record.MessageID
	generation uint32 // 0: the current one
	attempt    uint32
	version    uint64 // destination version for a replay: 0 keeps the message's own; see newestVersion
}

const newestVersion = ^uint64(0)

func intentionOf(m *sealanev1.PreflightRequest) (intention, error) {
	i := intention{action: m.GetAction(), generation: m.GetGeneration(), attempt: m.GetAttempt()}
	var c request.Checker
	_, known := sealanev1.IntendedAction_Value_name[int32(i.action)]
	if !known || i.action == sealanev1.IntendedAction_INTENDED_ACTION_UNSPECIFIED {
		c.Fail("action",
			"is required: cancel, reschedule, replay, resolve_published, resolve_not_published, "+
				"resolve_retry, resolve_dead_letter or purge")
	}
	if i.attempt != 0 && i.verdict() == 0 {
		c.Fail("attempt", "is only for the resolve actions")
	}
	switch v := m.GetVersion(); {
	case v != "" && i.action != sealanev1.IntendedAction_replay:
		c.Fail("version", "is only for replay")
	case v == "latest":
		i.version = newestVersion
	case v != "" && v != "pinned":
		var err error
		i.version, err = strconv.ParseUint(v, 10, 32)
		if err != nil || i.version == 0 {
			c.Fail("version", "is %q, must be pinned, latest or a number from 1", request.Clipped(v))
		}
	}
	return i, c.Err()
}

// verdict is the decision that a resolve action stands for; 0 for the others.
func (i *intention) verdict() command.ResolveVerdict {
	switch i.action {
	case sealanev1.IntendedAction_resolve_published:
		return command.ResolvePublished
	case sealanev1.IntendedAction_resolve_not_published:
		return command.ResolveNotPublished
	case sealanev1.IntendedAction_resolve_retry:
		return command.ResolveRetry
	case sealanev1.IntendedAction_resolve_dead_letter:
		return command.ResolveDeadLetter
	}
	return 0
}

// preflight is one request: an intention and the state that it is checked against.
type preflight struct {
	intention
	ctx              context.Context
	v                *read.View
	incarnation      uint64
	namespace, actor string
	before           *query.MessageView
	subject          *query.GenerationView // the generation that the action would apply to
	after            *query.MessageView    // the message after the simulated action; nil if that fails or removes it
	refused          *record.Rejection
	needsAllow       bool
}

func (p *preflight) answer() (*sealanev1.PreflightResponse, error) {
	var err error
	if p.before, err = query.GetMessage(p.v.State, p.ID, false); err != nil {
		return nil, err
	}
	if p.before == nil || p.before.Message.Namespace != p.namespace {
		return nil, apierr.MessageNotFound(p.ID)
	}
	number := cmp.Or(p.generation, p.before.Message.Current)
	p.subject = queryapi.GenerationNumber(p.before, number)
	if p.subject == nil {
		return nil, apierr.FieldError("generation", apierr.MessageNotFound(p.ID))
	}
	if err := p.v.CreditHolds(p.subject.Generation); err != nil {
		return nil, err
	}
	if err := p.rehearse(); err != nil {
		return nil, err
	}
	g := p.subject.Generation
	out := &sealanev1.PreflightResponse{
		Allowed:             p.refused == nil,
		NeedsAllowDuplicate: p.needsAllow,
		Generation:          g.Number,
		State:               sealanev1.GenerationState_Value(g.State),
	}
	if g.HasDeadline() {
		out.Deadline = convert.Timestamp(g.Deadline)
	}
	if p.refused != nil {
		out.RefusalReason = string(p.refused.Reason)
		out.RefusalExplanation = apierr.StatusOf(p.refused).Message()
	}
	out.Answers, err = p.answers()
	return out, err
}

// rehearse runs the action through the shard's apply code. If the action is refused for lack of allow_duplicate,
// rehearse notes that and tries again with the flag set.
func (p *preflight) rehearse() error {
	refused, after, err := p.try(false)
	if err == nil && refused != nil && refused.Is(record.ErrAllowDuplicate) {
		p.needsAllow = true
		refused, after, err = p.try(true)
	}
	if err != nil || refused != nil {
		p.refused = refused
		return err
	}
	p.after, err = query.GetMessage(after, p.ID, false)
	return err
}

// try applies the action's command to a temporary copy of the state. It returns the rejection, if any, and the
// resulting state.
func (p *preflight) try(allowDuplicate bool) (*record.Rejection, record.Reader, error) {
	cmd, err := p.command(allowDuplicate)
	if err != nil {
		return nil, nil, err
	}
	entry := &command.Entry{Index: p.v.Applied + 1, Stamp: p.v.Now, Commands: []command.Command{cmd}}
	results, after, err := shard.Rehearse(p.v.State, p.v.Shard.Number, p.incarnation, entry)
	if err != nil {
		return nil, nil, err
	}
	r := results[0]
	switch {
	case r.Rejected != nil:
		return r.Rejected, after, nil
	case r.Operation == nil:
		return nil, after, nil
	case len(r.Operation.Refusals) > 0:
		return r.Operation.Refusals[0].Rejection(), after, nil
	case r.Operation.Waiting != "":
		return &record.Rejection{Reason: r.Operation.Waiting}, after, nil
	}
	return nil, after, nil
}

// command returns the shard command that the action would propose.
func (p *preflight) command(allowDuplicate bool) (command.Command, error) {
	switch p.action {
	case sealanev1.IntendedAction_cancel:
		return &command.Cancel{ID: p.ID, Generation: p.generation}, nil
	case sealanev1.IntendedAction_reschedule:
		return &command.Reschedule{ID: p.ID, Generation: p.generation, DeliverAt: p.v.Now}, nil
	}
	c := &command.ControlStep{
		OperationID: "/preflight",
		Actor:       p.actor,
		Reason:      "preflight",
		Namespace:   p.namespace,
		Step:        1,
		Action:      record.ActionResolve,
		Verdict:     p.verdict(),
		Selection:   command.Selection{Messages: []record.MessageID{p.ID}, Generation: p.generation, Attempt: p.attempt},
	}
	switch p.action {
	case sealanev1.IntendedAction_purge:
		c.Action = record.ActionPurge
	case sealanev1.IntendedAction_replay:
		c.Action = record.ActionReplay
		c.AllowDuplicate = allowDuplicate
		c.Version = p.version
		if p.version == newestVersion {
			m := p.before.Message
			d, known, err := record.NewestDestination(p.v.State, m.Namespace, m.Destination)
			if err != nil || !known {
				return nil, errors.Join(err, record.ErrDestinationUnknown)
			}
			c.Version = d.Version
		}
	}
	return c, nil
}
