package destinations

import (
	"context"
	"fmt"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// installExportTarget installs the destination to which a version exports dead letters in all shards, so that the first
// dead letter finds it there.
func (ins *Installer) installExportTarget(ctx context.Context, v *catalog.Version) error {
	if v.Spec.DeadLetter.Export != "" {
		// This node may not have seen the target destination yet, or not know that it has become an export target.
		ins.groups.Control.CatchUp(ctx)
	}
	target, ok, err := ins.exportTarget(v)
	if err != nil || !ok {
		return err
	}
	return ins.Install(ctx, target)
}

// pauseExports pauses a shard's export lane before the shard learns of the export, if an operator has paused all lanes
// of the export target. That pause came while nothing exported to the target, so it did not cover the export lane,
// which would otherwise start sending.
func (ins *Installer) pauseExports(
	ctx context.Context, sh *group.Shard, exporter *catalog.Version, fresh read.Freshness,
) error {
	to, ok, err := ins.exportTarget(exporter)
	if err != nil || !ok {
		return err
	}
	name := to.Spec.Name
	_, begun, err := ins.reader.LaneIn(ctx, sh, to.Namespace, name, record.ExportSlot(sh.Number), fresh)
	if err != nil || begun {
		return err // an existing export lane is paused and resumed together with the target's other lanes
	}
	var paused record.LaneRecord
	for slot := range to.Spec.Lane.Spread {
		holder, need := ins.groups.ShardOfSlot(&to, slot), fresh
		if holder.Ref.Failure() != nil {
			need = read.Freshness{} // a failed shard can only be read at its last state
		}
		paused, ok, err = ins.reader.LaneIn(ctx, holder, to.Namespace, name, slot, need)
		if err != nil || !ok || !paused.PausedByOperator() {
			return err
		}
	}
	_, err = propose.Accepted(sh.Do(ctx, replication.Engine, &command.ControlStep{
		OperationID: record.ExportPauseID(name),
		Actor:       paused.GateActor,
		Reason:      paused.GateReason,
		Action:      record.ActionPauseLane,
		Namespace:   to.Namespace,
		Step:        1,
		Selection:   command.Selection{Destination: name, Slots: []uint32{record.ExportSlot(sh.Number)}},
	}))
	return err
}

func (ins *Installer) exportTarget(v *catalog.Version) (catalog.Version, bool, error) {
	if v.Deleted || v.Spec.DeadLetter.Export == "" {
		return catalog.Version{}, false, nil
	}
	return catalog.Newest(ins.groups.Control.State, v.Namespace, v.Spec.DeadLetter.Export)
}

// pinnedByExports describes what must be exported or abandoned before a destination can be deleted.
func pinnedByExports(format string, args ...any) error {
	return apierr.Violated(apierr.ErrDestinationInUse, "export", "is not settled: "+fmt.Sprintf(format, args...))
}

// nothingExported makes sure that no shard holds a dead letter that still has to go to a destination.
func (ins *Installer) nothingExported(ctx context.Context, v catalog.Version, fresh read.Freshness) error {
	shards, err := ins.reader.ShardsFor(ctx, v.Namespace, "", fresh) // an export waits in its dead letter's shard
	if err != nil {
		return err
	}
	// ShardsFor has caught up with the control group, so this node knows of every exporter.
	isTarget, err := catalog.ExportedTo(ins.groups.Control.State, v.Namespace, v.Spec.Name)
	if err != nil {
		return err
	}
	return wait.Each(shards, func(_ int, sh *group.Shard) error {
		if !isTarget && sh.Ref.Failure() != nil {
			return nil
		}
		l, ok, err := ins.reader.LaneIn(ctx, sh, v.Namespace, v.Spec.Name, record.ExportSlot(sh.Number), fresh)
		if err != nil {
			return err
		}
		if ok && l.Counts.Pending() > 0 {
			return pinnedByExports("%d dead letters are held until they are exported to %q",
				l.Counts.Pending(), v.Spec.Name)
		}
		return nil
	})
}
