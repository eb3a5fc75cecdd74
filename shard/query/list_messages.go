package query

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// Messages are found by time and by idempotency key without another write for the usual message.
//
// A lane lists its messages by ID, and an ID begins with the time on the node that made it. The lane records how far
// that time has been from the time of acceptance, which turns a range of times into a range of IDs.
//
// The deduplication record of a key lives as long as its message, and so serves as the index. It cannot be found
// without the ordering key, and it is overwritten when the key is used again, so only those two kinds of message get an
// entry in the index by key. A relayed message has no such record, and gets an entry if its publisher gave a key.

// MessageFilter selects messages of a lane. Fields that are set must all match.
type MessageFilter struct {
	State          record.GenerationState
	IdempotencyKey string
	After          policy.Time // accepted at or after
	Before         policy.Time // accepted before
	EventType      string      // exact, or a prefix followed by *; several of those, with commas; or * and a part
	Destination    string
	Subscription   string // the key of the subscription that made the message
	Pending        bool   // the current generation is not terminal
	Attribute      record.Attribute

	// One attempt, of any generation that is kept, must match all of these.
	AttemptedAfter  policy.Time // it got its first outcome at or after
	AttemptedBefore policy.Time // it got its first outcome before
	AttemptFailed   bool        // that outcome was not PUBLISHED
}

// byEnd reports whether a lane is listed from the index of its terminal generations.
func (f *MessageFilter) byEnd() bool { return f.State.Terminal() && f.IdempotencyKey == "" }

// MessagePage is a part of a listing. It may be short and still have a successor.
type MessagePage struct {
	Items  []ListItem
	More   []byte // the cursor to go on from; nil at the end
	Looked int    // messages and earlier attempts that were read for it; it ends at MaxListScan
}

// FindMessages returns up to limit messages of a lane that match a filter, newest first, with the state of their
// current generation. Terminal states, keys and times are looked up in indexes, except among the messages that the
// lane accepted before apply version 8, which are read one by one.
func FindMessages(
	r record.Reader, l *record.LaneRecord, filter MessageFilter, cursor []byte, limit int,
) (MessagePage, error) {
	if KeepsNothing(&l.Counts) {
		return MessagePage{}, nil
	}
	f := &finder{r: r, lane: l, MessageFilter: filter, cursor: cursor, limit: limit, budget: MaxListScan}
	err := f.run()
	return f.MessagePage, err
}

// finder fills one MessagePage.
type finder struct {
	MessageFilter
	MessagePage
	r      record.Reader
	lane   *record.LaneRecord
	cursor []byte
	limit  int
	budget int              // messages that it may read
	holder record.MessageID // the message that the deduplication record of IdempotencyKey names
}

// run fills the page from the index that suits the filter.
func (f *finder) run() error {
	all := record.LaneMessagePrefix(f.lane.ID)
	switch wanted := f.pendingWanted(); {
	case f.IdempotencyKey != "":
		if err := f.addHolder(record.PrefixEnd(all)); err != nil {
			return err
		}
		return f.walk(record.MessageByKeyPrefix(nil, f.lane.ID, f.IdempotencyKey))
	case f.byEnd():
		return f.ended()
	case wanted > 0:
		return f.pending(int(wanted))
	}
	return f.walk(all)
}

// walk fills the page from an index that is sorted by ID, and then from the older messages that the index lacks.
func (f *finder) walk(index []byte) error {
	covered, old := f.ranges()
	if err := f.scan(index, covered); err != nil {
		return err
	}
	return f.scan(record.LaneMessagePrefix(f.lane.ID), old)
}

// ranges returns the IDs that the indexes cover and that can match the filter's times, and the older IDs that they do
// not cover.
func (f *finder) ranges() (covered, old idRange) {
	l := f.lane.Listing
	if l.Skew == 0 {
		return idRange{}, idRange{0, record.IDMillisLimit}
	}
	covered = idRange{int64(l.From), record.IDMillisLimit}
	if f.After != 0 {
		covered.from = max(covered.from, Millis(f.After)-int64(l.Skew))
	}
	if f.Before != 0 {
		covered.to = min(covered.to, Millis(f.Before)+int64(l.Skew))
	}
	if f.AttemptedBefore != 0 { // no message is attempted before it is accepted
		covered.to = min(covered.to, Millis(f.AttemptedBefore)+int64(l.Skew))
	}
	return covered, idRange{0, int64(l.From)}
}

// idRange is the ids whose milliseconds are in [from, to).
type idRange struct{ from, to int64 }

func (r idRange) owns(id record.MessageID) bool {
	return id.UnixMillis() >= r.from && id.UnixMillis() < r.to
}

