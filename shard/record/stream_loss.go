package record

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

// Loss is what a subscription has not read of the entries that retention is about to remove from a partition. A trim
// counts losses as they happen, and the API counts them beforehand for a warning or a refusal. An entry that the
// subscription's filter would skip is not a loss.
type Loss struct {
	Key     string // of the subscription
	Entries uint64
	AtMost  bool // Entries is an upper bound, because too many entries would have to be compared with the filter
}

// Losses returns what each subscription would lose if entries were removed. through gives the last removed offset for a
// subscription's key. Subscriptions that would lose nothing are left out.
func (p *Partition) Losses(r Reader, through func(key string) uint64) (all []Loss, err error) {
	var behind []*Cursor
	err = p.ScanCursors(r, func(c *Cursor) (bool, error) {
		if c.Position(p) < min(through(c.Key), p.Head) {
			behind = append(behind, c)
		}
		return true, nil
	})
	if err != nil {
		return nil, err
	}
	// The slowest cursor comes first, so that all cursors share one scan.
	slices.SortStableFunc(behind, func(a, b *Cursor) int { return cmp.Compare(a.Position(p), b.Position(p)) })
	window := labelWindow{r: r, p: p}
	for _, c := range behind {
		loss, err := window.loss(c, min(through(c.Key), p.Head))
		if err != nil {
			return nil, err
		}
		if loss.Entries > 0 {
			all = append(all, loss)
		}
	}
	return all, nil
}

// Dropped counts the entries that retention has removed ahead of a push subscription since the subscription last kept
// up, whether or not its filter selects them. The count is 0 if all of them were published before since.
func (c *Cursor) Dropped(r Reader, p *Partition, since policy.Time) (n uint64, err error) {
	n = p.Count(CursorReached(c, p), c.Position(p))
	if !c.Following {
		n += c.Skipped
	}
	err = p.ScanEntries(r, p.Trimmed, func(oldest *StreamEntry) (bool, error) {
		if EntryTime(p, oldest) < since {
			n = 0
		}
		return false, nil
	})
	return n, err
}

// lossScan bounds the entries of a partition that Losses compares with filters.
const lossScan = 50_000

// labelWindow caches the labels of up to lossScan consecutive entries, which it reads on demand.
type labelWindow struct {
	r      Reader
	p      *Partition
	after  uint64         // the offset before the first entry in the window
	labels []*StreamEntry // see Outline
}

// end is the offset of the last entry in the window.
func (w *labelWindow) end() uint64 { return w.p.Forward(w.after, uint64(len(w.labels))) }

// loss counts the entries between a cursor's position and through that its filter selects. The window only grows
// forward, so calls must come in the order of the cursors' positions.
func (w *labelWindow) loss(c *Cursor, through uint64) (Loss, error) {
	at := c.Position(w.p)
	course, err := ReadCourse(w.r, c, at)
	if err != nil {
		return Loss{}, err
	}
	withdrawn, err := GetWithdrawals(w.r, c.Namespace)
	if err != nil {
		return Loss{}, err
	}
	if c.Type == stream.EventStore {
		withdrawn = nil // its reader gets those too
	}
	if course.TakesAll(w.p, at) && w.p.Erasures == 0 && len(withdrawn) == 0 {
		return Loss{Key: c.Key, Entries: w.p.Count(at, through)}, nil
	}
	if len(w.labels) == 0 {
		w.after = at
	}
	through = w.p.Back(through, 0)
	if last := min(through, w.p.Forward(w.after, lossScan)); w.end() < last {
		err = w.p.ScanEntries(w.r, w.end(), func(e *StreamEntry) (bool, error) {
			w.labels = append(w.labels, Outline(e))
			return e.Offset < last, nil
		})
		if err != nil {
			return Loss{}, err
		}
	}
	loss := Loss{Key: c.Key, AtMost: through > w.end()}
	for i, end := w.p.Count(w.after, at), w.p.Count(w.after, min(through, w.end())); i < end; i++ {
		if e := w.labels[i]; course.Takes(e) && !withdrawn.Have(e) {
			loss.Entries++
		}
	}
	if loss.AtMost {
		loss.Entries += w.p.Count(max(at, w.end()), through)
	}
	return loss, nil
}
