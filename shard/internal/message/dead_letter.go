package message

import (
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Dead letters and expired generations: the record, the two indexes that list it, and the lane's counts by reason.

// recordDeadLetter records how a dead letter or an expired generation ended, and begins its export.
func (t *Tx) recordDeadLetter(id record.MessageID, g *record.Generation) error {
	retries := g.Counted
	if g.Consumer() != "" {
		retries = record.BudgetUsed(g) // ended leases count too
		if g.Permanent {
			retries++
		}
	}
	if retries > 0 {
		retries--
	}
	rec := &record.DeadLetter{
		ID: id, Generation: g.Number, Lane: g.Lane, DestinationVersion: g.DestinationVersion,
		State: g.State, Reason: g.TerminalReason, FailedAt: t.Now, FailedIndex: t.Entry.Index,
		Attempts: g.Attempts, RetryCount: retries, OpenUnknown: g.OpenUnknown, PossibleDuplicate: g.PossibleDuplicate,
		FirstErrorClass: g.FirstErrorClass, LastErrorClass: g.LastErrorClass,
	}
	var err error
	if rec.ExportTo, err = t.beginExport(id, g); err != nil {
		return err
	}
	return t.putDeadLetter(rec, g, func(c *record.LaneCounts, i int) { c.Failed[i]++ })
}

// coverFailure updates the marks of the event whose generation has just failed.
func (t *Tx) coverFailure(l *record.LaneRecord, id record.MessageID, g *record.Generation) error {
	if !t.Follows(rules.CoveredFailures) || stream.IsKey(l.Destination) {
		return nil
	}
	if deadLetters, expired := l.Unreplayed(); deadLetters+expired == 1 {
		l.CoveredThrough = record.AllCovered // no older failure is left to examine
	}
	if err := t.SaveGeneration(id, g); err != nil {
		return err
	}
	return t.Cover(id)
}

// putDeadLetter writes the record of a failed generation, indexes it, and updates its lane's counters.
func (t *Tx) putDeadLetter(
	rec *record.DeadLetter, g *record.Generation, count func(c *record.LaneCounts, reason int),
) error {
	if err := t.State.Set(record.DeadLetterKey(rec.ID.Local(), g.Number), record.EncodeDeadLetter(rec)); err != nil {
		return err
	}
	l, err := t.Lane(g.Lane)
	if err != nil {
		return err
	}
	i, err := FailureCounterIndex(rec.ID, g)
	if err != nil {
		return err
	}
	count(&l.Counts, i)
	return t.listDeadLetter(l, rec.ID, g, rec.DealtWith())
}

// FailureCounterIndex returns the index of a failed generation's reason in LaneCounts.Failed and LaneCounts.Replayed.
func FailureCounterIndex(id record.MessageID, g *record.Generation) (int, error) {
	if g.TerminalReason < record.FirstFailure || g.TerminalReason > record.LastFailure {
		return 0, fmt.Errorf("%w: %s-%d is %s for %s", record.ErrCorrupt, id, g.Number, g.State, g.TerminalReason)
	}
	return int(g.TerminalReason - record.FirstFailure), nil
}

// listDeadLetter writes the entries of both indexes. They hold what a filter asks, so that it need not read the record.
func (t *Tx) listDeadLetter(l *record.LaneRecord, id record.MessageID, g *record.Generation, replayed bool) error {
	e := record.Encoder{B: record.IDTail(nil, id)}
	e.U32(uint32(l.ID))
	e.Bool(replayed)
	e.Text(g.LastErrorClass)
	if t.Follows(rules.DeadLetterErrors) {
		m, err := t.ExistingMessage(id)
		if err != nil {
			return err
		}
		e.Texts(query.ErrorAndType(m, g))
	}
	if t.Follows(rules.DeadLetterCauses) {
		e.Text(query.ListedCause(g))
	}
	for _, k := range DeadLetterPlaces(l, id, g) {
		if err := t.State.Set(k, e.B); err != nil {
			return err
		}
	}
	return nil
}

// RelistErased removes from the indexes what they quote of a failed generation that is being erased.
func (t *Tx) RelistErased(id record.MessageID, g *record.Generation) error {
	if !record.IsFailure(g.State) || !t.Follows(rules.DeadLetterErrors) {
		return nil
	}
	rec, err := query.GetDeadLetter(t.State, record.Ref{ID: id, Generation: g.Number})
	if err != nil {
		return err
	}
	if rec == nil {
		return fmt.Errorf("%w: %s-%d is %s, and has no dead letter record", record.ErrCorrupt, id, g.Number, g.State)
	}
	return t.putDeadLetter(rec, g, func(*record.LaneCounts, int) {})
}

// DeadLetterPlaces returns a failed generation's keys in the index of its namespace and in that of its lane.
func DeadLetterPlaces(l *record.LaneRecord, id record.MessageID, g *record.Generation) [2][]byte {
	place := record.DeadLetterPlace(g, id.Local())
	return [2][]byte{
		append(record.DeadLetterPrefix(l.Namespace, g.TerminalReason), place...),
		append(record.LaneDeadLetterPrefix(l.ID, g.TerminalReason), place...),
	}
}

// DeadLetterReplayed records which generation replays a failed one; 0 means that the replay was cancelled. It does
// nothing if the replayed generation was delivered, or has since been removed by retention.
func (t *Tx) DeadLetterReplayed(ref record.Ref, as uint32) error {
	g, err := t.Generation(ref)
	if err != nil || g == nil || !record.IsFailure(g.State) {
		return err
	}
	rec, err := query.GetDeadLetter(t.State, ref)
	if err != nil {
		return err
	}
	if rec == nil || (rec.ReplayedAs != 0) == (as != 0) {
		return fmt.Errorf("%w: %s-%d is %s, and its dead letter record cannot be replayed as %d: %+v",
			record.ErrCorrupt, ref.ID, ref.Generation, g.State, as, rec)
	}
	next := *rec
	next.ReplayedAs = as
	return t.updateDeadLetter(rec, &next)
}

// updateDeadLetter replaces a record by one with another ReplayedAs or CoveredBy.
func (t *Tx) updateDeadLetter(was, rec *record.DeadLetter) error {
	g, err := t.Generation(record.Ref{ID: rec.ID, Generation: rec.Generation})
	if err != nil {
		return err
	}
	if err := t.ExamineAgain(g); err != nil {
		return err
	}
	return t.putDeadLetter(rec, g, func(c *record.LaneCounts, i int) {
		if rec.DealtWith() {
			c.Replayed[i]++
		}
		if was.DealtWith() {
			c.Replayed[i]--
		}
	})
}

// ExamineAgain makes retention look at a failed generation again, because somebody may have dealt with it.
func (t *Tx) ExamineAgain(g *record.Generation) error {
	l, err := t.Lane(g.Lane)
	if err != nil {
		return err
	}
	kept := l.Kept.Place(g.State)
	*kept = min(*kept, string(query.TerminalPlace(g.TerminalAt-1)))
	return nil
}

// RemoveDeadLetter takes a failed generation off every list, and removes its record and that of its export.
func (t *Tx) RemoveDeadLetter(m *record.Message, g *record.Generation) error {
	l, err := t.Lane(g.Lane)
	if err != nil {
		return err
	}
	rec, err := query.GetDeadLetter(t.State, record.Ref{ID: m.ID, Generation: g.Number})
	if err != nil {
		return err
	}
	places := DeadLetterPlaces(l, m.ID, g)
	keys := [][]byte{
		record.DeadLetterKey(m.ID.Local(), g.Number), record.ExportKey(m.ID.Local(), g.Number), places[0], places[1],
	}
	for _, k := range keys {
		if err := t.State.Delete(k); err != nil {
			return err
		}
	}
	i, err := FailureCounterIndex(m.ID, g)
	if err != nil {
		return err
	}
	counts := []*uint64{&l.Counts.Failed[i]}
	if rec != nil && rec.DealtWith() {
		counts = append(counts, &l.Counts.Replayed[i])
	}
	for _, n := range counts {
		if *n == 0 {
			return fmt.Errorf("%w: dead letters of lane %d for %s would fall below zero",
				record.ErrCorrupt, l.ID, g.TerminalReason)
		}
		*n--
	}
	return nil
}
