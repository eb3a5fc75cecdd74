package query

import (
	"fmt"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// GetPartition reads a partition, also a deleted one; nil if there is none.
func GetPartition(r record.Reader, p record.Part) (*record.Partition, error) {
	return record.GetRecord(r, record.PartitionKey(nil, p), record.DecodePartition)
}

// OpenPartition reads a partition, or fails with ErrStreamNotFound.
func OpenPartition(r record.Reader, name record.Part) (*record.Partition, error) {
	p, err := GetPartition(r, name)
	if err == nil && (p == nil || p.Deleted) {
		return nil, name.NotFound()
	}
	return p, err
}

// OpenSubscription reads a cursor and then its partition, so that the head is never behind it. It fails with
// ErrSubscriptionNotFound or ErrStreamNotFound.
func OpenSubscription(r record.Reader, name record.Part) (*record.Cursor, *record.Partition, error) {
	c, err := record.GetCursor(r, name)
	if err != nil {
		return nil, nil, err
	}
	if c == nil {
		return nil, nil, name.NotFound()
	}
	p, err := OpenPartition(r, name.Stream())
	return c, p, err
}

// ScanPartitions calls fn for the shard's partitions until it returns false.
func ScanPartitions(r record.Reader, fn func(*record.Partition) (bool, error)) error {
	return record.ScanRecords(r, record.NewKey(record.KeyPartition), record.NewKey(record.KeyPartition+1),
		record.DecodePartition, fn)
}

// ScanPartitionsOf is ScanPartitions for one namespace.
func ScanPartitionsOf(r record.Reader, namespace string, fn func(*record.Partition) (bool, error)) error {
	prefix := record.NewKey(record.KeyPartition).Text(namespace)
	return record.ScanRecords(r, prefix, record.PrefixEnd(prefix), record.DecodePartition, fn)
}

// ScanAllCursors calls fn for the cursors of all the shard's partitions until it returns false.
func ScanAllCursors(r record.Reader, fn func(*record.Cursor) (bool, error)) error {
	return record.ScanRecords(r, record.NewKey(record.KeyCursor), record.NewKey(record.KeyCursor+1),
		record.DecodeCursor, fn)
}

// DelayedPublishes counts the publishes that wait to be appended to a partition.
func DelayedPublishes(r record.Reader, p *record.Partition) (uint64, error) {
	if !p.Delays {
		return 0, nil
	}
	l, _, err := LaneByName(r, p.Namespace, p.Key, p.Partition)
	return l.Counts.Pending(), err
}

// StoredEntry reads an entry that is kept or retained, or returns nil.
func StoredEntry(p *record.Partition, r record.Reader, offset uint64) (*record.StreamEntry, error) {
	return record.GetRecord(r, record.KeyInPartition(p, nil, record.KeyEntry).U64(offset), record.DecodeEntry)
}

// ScanEntryMessages calls fn, until it returns false, for this shard's messages that were made of the entries first to
// last of a partition. The partition may be in another shard. Those that are rows of lease records come last.
func ScanEntryMessages(
	r record.Reader, p record.Part, first, last uint64, fn func(*record.Message) (bool, error),
) error {
	more := true
	err := scanStoredEntryMessages(r, p, first, last, func(m *record.Message) (_ bool, err error) {
		more, err = fn(m)
		return more, err
	})
	if !more || err != nil {
		return err
	}
	return scanEntryRows(r, p, first, last, fn)
}

// scanStoredEntryMessages is ScanEntryMessages without the rows, in the order of the entries.
func scanStoredEntryMessages(
	r record.Reader, p record.Part, first, last uint64, fn func(*record.Message) (bool, error),
) error {
	lower, upper := record.EntryMessagePrefix(nil, p, first), record.EntryMessagePrefix(nil, p, last+1)
	return r.Scan(lower, upper, false, func(k, v []byte) (bool, error) {
		m, err := EntryMessage(r, k, v)
		if err != nil {
			return false, err
		}
		return fn(m)
	})
}

// EntryMessage loads the message that an item of the index of messages by entry names.
func EntryMessage(r record.Reader, k, v []byte) (*record.Message, error) {
	id, err := record.IDFromTail(k[max(len(k)-len(record.LocalID{}), 0):], v)
	if err != nil {
		return nil, err
	}
	m, err := record.StoredMessage(r, nil, id)
	if err == nil && (m == nil || m.Source == nil && m.Given.IsZero()) {
		err = fmt.Errorf("%w: %s is listed for an entry and was not made of one", record.ErrCorrupt, id)
	}
	return m, err
}

// PinnedUntil returns when the last pin of HoldEntries ends, or 0.
func PinnedUntil(r record.Reader) (policy.Time, error) {
	pins, err := record.GetPins(r)
	return pins.Until(), err
}

// RestoredSinceSeek reports whether the partition was restored, and no seek has moved the cursor since.
func RestoredSinceSeek(c *record.Cursor, p *record.Partition) bool {
	return int(c.Seeks/RestoredSeeks) < len(p.Restored)
}

// RestoredSeeks spaces the numbers of seeks before and after a restore. A lane that was backed up later than the
// cursor may know of seeks that the cursor does not, and must not mistake a new one for those.
const RestoredSeeks = 1 << 20
