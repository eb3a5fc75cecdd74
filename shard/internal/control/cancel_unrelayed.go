package control

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// An unrelayed entry waits in its stream because its destination is disabled or full. The stream may be in another
// shard, so the request lists the unrelayed ranges, and each lane notes them in its spans. The same log entry
// also decides which messages are cancelled, so an entry that is being relayed meanwhile is either skipped or cancelled
// as a message.

// skipUnrelayed makes the lanes drop the unrelayed entries that a cancellation selects.
func (t *Tx) skipUnrelayed(p *Page) (*record.Rejection, error) {
	if len(p.Missed) == 0 {
		return nil, nil
	}
	lanes, err := t.LanesOf(p.Namespace, p.Selection.Destination)
	if err != nil {
		return nil, err
	}
	// A refused step must change nothing, so a first pass only checks that every relay mark has room for a skip.
	if rej, err := t.skipUnrelayedIn(p, lanes, false); rej != nil || err != nil || p.DryRun {
		return rej, err
	}
	lanes, err = t.selectedLanes(p) // creates the lanes that have had no message yet
	if err != nil {
		return nil, err
	}
	return t.skipUnrelayedIn(p, lanes, true)
}

func (t *Tx) skipUnrelayedIn(p *Page, lanes []*record.LaneRecord, save bool) (*record.Rejection, error) {
	for _, l := range lanes {
		for _, unrelayed := range p.Missed {
			fits, err := t.addRelaySkip(p, l.ID, unrelayed, save)
			if err != nil {
				return nil, err
			}
			if !fits {
				return record.ErrInvalidArgument.With("include_held", "the destination has %d cancellations whose "+
					"entries are still held; resume it first, or seek past them", t.maxSkips()), nil
			}
		}
	}
	return nil, nil
}

// withdrawReplay marks a cancelled replay as withdrawn. The cancellation makes the message a dead letter again, and
// without the mark a customer's recover would resend it. It is for the apply versions before 15.
func (t *Tx) withdrawReplay(p *Page, m *record.Message) error {
	if !p.IncludeHeld || t.Follows(rules.Spans) {
		return nil
	}
	g, err := t.Current(m)
	if err != nil || g.Repeats == 0 {
		return err
	}
	g.Withdrawn = true
	return t.SaveGeneration(m.ID, g)
}

// skipEntryOf marks the stream entry of a cancelled message as skipped, so that a customer's seek cannot resend it.
// It is for the apply versions before 15.
func (t *Tx) skipEntryOf(p *Page, m *record.Message, g *record.Generation) error {
	if !p.IncludeHeld || m.Source == nil || t.Follows(rules.Spans) {
		return nil
	}
	entry := command.Missed{
		Subscription: m.Source.Subscription,
		Partition:    m.Source.Entry.Partition,
		After:        m.Source.Entry.Offset - 1,
		Through:      m.Source.Entry.Offset,
	}
	// The message stays cancelled even if the relay mark has no room for the skip.
	_, err := t.addRelaySkip(p, g.Lane, entry, true)
	return err
}

func (t *Tx) addRelaySkip(p *Page, l record.LaneID, entries command.Missed, save bool) (fits bool, err error) {
	key := record.RelayMarkKey(nil, l, record.Part{Key: entries.Subscription, Partition: entries.Partition})
	mark, err := record.GetRecord(t.State, key, record.DecodeRelayMark)
	if err != nil {
		return false, err
	}
	if mark == nil && !slices.Contains(p.Missed, entries) {
		return true, nil // the message has outlived its subscription, whose name may be used again
	}
	mark = cmp.Or(mark, &record.RelayMark{})
	if t.Follows(rules.Spans) {
		fits, err = t.addLaneSkip(p, l, mark, entries, save)
	} else {
		skip := p.skipOf(entries)
		// The index alone is not unique, as two cancellations may begin in one log entry. Nor is the parameters' hash.
		skip.Operation = p.op.FirstIndex ^ binary.BigEndian.Uint64(p.Hash[:])
		fits = mark.AddSkip(skip)
	}
	if !fits || !save || err != nil {
		return fits, err
	}
	return true, t.State.Set(key, record.EncodeRelayMark(t.RecordBuf(), mark))
}

// addLaneSkip records in a lane's spans that an operation skips a range of entries. The caller saves the mark.
func (t *Tx) addLaneSkip(
	p *Page, l record.LaneID, mark *record.RelayMark, entries command.Missed, save bool,
) (fits bool, err error) {
	from := record.Part{Key: entries.Subscription, Partition: entries.Partition}
	if save {
		if err := t.ListThrough(l, from, mark, entries.Through); err != nil {
			return false, err
		}
	}
	key := record.LaneSpansKey(l, from)
	spans, err := record.GetSpans(t.State, key)
	fits = spans.AddSkip(p.skipOf(entries), entries.After)
	if !fits || !save || err != nil {
		return fits, err
	}
	return true, t.State.Set(key, record.EncodeSpans(spans))
}

// skipOf returns the skip of the entries in a range that the operation selects.
func (p *Page) skipOf(entries command.Missed) record.RelaySkip {
	return record.RelaySkip{
		Skip:        p.skipThrough(entries.Through),
		From:        entries.After + 1,
		Seeks:       entries.Seeks,
		ByCustomer:  p.Party.IsCustomer(p.Actor),
		OperationID: p.OperationID,
	}
}

// maxSkips returns how many skips a lane keeps of one subscription and partition.
func (t *Tx) maxSkips() int {
	if t.Follows(rules.Spans) {
		return record.MaxSpans
	}
	return record.MaxSkips
}

// wasUnrelayed reports whether a message was made of an entry in the cancellation's unrelayed ranges.
func (p *Page) wasUnrelayed(m *record.Message) bool {
	return m.Source != nil && slices.ContainsFunc(p.Missed, func(unrelayed command.Missed) bool {
		return unrelayed.Subscription == m.Source.Subscription && unrelayed.Has(m.Source)
	})
}