// idBound is where a millisecond begins in an index whose keys end in a local id.
func idBound(prefix []byte, ms int64) []byte {
	if ms >= record.IDMillisLimit {
		return record.PrefixEnd(prefix)
	}
	return slices.Concat(prefix, record.NewKey(0).U64(uint64(ms))[3:])
}

// KeyHolder returns the newest message without an ordering key that used an idempotency key, or the zero ID.
func KeyHolder(r record.Reader, l *record.LaneRecord, key string) (record.MessageID, error) {
	b, ok, err := r.Get(record.DedupKey(nil, l.Namespace, l.Destination, "", key))
	if err != nil || !ok {
		return record.MessageID{}, err
	}
	id, _, err := record.DecodeDedup(b)
	return id, err
}

// addHolder begins the first page with the key's holder, so that it is found at once however old it is.
func (f *finder) addHolder(start []byte) (err error) {
	f.holder, err = KeyHolder(f.r, f.lane, f.IdempotencyKey)
	if err != nil || f.holder.IsZero() || len(f.cursor) > 0 {
		return err
	}
	m, err := LoadMessage(f.r, f.holder)
	if err != nil || m == nil || m.Lane != f.lane.ID { // purged, or in another lane of the destination
		return err
	}
	return f.consider(m, start)
}

// scan walks a range of an index downwards. The cursor is a place in the lane's list, whichever index is read.
func (f *finder) scan(index []byte, ids idRange) error {
	if f.More != nil || ids.from >= ids.to {
		return nil
	}
	all := record.LaneMessagePrefix(f.lane.ID)
	lower, upper := idBound(index, ids.from), idBound(index, ids.to)
	if place, ok := bytes.CutPrefix(f.cursor, all); ok {
		upper = slices.MinFunc([][]byte{upper, slices.Concat(index, place)}, bytes.Compare)
	} else if len(f.cursor) > 0 && bytes.Compare(f.cursor, all) < 0 {
		return nil
	}
	if bytes.Compare(lower, upper) >= 0 {
		return nil
	}
	return f.scanIndex(index, lower, upper, func(k, v []byte) (bool, error) {
		id, err := record.IDFromTail(k[len(index):], v)
		if err != nil || id == f.holder {
			return true, err
		}
		m, err := f.listed(id)
		if err != nil {
			return false, err
		}
		err = f.consider(m, slices.Concat(all, k[len(index):]))
		return f.More == nil, err
	})
}

func (f *finder) scanIndex(index, lower, upper []byte, fn func(k, v []byte) (bool, error)) error {
	if index[0] != record.KeyLaneMessage {
		return f.r.Scan(lower, upper, true, fn) // a row has no idempotency key
	}
	return messagesOf(f.lane.ID).scan(f.r, lower, upper, true, fn)
}

// listed loads a message that an index names.
func (f *finder) listed(id record.MessageID) (*record.Message, error) {
	m, err := LoadMessage(f.r, id)
	if err == nil && m == nil {
		err = fmt.Errorf("%w: %s is listed but missing", record.ErrCorrupt, id)
	}
	return m, err
}

func (f *MessageFilter) matches(m *record.Message) bool {
	switch {
	case f.After != 0 && m.AcceptedAt < f.After,
		f.Before != 0 && m.AcceptedAt >= f.Before,
		f.IdempotencyKey != "" && m.IdempotencyKey != f.IdempotencyKey,
		f.EventType != "" && !f.hasType(m.EventType()),
		f.Attribute.Name != "" && !slices.Contains(m.Attributes, f.Attribute),
		f.Destination != "" && m.Destination != f.Destination,
		f.Subscription != "" && (m.Source == nil || m.Source.Subscription != f.Subscription):
		return false
	}
	return true
}

// hasType also tries the filter as a whole, since an event type may have a comma.
func (f *MessageFilter) hasType(eventType string) bool {
	if part, anywhere := strings.CutPrefix(f.EventType, "*"); anywhere {
		return strings.Contains(strings.ToLower(eventType), strings.ToLower(strings.TrimSuffix(part, "*")))
	}
	for pattern := range strings.SplitSeq(f.EventType, ",") {
		if pattern != "" && stream.Selects(pattern, eventType) {
			return true
		}
	}
	return stream.Selects(f.EventType, eventType)
}

// consider adds a message if it matches, and counts it.
func (f *finder) consider(m *record.Message, place []byte) error {
	defer f.count(place)
	return f.addIfMatching(m, place)
}

