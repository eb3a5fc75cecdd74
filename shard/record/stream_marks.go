package record

import "github.com/sealane/sealane/policy"

// RelayMark is how far a lane has taken the entries of one push subscription and partition.
type RelayMark struct {
	Offset   uint64
	Highest  uint64     // the highest Offset that was reached; a seek does not lower it
	Seeks    uint32     // Cursor.Seeks when the mark was written
	Restores uint32     // how often this shard had been restored when the mark was written
	Skips    RelaySkips // from apply versions 12 to 14; later ones are in the lane's Spans
	Listed   uint64     // the entries through this offset are listed ones; see Spans
}

func EncodeRelayMark(space []byte, m *RelayMark) []byte {
	e := NewRecordIn(space, 0)
	e.Uints(m.Offset, m.Highest, uint64(m.Seeks), uint64(m.Restores))
	e.relaySkips(m.Skips)
	e.optionalUint(tagListed, m.Listed)
	return e.B
}

func DecodeRelayMark(b []byte) (*RelayMark, error) {
	d := OpenRecord("relay mark", b)
	m := &RelayMark{Offset: d.Uint(), Highest: d.Uint(), Seeks: d.U32(), Restores: d.U32()}
	m.Skips = d.relaySkips()
	m.Listed = d.optionalUint(tagListed, maxUint64)
	return m, d.Finish()
}

// erasureMark tells a Relay to skip an erased entry. The mark is listed under KeyLeftover, so it is kept as long as the
// record of its operation. That is long enough: an erasure reaches the partition first, so only a Relay that was
// already on its way can carry the entry.
type erasureMark struct {
	AsOf  policy.Time // a time at which the entry existed; a later entry at the same offset is not skipped
	Since policy.Time // the time in the mark's LeftoverKey
}

func DecodeErasureMark(b []byte) (*erasureMark, error) {
	d := OpenRecord("erasure mark", b)
	m := &erasureMark{AsOf: d.Time(), Since: d.Time()}
	return m, d.Finish()
}
