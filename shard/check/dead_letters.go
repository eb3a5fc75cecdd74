package check

import (
	"bytes"
	"fmt"

	"github.com/sealane/sealane/shard/errortext"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// deadLetters checks that each dead letter, and each entry of the two indexes of dead letters, has a generation that
// explains it.
func (c *checker) deadLetters() error {
	for _, kind := range []byte{record.KeyDeadLetterByTime, record.KeyLaneDeadLetter} {
		if err := c.each(kind, c.listedDeadLetter); err != nil {
			return err
		}
	}
	return c.each(record.KeyDeadLetter, func(_, v []byte) error {
		rec, err := record.DecodeDeadLetter(v)
		if err != nil {
			return err
		}
		ref := record.Ref{ID: rec.ID, Generation: rec.Generation}
		exportKey := record.ExportKey(rec.ID.Local(), rec.Generation)
		if err := c.has("export", ref, exportKey, rec.ExportTo != ""); err != nil {
			return err
		}
		return c.explained("dead letter", ref, func(g *record.Generation) bool {
			return g.State == rec.State && g.TerminalReason == rec.Reason && g.TerminalAt == rec.FailedAt
		})
	})
}

// listedDeadLetter checks one entry of either index, its value included.
func (c *checker) listedDeadLetter(k, v []byte) error {
	if len(k) < record.DeadLetterPlaceLen+1 {
		return fmt.Errorf("%w: dead letter key of %d bytes", record.ErrCorrupt, len(k))
	}
	place := k[len(k)-record.DeadLetterPlaceLen:]
	reason := record.TerminalReason(k[len(k)-record.DeadLetterPlaceLen-1])
	it, err := query.DeadLetterItem(place, v, reason)
	if err != nil {
		return err
	}
	l, ok, err := record.GetLane(c.r, it.Lane)
	if err != nil {
		return err
	}
	m, err := query.LoadMessage(c.r, nil, it.Ref.ID)
	if err != nil {
		return err
	}
	replayed := false
	if m != nil {
		replayed, err = c.replayed(m, it.Ref.Generation)
		if err != nil {
			return err
		}
	}
	rec, err := query.GetDeadLetter(c.r, it.Ref)
	if err != nil {
		return err
	}
	replayed = replayed || rec != nil && rec.DealtWith()
	return c.explained("dead letter listing", it.Ref, func(g *record.Generation) bool {
		places := message.DeadLetterPlaces(&l, it.Ref.ID, g)
		keyFits := bytes.Equal(places[0], k) || bytes.Equal(places[1], k)
		valueFits := g.State == it.State && g.LastErrorClass == it.ErrorClass && it.Replayed == replayed
		if it.Described && m != nil {
			// An outcome that arrives after the end may change the error, but none survives an erasure.
			errorText, eventType := query.ErrorAndType(m, g)
			valueFits = valueFits && it.EventType == eventType && (it.Error == errorText || !g.Erased)
		}
		if it.HasCause && g.Erased {
			valueFits = valueFits && it.Cause() == errortext.Cause(g)
		}
		return ok && m != nil && keyFits && valueFits
	})
}

// failed looks for the record and the entries of a failed generation, and counts it.
func (c *checker) failed(m *record.Message, g *record.Generation, n *record.LaneCounts) error {
	ref := record.Ref{ID: m.ID, Generation: g.Number}
	isFailure := record.IsFailure(g.State)
	err := c.has("dead letter", ref, record.DeadLetterKey(m.ID.Local(), g.Number), isFailure)
	if err != nil || !isFailure {
		return err
	}
	i, err := message.FailureCounterIndex(m.ID, g)
	if err != nil {
		return err
	}
	n.Failed[i]++
	rec, err := query.GetDeadLetter(c.r, ref)
	if err != nil {
		return err
	}
	replayed, err := c.replayed(m, g.Number)
	if err != nil {
		return err
	}
	if replayed || rec != nil && rec.DealtWith() {
		n.Replayed[i]++
	}
	if rec != nil && (rec.ReplayedAs != 0) != replayed {
		c.report("%s-%d: replayed as %d, generation %d is current", m.ID, g.Number, rec.ReplayedAs, m.Current)
	}
	for _, k := range message.DeadLetterPlaces(&record.LaneRecord{ID: g.Lane, Namespace: m.Namespace}, m.ID, g) {
		if err := c.has("dead letter listing", ref, k, true); err != nil {
			return err
		}
	}
	return nil
}

// replayed reports whether a failed generation has a replay that was not cancelled. Only a replay can create a
// generation after a failed one.
func (c *checker) replayed(m *record.Message, number uint32) (bool, error) {
	if number >= m.Current {
		return false, nil
	}
	current, err := query.LoadGeneration(c.r, nil, m.ID.Local(), m.Current)
	return current != nil && (current.State != record.StateCancelled || current.Repeats != number), err
}