func (f *finder) addIfMatching(m *record.Message, place []byte) error {
	if selected, err := f.selects(m); err != nil || !selected {
		return err
	}
	g, err := LoadGeneration(f.r, m.ID.Local(), m.Current)
	if err != nil {
		return err
	}
	if g == nil {
		return fmt.Errorf("%w: generation %d of %s is missing", record.ErrCorrupt, m.Current, m.ID)
	}
	if f.Pending && g.State.Terminal() {
		return nil
	}
	if f.State == record.StateUnspecified || g.State == f.State {
		f.Items = append(f.Items, ListItem{
			Ref:    record.Ref{ID: m.ID, Generation: g.Number},
			Lane:   m.Lane,
			At:     policy.Time(m.ID.UnixMillis()) * 1_000_000,
			State:  g.State,
			Reason: g.TerminalReason,
			Cursor: place,
		})
	}
	return nil
}

// count notes that a message was read, and ends the page there if the page is full or its budget is used up.
func (f *finder) count(place []byte) {
	f.Looked++
	if len(f.Items) >= f.limit || f.Looked >= f.budget {
		f.More = bytes.Clone(place)
	}
}

// skipsPerRead is how many index entries can be passed over for the cost of reading one message.
const skipsPerRead = 32

// ended lists the messages of a terminal state by the time at which they ended. No message ends before it is accepted,
// so After ends the scan. A message may end at any later time, so those accepted after Before are skipped by their IDs.
func (f *finder) ended() error {
	covered, old := f.ranges()
	filtered := f.MessageFilter != MessageFilter{State: f.State} // the index tells only the state
	if f.After != 0 || f.Before != 0 {
		if found, err := f.anyIn(covered, old); err != nil || !found {
			return err
		}
	}
	prefix, skipped := record.TerminalPrefix(f.lane.ID, f.State), 0
	upper := keyBelow(prefix, f.cursor)
	return ScanTerminal(f.r, f.lane.ID, f.State, prefix, upper, true, func(k, v []byte) (bool, error) {
		if len(k) != len(prefix)+record.TerminalPlaceLen {
			return false, fmt.Errorf("%w: terminal key of %d bytes", record.ErrCorrupt, len(k))
		}
		at := record.TimeFromOrdered(record.Uint64At(k[len(prefix):]))
		ref, err := record.RefFromIndex(k[len(prefix)+8:], v)
		tooEarly := f.After != 0 && Millis(at) < Millis(f.After) // in milliseconds, because RowPlace has no finer time
		if err != nil || tooEarly {
			return false, err
		}
		if !covered.owns(ref.ID) && !old.owns(ref.ID) {
			skipped++
			if skipped%skipsPerRead == 0 {
				f.count(k)
			}
			return f.More == nil, nil
		}
		selected := true
		if filtered {
			m, err := f.listed(ref.ID)
			if err != nil {
				return false, err
			}
			if selected, err = f.selects(m); err != nil {
				return false, err
			}
		}
		if selected {
			item := ListItem{Ref: ref, Lane: f.lane.ID, At: at, State: f.State, Cursor: bytes.Clone(k)}
			f.Items = append(f.Items, item)
		}
		f.count(k)
		return f.More == nil, nil
	})
}

// anyIn reports whether the lane has a message in one of the ranges. It looks at the end of each range, because the
// keys that retention has deleted are at the beginning.
func (f *finder) anyIn(ranges ...idRange) (found bool, err error) {
	all := record.LaneMessagePrefix(f.lane.ID)
	for _, ids := range ranges {
		if ids.from >= ids.to {
			continue
		}
		lower, upper := idBound(all, ids.from), idBound(all, ids.to)
		err := messagesOf(f.lane.ID).scan(f.r, lower, upper, true, func(_, _ []byte) (bool, error) {
			found = true
			return false, nil
		})
		if err != nil || found {
			return found, err
		}
	}
	return false, nil
}

// MinIDSkew is the least bound on IDSkew that a lane records. Bounds are powers of two, so they rarely change.
const MinIDSkew = 64

// IDSkew returns how many milliseconds lie between the time in a message's ID and the time of its acceptance.
func IDSkew(m *record.Message) uint64 {
	d := m.ID.UnixMillis() - Millis(m.AcceptedAt)
	return uint64(max(d, -d))
}

// ListingCovers reports whether a lane's indexes by time and by key cover a message. They do not cover the messages
// that the lane accepted before apply version 8.
func ListingCovers(l record.Listing, id record.MessageID) bool {
	return l.Skew > 0 && uint64(id.UnixMillis()) >= l.From
}

// Millis returns a time in Unix milliseconds, the unit of the time in a message ID.
func Millis(t policy.Time) int64 { return int64(t) / 1_000_000 }
