package query

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// GroupStatus describes what a group has read of one partition and not settled.
type GroupStatus struct {
	// Oldest is when the oldest of these entries was published, or policy.MaxTime if there is none.
	Oldest policy.Time
	// Partial says that there may be older entries and more leases. It is set only if thousands of messages
	// have not changed since apply version 8.
	Partial bool
	// BehindKey is like Oldest, for the entries that wait behind their ordering key.
	BehindKey policy.Time
	Holders   []LeaseHolder
	// Held says that the oldest of the ordinary messages is UNCERTAIN without a planned retry, so only an operator can
	// end it.
	Held bool

	waiter record.Ref // the message of BehindKey, if the index by age does not have it
}

// LeaseHolder is a consumer with open leases.
type LeaseHolder struct {
	Consumer string
	Leases   uint32
	Since    policy.Time // when the oldest was granted
}

// maxStatusScan bounds the keys that a status reads of an index that is not sorted by age.
const maxStatusScan = 4096

// Status reads the status of the group. Its cost follows the open leases, not the waiting or settled messages.
func (v *GroupView) Status(r record.Reader) (*GroupStatus, error) {
	pending := &v.Cursor.ByAge[record.ListPending]
	s := &GroupStatus{Oldest: pending.Since(), BehindKey: v.Cursor.ByAge[record.ListBehindKey].Since()}
	var rows, firstRow uint64
	if v.Lane.Counts.InFlight > 0 {
		err := ScanLeases(r, v.Lane.ID, func(o OpenLease) (bool, error) {
			s.addLease(o)
			if !o.Record.IsZero() {
				rows++
				firstRow = min(cmp.Or(firstRow, o.Offset), o.Offset)
			}
			return true, nil
		})
		if err != nil {
			return nil, err
		}
	}
	if rows > 0 {
		e, err := StoredEntry(v.Partition, r, firstRow)
		if err != nil {
			return nil, err
		}
		if e == nil {
			return nil, fmt.Errorf("%w: entry %d of %v is leased and missing", record.ErrCorrupt, firstRow,
				v.Partition.Part)
		}
		s.Oldest = min(s.Oldest, e.At)
	}
	if v.Lane.Counts.Uncertain > 0 && pending.Count > 0 {
		_, g, err := v.oldestOf(r, record.ListPending)
		if err != nil {
			return nil, err
		}
		s.Held = isHeld(g)
	}
	if pending.Count+rows < v.Lane.Counts.Pending() {
		return s, s.addUnlisted(r, v.Lane)
	}
	return s, nil
}

// EstimateOldest returns a stand-in for GroupStatus.Oldest by which all the shard's groups can be ranked with one scan.
// It takes the time when a leased entry was read, which is in its ID, for the time when it was published.
func EstimateOldest(r record.Reader) (of func(*record.Cursor) policy.Time, err error) {
	read := map[record.LaneID]policy.Time{}
	lower, upper := record.NewKey(record.KeyOpenLease), record.NewKey(record.KeyOpenLease+1)
	err = r.Scan(lower, upper, false, func(k, v []byte) (bool, error) {
		ref, err := record.RefFromKey(k, v)
		if err != nil {
			return false, err
		}
		in := record.LaneID(record.Uint32At(k[1:]))
		read[in] = min(cmp.Or(read[in], policy.MaxTime), RowPlace(ref.ID))
		return true, nil
	})
	return func(c *record.Cursor) policy.Time {
		return min(cmp.Or(read[c.Lane], policy.MaxTime), c.ByAge[record.ListPending].Since())
	}, err
}

// addLease counts an open lease for its consumer in Holders, which stays sorted by name.
func (s *GroupStatus) addLease(o OpenLease) {
	i, known := slices.BinarySearchFunc(s.Holders, o.Consumer, func(h LeaseHolder, name string) int {
		return cmp.Compare(h.Consumer, name)
	})
	if !known {
		s.Holders = slices.Insert(s.Holders, i, LeaseHolder{Consumer: o.Consumer, Since: o.GrantedAt})
	}
	h := &s.Holders[i]
	h.Leases++
	h.Since = min(h.Since, o.GrantedAt)
}

// WaitingKey returns the ordering key of the entry that s.BehindKey is about. Such an entry must exist.
func (v *GroupView) WaitingKey(r record.Reader, s *GroupStatus) (string, error) {
	var m *record.Message
	var err error
	if s.waiter.ID.IsZero() {
		m, _, err = v.oldestOf(r, record.ListBehindKey)
	} else {
		m, _, err = loadPending(r, s.waiter)
	}
	if err != nil {
		return "", err
	}
	return m.OrderingKey, nil
}

// oldestOf reads the first message of a list by age, which must not be empty.
func (v *GroupView) oldestOf(r record.Reader, list record.AgeList) (*record.Message, *record.Generation, error) {
	place := []byte(v.Cursor.ByAge[list].First)
	tail, _, err := r.Get(append(record.AgePrefix(v.Lane.ID, list), place...))
	if err != nil {
		return nil, nil, err
	}
	ref, err := record.RefFromIndex(place[min(8, len(place)):], tail)
	if err != nil {
		return nil, nil, err
	}
	return loadPending(r, ref)
}

func loadPending(r record.Reader, ref record.Ref) (*record.Message, *record.Generation, error) {
	m, g, err := Load(r, ref)
	if err != nil {
		return nil, nil, err
	}
	if m == nil || g == nil {
		return nil, nil, fmt.Errorf("%w: %s-%d is listed as pending and is missing",
			record.ErrCorrupt, ref.ID, ref.Generation)
	}
	return m, g, nil
}

// UnsettledSince returns when a message's entry was published. A replayed message counts from the replay, since it was
// settled until then.
func UnsettledSince(m *record.Message, g *record.Generation) policy.Time {
	if g.Repeats > 0 || m.Source == nil {
		return g.CreatedAt
	}
	return m.Source.PublishedAt
}
