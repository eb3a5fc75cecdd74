package operationapi

import (
	"cmp"
	"context"
	"encoding/hex"
	"slices"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

const (
	// shardReadTimeout bounds the time for asking an operation's shards for their progress. A shard that does not
	// respond in time is shown with the progress that the control group has recorded.
	shardReadTimeout = time.Second
	// finalShardReadTimeout replaces shardReadTimeout for a finished operation. It is longer because users keep the
	// final report.
	finalShardReadTimeout = 3 * time.Second
)

// Notes for a target of an operation when the shard's own record of the operation is unavailable.
const (
	UnreadRecord    = "its reasons and sample could not be read now; ask again"
	ForgottenRecord = "its reasons and sample are no longer kept"
)

// AddShardProgress adds what only an operation's shards know: current counts, reasons and samples. For a finished
// operation, each shard is read at a position that includes its last step. If that fails, the target gets a note.
func (s *Service) AddShardProgress(ctx context.Context, o *catalog.Operation, out *sealanev1.Operation) {
	within := shardReadTimeout
	if o.State.Done() {
		within = finalShardReadTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var looking bug.Group
	records := make([]*record.OperationRecord, len(out.Targets))
	moves := make([][]*sealanev1.CursorMove, len(out.Targets))
	for i, t := range out.Targets {
		looking.Go(func() {
			r, moved, ok, err := s.readShardRecord(ctx, o, &o.Targets[i])
			switch {
			case err == nil && ok && r.LastIndex >= o.Targets[i].LastIndex:
				showRecord(t, &r, uint16(t.Shard))
				records[i] = &r
				moves[i] = moved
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
	out.FileErasure = s.fileErasure(o)
	out.Progress.Moves = slices.Concat(moves...)
	if o.Work.Kind == controlops.Recover {
		showRecovered(out, o, records)
		if result := out.Progress.Recover; result != nil {
			// Without the control group's state the result merely lacks this note.
			d, _, _ := catalog.Newest(s.groups.ControlState(), o.Work.Namespace, o.Work.Destination)
			result.SwitchedOff = d.Spec.SwitchedOff
		}
	}
	if o.State == catalog.OperationRejected {
		out.Error = out.Targets[0].Error
	}
}

// readShardRecord reads a shard's own record of an operation. While the operation runs, a stale read will do. Once it
// has finished, the read must include the shard's last step.
func (s *Service) readShardRecord(
	ctx context.Context, o *catalog.Operation, t *catalog.OperationTarget,
) (r record.OperationRecord, moves []*sealanev1.CursorMove, ok bool, err error) {
	sh, err := s.groups.ShardAt(uint16(t.Group - 1))
	if err != nil {
		return r, nil, false, err
	}
	f := read.Freshness{Consistency: sealanev1.Consistency_local}
	if o.State.Done() && t.LastIndex > 0 {
		f = read.Freshness{
			Consistency: sealanev1.Consistency_position,
			Positions:   map[uint16]uint64{sh.Number: t.LastIndex},
			Wait:        read.CatchUpWait,
		}
	}
	v, late, err := s.reader.View(ctx, sh, f)
	if err == nil && late {
		v.Close()
		v, late, err = s.reader.RemoteView(ctx, sh, f.Need(sh.Number))
	}
	if err != nil {
		return r, nil, false, err
	}
	defer v.Close()
	if late {
		return r, nil, false, replication.ErrBarrier
	}
	r, ok, err = query.GetOperation(v.State, o.Work.Namespace, o.ID)
	return r, movesOf(v.State, o.Work, &r), ok && o.Hash == hex.EncodeToString(r.Hash[:]), err
}

// showRecord copies the state, counts and sample from a shard's own record of an operation into the operation's target.
func showRecord(t *sealanev1.OperationTarget, r *record.OperationRecord, number uint16) {
	result := controlops.ResultOf(r)
	if t.State == sealanev1.TargetState_CANCELLED && !r.Done {
		// A restore cancels an operation only in the control group.
		result = controlops.TargetResult{State: controlops.TargetCancelled}
	}
	t.State = sealanev1.TargetState_Value(result.State)
	t.Note = cmp.Or(result.Detail, leftInStreams(r))
	t.Error = nil
	if result.Reason != "" {
		t.Note = ""
		t.Error = apierr.StatusOf(r.Refusals[0].Rejection()).Proto()
	}
	t.EffectivePosition = convert.PositionText(number, r.FirstIndex)
	t.Position = convert.PositionText(number, r.LastIndex)
	t.Progress = &sealanev1.OperationProgress{
		Matched: r.Matched,
		Applied: r.Applied,
		Skipped: r.Skipped,
		Failed:  r.Failed,
	}
	t.Progress.LeftInStreams = r.LeftInStreams
	if r.Total > 0 {
		t.Progress.Total = max(r.Total, r.Matched)
		t.Progress.TotalEstimated = r.Estimated
	}
	for _, c := range r.Reasons {
		t.MatchedReasons = append(t.MatchedReasons, &sealanev1.OperationCount{
			Reason: c.Reason.String(),
			Count:  c.Count,
		})
	}
	for _, c := range r.Refusals {
		t.Refusals = append(t.Refusals, &sealanev1.OperationCount{Reason: string(c.Reason), Count: c.Count})
	}
	for _, s := range r.Sample {
		one := &sealanev1.OperationSample{
			Generation: s.Ref.Generation,
			Attempt:    s.Attempt,
			State:      sealanev1.GenerationState_Value(s.State),
			Refused:    string(s.Refused),
		}
		if !s.Ref.ID.IsZero() {
			one.MessageId = s.Ref.ID.String()
		}
		t.Sample = append(t.Sample, one)
	}
}
