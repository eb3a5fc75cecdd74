package message

import (
	"math/bits"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// IndexMessage lets listings find a new message by its time and by its idempotency key. The caller saves the message.
func (t *Tx) IndexMessage(l *record.LaneRecord, m *record.Message) error {
	if !t.Follows(rules.MessageLookups) {
		return nil
	}
	if query.KeepsNothing(&l.Counts) {
		l.Listing = record.Listing{} // a wrong clock is forgotten with the messages that it stamped
	} else if l.Listing.Skew == 0 {
		prefix := record.LaneMessagePrefix(l.ID)
		err := query.ScanDown(t.State, prefix, nil, func(k, v []byte) (bool, error) {
			newest, err := record.IDFromTail(k[len(prefix):], v)
			l.Listing.From = uint64(newest.UnixMillis()) + 1
			return false, err
		})
		if err != nil {
			return err
		}
	}
	l.Listing.Skew = max(l.Listing.Skew, query.MinIDSkew, 1<<bits.Len64(query.IDSkew(m)))
	foundByDedupRecord := record.OwnsKey(m) && m.OrderingKey == ""
	if m.IdempotencyKey == "" || foundByDedupRecord {
		return nil
	}
	return t.indexKey(m)
}

func (t *Tx) indexKey(m *record.Message) error {
	m.KeyIndexed = true
	return t.State.Set(record.MessageByKey(t.KeyBuf(), m), record.IDTail(t.RecordBuf(), m.ID))
}

// indexDisplaced indexes a message whose dedup record is about to name a newer message, so that its key still finds it.
func (t *Tx) indexDisplaced(m *record.Message) error {
	if m == nil || m.KeyIndexed || !t.Follows(rules.MessageLookups) {
		return nil
	}
	if err := t.indexKey(m); err != nil {
		return err
	}
	return t.SaveMessage(m)
}
