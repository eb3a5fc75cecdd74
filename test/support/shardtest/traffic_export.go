package shardtest

import (
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// exportOutcome generates an outcome for an export attempt, usually for an attempt that is in flight.
func (t *Traffic) exportOutcome(r record.Reader) (command.Command, error) {
	c := &command.ExportOutcome{ID: t.someID(), Generation: 1, Attempt: uint32(1 + t.pick(3)), Outcome: t.anyOutcome()}
	open, err := query.ScanOpenAttempts(r, nil, 64)
	if err != nil || t.oneIn(5) {
		return c, err
	}
	for _, o := range open {
		if o.Export {
			c.ID = o.Ref.ID
			c.Generation = o.Ref.Generation
			c.Attempt = o.Attempt
		}
	}
	return c, nil
}

// exportAdmit generates the admission of an item from the due index of an export lane.
func (t *Traffic) exportAdmit(r record.Reader, l *record.LaneRecord, it *query.DueItem) (command.Command, error) {
	x, err := record.GetExport(r, it.Ref)
	if err != nil {
		return nil, err
	}
	d, _, err := record.NewestDestination(r, l.Namespace, l.Destination)
	if it.Due > t.now && !t.oneIn(4) {
		t.now = it.Due
	}
	return &command.ExportAdmit{
		ID:          it.Ref.ID,
		Generation:  it.Ref.Generation,
		Attempt:     x.Attempts + 1,
		Version:     d.Version,
		RequestHash: hashOf("export"),
	}, err
}
