package record

import (
	"slices"
	"strings"
)

// RelaySkip selects the cancelled or skipped entries of a subscription, which must not become messages. It is kept
// after the cursor has passed those entries, because a customer may seek back to them.
type RelaySkip struct {
	Skip
	From      uint64 // the first offset
	Seeks     uint32 // Cursor.Seeks when the entries were cancelled
	Operation uint64 // identifies the cancellation, in a RelayMark

	// These are stored only in a Spans.
	ByCustomer  bool
	OperationID string
}

// RelaySkips are the skips of one RelayMark or Spans, oldest first.
type RelaySkips []RelaySkip

// Have reports whether an entry must be skipped. A later seek overrides a skip, unless the skip is the platform's and
// the seek a customer's.
func (all RelaySkips) Have(c *Cursor, e *StreamEntry) bool {
	return slices.ContainsFunc(all, func(s RelaySkip) bool {
		return s.Covers(e) && (c.Seeks <= s.Seeks || !s.ByCustomer && c.MovedByCustomer())
	})
}

// Covers reports whether the skip selects an entry, whatever has happened since.
func (s RelaySkip) Covers(e *StreamEntry) bool { return e.Offset >= s.From && s.Has(e) }

// MovedByCustomer reports whether a customer has made the cursor's last seek.
func (c *Cursor) MovedByCustomer() bool {
	return c.SeekParty.IsCustomer(strings.TrimPrefix(c.SeekID, c.Namespace+"/"))
}

// AddSkip adds a skip, or widens the existing skip of the same cancellation. At MaxSkips it replaces the oldest skip
// whose entries the lane has passed, and reports false if there is none.
func (m *RelayMark) AddSkip(s RelaySkip) bool {
	for i := range m.Skips {
		if own := &m.Skips[i]; own.Operation == s.Operation {
			own.From = min(own.From, s.From)
			own.Through = max(own.Through, s.Through)
			return true
		}
	}
	if len(m.Skips) >= MaxSkips {
		passed := slices.IndexFunc(m.Skips, func(old RelaySkip) bool {
			// m.Offset moves only when an entry reaches the lane, so a skip that ends before s counts as passed too.
			return old.Through <= m.Offset || old.Through < s.From
		})
		if passed < 0 {
			return false
		}
		m.Skips = slices.Delete(m.Skips, passed, passed+1)
	}
	m.Skips = append(m.Skips, s)
	return true
}

func (e *Encoder) relaySkips(all RelaySkips) {
	var field Encoder
	for _, s := range all {
		field.skip(s.Skip)
		field.Uints(s.From, uint64(s.Seeks), s.Operation)
	}
	e.Optional(tagRelaySkips, field.B)
}

func (d *Decoder) relaySkips() (all RelaySkips) {
	field := Decoder{B: d.Optional(tagRelaySkips)}
	for len(field.B) > 0 && field.err == nil {
		s := RelaySkip{Skip: field.skip(), From: field.Uint(), Seeks: field.U32(), Operation: field.Uint()}
		all = append(all, s)
	}
	if field.err != nil {
		d.fail("malformed skips")
	}
	return all
}
