package query

import (
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/hold"
	"github.com/sealane/sealane/shard/record"
)

// Deadline returns hold.ExpectedDeadline of a generation, or the stored deadline if the generation has ended.
func Deadline(r record.Reader, g *record.Generation, now policy.Time) (policy.Time, error) {
	if g.State.Terminal() || !g.DeadlineByLifetime || !g.HasDeadline() {
		return g.Deadline, nil
	}
	meta, err := record.ReadMeta(r)
	if err != nil {
		return 0, err
	}
	l, _, err := record.GetLane(r, g.Lane)
	if err != nil {
		return 0, err
	}
	newest, _, err := record.NewestDestination(r, l.Namespace, l.Destination)
	if err != nil {
		return 0, err
	}
	held, err := hold.OfLane(r, &meta, &l, newest.SwitchedOff, now)
	if err != nil || !held.Now && held.Total <= g.Holds.Credited {
		return g.Deadline, err
	}
	pinned, _, err := record.GetDestination(r, l.Namespace, l.Destination, g.DestinationVersion)
	return hold.ExpectedDeadline(g, &pinned, held, now), err
}
