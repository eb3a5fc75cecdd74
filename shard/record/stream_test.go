package record

import (
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

var goldenPart = Part{"ns", "orders@2:workers", 3}

func fullSource() *Source {
	return &Source{goldenPart.Key, stream.EntryID{Partition: 3, Offset: 300}, 4, "order.paid", "shop"}
}

func nilIfEmpty[T any](list *[]T) {
	if len(*list) == 0 {
		*list = nil
	}
}

func fixPartition(p *Partition) {
	nilIfEmpty(&p.Restored)
	nilIfEmpty(&p.Departed)
	p.Unlisted, p.Release = 0, Release{}
}

// streamCodecs join the golden, round-trip, damage and fuzz tests of all records.
func streamCodecs() []recordCodec {
	entry := &StreamEntry{
		Offset: 1, At: 2, OrderingKey: "order", IdempotencyKey: "idem", ContentType: "text/plain",
		TraceParent: "00-trace",
		Labels: stream.Labels{
			EventType: "order.paid", Origin: "shop", Attributes: []stream.Attribute{{Name: "a", Value: "1"}},
		},
		TraceState: "a=b", PayloadHash: hashFrom(3), PayloadBytes: 5, Payload: []byte("small"),
		KeyUntil: 4,
	}
	key, mark := &Published{Offset: 1, Index: 2, Until: 3, Fingerprints: [...]uint64{4, 5, 6, 7, 8}}, &RelayMark{1, 2, 3, 4, nil, 0}
	const at = 1_700_000_000_000_000_000
	timed := *key
	timed.At = at
	rec := &LeaseRecord{
		First: NewMessageID(1, 2, at/1_000_000, [10]byte{GroupMarker, 4: 3}), Consumer: "ada", Token: [8]byte{4},
		Version:   5,
		GrantedAt: at + 6, Index: 7, Ordinal: 8, Owner: Epoch{"n1", 9, 10}, Seeks: 11, SeekID: "op",
		Rows: []LeaseRow{
			{Flags: RowAcked | RowRepeated, Offset: 12, Bytes: 13, rowTimes: rowTimes{at + 14, 15, at + 16, 17}}, {},
			{
				Flags: RowOpen | RowKeyed, Offset: 18, Bytes: 19, Key: [16]byte{20},
				rowTimes: rowTimes{Deadline: at + 21, Term: 22},
			},
			{Flags: RowOpen | RowRestored, Offset: 23, Deadline: at + 21, Term: 22},
		},
	}
	waited := *rec
	waited.Rows = slices.Clone(rec.Rows)
	waited.Rows[0].Waited = 24
	waited.Rows[3].Waited = 25
	return []recordCodec{
		codecOf("partition", &Partition{
			Part: goldenPart.Stream(), Head: 300, Trimmed: 1, Bytes: 2, DroppedUnread: 4, Revision: 5, Relayed: 6,
			Restored: []uint64{7, 8}, Deleted: true, ID: 9,
		}, fixPartition, own(EncodePartition), DecodePartition),
		codecOf("cursor", &Cursor{
			Part: goldenPart, Type: stream.Group, Maxlen: 1, Offset: 2, Seeks: 4, SeekID: "op", Repeats: 5, Lane: 6,
			Totals: GroupTotals{7, 8, 9, 10, 11, 0}, Owner: "ada", OwnedUntil: 13,
			Following: true, Blocked: "why",
			DueFrom: 12, Fence: 14, OwnerHash: "hash", Origin: 15,
		}, nil, own(EncodeCursor), DecodeCursor),
		codecOf("entry", entry, func(v *StreamEntry) {
			nilIfEmpty(&v.Attributes)
			nilIfEmpty(&v.Versions)
			v.Payload = append([]byte{}, v.Payload...)
		}, func(v *StreamEntry) []byte {
			e := NewRecord(0)
			e.Entry(v, v.Payload)
			return e.B
		}, DecodeEntry),
		codecOf("spans", &Spans{
			Filters: []PastFilter{{1, `{"none":true}`}}, Gaps: []OffsetRange{{2, 3}}, Forgotten: 4,
			Skips: RelaySkips{{Skip: Skip{Through: 6, EventType: "a.*", After: 7}, From: 5, Seeks: 8, ByCustomer: true, OperationID: "op"}},
		}, func(s *Spans) {
			nilIfEmpty(&s.Filters)
			nilIfEmpty(&s.Gaps)
			nilIfEmpty((*[]RelaySkip)(&s.Skips))
			for i := range s.Skips {
				s.Skips[i].Operation = 0
				s.Skips[i].Through %= 1 << 48
			}
		}, EncodeSpans, DecodeSpans),
		codecOf("fate", &Fate{Given: 1, Undelivered: 2, Ended: StateExpired, Withheld: true}, nil, EncodeFate, DecodeFate),
		codecOf("entry dedup", key, func(v *Published) { *v = *key },
			func(v *Published) []byte { return v.Encode(nil) }, DecodePublished),
		codecOf("version 9 partition", &Partition{
			Part: goldenPart.Stream(), Head: 300, Trimmed: 1, Bytes: 2, DroppedUnread: 4, Revision: 5, Relayed: 6,
			Restored: []uint64{7, 8}, Deleted: true, Retained: 10, RetainedBytes: 11,
			Erasures: 23, ID: 9, Shared: 12, Freed: 13, HiddenUntil: 24,
			Departed: []Departure{
				{14, 15, 16, stream.Readers{Groups: 17, Pushes: 18, EventStores: 19, Longest: 20}},
				{Since: 21, Until: 22},
			},
		}, fixPartition, own(EncodePartition), DecodePartition),
		codecOf("version 9 cursor", &Cursor{
			Part: goldenPart, Type: stream.Group, Maxlen: 1, Offset: 2, Seeks: 4, SeekID: "op", Repeats: 5, Lane: 6,
			Totals: GroupTotals{7, 8, 9, 10, 11, 30}, Owner: "ada", OwnedUntil: 13, Following: true, Blocked: "why",
			Stopped: true, DueFrom: 12, RecordMillis: 14, Records: 15, Added: 20, Seeking: 21,
			Skipped: 31,
			Queues: groupQueues{
				[2]policy.Time{16, 17}, true, true, SolitaryState{HolderOf("ada"), "bob", 18, 19},
			},
		}, nil, own(EncodeCursor), DecodeCursor),
		codecOf("version 9 entry dedup", &timed, func(v *Published) { *v = timed },
			func(v *Published) []byte { return v.Encode(nil) }, DecodePublished),
		codecOf("lease record", rec, func(v *LeaseRecord) { *v = *rec }, own(EncodeLeaseRecord),
			func(b []byte) (*LeaseRecord, error) { return DecodeLeaseRecord(rec.ID().Key(nil), b) }),
		codecOf("version 13 lease record", &waited, func(v *LeaseRecord) { *v = waited }, own(EncodeLeaseRecord),
			func(b []byte) (*LeaseRecord, error) { return DecodeLeaseRecord(rec.ID().Key(nil), b) }),
		codecOf("relay mark", mark, func(v *RelayMark) { *v = *mark }, own(EncodeRelayMark), DecodeRelayMark),
		codecOf("version 11 partition", &Partition{
			Part: goldenPart.Stream(), Head: 300, Trimmed: 1, Bytes: 2, DroppedUnread: 4, Revision: 5, Relayed: 6,
			Restored: []uint64{7, 8}, Deleted: true, Retained: 10, RetainedBytes: 11, Erasures: 23,
			ID: 9, Moved: 25, MovedBytes: 26,
		}, fixPartition, own(EncodePartition), DecodePartition),
		codecOf("moved payload", &MovedPayload{Sharers: 300, Bytes: 5, Small: []byte("small")},
			func(v *MovedPayload) { nilIfEmpty(&v.Small) }, own(EncodeMovedPayload), DecodeMovedPayload),
	}
}
