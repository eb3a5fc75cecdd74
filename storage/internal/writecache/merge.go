package writecache

import (
	"bytes"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// merge walks a range of all three layers together. Where several have a key, the newest layer decides.
//
// Each layer has a cursor whose key method returns nil at the end of the range. The cursors are concrete types and not
// an interface, so that they stay on the stack.
type merge struct {
	reverse bool
	own     overlayCursor
	recent  cellCursor
	stored  pebbleCursor
}

// walk calls fn for each key that exists, until fn returns false or an error. err is an error of Pebble. The caller
// has moved the stored cursor to its first key.
func (m *merge) walk(fn func(k, v []byte) (bool, error)) (fnErr, err error) {
	m.own.seek(nil)
	for {
		own, recent, stored := m.own.key(), m.recent.key(), m.stored.key()
		next := m.earlier(own, m.earlier(recent, stored))
		if next == nil {
			return nil, nil
		}
		inOwn := bytes.Equal(own, next)
		inRecent := bytes.Equal(recent, next)
		inStored := bytes.Equal(stored, next)
		key, value, err := m.read(next, inOwn, inRecent)
		if err != nil {
			return nil, err
		}
		if inOwn {
			m.own.step()
		}
		if inRecent {
			m.recent.step()
		}
		if key != nil {
			if more, err := fn(key, value); !more || err != nil {
				return err, nil
			}
			m.own.follow(key)
		}
		// Step Pebble only after fn has asked for more: most scans end early, and a step in Pebble is expensive.
		if inStored {
			if err := m.stored.step(); err != nil {
				return nil, err
			}
		}
	}
}

// emptyUntil returns a key, at most upper, such that a forward walk meets no committed key before it.
func (m *merge) emptyUntil(upper []byte) []byte {
	recent := m.recent
	for recent.key() != nil && recent.cell().deleted {
		recent.step()
	}
	return m.earlier(upper, m.earlier(recent.key(), m.stored.key()))
}

// earlier returns the key that the walk reaches first. nil comes after every key.
func (m *merge) earlier(a, b []byte) []byte {
	if a == nil || b != nil && (bytes.Compare(b, a) < 0) != m.reverse {
		return b
	}
	return a
}

// read returns the next key and its value from the newest layer that has it, in the batch's memory. The key is nil if
// that layer has deleted it.
func (m *merge) read(next []byte, inOwn, inRecent bool) (key, value []byte, err error) {
	switch {
	case inOwn:
		e := m.own.entry()
		if e.deleted {
			return nil, nil, nil
		}
		return e.key, e.value, nil
	case inRecent:
		c := m.recent.cell()
		if c.deleted {
			return nil, nil, nil
		}
		value = m.recent.table.valueOf(c)
	default:
		value, err = m.stored.it.ValueAndErr()
		if err != nil {
			return nil, nil, err
		}
	}
	memory := &m.own.over.memory
	return memory.Copy(next), memory.Copy(value), nil
}

// overlayCursor walks the keys that the batch has written. The batch may write more during the walk.
type overlayCursor struct {
	over         *overlay
	lower, upper []byte // the bounds of the key range; an empty bound means no limit
	reverse      bool

	order []*entry
	at    int // the current index in order; out of range once the walk has ended
	seen  int // how many entries of over.dirty the cursor has already taken into account
}

func (c *overlayCursor) entry() *entry { return c.order[c.at] }

func (c *overlayCursor) key() []byte {
	if c.at < 0 || c.at >= len(c.order) || !inRange(c.entry().key, c.lower, c.upper) {
		return nil
	}
	return c.entry().key
}

func inRange(key, lower, upper []byte) bool {
	return (len(upper) == 0 || bytes.Compare(key, upper) < 0) && bytes.Compare(key, lower) >= 0
}

func (c *overlayCursor) step() {
	if c.reverse {
		c.at--
	} else {
		c.at++
	}
}

// seek moves to the first key after last, or to the start of the range if last is nil.
func (c *overlayCursor) seek(last []byte) {
	c.order = c.over.sorted(c.lower, c.upper)
	c.seen = len(c.over.dirty)
	switch {
	case c.reverse && last != nil:
		c.at = c.search(last) - 1
	case c.reverse && len(c.upper) > 0:
		c.at = c.search(c.upper) - 1
	case c.reverse:
		c.at = len(c.order) - 1
	case last != nil:
		c.at = c.search(last)
		if c.at < len(c.order) && bytes.Equal(c.entry().key, last) {
			c.at++
		}
	default:
		c.at = c.search(c.lower)
	}
}

// search returns the position of the first entry that is not below key.
func (c *overlayCursor) search(key []byte) int {
	at, _ := slices.BinarySearchFunc(c.order, key, func(e *entry, key []byte) int { return bytes.Compare(e.key, key) })
	return at
}

// follow repositions the cursor after the key last, if the scan's callback for that key has invalidated the position.
// The callback can do so by writing a new key ahead of the cursor, or by running a nested scan that sorts more entries.
func (c *overlayCursor) follow(last []byte) {
	added := c.over.dirty[c.seen:]
	c.seen = len(c.over.dirty)
	lower, upper := last, c.upper
	if c.reverse {
		lower, upper = c.lower, last
	}
	ahead := func(e *entry) bool { return inRange(e.key, lower, upper) }
	if len(c.order) != len(c.over.order) || slices.ContainsFunc(added, ahead) {
		c.seek(last)
	}
}

// cellCursor walks sorted cells of a recent table.
type cellCursor struct {
	table   *recentTable
	cells   []uint32 // the numbers of the cells that are still to be visited, sorted by key
	reverse bool
}

func (c *cellCursor) cell() *cell {
	if c.reverse {
		return &c.table.cells[c.cells[len(c.cells)-1]]
	}
	return &c.table.cells[c.cells[0]]
}

func (c *cellCursor) key() []byte {
	if len(c.cells) == 0 {
		return nil
	}
	return c.table.keyOf(c.cell())
}

func (c *cellCursor) step() {
	if c.reverse {
		c.cells = c.cells[:len(c.cells)-1]
	} else {
		c.cells = c.cells[1:]
	}
}

// pebbleCursor walks an iterator that is bounded to the range.
type pebbleCursor struct {
	it          *pebble.Iterator // nil if the range is known to be empty
	prefixBytes int
	reverse     bool
}

func (c *pebbleCursor) key() []byte {
	if c.it == nil || !c.it.Valid() {
		return nil
	}
	return c.it.Key()[c.prefixBytes:]
}

// first moves to the first key. It returns how many deleted or overwritten keys a forward cursor has stepped over.
func (c *pebbleCursor) first() (steps int, err error) {
	if c.it == nil {
		return 0, nil
	}
	if c.reverse {
		c.it.Last()
		return 0, c.it.Error()
	}
	c.it.ResetStats()
	c.it.First()
	return c.it.Stats().ForwardStepCount[pebble.InternalIterCall], c.it.Error()
}

func (c *pebbleCursor) step() error {
	if c.reverse {
		c.it.Prev()
	} else {
		c.it.Next()
	}
	return c.it.Error()
}
