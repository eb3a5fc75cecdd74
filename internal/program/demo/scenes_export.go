package demo

import (
	"context"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// exported is the scene in which a copy of the dead letter reaches an archive that refuses it at first.
func (d *demo) exported(ctx context.Context) error {
	var export *sealanev1.DeadLetterExport
	err := d.until(ctx, func(ctx context.Context) (bool, error) {
		dead, err := d.deadLetter(ctx)
		export = dead.GetExport()
		return export.GetState() == sealanev1.ExportState_PUBLISHED, err
	})
	if err != nil {
		return err
	}
	for _, t := range export.GetKeptAttempts() {
		d.out.tell("%s  export attempt %d got status %d", short(d.dead), t.GetNumber(), status(t))
	}
	d.out.tell("The %s has the copy. Until then, neither retention nor a purge could remove the dead letter.",
		export.GetDestination())
	return nil
}

// deadLetter reads the record of the refused invoice, which outlives its replay.
func (d *demo) deadLetter(ctx context.Context) (*sealanev1.DeadLetter, error) {
	resp, err := d.client.Query().GetDeadLetter(ctx, &sealanev1.GetDeadLetterRequest{
		MessageId:   d.dead,
		Generation:  1,
		Consistency: sealanev1.Consistency_linearizable,
	})
	return resp.GetDeadLetter(), err
}
