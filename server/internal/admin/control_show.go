package admin

import (
	"context"
	"encoding/hex"
	"strconv"
	"sync"
	"time"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/convert"
	"github.com/sealane/sealane/server/internal/read"
	"github.com/sealane/sealane/shard"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	// lookWithin bounds the time in which an operation's shards are asked; what does not answer is shown as it was recorded.
	lookWithin = time.Second
	// endWithin is the same for one that is done: what is said of it then is what people keep.
	endWithin = 3 * time.Second
)

// What a target says whose shard's own record is not in the answer.
const (
	UnreadRecord    = "its reasons and sample could not be read now; ask again"
	ForgottenRecord = "its reasons and sample are no longer kept"
)

// LookAtShards fills in what an operation's shards know and the register does not hold: numbers of this moment, reasons and samples. Of one that is
// done, each shard is read at a position that has the whole of its part; where that cannot be had the target says so.
func (s *ControlService) LookAtShards(ctx context.Context, o *catalog.Operation, out *sealanev1.Operation) {
	within := lookWithin
	if o.State.Done() {
		within = endWithin
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var looking sync.WaitGroup
	for i, t := range out.Targets {
		looking.Go(func() {
			r, ok, err := s.recordIn(ctx, o, &o.Targets[i])
			switch {
			case err == nil && ok && r.LastIndex >= o.Targets[i].LastIndex:
				showRecord(t, &r, uint16(t.Shard))
			case !o.State.Done() || t.Progress.Matched == 0 || t.Note != "":
			case err != nil || ok:
				t.Note = UnreadRecord
			default:
				t.Note = ForgottenRecord
			}
		})
	}
	looking.Wait()
	sum(out)
	if o.State == catalog.OperationRejected {
		out.Error = out.Targets[0].Error
	}
}

// recordIn reads a shard's own record of an operation: as it is here while the operation is at work, and with all of its part once it is done.
func (s *ControlService) recordIn(ctx context.Context, o *catalog.Operation, t *catalog.OperationTarget) (r shard.OperationRecord, ok bool, err error) {
	sh, err := s.groups.ShardAt(uint16(t.Group - 1))
	if err != nil {
		return r, false, err
	}
	f := read.Freshness{Consistency: sealanev1.Consistency_local}
	if o.State.Done() && t.LastIndex > 0 {
		f = read.Freshness{Consistency: sealanev1.Consistency_position, Positions: map[uint16]uint64{sh.Number: t.LastIndex}, Wait: read.CatchUpWait}
	}
	v, late, err := s.reader.View(ctx, sh, f)
	if err == nil && late {
		v.Close()
		v, late, err = s.reader.RemoteView(ctx, sh, f.Need(sh.Number))
	}
	if err != nil {
		return r, false, err
	}
	defer v.Close()
	if late {
		return r, false, replication.ErrBarrier
	}
	r, ok, err = shard.GetOperation(v.State, o.Work.Namespace, o.ID)
	return r, ok && o.Hash == hex.EncodeToString(r.Hash[:]), err
}

// showRecord shows a shard's own record of an operation.
func showRecord(t *sealanev1.OperationTarget, r *shard.OperationRecord, number uint16) {
	state, note, refused := controlops.Stage(r)
	t.State, t.Note, t.Error = sealanev1.TargetState_Value(state), note, nil
	if refused != "" {
		t.Note, t.Error = "", apierr.StatusOf(r.Refusals[0].Rejection()).Proto()
	}
	t.EffectivePosition, t.Position = convert.PositionText(number, r.FirstIndex), convert.PositionText(number, r.LastIndex)
	t.Progress = &sealanev1.OperationProgress{Matched: r.Matched, Applied: r.Applied, Skipped: r.Skipped, Failed: r.Failed}
	if r.Total > 0 {
		t.Progress.Total, t.Progress.TotalEstimated = max(r.Total, r.Matched), r.Estimated
	}
	for _, c := range r.Reasons {
		t.MatchedReasons = append(t.MatchedReasons, &sealanev1.OperationCount{Reason: c.Reason.String(), Count: c.Count})
	}
	for _, c := range r.Refusals {
		t.Refusals = append(t.Refusals, &sealanev1.OperationCount{Reason: string(c.Reason), Count: c.Count})
	}
	for _, s := range r.Sample {
		one := &sealanev1.OperationSample{
			Generation: s.Ref.Generation, Attempt: s.Attempt, State: sealanev1.GenerationState_Value(s.State), Refused: string(s.Refused),
		}
		if !s.Ref.ID.IsZero() {
			one.MessageId = s.Ref.ID.String()
		}
		t.Sample = append(t.Sample, one)
	}
}

// setWorkParameters shows what an operation on lanes or messages shall do, as it was asked for.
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
			Filter: filterOf(w), MessageIds: ids, Version: versionText(w.Version), RatePerSecond: w.Rate, AllowDuplicate: w.AllowDuplicate, DryRun: w.DryRun,
		}}
	case controlops.Resolve:
		out.Parameters = &sealanev1.Operation_Resolve{Resolve: resolveOf(w, ids)}
	case controlops.Purge:
		out.Parameters = &sealanev1.Operation_Purge{Purge: &sealanev1.Purge{Filter: filterOf(w), MessageIds: ids, RatePerSecond: w.Rate, DryRun: w.DryRun}}
	case controlops.AbandonExport:
		out.Parameters = &sealanev1.Operation_AbandonExport{AbandonExport: &sealanev1.AbandonExport{Filter: filterOf(w), MessageIds: ids, DryRun: w.DryRun}}
	case controlops.PauseLane:
		out.Parameters = &sealanev1.Operation_PauseLane{PauseLane: &sealanev1.PauseLane{Destination: w.Destination, Slot: slot}}
	case controlops.ResumeLane:
		out.Parameters = &sealanev1.Operation_ResumeLane{ResumeLane: &sealanev1.ResumeLane{Destination: w.Destination, Slot: slot}}
	case controlops.CloseLane:
		out.Parameters = &sealanev1.Operation_CloseLane{CloseLane: &sealanev1.CloseLane{
			Destination: w.Destination, Slot: slot, DeleteDestination: w.RemovesDestination(),
		}}
	case controlops.ResetCircuit:
		out.Parameters = &sealanev1.Operation_ResetCircuit{ResetCircuit: &sealanev1.ResetCircuit{Destination: w.Destination, Slot: slot}}
	case controlops.Seek, controlops.DeleteSubscription, controlops.DeleteStream:
		setStreamParameters(out, w)
	case controlops.RepinMessages:
		out.Parameters = &sealanev1.Operation_RepinMessages{RepinMessages: &sealanev1.RepinMessages{
			Destination: w.Destination, FromVersion: uint32(w.FromVersion), Version: versionText(w.Version), RatePerSecond: w.Rate, DryRun: w.DryRun,
		}}
	}
}

