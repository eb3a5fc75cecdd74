package query

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// erasurePage is how many records one page of a search reads. Another node can prefetch that many.
const erasurePage = 2000

// ErasureMatch is an entry or a message that an erasure must erase.
type ErasureMatch struct {
	Key     []byte               // a cursor that continues after the match
	Entry   command.EntryToErase // the entry, or the one that the message was made of
	Message record.MessageID     // set instead of Entry for a submitted message
}

// ErasureSearch is one page of the search for what an erasure must erase in a shard: what has an attribute, or is a
// copy of certain originals. Unlike a listing it covers all that is stored: entries that were trimmed and are retained,
// deleted streams, and the lanes of every kind. It can pass over rows, because a row has the labels of a stored entry.
type ErasureSearch struct {
	Namespace string
	Attribute record.Attribute // zero in a search for copies alone
	Originals map[stream.Originals]bool
	Events    []stream.EventID // those of Originals
	Streams   []string         // if set, only these streams and the messages of their entries are searched
	After     []byte           // the cursor; empty for the first page

	Matches []ErasureMatch
	More    []byte // the cursor of the next page; nil at the end
	looked  int
}

// Entries fills the page with entries.
func (s *ErasureSearch) Entries(r record.Reader) error {
	var partitions []*record.Partition
	err := ScanPartitionsOf(r, s.Namespace, func(p *record.Partition) (bool, error) {
		if s.Streams == nil || slices.Contains(s.Streams, p.Key) {
			partitions = append(partitions, p)
		}
		return true, nil
	})
	slices.SortFunc(partitions, func(a, b *record.Partition) int { return cmp.Compare(a.ID, b.ID) })
	for i := 0; i < len(partitions) && s.More == nil && err == nil; i++ {
		p := partitions[i]
		err = s.scan(r, record.KeyInPartition(p, nil, record.KeyEntry), func(_, v []byte) (*ErasureMatch, error) {
			e, err := record.DecodeEntry(v)
			if err != nil {
				return nil, err
			}
			found, err := s.hasEntry(r, p, e)
			if !found {
				return nil, err
			}
			return &ErasureMatch{Entry: command.EntryToEraseOf(p.Key, p.EventID(e))}, err
		})
	}
	return err
}

// hasEntry reports whether an entry must be erased.
func (s *ErasureSearch) hasEntry(r record.Reader, p *record.Partition, e *record.StreamEntry) (bool, error) {
	if slices.Contains(e.Attributes, stream.Attribute(s.Attribute)) || e.Originals.AnyIn(s.Originals) {
		return true, nil
	}
	if e.Originals != "" || !strings.HasPrefix(e.IdempotencyKey, record.ExportPrefix) {
		return false, nil
	}
	// An export from before apply version 15 names its original only in its body.
	if err := p.LoadPayload(r, e); err != nil {
		return false, err
	}
	var export struct {
		MessageID  string             `json:"message_id"`
		Stream     string             `json:"original_stream"`
		Entry      string             `json:"original_id"`
		Attributes []record.Attribute `json:"attributes"`
	}
	_ = json.Unmarshal(e.Payload, &export) // what is no export names no original
	return slices.Contains(export.Attributes, s.Attribute) || s.Originals[stream.Original(export.MessageID)] ||
		slices.ContainsFunc(s.Events, func(id stream.EventID) bool {
			return id.PublishedAt() <= e.At && id.Entry().String() == export.Entry &&
				id.BelongsToName(s.Namespace, export.Stream)
		}), nil
}

// Messages fills the page with messages.
func (s *ErasureSearch) Messages(r record.Reader) (err error) {
	match := func(tail, v []byte) (*ErasureMatch, error) {
		id, err := record.IDFromTail(tail[max(len(tail)-len(record.LocalID{}), 0):], v)
		if err != nil {
			return nil, err
		}
		m, err := record.StoredMessage(r, nil, id)
		if err != nil || m == nil || !slices.Contains(m.Attributes, s.Attribute) && !m.Originals.AnyIn(s.Originals) {
			return nil, err
		}
		if entry := EntryOfMessage(m); entry.Stream != "" {
			return &ErasureMatch{Entry: entry}, nil
		}
		return &ErasureMatch{Message: id}, nil
	}
	if s.Streams == nil {
		return WalkLanes(r, s.Namespace, 0, func(l *record.LaneRecord) (bool, error) {
			err := s.scan(r, record.LaneMessagePrefix(l.ID), match)
			return s.More == nil, err
		})
	}
	var prefixes [][]byte
	for _, key := range s.Streams {
		prefixes = append(prefixes, record.NewKey(record.KeyEntryMessage).Text(s.Namespace).Text(key))
	}
	slices.SortFunc(prefixes, bytes.Compare)
	for i := 0; i < len(prefixes) && s.More == nil && err == nil; i++ {
		err = s.scan(r, prefixes[i], match)
	}
	return err
}

// EntryOfMessage names the event of a message for an erasure. It is zero if the message stands for itself.
func EntryOfMessage(m *record.Message) command.EntryToErase {
	switch {
	case m.Source != nil:
		id := cmp.Or(m.Given, record.EventID(m.Source, m.Namespace))
		return command.EntryToEraseOf(stream.Of(m.Source.Subscription), id)
	case !m.Given.IsZero():
		return command.EntryToEraseOf(m.Destination, m.Given)
	}
	return command.EntryToErase{}
}

// scan examines the records of a prefix that follow the cursor, until the page is full. match gets a key without the
// prefix.
func (s *ErasureSearch) scan(
	r record.Reader, prefix []byte, match func(tail, v []byte) (*ErasureMatch, error),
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
		if s.looked == erasurePage {
			s.More = bytes.Clone(k)
		}
		return s.More == nil, err
	})
}
