package streams

import (
	"crypto/sha256"
	"fmt"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// MarkErased stores the mark that makes a Relay skip an erased entry. A batch that was read before the erasure may
// still be on its way.
func (t *Tx) MarkErased(p record.Part, id command.EntryToErase) error {
	key := markKey(p, id.Offset, id.AsOf)
	old, err := record.GetRecord(t.State, key, record.DecodeErasureMark)
	if err != nil {
		return err
	}
	if old == nil {
		t.Meta.ErasureMarks++
	} else {
		id.AsOf = max(id.AsOf, old.AsOf)
		if err := t.State.Delete(record.LeftoverKey(old.Since, key)); err != nil {
			return err
		}
	}
	e := record.NewRecord(24)
	e.Time(id.AsOf)
	e.Time(t.Now)
	if err := t.State.Set(key, e.B); err != nil {
		return err
	}
	return t.State.Set(record.LeftoverKey(t.Now, key), []byte{record.RecordVersion})
}

// markKey returns the key of an erasure mark. A restored shard uses the numbers in given IDs again, while lost events
// come back with theirs. So the key of a given ID has its time too.
func markKey(p record.Part, offset uint64, at policy.Time) []byte {
	if (stream.EntryID{Partition: p.Partition}).IsGiven() {
		offset += uint64(at)
	}
	return record.ErasureMarkKey(p, offset)
}

// erasedIn returns the AsOf times of the erasure marks within a batch, by offset.
func (t *Tx) erasedIn(c *command.Relay) (marks map[uint64]policy.Time, err error) {
	if t.Meta.ErasureMarks == 0 || len(c.Entries) == 0 {
		return nil, nil
	}
	first, last := c.Entries[0].Offset, c.Entries[len(c.Entries)-1].Offset
	if first > last {
		return nil, nil
	}
	lower := record.ErasureMarkKey(c.Part, first)
	marks = map[uint64]policy.Time{}
	err = t.State.Scan(lower, append(record.ErasureMarkKey(c.Part, last), 0), false, func(k, v []byte) (bool, error) {
		if len(k) != len(lower) {
			return false, fmt.Errorf("%w: key of an erasure mark has %d bytes", record.ErrCorrupt, len(k))
		}
		m, err := record.DecodeErasureMark(v)
		marks[record.Uint64At(k[len(k)-8:])] = m.AsOf
		return true, err
	})
	return marks, err
}

// erasedByID reports whether an entry of a batch has a given ID, and an erasure has left a mark under that.
func (t *Tx) erasedByID(p record.Part, e *record.StreamEntry) (marked bool, err error) {
	if t.Meta.ErasureMarks == 0 || e.Given.IsZero() {
		return false, nil
	}
	p.Partition = e.Given.Entry().Partition
	key := markKey(p, e.Given.Entry().Offset, e.Given.PublishedAt())
	m, err := record.GetRecord(t.State, key, record.DecodeErasureMark)
	return m != nil && e.Given.PublishedAt() <= m.AsOf, err
}

// HiddenKeyPrefix returns the prefix of the hashed idempotency keys of erased entries. It is the record key of an empty
// idempotency key, which is never stored.
func HiddenKeyPrefix(p *record.Partition) record.KeyBuilder {
	return record.Undated.Key(p, nil, &record.StreamEntry{})
}

func hiddenKey(p *record.Partition, key []byte) []byte {
	sum := sha256.Sum256(key)
	return append(HiddenKeyPrefix(p), sum[:]...)
}

// hiddenFingerprints folds fingerprints into one hash that reveals nothing without the key.
func hiddenFingerprints(key []byte, plain [len(record.ComparedFields)]uint64) (out [len(record.ComparedFields)]uint64) {
	var e record.Encoder
	e.Bytes(key)
	e.Uints(plain[:]...)
	sum := sha256.Sum256(e.B)
	out[0] = record.Uint64At(sum[:])
	return out
}

// HideKey replaces the record of an entry's idempotency key, which spells out that key and the ordering key, with a
// record of hashes. The new record is listed like the key of a trimmed entry, so it is removed when it expires.
func (t *Tx) HideKey(p *record.Partition, key []byte, until policy.Time, offset uint64) error {
	listed := record.KeyInPartition(p, nil, record.KeyKeptEntryKey).Time(until).U64(offset)
	first, err := record.GetRecord(t.State, key, record.DecodePublished)
	if err != nil {
		return err
	}
	if first == nil || first.Offset != offset { // the key has expired, and may belong to a later entry
		return t.State.Delete(listed)
	}
	if err := t.State.Delete(key); err != nil {
		return err
	}
	if until < t.Now || p.Deleted {
		return t.State.Delete(listed)
	}
	undated := record.WithoutDay(key) // a repeat does not know the day
	hidden := hiddenKey(p, undated)
	first.Fingerprints = hiddenFingerprints(undated, first.Fingerprints)
	p.HiddenUntil = max(p.HiddenUntil, until)
	if err := t.State.Set(hidden, first.Encode(nil)); err != nil {
		return err
	}
	return t.State.Set(listed, hidden)
}

// repeatErased answers a publish that repeats an erased entry. It returns nil for any other publish.
func (t *Tx) repeatErased(p *record.Partition, c *command.Publish) (*command.Result, error) {
	if p.HiddenUntil < t.Now {
		return nil, nil
	}
	key := record.Undated.Key(p, nil, &c.Entry)
	first, err := record.GetRecord(t.State, hiddenKey(p, key), record.DecodePublished)
	if err != nil || first == nil || first.Until < t.Now {
		return nil, err
	}
	if first.Fingerprints != hiddenFingerprints(key, EntryFingerprints(&c.Entry)) {
		rej := record.ErrIdempotencyConflict.With("idempotency_key",
			"was first used for entry %d-%d, which was erased, with other content", p.Partition, first.Offset)
		return &command.Result{Rejected: rej}, nil
	}
	r, err := t.firstAnswer(p, first, c.DeliverAt)
	return &r, err
}
