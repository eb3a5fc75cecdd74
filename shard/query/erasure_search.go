package query

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// attributePage is how many records one page of a search reads. Another node can prefetch that many.
const attributePage = 2000

// AttributeMatch is an entry or a message that has an attribute.
type AttributeMatch struct {
	Key     []byte               // a cursor that continues after the match
	Entry   command.EntryToErase // the entry, or the one that the message was made of
	Message record.MessageID     // set instead of Entry for a submitted message
}

// AttributeSearch is one page of the search for what an erasure by attribute must erase in a shard. Unlike a listing it
// covers all that is stored: entries that were trimmed and are retained, deleted streams, and the lanes of every kind.
// It can pass over rows, because a row has the attributes of an entry that is stored.
type AttributeSearch struct {
	Namespace string
	Attribute record.Attribute
	After     []byte // the cursor; empty for the first page

	Matches []AttributeMatch
	More    []byte // the cursor of the next page; nil at the end
	looked  int
}

// Entries fills the page with entries.
func (s *AttributeSearch) Entries(r record.Reader) error {
	var partitions []*record.Partition
	err := ScanPartitionsOf(r, s.Namespace, func(p *record.Partition) (bool, error) {
		partitions = append(partitions, p)
		return true, nil
	})
	slices.SortFunc(partitions, func(a, b *record.Partition) int { return cmp.Compare(a.ID, b.ID) })
	for i := 0; i < len(partitions) && s.More == nil && err == nil; i++ {
		p := partitions[i]
		err = s.scan(r, record.KeyInPartition(p, nil, record.KeyEntry), func(_, v []byte) (*AttributeMatch, error) {
			e, err := record.DecodeEntry(v)
			if err != nil || !slices.Contains(e.Attributes, stream.Attribute(s.Attribute)) {
				return nil, err
			}
			entry := command.EntryToErase{Stream: p.Key, Partition: p.Partition, Offset: e.Offset, AsOf: e.At}
			return &AttributeMatch{Entry: entry}, nil
		})
	}
	return err
}

// Messages fills the page with messages.
func (s *AttributeSearch) Messages(r record.Reader) error {
	return WalkLanes(r, s.Namespace, 0, func(l *record.LaneRecord) (bool, error) {
		err := s.scan(r, record.LaneMessagePrefix(l.ID), func(tail, v []byte) (*AttributeMatch, error) {
			id, err := record.IDFromTail(tail, v)
			if err != nil {
				return nil, err
			}
			m, err := record.StoredMessage(r, nil, id)
			if err != nil || m == nil || !slices.Contains(m.Attributes, s.Attribute) {
				return nil, err
			}
			if m.Source == nil {
				return &AttributeMatch{Message: id}, nil
			}
			return &AttributeMatch{Entry: command.EntryToErase{
				Stream:    stream.Of(m.Source.Subscription),
				Partition: m.Source.Entry.Partition,
				Offset:    m.Source.Entry.Offset,
				AsOf:      m.Source.PublishedAt,
			}}, nil
		})
		return s.More == nil, err
	})
}

// scan examines the records of a prefix that follow the cursor, until the page is full. match gets a key without the
// prefix.
func (s *AttributeSearch) scan(
	r record.Reader, prefix []byte, match func(tail, v []byte) (*AttributeMatch, error),
) error {
	lower, upper := KeyFrom(prefix, s.After), record.PrefixEnd(prefix)
	if bytes.Compare(lower, upper) >= 0 {
		return nil
	}
	return r.Scan(lower, upper, false, func(k, v []byte) (bool, error) {
		found, err := match(k[len(prefix):], v)
		if found != nil {
			found.Key = bytes.Clone(k)
			s.Matches = append(s.Matches, *found)
		}
		s.looked++
		if s.looked == attributePage {
			s.More = bytes.Clone(k)
		}
		return s.More == nil, err
	})
}
