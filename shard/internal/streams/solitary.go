package streams

import (
	"cmp"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Solitary leases. A message that crashes its consumer ends all of that consumer's leases, and the shard cannot tell
// which message was at fault. Charging a retry to each would turn harmless messages into dead letters, and charging
// none would retry the harmful one for ever. So a message whose lease has ended among others record.EndsBeforeSolitary
// times is leased alone from then on, and a further failure is its own. query.Turn decides which consumer gets such a
// lease; this file keeps the state for that in the cursor.

// turn is TurnOf for the consumer of a Lease.
func (w *leasing) turn() (turn query.Turn, err error) {
	var here policy.Time
	if w.SolitaryDue(w.Now) {
		if err := w.WriteLeaseRecords(); err != nil {
			return 0, err
		}
		if here, err = query.LeasedSince(w.State, w.Lane.ID, w.c.Consumer); err != nil {
			return 0, err
		}
	}
	if query.DueAt(w.Cursor, record.QueueSolitary) == policy.MaxTime { // no message waits, so any drain ends
		s := &w.Cursor.Queues.SolitaryState
		*s = record.SolitaryState{Holders: s.Holders}
	}
	elsewhere := w.c.HeldSince
	earliest := min(cmp.Or(here, elsewhere), cmp.Or(elsewhere, here)) // 0 only if both are
	turn, _ = w.TurnOf(w.c.Consumer, earliest, w.Now)
	return turn, nil
}

// beginSolitary records the holder of a solitary lease. It also chooses that consumer for the next solitary lease, so
// that no other consumer is drained meanwhile.
func beginSolitary(s *record.SolitaryState, consumer string, now policy.Time) {
	*s = record.SolitaryState{Holders: s.Holders + record.HolderOf(consumer), Draining: consumer, DrainSince: now}
}

// beginDrain chooses a consumer to be drained. If that replaces another consumer, the drain may last twice as long.
func beginDrain(s *record.SolitaryState, consumer string, now policy.Time) {
	if s.Draining != "" {
		s.Drains = min(s.Drains+1, query.MaxDrainDoublings)
	}
	s.Draining = consumer
	s.DrainSince = now
}
