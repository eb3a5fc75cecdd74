package check

import (
	"bytes"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/internal/streams"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// streamTotals counts the records that belong to some partition. A stored record beyond these belongs to none.
type streamTotals struct {
	entries, payloads, cursors uint64
	keys, datedKeys            uint64 // idempotency keys of entries
	keptKeys                   uint64 // idempotency keys that are listed for later removal
	runs                       uint64 // lists of retained entries
	moved                      uint64 // moved payloads

	days []record.KeyDay // the shard's tables of idempotency keys
}

// streams recounts each partition, and checks its cursors and the index of messages by entry.
func (c *checker) streams() {
	var totals streamTotals
	var err error
	totals.days, err = record.KeyDays(c.r)
	c.fail(err)
	ids := map[uint32]bool{}
	c.fail(query.ScanPartitions(c.r, func(p *record.Partition) (bool, error) {
		if ids[p.ID] {
			c.report("%v: another partition has its number %d", p.Part, p.ID)
		}
		ids[p.ID] = true
		c.partition(p, &totals)
		return true, c.err
	}))
	c.read(query.PinnedUntil(c.r)) // a backup's pin can only be checked for being readable
	c.read(record.OffsetFloor(c.r))
	c.definedParts()
	c.relayMarks()
	c.spansAndFates()
	c.groupLanes()
	c.consumers()
	c.byAge()
	c.compareTotals(&totals)
	c.each(record.KeyEntryMessage, c.entryMessage)
	c.each(record.KeyGiven, c.givenID)
	c.eachRecord(record.KeyWithdrawals, record.DecodeWithdrawals, func(k []byte, all *record.Withdrawals) {
		if len(*all) == 0 || !bytes.Equal(k, record.WithdrawalsKey((*all)[0].Namespace)) {
			c.report("the withdrawals under %x are not those of that namespace", k)
		}
	})
}

// givenID checks that an item of the index of given IDs names the entry that has the ID.
func (c *checker) givenID(k, v []byte) {
	offset, err := record.DecodeGivenOffset(v)
	if !c.unreadable(err) && len(k) > 5 {
		p := &record.Partition{ID: record.Uint32At(k[1:])}
		e := c.read(query.StoredEntry(p, c.r, *offset))
		if e != nil && bytes.Equal(k, record.GivenKey(nil, p, e.Given)) {
			return
		}
	}
	c.report("index of given IDs %x names no entry with that ID", k)
}

// entryMessage checks an item of the index of messages by entry.
func (c *checker) entryMessage(k, v []byte) {
	id, _ := record.IDFromTail(k[max(len(k)-len(record.LocalID{}), 0):], v) // the look-up reports a malformed item
	c.expect(messageHas(k, id), func() {
		m, err := query.EntryMessage(c.r, k, v)
		if c.unreadable(err) || !bytes.Equal(k, record.GivenMessageKey(nil, m)) &&
			(m.Source == nil || !bytes.Equal(k, record.EntryMessageKey(nil, m))) {
			c.report("entry index %x names no message that was made of that entry", k)
		}
	})
}

// partition checks that a partition's entries are consecutive and match its counters, and checks its other records.
func (c *checker) partition(p *record.Partition, totals *streamTotals) {
	last := p.Trimmed
	var size, labels uint64
	c.fail(p.ScanEntries(c.r, 0, func(e *record.StreamEntry) (bool, error) {
		if e.Offset != p.Forward(last, 1) {
			c.report("%v: entry %d is followed by %d", p.Part, last, e.Offset)
		}
		last = e.Offset
		labels += record.LabelBytes(p, e)
		size += e.PayloadBytes
		totals.entries++
		if e.PayloadBytes > record.SmallPayload {
			totals.payloads++
		}
		c.entry(p, e)
		return true, c.err
	}))
	if last != p.Head || size != p.Bytes || p.Relayed > p.Head {
		c.report("%v: head %d, relayed %d, %d bytes; recount head %d, %d bytes",
			p.Part, p.Head, p.Relayed, p.Bytes, last, size)
	}
	c.retained(p, totals, labels)
	c.movedPayloads(p, totals)
	c.entryKeys(p, totals)
	c.fail(p.ScanCursors(c.r, func(cursor *record.Cursor) (bool, error) {
		totals.cursors++
		if keys := p.Endpoints; len(keys) > 0 && cursor.Type == stream.Push &&
			!slices.Contains(keys, cursor.Key) {
			c.report("%v: publishes relay for themselves, and would leave out %s", p.Part, cursor.Key)
		}
		c.cursor(p, cursor)
		return true, c.err
	}))
}

// retained recounts the trimmed entries whose records a partition keeps, and adds them to the totals. labels is the
// sum of LabelBytes over the other entries.
func (c *checker) retained(p *record.Partition, totals *streamTotals, labels uint64) {
	var n, size, newest, listed uint64
	c.fail(streams.ScanRetained(p, c.r, p.Trimmed, func(e *record.StreamEntry) (bool, error) {
		n++
		size += e.PayloadBytes
		newest = e.Offset
		labels += record.LabelBytes(p, e)
		totals.entries++
		if e.PayloadBytes > record.SmallPayload {
			totals.payloads++
		}
		e.IdempotencyKey = "" // the trim has removed the key, or listed it for later removal
		c.entry(p, e)
		return true, c.err
	}))
	c.fail(query.ScanRetainedRuns(p, c.r, func(run query.RetainedRun) (bool, error) {
		totals.runs++
		listed = run.Last
		return true, nil
	}))
	if labels != p.LabelBytes {
		c.report("%v: counts %d bytes of labels; recount %d", p.Part, p.LabelBytes, labels)
	}
	if n != p.Retained || size != p.RetainedBytes || newest > listed || n == 0 && listed > 0 {
		c.report("%v: retains %d entries of %d bytes, listed through %d; recount %d, %d, through %d", p.Part,
			p.Retained, p.RetainedBytes, listed, n, size, newest)
	}
}

// entryKeys checks and counts a partition's idempotency keys. Each must go with its entry, or be listed for later
// removal.
func (c *checker) entryKeys(p *record.Partition, totals *streamTotals) {
	for _, day := range totals.days {
		count := &totals.datedKeys
		if day == record.Undated {
			count = &totals.keys
		}
		c.scan(day.Prefix(p, nil), func(k, v []byte) {
			*count++
			if first, err := record.DecodePublished(v); !c.fail(err) {
				c.entryKey(p, day, k, first)
			}
		})
	}
	c.fail(query.ScanKeptKeys(p, c.r, policy.MaxTime, func(until policy.Time, _, key []byte) (bool, error) {
		totals.keptKeys++
		if until < c.now || p.Deleted {
			return true, nil
		}
		c.expect(keyExists(key), func() {
			if !c.exists(key) {
				c.report("%v: the idempotency key %x of a trimmed entry is not remembered", p.Part, key)
			}
		})
		return true, c.err
	}))
}

// entryKey checks that an idempotency key is in the table where a publish looks for it, and has an owner.
func (c *checker) entryKey(p *record.Partition, day record.KeyDay, k []byte, first *record.Published) {
	hidden := bytes.HasPrefix(k, streams.HiddenKeyPrefix(p))
	times := &record.StreamEntry{Offset: first.Offset, At: first.At, KeyUntil: first.Until}
	overlooked := day == record.Undated && p.FirstRecorded != 0 && first.Until > p.UndatedUntil
	if !hidden && (day != record.KeyDayOf(p, times) || overlooked) {
		c.report("%v: a publish would not find the idempotency key %x of entry %d", p.Part, k, first.Offset)
	}
	keptKey := record.KeyInPartition(p, nil, record.KeyKeptEntryKey).Time(first.Until).U64(first.Offset)
	owned := keyIsKept(keptKey, k)
	if first.Offset > p.Trimmed && !hidden {
		owned = entryHasKey(record.WithoutDay(k), first)
	}
	c.expect(owned, func() { c.keyOwner(p, k, keptKey, first) })
}

// keyOwner checks that an idempotency key is that of its entry, or is listed under keptKey.
func (c *checker) keyOwner(p *record.Partition, k, keptKey []byte, first *record.Published) {
	owner, _, err := c.r.Get(keptKey)
	if c.fail(err) {
		return
	}
	e := c.read(query.StoredEntry(p, c.r, first.Offset))
	if e != nil && e.KeyUntil == first.Until && streams.EntryFingerprints(e) == first.Fingerprints {
		owner = record.EntryDedupKey(p, e)
	}
	if !bytes.Equal(owner, k) {
		c.report("%v: idempotency key %x is not that of entry %d", p.Part, k, first.Offset)
	}
}

// entry checks an entry's payload against its hash, and that its idempotency key is remembered until it expires.
func (c *checker) entry(p *record.Partition, e *record.StreamEntry) {
	c.entryPayload(p, e)
	if e.IdempotencyKey == "" || e.KeyUntil < c.now || p.Deleted {
		return
	}
	key := record.EntryDedupKey(p, e)
	c.expect(entryDedupNames(key, e.Offset), func() {
		first := c.read(record.GetRecord(c.r, key, record.DecodePublished))
		if first == nil || first.Offset != e.Offset {
			c.report("%v: the idempotency key of entry %d is not remembered", p.Part, e.Offset)
		}
	})
}

// cursor checks a cursor's position, and the queues and the lane of a group.
func (c *checker) cursor(p *record.Partition, cursor *record.Cursor) {
	at := record.CursorReached(cursor, p)
	groupBehindTrim := cursor.Type == stream.Group && at < p.Trimmed && !p.Deleted
	if at > p.Head || groupBehindTrim {
		c.report("%v: the cursor is at %d, outside %d to %d", cursor.Part, at, p.Trimmed, p.Head)
	}
	if cursor.Type != stream.Group {
		return
	}
	c.groupQueues(cursor)
	c.has("group lane", record.Ref{}, record.GroupLanePrefix(p.Namespace, p.Key).Lane(cursor.Lane), true)
}

// compareTotals finds the records that belong to no partition.
func (c *checker) compareTotals(totals *streamTotals) {
	for _, total := range []struct {
		what string
		kind byte
		want uint64
	}{
		{"idempotency keys of entries", record.KeyEntryDedup, totals.keys},
		{"dated idempotency keys of entries", record.KeyDatedDedup, totals.datedKeys},
		{"keys of trimmed entries", record.KeyKeptEntryKey, totals.keptKeys},
		{"lists of retained entries", record.KeyRetainedRun, totals.runs},
		{"moved payloads", record.KeyMovedPayload, totals.moved},
		{"entries", record.KeyEntry, totals.entries},
		{"cursors", record.KeyCursor, totals.cursors},
	} {
		have := c.countKeys(total.kind)
		if have != total.want {
			c.report("%d %s are stored, and the partitions have %d", have, total.what, total.want)
		}
	}
	if have := c.countPayloads(); have != totals.payloads {
		c.report("%d payloads of entries are stored, and the partitions have %d", have, totals.payloads)
	}
}
