package query

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/record"
)

// LaneByName finds a lane by its namespace, destination and slot.
func LaneByName(r record.Reader, namespace, destination string, slot uint32) (record.LaneRecord, bool, error) {
	b, ok, err := r.Get(record.LaneNameKey(namespace, destination, slot))
	if err != nil || !ok {
		return record.LaneRecord{}, false, err
	}
	id, err := record.LaneOfName(nil, b)
	if err != nil {
		return record.LaneRecord{}, false, err
	}
	return record.GetLane(r, id)
}

// LaneIDs is OwnLaneIDs, but a stream also has the lanes of its groups.
func LaneIDs(r record.Reader, namespace, destination string) ([]record.LaneID, error) {
	own, err := OwnLaneIDs(r, namespace, destination)
	if err != nil || !stream.IsStream(destination) {
		return own, err
	}
	groups, err := GroupLanes(r, namespace, destination)
	return append(groups, own...), err
}

// OwnLaneIDs returns the lanes that carry a destination's own messages, by slot, without the lane for exports to it.
// There are at most MaxControlPage. Those of a stream have its delayed publishes.
func OwnLaneIDs(r record.Reader, namespace, destination string) ([]record.LaneID, error) {
	prefix := record.LaneNamePrefix(namespace, destination)
	upper := append(prefix, byte(record.ExportSlots>>24))
	return record.Collect(r, prefix, upper, record.MaxControlPage, record.LaneOfName)
}

// ScanLanes returns up to limit lanes with a number greater than from.
func ScanLanes(r record.Reader, from record.LaneID, limit int) ([]record.LaneRecord, error) {
	var lanes []record.LaneRecord
	if from == 1<<32-1 {
		return nil, nil
	}
	lower, upper := record.LaneKey(nil, from+1), record.NewKey(record.KeyLane+1)
	err := record.ScanRecords(r, lower, upper, record.DecodeLane, func(l *record.LaneRecord) (bool, error) {
		lanes = append(lanes, *l)
		return len(lanes) < limit, nil
	})
	return lanes, err
}

// ScanLaneNames returns up to limit lanes of a namespace that follow the lane named, or the first ones if destination
// is empty. Lanes are ordered by destination (shorter names first, then by bytes) and slot, for listings that page by
// name.
func ScanLaneNames(
	r record.Reader, namespace, destination string, slot uint32, limit int,
) ([]record.LaneRecord, error) {
	prefix := record.NewKey(record.KeyLaneByName).Text(namespace)
	lower := []byte(prefix)
	if destination != "" {
		lower = append(record.LaneNameKey(namespace, destination, slot), 0)
	}
	return lanesNamed(r, lower, record.PrefixEnd(prefix), limit)
}

// LanesOf returns the lanes of one destination, ordered by slot.
func LanesOf(r record.Reader, namespace, destination string) ([]record.LaneRecord, error) {
	prefix := record.NewKey(record.KeyLaneByName).Text(namespace).Text(destination)
	return lanesNamed(r, prefix, record.PrefixEnd(prefix), record.NoLimit)
}

// lanesNamed reads up to limit lanes that a range of the index of names lists.
func lanesNamed(r record.Reader, lower, upper []byte, limit int) ([]record.LaneRecord, error) {
	ids, err := record.Collect(r, lower, upper, limit, record.LaneOfName)
	if err != nil {
		return nil, err
	}
	lanes := make([]record.LaneRecord, 0, len(ids))
	for _, id := range ids {
		l, ok, err := record.GetLane(r, id)
		if err != nil {
			return nil, err
		}
		if !ok {
			return nil, fmt.Errorf("%w: lane %d has a name but no record", record.ErrCorrupt, id)
		}
		lanes = append(lanes, l)
	}
	return lanes, nil
}

// laneScanGap is the most lanes of other namespaces that WalkLanes steps over before it begins a new scan.
const laneScanGap = 64

