package query

import (
	"bytes"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// KeySearch looks for the events that were published with an idempotency key. It reads the records by which publishes
// are deduplicated, which last as long as the entry or the key, whichever is longer.
type KeySearch struct {
	Key    string
	Cursor []byte // where the search of a partition goes on; nil before its first page and after its last
	Budget int    // how many more records may be read
	Found  []stream.EventID
}

// In searches a partition until the budget is used. An event without an ordering key takes one read for each day. The
// others take a scan, because their records are sorted by ordering key.
func (s *KeySearch) In(r record.Reader, p *record.Partition) error {
	days, err := record.KeyDays(r)
	if err != nil {
		return err
	}
	after := s.Cursor
	s.Cursor = nil
	for _, day := range days {
		if len(after) == 0 {
			value, ok, err := r.Get(day.Key(p, nil, &record.StreamEntry{IdempotencyKey: s.Key}))
			if err == nil && ok {
				err = s.add(r, p, value)
			}
			if err != nil {
				return err
			}
		}
		if s.Cursor == nil {
			if err := s.scan(r, p, day, after); err != nil {
				return err
			}
		}
	}
	return nil
}

// scan searches the records with an ordering key in one table, from a cursor on.
func (s *KeySearch) scan(r record.Reader, p *record.Partition, day record.KeyDay, after []byte) error {
	prefix := day.Prefix(p, nil)
	lower, upper := KeyFrom(record.PrefixEnd(day.Prefix(p, nil).Text("")), after), record.PrefixEnd(prefix)
	if bytes.Compare(lower, upper) >= 0 {
		return nil
	}
	prefixLen, wanted := len(prefix), record.NewKey(0).Text(s.Key)[1:]
	return r.Scan(lower, upper, false, func(k, v []byte) (more bool, err error) {
		if rest := k[prefixLen:]; len(rest) >= 2 {
			orderingKeyEnd := 2 + int(rest[0])<<8 + int(rest[1])
			if bytes.Equal(rest[min(orderingKeyEnd, len(rest)):], wanted) {
				err = s.add(r, p, v)
			}
		}
		s.Budget--
		if s.Budget <= 0 {
			s.Cursor = bytes.Clone(k)
		}
		return s.Budget > 0, err
	})
}

func (s *KeySearch) add(r record.Reader, p *record.Partition, value []byte) error {
	first, err := record.DecodePublished(value)
	if err != nil {
		return err
	}
	if first.At == 0 { // before apply version 9 only the entry has the time
		e, err := StoredEntry(p, r, first.Offset)
		if err != nil || e == nil {
			return err
		}
		first.At = e.At
	}
	s.Found = append(s.Found, first.EventID(p.Part))
	return nil
}
