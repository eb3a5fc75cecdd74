package record

import (
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

// Skip selects entries that a consumer group passes without reading them, because they were cancelled.
type Skip struct {
	Through       uint64      // the partition's head when they were cancelled
	EventType     string      // see stream.Selects
	After, Before policy.Time // published at or after, and before; 0: no bound
	Withdraws     bool        // the times bound Publication.At, and not the time of the append
}

// withdrawsFlag is added to the stored Through, which has only 48 bits.
const withdrawsFlag = 1 << 62

// MaxSkips bounds the Skips of one cursor, beside one that has all entries.
const MaxSkips = 16

// Matches reports whether an event that was appended or submitted at a time is selected, whatever its offset.
func (s Skip) Matches(p Publication, at policy.Time) bool {
	if s.Withdraws {
		at = p.At
	}
	inTime := at >= s.After && (s.Before == 0 || at < s.Before)
	return inTime && stream.Selects(s.EventType, p.EventType)
}

// HasAll reports whether every entry up to Through is skipped.
func (s Skip) HasAll() bool { return s == Skip{Through: s.Through} }

// Has reports whether an entry is skipped.
func (s Skip) Has(e *StreamEntry) bool {
	return e.Offset <= s.Through && s.Matches(e.Publication(), e.At)
}

// Skips are the skips of one cursor, oldest first.
type Skips []Skip

// Have reports whether any of them has an entry.
func (all Skips) Have(e *StreamEntry) bool {
	return slices.ContainsFunc(all, func(s Skip) bool { return s.Has(e) })
}

// SkipsOf returns the skips of a cursor.
func SkipsOf(c *Cursor) Skips {
	all, _ := decodeSkips(c.Skips) // DecodeCursor has checked them
	return all
}

// SetSkips replaces the skips of a cursor. It leaves out those that the cursor has passed.
func SetSkips(c *Cursor, all Skips) {
	var e Encoder
	for _, s := range all {
		if s.Through > c.Offset {
			e.skip(s)
		}
	}
	c.Skips = string(e.B)
}

func (e *Encoder) skip(s Skip) {
	if s.Withdraws {
		s.Through |= withdrawsFlag
	}
	e.Uint(s.Through)
	e.Text(s.EventType)
	e.times(s.After, s.Before)
}

func (d *Decoder) skip() Skip {
	s := Skip{Through: d.Uint(), EventType: d.Text(), After: d.Time(), Before: d.Time()}
	s.Withdraws = s.Through&withdrawsFlag != 0
	s.Through &^= withdrawsFlag
	return s
}

func decodeSkips(encoded string) (all Skips, err error) {
	d := Decoder{B: []byte(encoded)}
	for len(d.B) > 0 && d.err == nil {
		all = append(all, d.skip())
	}
	return all, d.err
}

func (d *Decoder) skips() string {
	encoded := string(d.Optional(tagSkips))
	if _, err := decodeSkips(encoded); err != nil {
		d.fail("malformed skips")
	}
	return encoded
}