// EachLane calls fn with every lane of a namespace.
func EachLane(r record.Reader, namespace string, fn func(*record.LaneRecord)) error {
	return WalkLanes(r, namespace, 0, func(l *record.LaneRecord) (bool, error) {
		fn(l)
		return true, nil
	})
}

// WalkLanes calls fn with the lanes of a namespace from an ID on, in that order, until it returns false. It reads
// ranges, since on a remote view each Get is a round trip.
func WalkLanes(
	r record.Reader, namespace string, first record.LaneID, fn func(*record.LaneRecord) (bool, error),
) error {
	prefix := record.NewKey(record.KeyLaneByName).Text(namespace)
	ids, err := record.Collect(r, prefix, record.PrefixEnd(prefix), record.NoLimit, record.LaneOfName)
	if err != nil {
		return err
	}
	ids = slices.DeleteFunc(ids, func(id record.LaneID) bool { return id < first })
	slices.Sort(ids)
	for more := true; more && len(ids) > 0; {
		n := 1
		for n < len(ids) && ids[n]-ids[n-1] <= laneScanGap {
			n++
		}
		lower, upper := record.LaneKey(nil, ids[0]), append(record.LaneKey(nil, ids[n-1]), 0)
		err := r.Scan(lower, upper, false, func(_, v []byte) (bool, error) {
			l, err := record.DecodeLane(v)
			if err != nil || l.Namespace != namespace {
				return true, err
			}
			more, err = fn(l)
			return more, err
		})
		if err != nil {
			return err
		}
		ids = ids[n:]
	}
	return nil
}

// CheckBacklog returns the rejection for a lane that is closed, or that cannot take one more message with size bytes of
// payload.
func CheckBacklog(l *record.LaneRecord, d *record.Destination, size uint64) *record.Rejection {
	if l.Gate == lane.GateClosed {
		return record.ErrLaneClosed.With("destination", "%s slot %d", l.Destination, l.Slot)
	}
	if most := cmp.Or(d.Limits.MaxPending, record.DefaultLaneMessages); l.Counts.Pending() >= most {
		return record.ErrBacklogFull.With("destination", "%s holds its maximum of %d messages", l.Destination, most)
	}
	if most := PendingBytes(d); l.Counts.PendingBytes+size > most {
		return record.ErrBacklogFull.With("destination", "%s holds its maximum of %d payload bytes",
			l.Destination, most)
	}
	return nil
}

// RoomInLane returns how many more messages a lane takes, or else the rejection that each would get.
func RoomInLane(r record.Reader, namespace, destination string, slot uint32) (uint64, *record.Rejection, error) {
	d, _, err := record.NewestDestination(r, namespace, destination)
	if err != nil {
		return 0, nil, err
	}
	l, _, err := LaneByName(r, namespace, destination, slot)
	if rej := CheckBacklog(&l, &d, 0); err != nil || rej != nil {
		return 0, rej, err
	}
	return cmp.Or(d.Limits.MaxPending, record.DefaultLaneMessages) - l.Counts.Pending(), nil, nil
}

// PendingBytes is how many bytes of payload one lane may hold.
func PendingBytes(d *record.Destination) uint64 {
	return cmp.Or(d.Limits.MaxPendingBytes, record.DefaultLaneBytes)
}

// KeepsNothing reports whether the lane has no message, pending or ended.
func KeepsNothing(c *record.LaneCounts) bool { return c.Pending() == 0 && c.Terminal == [5]uint64{} }

// EachNewestVersion calls fn with the newest installed version of every destination.
func EachNewestVersion(r record.Reader, fn func(namespace, name string, version uint64) error) error {
	var last *record.Destination
	lower, upper := record.NewKey(record.KeyDestination), record.NewKey(record.KeyDestination+1)
	return r.Scan(lower, upper, true, func(_, v []byte) (bool, error) {
		d, err := record.DecodeDestination(v)
		if err != nil || last != nil && last.Namespace == d.Namespace && last.Name == d.Name {
			return true, err
		}
		last = d
		return true, fn(d.Namespace, d.Name, d.Version)
	})
}
