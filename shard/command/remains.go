package command

import (
	"encoding/binary"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// Remains says what a shard has left of a deleted definition.
type Remains struct {
	Installed bool // a version of the definition is installed
	Needed    bool // it cannot be erased yet: the shard keeps data of it, or does not know of the deletion

	Lanes      []record.LaneRecord
	Partitions []record.Part
	Marks      [][]byte // prefixes of the relay marks, spans and fates that exist
}

// Gone reports whether the shard has nothing of the definition.
func (r *Remains) Gone() bool {
	return !r.Installed && !r.Needed && len(r.Lanes)+len(r.Marks) == 0
}

// Remains reads what a shard has left of the definition.
func (e *Erasure) Remains(r record.Reader) (left Remains, err error) {
	d, installed, err := record.NewestDestination(r, e.Namespace, e.Name)
	if err != nil {
		return left, err
	}
	left.Installed = installed
	deleted := d.Deleted
	if installed && !deleted && stream.IsSubscription(e.Name) { // it may have gone with its stream
		of, _, err := record.NewestDestination(r, e.Namespace, stream.Of(e.Name))
		if err != nil {
			return left, err
		}
		deleted = of.Deleted
	}
	left.Needed = installed && (!deleted || d.Version != e.Version)
	for _, read := range []func(record.Reader, *Remains) error{e.readLanes, e.readPartitions, e.readStream} {
		if left.Needed {
			break
		}
		if err := read(r, &left); err != nil {
			return left, err
		}
	}
	return left, nil
}

// perSubscription has the kinds of keys that begin with a lane and a subscription.
var perSubscription = [...]byte{record.KeyRelayMark, record.KeyLaneSpans, record.KeyFate}

// readLanes finds the definition's lanes, including the lane for exports, and its relay marks.
func (e *Erasure) readLanes(r record.Reader, left *Remains) error {
	var marks [][]byte
	err := scanLaneNames(r, record.LaneNamePrefix(e.Namespace, e.Name), func(id record.LaneID) error {
		l, _, err := record.GetLane(r, id)
		if err != nil {
			return err
		}
		left.Needed = left.Needed || l.Counts != record.LaneCounts{}
		left.Lanes = append(left.Lanes, l)
		for _, kind := range perSubscription {
			marks = append(marks, record.NewKey(kind).Lane(id))
		}
		return nil
	})
	if err != nil {
		return err
	}
	if e.PushesTo != "" {
		err = scanLaneNames(r, record.LaneNamePrefix(e.Namespace, e.PushesTo), func(id record.LaneID) error {
			for _, kind := range perSubscription {
				marks = append(marks, record.NewKey(kind).Lane(id).Text(e.Name))
			}
			return nil
		})
	}
	if err != nil || left.Needed {
		return err
	}
	for _, prefix := range marks {
		found, err := AnyKey(r, prefix)
		if err != nil {
			return err
		}
		if found {
			left.Marks = append(left.Marks, prefix)
		}
	}
	return nil
}

func scanLaneNames(r record.Reader, prefix []byte, fn func(record.LaneID) error) error {
	ids, err := record.Collect(r, prefix, record.PrefixEnd(prefix), record.NoLimit, record.LaneOfName)
	if err != nil {
		return err
	}
	for _, id := range ids {
		if err := fn(id); err != nil {
			return err
		}
	}
	return nil
}

// readPartitions finds a stream's partitions. A definition is needed until the leader's TrimEntries has emptied its
// partitions and removed its cursors.
func (e *Erasure) readPartitions(r record.Reader, left *Remains) error {
	if !stream.IsKey(e.Name) {
		return nil
	}
	var partitions []*record.Partition
	prefix := record.NewKey(record.KeyPartition).Text(e.Namespace).Text(stream.Of(e.Name))
	err := record.ScanRecords(r, prefix, record.PrefixEnd(prefix), record.DecodePartition,
		func(p *record.Partition) (bool, error) {
			partitions = append(partitions, p)
			return true, nil
		})
	if err != nil {
		return err
	}
	for _, p := range partitions {
		if stream.IsSubscription(e.Name) {
			c, err := record.GetCursor(r, record.Part{Namespace: e.Namespace, Key: e.Name, Partition: p.Partition})
			if err != nil {
				return err
			}
			left.Needed = left.Needed || c != nil
			continue
		}
		found, err := AnyKey(r, record.CursorKey(nil, record.KeyCursor, p.Part),
			record.KeyInPartition(p, nil, record.KeyKeptEntryKey))
		if err != nil {
			return err
		}
		left.Needed = left.Needed || found || p.Head > p.Trimmed || p.Retained > 0
		left.Partitions = append(left.Partitions, p.Part)
	}
	return nil
}

// readStream marks a stream as needed while a message names one of its entries, which may be in any shard, and until
// its subscriptions are erased.
func (e *Erasure) readStream(r record.Reader, left *Remains) (err error) {
	if !stream.IsStream(e.Name) {
		return nil
	}
	prefixes := [][]byte{
		record.NewKey(record.KeyEntryMessage).Text(e.Namespace).Text(e.Name),
		record.GroupLanePrefix(e.Namespace, e.Name),
	}
	for n := len(e.Name) + 1; left.Installed && n <= len(e.Name)+stream.MaxKeyBytes/2; n++ {
		// Names are sorted by length, so the stream's subscriptions have one prefix for each length.
		length := binary.BigEndian.AppendUint16(record.NewKey(record.KeyNewest).Text(e.Namespace), uint16(n))
		prefixes = append(prefixes, append(length, e.Name...))
	}
	left.Needed, err = AnyKey(r, prefixes...)
	return err
}

// AnyKey reports whether a key begins with one of the prefixes.
func AnyKey(r record.Reader, prefixes ...[]byte) (bool, error) {
	for _, prefix := range prefixes {
		if n, err := record.CountKeys(r, prefix, record.PrefixEnd(prefix), 1); err != nil || n > 0 {
			return n > 0, err
		}
	}
	return false, nil
}
