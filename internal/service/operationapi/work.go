package operationapi

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/group"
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

// newWorkReader stores the parameters that need no conversion; see parameters.go.
func newWorkReader(groups *group.Set, namespace string, m *sealanev1.CreateOperationRequest) (*workReader, error) {
	kind, given := parametersOf(m)
	r := &workReader{groups: groups, w: &controlops.Work{Kind: kind, AllSlots: kind != controlops.Erase}}
	store(&r.Checker, r.field(""), given, r.w)
	r.w.Namespace = namespace // last, so that no parameter can choose it
	var err error
	if p, ok := given.(interface {
		GetFilter() *sealanev1.DeadLetterFilter
	}); ok {
		r.selector, err = request.ExpandSelector(namespace, r.field("filter."), p.GetFilter())
	}
	return r, err
}

// workOf reads the parameters of an operation on lanes or messages.
func (s *Service) workOf(ctx context.Context, m *sealanev1.CreateOperationRequest) (*controlops.Work, error) {
	r, err := newWorkReader(s.groups, auth.NamespaceOf(ctx), m)
	if err != nil {
		return nil, err
	}
	switch r.w.Kind {
	case controlops.Replay:
		r.replay(m.GetReplay())
	case controlops.Resolve:
		r.resolve(m.GetResolve())
	case controlops.Purge:
		r.selection(m.GetPurge().GetMessageIds())
	case controlops.AbandonExport:
		r.selection(m.GetAbandonExport().GetMessageIds())
	case controlops.PauseLane:
		r.lanes(m.GetPauseLane().Slot)
	case controlops.ResumeLane:
		r.lanes(m.GetResumeLane().Slot)
	case controlops.ResetCircuit:
		r.lanes(m.GetResetCircuit().Slot)
	case controlops.CloseLane:
		r.closeLane(m.GetCloseLane())
	case controlops.RepinMessages:
		r.lanes(nil)
		r.version(cmp.Or(m.GetRepinMessages().GetVersion(), latest), "must be latest or a number from 1")
	case controlops.CancelMessages:
		return r.w, s.cancelWork(ctx, m, r)
	case controlops.Seek, controlops.DeleteSubscription, controlops.DeleteStream:
		return r.w, s.streamWork(ctx, m, r)
	case controlops.Erase:
		return r.w, s.eraseWork(ctx, m, r)
	case controlops.Recover:
		return r.w, s.recoverWork(ctx, m, r)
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

func (r *workReader) lanes(slot *uint32) {
	if slot != nil {
		r.w.AllSlots = false
		r.w.Slot = *slot
	}
	r.Lanes(r.field("destination"), r.w.Destination)
}

func (r *workReader) closeLane(p *sealanev1.CloseLane) {
	r.lanes(p.Slot)
	if p.GetDeleteDestination() {
		r.w.Verdict = command.ResolveDeadLetter
		if p.Slot != nil {
			r.Fail(r.field("slot"), "must be absent with delete_destination")
		}
	}
}

func (r *workReader) replay(p *sealanev1.Replay) {
	r.selection(p.GetMessageIds())
	if v := p.GetVersion(); v != "" && v != "pinned" {
		r.version(v, "must be pinned, latest or a number from 1")
	}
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
		store(&r.Checker, r.field("filter."), f, &r.w.Filter)
		if f.GetDestination() != "" {
			r.Lanes(r.field("filter.destination"), f.GetDestination())
		}
	}
}

// selection reads which generations an operation applies to, given as a filter or as message IDs. One of the two is
// required, so that nobody selects every dead letter merely by omitting a field.
func (r *workReader) selection(ids []string) {
	f := r.selector.Filter
	if f == nil && len(ids) == 0 {
		r.Fail(r.field("filter"), "or message_ids is required; an empty filter means every dead letter")
		return
	}
	r.messages(ids)
	if f == nil {
		return
	}
	store(&r.Checker, r.field("filter."), f, &r.w.Filter)
	r.w.Filter.ErrorHash = r.selector.ErrorHash
	r.w.Filter.CauseHash = r.selector.CauseHash
	if r.w.Filter.Reason != 0 {
		r.DeadLetterReason(r.field("filter.reason"), f.GetReason())
	}
	r.TypePattern(r.field("filter.event_type"), f.GetEventType())
	if f.GetDestination() != "" {
		r.LanesOrStream(r.field("filter.destination"), f.GetDestination())
	}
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
