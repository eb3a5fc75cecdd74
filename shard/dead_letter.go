package shard

import "fmt"

// Dead letters and expired generations: the record, the two indexes that list it, and the lane's counts by reason.

// recordDeadLetter writes the immutable decision core of a dead letter or expired generation.
func (t *tx) recordDeadLetter(id MessageID, g *Generation) error {
	retries := g.Counted
	if g.Consumer() != "" {
		retries = g.budgetUsed() // ended leases count too
		if g.Permanent {
			retries++
		}
	}
	if retries > 0 {
		retries--
	}
	rec := &DeadLetter{
		ID: id, Generation: g.Number, State: g.State, Reason: g.TerminalReason, Lane: g.Lane, DestinationVersion: g.DestinationVersion,
		FailedAt: t.now, FailedIndex: t.e.Index, Attempts: g.Attempts, RetryCount: retries, FirstErrorClass: g.FirstErrorClass,
		LastErrorClass: g.LastErrorClass, OpenUnknown: g.OpenUnknown, PossibleDuplicate: g.PossibleDuplicate,
	}
	if g.State == StateDeadLettered {
		var err error
		if rec.ExportTo, err = t.beginExport(id, g); err != nil {
			return err
		}
	}
	return t.putDeadLetter(rec, g, func(c *LaneCounts, i int) { c.Failed[i]++ })
}

// putDeadLetter writes the record of a failed generation, indexes it, and updates its lane's counters.
func (t *tx) putDeadLetter(rec *DeadLetter, g *Generation, count func(c *LaneCounts, reason int)) error {
	if err := t.st.Set(deadLetterKey(rec.ID.Local(), g.Number), encodeDeadLetter(rec)); err != nil {
		return err
	}
	l, err := t.lane(g.Lane)
	if err != nil {
		return err
	}
	i, err := failureOf(rec.ID, g)
	if err != nil {
		return err
	}
	count(&l.Counts, i)
	return t.listDeadLetter(l, rec.ID, g, rec.ReplayedAs != 0)
}

// failureOf is where a lane counts a failed generation.
func failureOf(id MessageID, g *Generation) (int, error) {
	if g.TerminalReason < firstFailure || g.TerminalReason > lastFailure {
		return 0, fmt.Errorf("%w: %s-%d is %s for %s", ErrCorrupt, id, g.Number, g.State, g.TerminalReason)
	}
	return int(g.TerminalReason - firstFailure), nil
}

// listDeadLetter writes the entries of both indexes. They hold what a filter asks, so that it need not read the record.
func (t *tx) listDeadLetter(l *LaneRecord, id MessageID, g *Generation, replayed bool) error {
	e := encoder{b: idTail(nil, id)}
	e.u32(uint32(l.ID))
	e.bool(replayed)
	e.text(g.LastErrorClass)
	for _, k := range deadLetterPlaces(l, id, g) {
		if err := t.st.Set(k, e.b); err != nil {
			return err
		}
	}
	return nil
}

func deadLetterPlaces(l *LaneRecord, id MessageID, g *Generation) [2][]byte {
	place := deadLetterPlace(g, id.Local())
	return [2][]byte{append(deadLetterPrefix(l.Namespace, g.TerminalReason), place...), append(laneDeadLetterPrefix(l.ID, g.TerminalReason), place...)}
}

// deadLetterReplayed records which generation replays a failed one; 0 means that the replay was cancelled. It does
// nothing if the replayed generation was delivered, or has since been removed by retention.
func (t *tx) deadLetterReplayed(ref Ref, as uint32) error {
	g, err := t.generation(ref)
	if err != nil || g == nil || !g.State.failure() {
		return err
	}
	rec, err := GetDeadLetter(t.st, ref)
	if err != nil {
		return err
	}
	if rec == nil || (rec.ReplayedAs != 0) == (as != 0) {
		return fmt.Errorf("%w: %s-%d is %s, and its dead letter record cannot be replayed as %d: %+v", ErrCorrupt, ref.ID, ref.Generation, g.State, as, rec)
	}
	rec.ReplayedAs = as
	return t.putDeadLetter(rec, g, func(c *LaneCounts, i int) {
		if as != 0 {
			c.Replayed[i]++
		} else {
			c.Replayed[i]--
		}
	})
}

// removeDeadLetter takes a failed generation off every list, and removes its record and that of its export.
func (t *tx) removeDeadLetter(m *Message, g *Generation) error {
	l, err := t.lane(g.Lane)
	if err != nil {
		return err
	}
	rec, err := GetDeadLetter(t.st, Ref{m.ID, g.Number})
	if err != nil {
		return err
	}
	places := deadLetterPlaces(l, m.ID, g)
	for _, k := range [][]byte{deadLetterKey(m.ID.Local(), g.Number), exportKey(m.ID.Local(), g.Number), places[0], places[1]} {
		if err := t.st.Delete(k); err != nil {
			return err
		}
	}
	i, err := failureOf(m.ID, g)
	if err != nil {
		return err
	}
	counts := []*uint64{&l.Counts.Failed[i]}
	if rec != nil && rec.ReplayedAs != 0 {
		counts = append(counts, &l.Counts.Replayed[i])
	}
	for _, n := range counts {
		if *n == 0 {
			return fmt.Errorf("%w: dead letters of lane %d for %s would fall below zero", ErrCorrupt, l.ID, g.TerminalReason)
		}
		*n--
	}
	return nil
}

// DeadLetterCount counts the failed generations of a destination for one reason, as kept.
type DeadLetterCount struct {
	State    GenerationState // DEAD_LETTERED or EXPIRED
	Reason   TerminalReason
	Kept     uint64
	Replayed uint64 // of those, the ones that have a later generation
}

// DeadLetters are the exact counts of a lane's failed generations, by reason; reasons without any are left out.
func (l *LaneRecord) DeadLetters() []DeadLetterCount {
	var counts []DeadLetterCount
	for i, kept := range l.Counts.Failed {
		if kept == 0 {
			continue
		}
		c := DeadLetterCount{State: StateDeadLettered, Reason: firstFailure + TerminalReason(i), Kept: kept, Replayed: l.Counts.Replayed[i]}
		if c.Reason >= firstExpiry {
			c.State = StateExpired
		}
		counts = append(counts, c)
	}
	return counts
}
