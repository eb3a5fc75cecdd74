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
func (c *checker) deadLetters() {
	for _, kind := range []byte{record.KeyDeadLetterByTime, record.KeyLaneDeadLetter} {
		c.each(kind, c.listedDeadLetter)
	}
	c.eachRecord(record.KeyDeadLetter, record.DecodeDeadLetter, func(_ []byte, rec *record.DeadLetter) {
		ref := record.Ref{ID: rec.ID, Generation: rec.Generation}
		exportKey := record.ExportKey(rec.ID.Local(), rec.Generation)
		c.has("export", ref, exportKey, rec.ExportTo != "")
		c.explained("dead letter", ref, func(g *record.Generation) bool {
			return g.State == rec.State && g.TerminalReason == rec.Reason && g.TerminalAt == rec.FailedAt
		})
	})
}

// listedDeadLetter checks one entry of either index, its value included.
func (c *checker) listedDeadLetter(k, v []byte) {
	if len(k) < record.DeadLetterPlaceLen+1 {
		c.fail(fmt.Errorf("%w: dead letter key of %d bytes", record.ErrCorrupt, len(k)))
		return
	}
	place := k[len(k)-record.DeadLetterPlaceLen:]
	reason := record.TerminalReason(k[len(k)-record.DeadLetterPlaceLen-1])
	it, err := query.DeadLetterItem(place, v, reason)
	if c.fail(err) {
		return
	}
	l := c.findLane(it.Lane)
	m := c.read(query.LoadMessage(c.r, it.Ref.ID))
	rec := c.read(query.GetDeadLetter(c.r, it.Ref))
	replayed := m != nil && c.replayed(m, it.Ref.Generation) || rec != nil && rec.DealtWith()
	c.explained("dead letter listing", it.Ref, func(g *record.Generation) bool {
		if l == nil || m == nil {
			return false
		}
		places := message.DeadLetterPlaces(l, it.Ref.ID, g)
		keyFits := bytes.Equal(places[0], k) || bytes.Equal(places[1], k)
		valueFits := g.State == it.State && g.LastErrorClass == it.ErrorClass && it.Replayed == replayed
		if it.Described {
			// An outcome that arrives after the end may change the error, but none survives an erasure.
			errorText, eventType := query.ErrorAndType(m, g)
			valueFits = valueFits && it.EventType == eventType && (it.Error == errorText || !g.Erased)
		}
		if it.HasCause && g.Erased {
			valueFits = valueFits && it.Cause() == errortext.Cause(g)
		}
		return keyFits && valueFits
	})
}

// failed looks for the record and the entries of a failed generation, and counts it.
func (c *checker) failed(m *record.Message, g *record.Generation, n *record.LaneCounts) {
	ref := record.Ref{ID: m.ID, Generation: g.Number}
	isFailure := record.IsFailure(g.State)
	c.has("dead letter", ref, record.DeadLetterKey(m.ID.Local(), g.Number), isFailure)
	if !isFailure {
		return
	}
	i, err := message.FailureCounterIndex(m.ID, g)
	if c.fail(err) {
		return
	}
	n.Failed[i]++
	rec := c.read(query.GetDeadLetter(c.r, ref))
	replayed := c.replayed(m, g.Number)
	if replayed || rec != nil && rec.DealtWith() {
		n.Replayed[i]++
	}
	if rec != nil && (rec.ReplayedAs != 0) != replayed {
		c.report("%s-%d: replayed as %d, generation %d is current", m.ID, g.Number, rec.ReplayedAs, m.Current)
	}
	for _, k := range message.DeadLetterPlaces(&record.LaneRecord{ID: g.Lane, Namespace: m.Namespace}, m.ID, g) {
		c.has("dead letter listing", ref, k, true)
	}
}

// replayed reports whether a failed generation has a replay that was not cancelled. Only a replay can create a
// generation after a failed one.
func (c *checker) replayed(m *record.Message, number uint32) bool {
	if number >= m.Current {
		return false
	}
	current := c.read(query.LoadGeneration(c.r, m.ID.Local(), m.Current))
	return current != nil && (current.State != record.StateCancelled || current.Repeats != number)
}
