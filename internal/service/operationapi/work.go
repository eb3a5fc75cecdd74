package operationapi

import (
	"context"
	"fmt"
	"strconv"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// workReader converts the parameters of an operation to a controlops.Work, and collects the validation errors.
type workReader struct {
	request.Checker
	groups   *group.Set
	w        *controlops.Work
	selector request.Selector // the filter of dead letters, if the operation has one
}

// workOf reads the parameters of an operation on lanes or messages.
func (s *Service) workOf(ctx context.Context, m *sealanev1.CreateOperationRequest) (*controlops.Work, error) {
	r := &workReader{groups: s.groups, w: &controlops.Work{Namespace: auth.NamespaceOf(ctx)}}
	if err := r.readSelector(m); err != nil {
		return nil, err
	}
	switch p := m.GetParameters().(type) {
	case *sealanev1.CreateOperationRequest_Replay:
		r.replay(p.Replay)
	case *sealanev1.CreateOperationRequest_Resolve:
		r.resolve(p.Resolve)
	case *sealanev1.CreateOperationRequest_Purge:
		r.selection(controlops.Purge, p.Purge.GetMessageIds())
		r.w.Rate = p.Purge.GetRatePerSecond()
		r.w.DryRun = p.Purge.GetDryRun()
	case *sealanev1.CreateOperationRequest_AbandonExport:
		r.selection(controlops.AbandonExport, p.AbandonExport.GetMessageIds())
		r.w.DryRun = p.AbandonExport.GetDryRun()
	case *sealanev1.CreateOperationRequest_PauseLane:
		r.lanes(controlops.PauseLane, p.PauseLane.GetDestination(), p.PauseLane.Slot)
	case *sealanev1.CreateOperationRequest_ResumeLane:
		r.lanes(controlops.ResumeLane, p.ResumeLane.GetDestination(), p.ResumeLane.Slot)
		r.w.SkipMissed = p.ResumeLane.GetSkipMissed()
	case *sealanev1.CreateOperationRequest_CloseLane:
		r.closeLane(p.CloseLane)
	case *sealanev1.CreateOperationRequest_ResetCircuit:
		r.lanes(controlops.ResetCircuit, p.ResetCircuit.GetDestination(), p.ResetCircuit.Slot)
	case *sealanev1.CreateOperationRequest_RepinMessages:
		r.repin(p.RepinMessages)
	case *sealanev1.CreateOperationRequest_CancelMessages:
		return r.w, s.cancelWork(ctx, m, r)
	case *sealanev1.CreateOperationRequest_Seek, *sealanev1.CreateOperationRequest_DeleteSubscription,
		*sealanev1.CreateOperationRequest_DeleteStream:
		return r.w, s.streamWork(ctx, m, r)
	case *sealanev1.CreateOperationRequest_Erase:
		return r.w, s.eraseWork(ctx, m, r)
	case *sealanev1.CreateOperationRequest_Recover:
		return r.w, s.recoverWork(ctx, m, r)
	default:
		return nil, fmt.Errorf("%w: this release has no %s operations", apierr.ErrUnimplemented,
			request.KindOf(m))
	}
	if len(r.Violations) == 0 {
		if err := s.findGroups(ctx, r.selector.Filter, r.w); err != nil {
			return nil, err
		}
		if err := s.findMissed(ctx, r.w); err != nil {
			return nil, err
		}
		if v := r.w.Check(); v != nil {
			r.Fail(r.field(v.Field), "%s", v.Text)
		}
	}
	return r.w, r.Err()
}

func (r *workReader) field(name string) string { return r.w.Kind.String() + "." + name }

func (r *workReader) lanes(kind controlops.Kind, destination string, slot *uint32) {
	r.w.Kind = kind
	r.w.Destination = destination
	r.w.AllSlots = slot == nil
	if slot != nil {
		r.w.Slot = *slot
	}
	r.Lanes(r.field("destination"), destination)
}

func (r *workReader) closeLane(p *sealanev1.CloseLane) {
	r.lanes(controlops.CloseLane, p.GetDestination(), p.Slot)
	if p.GetDeleteDestination() {
		r.w.Verdict = command.ResolveDeadLetter
		if p.Slot != nil {
			r.Fail(r.field("slot"), "must be absent with delete_destination")
		}
	}
}

func (r *workReader) replay(p *sealanev1.Replay) {
	r.selection(controlops.Replay, p.GetMessageIds())
	r.w.Rate = p.GetRatePerSecond()
	r.w.AllowDuplicate = p.GetAllowDuplicate()
	r.w.IgnoreExpireAt = p.GetIgnoreExpireAt()
	r.w.DryRun = p.GetDryRun()
	if v := p.GetVersion(); v != "" && v != "pinned" {
		r.version(v, "must be pinned, latest or a number from 1")
	}
}

func (r *workReader) repin(p *sealanev1.RepinMessages) {
	r.w.Kind = controlops.RepinMessages
	r.w.Destination = p.GetDestination()
	r.w.AllSlots = true
	r.w.FromVersion = uint64(p.GetFromVersion())
	r.w.Rate = p.GetRatePerSecond()
	r.w.DryRun = p.GetDryRun()
	r.Lanes(r.field("destination"), p.GetDestination())
	if p.GetVersion() == "" {
		r.w.Version = controlops.VersionLatest
		return
	}
	r.version(p.GetVersion(), "must be latest or a number from 1")
}

// latest is the value of a version parameter that selects the destination's newest version.
const latest = "latest"

func (r *workReader) version(text, want string) {
	if text == latest {
		r.w.Version = controlops.VersionLatest
		return
	}
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || n == 0 {
		r.Fail(r.field("version"), "is %q, %s", request.Clipped(text), want)
	}
	r.w.Version = n
}

func (r *workReader) resolve(p *sealanev1.Resolve) {
	r.w.Kind = controlops.Resolve
	r.w.AllSlots = true
	r.w.Generation = p.GetGeneration()
	r.w.Attempt = p.GetAttempt()
	r.w.Evidence = p.GetEvidence()
	r.w.Verdict = command.ResolveVerdict(r.Enum(r.field("verdict"), p.GetVerdict()))
	r.w.Rate = p.GetRatePerSecond()
	r.w.DryRun = p.GetDryRun()
	ids := p.GetMessageIds()
	switch {
	case len(ids) > 0 && p.GetMessageId() != "":
		r.Fail(r.field("message_id"), "cannot be given together with message_ids")
	case len(ids) > 0:
		r.messages(ids)
	case p.GetFilter() == nil || p.GetMessageId() != "":
		ids = []string{p.GetMessageId()}
		r.message("message_id", ids[0])
	}
	if len(ids) == 1 && r.w.Generation == 0 {
		_, r.w.Generation = request.CutGeneration(ids[0])
	}
	if f := p.GetFilter(); f != nil {
		r.w.Filter = controlops.Filter{Destination: f.GetDestination(), ErrorClass: f.GetErrorClass()}
		r.times("since", f.GetSinceAfter(), f.GetSinceBefore())
		if f.GetDestination() != "" {
			r.Lanes(r.field("filter.destination"), f.GetDestination())
		}
	}
}

// selection reads which generations an operation applies to, given as a filter or as message IDs. One of the two is
// required, so that nobody selects every dead letter merely by omitting a field.
func (r *workReader) selection(kind controlops.Kind, ids []string) {
	f := r.selector.Filter
	r.w.Kind = kind
	r.w.AllSlots = true
	if f == nil && len(ids) == 0 {
		r.Fail(r.field("filter"), "or message_ids is required; an empty filter means every dead letter")
		return
	}
	r.messages(ids)
	if f == nil {
		return
	}
	r.w.Filter = controlops.Filter{
		Destination: f.GetDestination(),
		Reason:      r.DeadLetterReason(r.field("filter.reason"), f.GetReason()),
		ErrorClass:  f.GetErrorClass(),
		Error:       f.GetError(),
		ErrorHash:   r.selector.ErrorHash,
		CauseHash:   r.selector.CauseHash,
		EventType:   r.TypePattern(r.field("filter.event_type"), f.GetEventType()),
		State:       record.GenerationState(r.Enum(r.field("filter.state"), f.GetState())),
	}
	r.times("failed", f.GetFailedAfter(), f.GetFailedBefore())
	if f.GetDestination() != "" {
		r.LanesOrStream(r.field("filter.destination"), f.GetDestination())
	}
	if _, ok := sealanev1.TerminalReason_Value_name[int32(f.GetReason())]; !ok {
		r.Fail(r.field("filter.reason"), "is %d, which is none", f.GetReason())
	}
}

func (r *workReader) times(what string, after, before *timestamppb.Timestamp) {
	r.w.Filter.FailedAfter = r.Time(r.field("filter."+what+"_after"), after, false)
	r.w.Filter.FailedBefore = r.Time(r.field("filter."+what+"_before"), before, true)
}

func (r *workReader) messages(ids []string) {
	if len(ids) > controlops.MaxMessages {
		r.Fail(r.field("message_ids"), "has %d ids, the limit is %d", len(ids), controlops.MaxMessages)
		return
	}
	for i, id := range ids {
		r.message(fmt.Sprintf("message_ids[%d]", i), id)
	}
	r.w.Messages = controlops.SortIDs(r.w.Messages)
}

func (r *workReader) message(field, text string) {
	if text == "" {
		r.Fail(r.field(field), "is required")
		return
	}
	text, _ = request.CutGeneration(text)
	id, err := record.ParseID(text)
	// An unknown shard costs a call to the control group's leader, so a request that has failed looks up no more.
	if err == nil && len(r.Violations) == 0 {
		_, err = r.groups.ShardFor(id)
	}
	if err != nil {
		if len(r.Violations) == 0 {
			r.Kind = err
		}
		r.Fail(r.field(field), "is refused: %s", apierr.Plain(err))
		return
	}
	r.w.Messages = append(r.w.Messages, id)
}

// setWorkParameters converts the stored work of an operation on lanes or messages back to the parameters of its
// request.
func setWorkParameters(out *sealanev1.Operation, w *controlops.Work) {
	ids := make([]string, len(w.Messages))
	for i, id := range w.Messages {
		ids[i] = id.String()
	}
	var slot *uint32
	if !w.AllSlots {
		slot = &w.Slot
	}
	switch w.Kind {
	case controlops.Replay:
		out.Parameters = &sealanev1.Operation_Replay{Replay: &sealanev1.Replay{
			Filter:         filterOf(w),
			MessageIds:     ids,
			Version:        versionText(w.Version),
			RatePerSecond:  w.Rate,
			AllowDuplicate: w.AllowDuplicate,
			IgnoreExpireAt: w.IgnoreExpireAt,
			DryRun:         w.DryRun,
		}}
	case controlops.Resolve:
		out.Parameters = &sealanev1.Operation_Resolve{Resolve: resolveOf(w, ids)}
	case controlops.Purge:
		out.Parameters = &sealanev1.Operation_Purge{Purge: &sealanev1.Purge{
			Filter:        filterOf(w),
			MessageIds:    ids,
			RatePerSecond: w.Rate,
			DryRun:        w.DryRun,
		}}
	case controlops.AbandonExport:
		out.Parameters = &sealanev1.Operation_AbandonExport{AbandonExport: &sealanev1.AbandonExport{
			Filter:     filterOf(w),
			MessageIds: ids,
			DryRun:     w.DryRun,
		}}
	case controlops.PauseLane:
		out.Parameters = &sealanev1.Operation_PauseLane{PauseLane: &sealanev1.PauseLane{
			Destination: w.Destination,
			Slot:        slot,
		}}
	case controlops.ResumeLane:
		out.Parameters = &sealanev1.Operation_ResumeLane{ResumeLane: &sealanev1.ResumeLane{
			Destination: w.Destination,
			Slot:        slot,
			SkipMissed:  w.SkipMissed,
		}}
	case controlops.CloseLane:
		out.Parameters = &sealanev1.Operation_CloseLane{CloseLane: &sealanev1.CloseLane{
			Destination:       w.Destination,
			Slot:              slot,
			DeleteDestination: w.RemovesDestination(),
		}}
	case controlops.ResetCircuit:
		out.Parameters = &sealanev1.Operation_ResetCircuit{ResetCircuit: &sealanev1.ResetCircuit{
			Destination: w.Destination,
			Slot:        slot,
		}}
	case controlops.Seek, controlops.DeleteSubscription, controlops.DeleteStream:
		setStreamParameters(out, w)
	case controlops.DeleteNamespace:
		out.Namespace = "" // it is an operation on the cluster
		out.Parameters = &sealanev1.Operation_DeleteNamespace{
			DeleteNamespace: &sealanev1.DeleteNamespace{Namespace: w.Destination},
		}
	case controlops.Erase:
		out.Parameters = &sealanev1.Operation_Erase{Erase: eraseOf(w, ids)}
	case controlops.CancelMessages:
		out.Parameters = &sealanev1.Operation_CancelMessages{CancelMessages: cancelOf(w)}
	case controlops.Recover:
		out.Parameters = &sealanev1.Operation_Recover{Recover: recoverOf(w, ids)}
	case controlops.RepinMessages:
		out.Parameters = &sealanev1.Operation_RepinMessages{RepinMessages: &sealanev1.RepinMessages{
			Destination:   w.Destination,
			FromVersion:   uint32(w.FromVersion),
			Version:       versionText(w.Version),
			RatePerSecond: w.Rate,
			DryRun:        w.DryRun,
		}}
	}
}

func resolveOf(w *controlops.Work, ids []string) *sealanev1.Resolve {
	p := &sealanev1.Resolve{
		Generation:    w.Generation,
		Attempt:       w.Attempt,
		Verdict:       sealanev1.ResolveVerdict_Value(w.Verdict),
		Evidence:      w.Evidence,
		RatePerSecond: w.Rate,
		DryRun:        w.DryRun,
	}
	if w.Named > 0 || w.Attempt != 0 {
		if len(ids) == 1 {
			p.MessageId = ids[0]
		} else {
			p.MessageIds = ids
		}
		return p
	}
	f := &w.Filter
	p.Filter = &sealanev1.UncertainFilter{
		Destination: f.Destination,
		ErrorClass:  f.ErrorClass,
		SinceAfter:  convert.Timestamp(f.FailedAfter),
		SinceBefore: convert.Timestamp(f.FailedBefore),
	}
	return p
}

// filterOf returns an operation's dead-letter filter, or nil if the operation names messages. It tests Work.Named
// because a listing does not load the message IDs.
func filterOf(w *controlops.Work) *sealanev1.DeadLetterFilter {
	f := &w.Filter
	if w.Named > 0 {
		return nil
	}
	out := &sealanev1.DeadLetterFilter{
		Destination:  f.Destination,
		Reason:       sealanev1.TerminalReason_Value(f.Reason),
		ErrorClass:   f.ErrorClass,
		FailedAfter:  convert.Timestamp(f.FailedAfter),
		FailedBefore: convert.Timestamp(f.FailedBefore),
		State:        sealanev1.GenerationState_Value(f.State),
		Error:        f.Error,
		EventType:    f.EventType,
	}
	if stream.IsStream(f.Destination) {
		out.Destination = ""
		out.Stream = stream.Name(f.Destination)
	} else if stream.IsKey(f.Destination) {
		out.Destination = ""
		out.Subscription = stream.Name(f.Destination)
	}
	if f.ErrorHash|f.CauseHash != 0 {
		out.Selector = request.Selector{Filter: out, ErrorHash: f.ErrorHash, CauseHash: f.CauseHash}.Text(w.Namespace)
	}
	return out
}

func versionText(v uint64) string {
	switch v {
	case 0:
		return "pinned"
	case controlops.VersionLatest:
		return latest
	}
	return strconv.FormatUint(v, 10)
}
