package record

import (
	"fmt"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

// Definition reads the newest installed definition of a stream or a subscription.
func Definition[T stream.Stream | stream.Subscription](r Reader, p Part) (*T, error) {
	d, _, err := NewestDestination(r, p.Namespace, p.Key)
	if err != nil {
		return nil, err
	}
	return stream.Decode[T](d.Target)
}

// Entry reads an entry that must be stored: a missing one is ErrCorrupt.
func (p *Partition) Entry(r Reader, offset uint64) (*StreamEntry, error) {
	e, err := GetRecord(r, KeyInPartition(p, nil, KeyEntry).U64(offset), DecodeEntry)
	if err != nil {
		return nil, err
	}
	if e == nil {
		return nil, fmt.Errorf("%w: entry %d of %v is missing", ErrCorrupt, offset, p.Part)
	}
	return e, nil
}

// LoadPayload completes an entry whose payload is stored separately.
func (p *Partition) LoadPayload(r Reader, e *StreamEntry) (err error) {
	if uint64(len(e.Payload)) == e.PayloadBytes {
		return nil
	}
	stored, _, err := r.Get(KeyInPartition(p, nil, KeyEntryPayload).U64(e.Offset))
	if err != nil {
		return err
	}
	if e.Payload, err = e.Slice.Cut(stored, e.PayloadBytes); err != nil {
		return fmt.Errorf("the payload of entry %d of %v is missing: %w", e.Offset, p.Part, err)
	}
	return nil
}

// ScanEntries calls fn for the entries after an offset, up to p.Head, until fn returns false. It skips trimmed entries.
func (p *Partition) ScanEntries(r Reader, offset uint64, fn func(*StreamEntry) (bool, error)) error {
	return ScanEntries(p, r, offset, DecodeEntry, fn)
}

// ScanEntries is Partition.ScanEntries with the caller's own decoder.
func ScanEntries(
	p *Partition, r Reader, offset uint64, decode func([]byte) (*StreamEntry, error),
	fn func(*StreamEntry) (bool, error),
) error {
	offset = max(offset, p.Trimmed)
	if offset >= p.Head {
		return nil
	}
	lower := KeyInPartition(p, nil, KeyEntry).U64(offset + 1)
	upper := KeyInPartition(p, nil, KeyEntry).U64(p.Head + 1)
	return ScanRecords(r, lower, upper, decode, fn)
}

// ScanCursors calls fn for the partition's cursors until fn returns false.
func (p *Partition) ScanCursors(r Reader, fn func(*Cursor) (bool, error)) error {
	prefix := CursorKey(nil, KeyCursor, p.Part)
	return ScanRecords(r, prefix, PrefixEnd(prefix), DecodeCursor, fn)
}

// CheckOffset refuses an offset past the head.
func (p *Partition) CheckOffset(field string, offset uint64) *Rejection {
	if offset > p.Head {
		return ErrOffsetOutOfRange.With(field, "has offset %d, past the head of partition %d, which is %d",
			offset, p.Partition, p.Head)
	}
	return nil
}

// CheckSeek refuses an offset that cannot be the next one to read.
func (p *Partition) CheckSeek(next uint64) *Rejection {
	if next <= p.Trimmed || next > p.Head+1 {
		return ErrOffsetOutOfRange.With("to", "must be from %d-%d to %[1]d-%[3]d", p.Partition,
			p.Forward(p.Trimmed, 1), p.Head+1)
	}
	return nil
}

// EntryFilter selects entries of a partition. Fields that are set must all match.
type EntryFilter struct {
	EventType      string // see stream.Selects
	IdempotencyKey string
	Attribute      Attribute
	After          policy.Time // published at or after
	Before         policy.Time // published before
}

func (f *EntryFilter) matches(e *StreamEntry) bool {
	if f.Attribute.Name != "" && !slices.Contains(e.Attributes, stream.Attribute(f.Attribute)) {
		return false
	}
	if f.EventType == "" && f.IdempotencyKey == "" {
		return true
	}
	if e.Erased() {
		return false
	}
	typeMatches := stream.Selects(f.EventType, e.EventType)
	keyMatches := f.IdempotencyKey == "" || e.IdempotencyKey == f.IdempotencyKey
	return typeMatches && keyMatches
}

// FindEntries calls fn for the entries within the filter's times until fn returns false. It goes forward from the entry
// after offset or, with newestFirst, backward from the entry before offset. matches says whether the entry passes the
// rest of the filter, which no placeholder does. left counts the entries in that range that fn was not called for.
func (p *Partition) FindEntries(
	r Reader, f EntryFilter, offset uint64, newestFirst bool, fn func(e *StreamEntry, matches bool) (bool, error),
) (left uint64, err error) {
	low, err := OffsetBefore(p, r, f.After) // the range is (low, high]
	if err != nil {
		return 0, err
	}
	high := p.Head
	if f.Before != 0 {
		high, err = OffsetBefore(p, r, f.Before)
		if err != nil {
			return 0, err
		}
	}
	if newestFirst {
		high = min(high, max(offset, 1)-1)
	} else {
		low = max(low, offset)
	}
	if low >= high {
		return 0, nil
	}
	left = p.Count(low, high)
	lower := KeyInPartition(p, nil, KeyEntry).U64(low + 1)
	upper := KeyInPartition(p, nil, KeyEntry).U64(high + 1)
	err = r.Scan(lower, upper, newestFirst, func(_, v []byte) (bool, error) {
		e, err := DecodeEntry(v)
		if err != nil {
			return false, err
		}
		left--
		return fn(e, f.matches(e) && !p.IsPlaceholder(e))
	})
	return left, err
}

// OffsetBefore returns the offset of the last entry that was published before a time, or p.Trimmed if there is none. A
// binary search finds it, because EntryTime never decreases within a partition.
func OffsetBefore(p *Partition, r Reader, at policy.Time) (uint64, error) {
	low, high := p.Trimmed, p.Head
	for at != 0 && low < high {
		middle := p.Back(high, p.Count(low, high)/2)
		e, err := p.Entry(r, middle)
		if err != nil {
			return 0, err
		}
		if EntryTime(p, e) < at {
			low = middle
		} else {
			high = p.Back(middle, 1)
		}
	}
	return low, nil
}

// OlderThan returns the offset of the last entry that has reached an age, or Trimmed if none has. Usually few have, so
// the search widens from the oldest entry on, and reads no distant block for them.
func (p *Partition) OlderThan(r Reader, age time.Duration, now policy.Time) (uint64, error) {
	window := *p
	for length := uint64(1); ; length *= 16 {
		window.Head = min(p.Head, p.Forward(window.Trimmed, length))
		last, err := OffsetBefore(&window, r, max(now.Add(-age).Add(1), 0))
		if err != nil || last < window.Head || last >= p.Head {
			return last, err
		}
		window.Trimmed = last
	}
}