func resolveOf(w *controlops.Work, ids []string) *sealanev1.Resolve {
	p := &sealanev1.Resolve{
		Generation: w.Generation, Attempt: w.Attempt, Verdict: sealanev1.ResolveVerdict_Value(w.Verdict), Evidence: w.Evidence, RatePerSecond: w.Rate,
		DryRun: w.DryRun,
	}
	if w.Attempt != 0 {
		if len(ids) > 0 {
			p.MessageId = ids[0]
		}
		return p
	}
	f := &w.Filter
	p.Filter = &sealanev1.UncertainFilter{
		Destination: f.Destination, ErrorClass: f.ErrorClass, SinceAfter: convert.Timestamp(f.FailedAfter), SinceBefore: convert.Timestamp(f.FailedBefore),
	}
	return p
}

// filterOf is absent where messages are named. A listing does not read their ids, and shows no filter then either.
func filterOf(w *controlops.Work) *sealanev1.DeadLetterFilter {
	f := &w.Filter
	if w.Named > 0 {
		return nil
	}
	out := &sealanev1.DeadLetterFilter{
		Destination: f.Destination, Reason: sealanev1.TerminalReason_Value(f.Reason), ErrorClass: f.ErrorClass, FailedAfter: convert.Timestamp(f.FailedAfter),
		FailedBefore: convert.Timestamp(f.FailedBefore), State: sealanev1.GenerationState_Value(f.State),
	}
	if stream.IsStream(f.Destination) {
		out.Destination, out.Stream = "", stream.Name(f.Destination)
	} else if stream.IsKey(f.Destination) {
		out.Destination, out.Subscription = "", stream.Name(f.Destination)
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
