package storage

import (
	"bytes"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// cellOrder lists a table's cells by key, for each kind that a batch has scanned. Only the group's writer uses it.
type cellOrder struct {
	byKind [256][]uint32
	listed [256]int // cells of the table that byKind has taken into account
}

func (o *cellOrder) reset() {
	for kind := range o.byKind {
		o.byKind[kind], o.listed[kind] = o.byKind[kind][:0], 0
	}
}

// withinKind reports whether all keys of a range have the same first byte.
func withinKind(lower, upper []byte) bool {
	return len(lower) > 0 && len(upper) > 0 && (upper[0] == lower[0] || len(upper) == 1 && upper[0]-1 == lower[0])
}

// between returns the cells of a range that is withinKind, in order.
func (o *cellOrder) between(t *recentTable, lower, upper []byte) []uint32 {
	kind := lower[0]
	var fresh []uint32
	for n := o.listed[kind]; n < len(t.cells); n++ {
		if t.cells[n].kind == kind {
			fresh = append(fresh, uint32(n))
		}
	}
	t.sort(fresh)
	all, end := append(o.byKind[kind], fresh...), len(o.byKind[kind])
	for i, n := range slices.Backward(fresh) {
		at := t.search(all[:end], t.keyOf(&t.cells[n]))
		copy(all[at+i+1:], all[at:end])
		all[at+i], end = n, at
	}
	o.byKind[kind], o.listed[kind] = all, len(t.cells)
	return all[t.search(all, lower):t.search(all, upper)]
}

// committed walks a range of the committed state: Pebble, overridden by recent cells.
type committed struct {
	stored  *pebble.Iterator
	table   *recentTable
	cells   []uint32 // not yet passed
	reverse bool

	cell     *cell // the current key, or nil if it is Pebble's
	consumed bool  // stored stands at a key that is done
}

func (c *committed) first() bool {
	if c.reverse {
		c.stored.Last()
	} else {
		c.stored.First()
	}
	return c.next()
}

func (c *committed) next() bool {
	for {
		if c.consumed && c.reverse {
			c.stored.Prev()
		} else if c.consumed {
			c.stored.Next()
		}
		if c.cell, c.consumed = nil, c.stored.Valid(); len(c.cells) == 0 || !c.consumed && c.stored.Error() != nil {
			return c.consumed
		}
		n, rest, direction := c.cells[0], c.cells[1:], 1
		if last := len(c.cells) - 1; c.reverse {
			n, rest, direction = c.cells[last], c.cells[:last], -1
		}
		if c.consumed {
			order := direction * bytes.Compare(c.key(), c.table.keyOf(&c.table.cells[n]))
			if order < 0 {
				return true
			}
			c.consumed = order == 0
		}
		if c.cell, c.cells = &c.table.cells[n], rest; !c.cell.deleted {
			return true
		}
	}
}

func (c *committed) key() []byte {
	if c.cell != nil {
		return c.table.keyOf(c.cell)
	}
	return c.stored.Key()[prefixBytes:]
}

func (c *committed) value() ([]byte, error) {
	if c.cell != nil {
		return c.table.valueOf(c.cell), nil
	}
	return c.stored.ValueAndErr()
}
