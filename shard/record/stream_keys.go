package record

import (
	"fmt"

	"github.com/sealane/sealane/policy"
)

// KeyDay names one of the tables that hold the idempotency keys of a shard's entries.
//
// A key deduplicates for a day by default, but its record stays with its entry for a month, so that a trace finds it.
// Keys are random. In one table, every publish would therefore search the filters of the whole month, and compactions
// would rewrite all of it. So each day has a table, and a publish reads only those of today and yesterday.
type KeyDay uint32

// Undated is the table of the keys that last longer than a day, of those from before apply version 15, and of the
// hashed keys of erased entries.
const Undated KeyDay = 0

func keyDayAt(at policy.Time) KeyDay { return KeyDay(max(at, 0)/policy.Time(Day)) + 1 }

// KeyDayOf returns the table of an appended entry's idempotency key.
func KeyDayOf(p *Partition, e *StreamEntry) KeyDay {
	if p.FirstRecorded == 0 || e.Offset < p.FirstRecorded || e.KeyUntil > e.At.Add(Day) {
		return Undated
	}
	return keyDayAt(e.At)
}

// Prefix begins the record keys of a partition in this table.
func (d KeyDay) Prefix(p *Partition, space KeyBuilder) KeyBuilder {
	if d == Undated {
		return KeyInPartition(p, space, KeyEntryDedup)
	}
	return space.kind(KeyDatedDedup).U32(uint32(d)).U32(p.ID)
}

// Key returns the record key of an entry's idempotency key in this table. The key is scoped to its ordering key.
func (d KeyDay) Key(p *Partition, space KeyBuilder, e *StreamEntry) []byte {
	return d.Prefix(p, space).Text(e.OrderingKey).Text(e.IdempotencyKey)
}

// EntryDedupKey returns the record key of an appended entry's idempotency key.
func EntryDedupKey(p *Partition, e *StreamEntry) []byte { return KeyDayOf(p, e).Key(p, nil, e) }

// WithoutDay returns the record key that an idempotency key of any table would have in Undated.
func WithoutDay(key []byte) []byte {
	if len(key) <= 4 || key[0] != KeyDatedDedup {
		return key
	}
	return append(NewKey(KeyEntryDedup), key[5:]...)
}

// HasExpiredByDay reports whether a record key is in a table of which every idempotency key has expired.
func HasExpiredByDay(key []byte, now policy.Time) bool {
	return len(key) > 4 && key[0] == KeyDatedDedup && KeyDay(Uint32At(key[1:]))+1 < keyDayAt(now)
}

// appendLiveKeyDays appends the tables that can hold an unexpired idempotency key of a partition.
func appendLiveKeyDays(days []KeyDay, p *Partition, reset *ClockReset, now policy.Time) []KeyDay {
	if p.FirstRecorded == 0 {
		return append(days, Undated)
	}
	today := keyDayAt(now)
	days = append(days, today, today-1)
	if now <= p.UndatedUntil {
		days = append(days, Undated)
	}
	// The last keys before a reset of the clock have a false day.
	if falseDay := keyDayAt(reset.From); falseDay > today && now <= reset.To.Add(Day) {
		days = append(days, falseDay, falseDay-1)
	}
	return days
}

// KeyDays returns all tables of a shard in the order of their record keys: Undated, and then the days from old to new.
func KeyDays(r Reader) ([]KeyDay, error) {
	for days := []KeyDay{Undated}; ; {
		after := PrefixEnd(NewKey(KeyDatedDedup).U32(uint32(days[len(days)-1])))
		next, err := Keys(r, after, PrefixEnd(NewKey(KeyDatedDedup)), 1)
		if err != nil || len(next) == 0 {
			return days, err
		}
		if len(next[0]) <= 4 {
			return nil, fmt.Errorf("%w: dated idempotency key of %d bytes", ErrCorrupt, len(next[0]))
		}
		days = append(days, KeyDay(Uint32At(next[0][1:])))
	}
}

// LiveKey returns the record of an entry's idempotency key in a partition, or nil if it has none that is unexpired.
func LiveKey(
	r Reader, space KeyBuilder, p *Partition, e *StreamEntry, reset *ClockReset, now policy.Time,
) (*Published, error) {
	for _, day := range appendLiveKeyDays(make([]KeyDay, 0, 5), p, reset, now) {
		first, err := GetRecord(r, day.Key(p, space, e), DecodePublished)
		if err != nil || first != nil && now <= first.Until {
			return first, err
		}
	}
	return nil, nil
}

// LastUseOfKey returns the record of the last use of an entry's idempotency key, even if that has expired, or nil. It
// reads a table for each day that the shard keeps.
func LastUseOfKey(r Reader, p *Partition, e *StreamEntry) (last *Published, err error) {
	days, err := KeyDays(r)
	if err != nil {
		return nil, err
	}
	for _, day := range days {
		use, err := GetRecord(r, day.Key(p, nil, e), DecodePublished)
		if err != nil {
			return nil, err
		}
		if use != nil && (last == nil || use.Offset > last.Offset) {
			last = use
		}
	}
	return last, nil
}
