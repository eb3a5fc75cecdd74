package check

import (
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/internal/streams"
	"github.com/sealane/sealane/shard/record"
)

// keyExists is the fact that a record has this key.
func keyExists(key []byte) fact { return newFact(key[0], key) }

// generationHas is the fact that a generation with this work exists, and needs this key in the terminal or due index.
func generationHas(indexKey []byte, work record.Work) fact {
	return newFact(record.KeyGeneration, indexKey, []byte{byte(work)})
}

// messageHas is the fact that a message, or its tombstone, exists and needs this key in an index.
func messageHas(indexKey []byte, id record.MessageID) fact {
	return newFact(record.KeyMessage, indexKey, id[:])
}

// dedupNames is the fact that an idempotency record names a message.
func dedupNames(key []byte, id record.MessageID) fact { return newFact(record.KeyDedup, key, id[:]) }

// entryDedupNames is the fact that an idempotency record of a partition names an offset.
func entryDedupNames(key []byte, offset uint64) fact {
	return newFact(key[0], key, record.NewKey(0).U64(offset))
}

// entryHasKey is the fact that a stored entry matches an idempotency record. Whatever the record's table, key has the
// undated form.
func entryHasKey(key []byte, first *record.Published) fact {
	fields := record.NewKey(0).U64(first.Offset).Time(first.Until)
	for _, f := range first.Fingerprints {
		fields = fields.U64(f)
	}
	return newFact(record.KeyEntry, key, fields)
}

// entryHasPayload is the fact that a stored entry describes a payload. countPayloads compares the bytes.
func entryHasPayload(partition uint32, offset, size uint64, hash [32]byte) fact {
	return newFact(record.KeyEntry, record.NewKey(0).U32(partition).U64(offset).U64(size), hash[:])
}

// keyIsKept is the fact that an idempotency key is listed for later removal.
func keyIsKept(listKey, key []byte) fact { return newFact(record.KeyKeptEntryKey, listKey, key) }

// scanFacts calls holds with every fact about the records of one kind.
func (c *checker) scanFacts(kind byte, holds func(fact)) error {
	if kind == record.KeyMessage {
		if err := c.scanFacts(record.KeyTombstone, holds); err != nil {
			return err
		}
	}
	return c.r.Scan(record.NewKey(kind), record.NewKey(kind+1), false, func(k, v []byte) (bool, error) {
		holds(keyExists(k))
		factsOf(k, v, holds)
		return true, nil
	})
}

// factsOf derives the facts of a record's value. A malformed record yields none, so the second run reports it.
func factsOf(k, v []byte, holds func(fact)) {
	switch k[0] {
	case record.KeyGeneration:
		generationFacts(k, v, holds)
	case record.KeyMessage:
		messageFacts(k, v, holds)
	case record.KeyEntry:
		entryFacts(k, v, holds)
	case record.KeyKeptEntryKey:
		holds(keyIsKept(k, v))
	case record.KeyTombstone:
		if s, err := record.DecodeTombstone(v); err == nil && string(k) == string(record.TombstoneKey(s.ID.Local())) {
			holds(messageHas(s.Key, s.ID))
		}
	case record.KeyDedup:
		if id, _, err := record.DecodeDedup(v); err == nil {
			holds(dedupNames(k, id))
		}
	case record.KeyEntryDedup, record.KeyDatedDedup:
		if first, err := record.DecodePublished(v); err == nil {
			holds(entryDedupNames(k, first.Offset))
		}
	}
}

func generationFacts(k, v []byte, holds func(fact)) {
	g, err := record.DecodeGeneration(v)
	if err != nil || len(k) != 1+16+4 || g.Number != record.Uint32At(k[17:]) {
		return
	}
	id := record.LocalID(k[1:17])
	if g.State.Terminal() {
		holds(generationHas(record.TerminalKey(nil, g, id), g.Work))
	}
	if message.IsWaiting(g) {
		holds(generationHas(record.DueKey(nil, g, id), g.Work))
	}
}

func messageFacts(k, v []byte, holds func(fact)) {
	m, err := record.DecodeMessage(v)
	if err != nil || string(k) != string(record.MessageKey(nil, m.ID.Local())) {
		return
	}
	if !m.Given.IsZero() {
		holds(messageHas(record.GivenMessageKey(nil, m), m.ID))
	}
	if m.Source != nil {
		holds(messageHas(record.EntryMessageKey(nil, m), m.ID))
	} else {
		holds(messageHas(record.DedupKey(nil, m.Namespace, m.Destination, m.OrderingKey, m.IdempotencyKey), m.ID))
	}
}

func entryFacts(k, v []byte, holds func(fact)) {
	e, err := record.DecodeEntry(v)
	if err != nil || len(k) != 1+4+8 {
		return
	}
	p := &record.Partition{ID: record.Uint32At(k[1:])}
	offset := record.Uint64At(k[5:])
	holds(entryHasPayload(p.ID, offset, e.PayloadBytes, e.PayloadHash))
	if e.IdempotencyKey != "" {
		first := record.Published{
			Offset:       offset,
			Until:        e.KeyUntil,
			Fingerprints: streams.EntryFingerprints(e),
		}
		holds(entryHasKey(record.Undated.Key(p, nil, e), &first))
	}
}
