package query

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// The listings of this file can be merged across lanes and shards. Their cursors are places: keys without the prefix
// that names the lane or entry. Each returns the messages below a place, or the newest for an empty one.

// NewestMessages is FindMessages with places as cursors. It reads at most budget messages.
func NewestMessages(
	r record.Reader, l *record.LaneRecord, filter MessageFilter, place []byte, limit, budget int,
) (MessagePage, error) {
	if KeepsNothing(&l.Counts) {
		return MessagePage{}, nil
	}
	prefix := record.LaneMessagePrefix(l.ID)
	if filter.byEnd() {
		prefix = record.TerminalPrefix(l.ID, filter.State)
	}
	// With a cursor the finder leaves out the holder of a key, which it would put first whatever its place.
	f := &finder{r: r, lane: l, MessageFilter: filter, cursor: placeIn(prefix, place), limit: limit, budget: budget}
	if err := f.run(); err != nil {
		return MessagePage{}, err
	}
	if local := f.holder.Local(); !f.holder.IsZero() && isBelow(local[:], place) {
		m, err := LoadMessage(r, f.holder)
		if err != nil {
			return MessagePage{}, err
		}
		if m != nil && m.Lane == l.ID {
			if err := f.addIfMatching(m, slices.Concat(prefix, local[:])); err != nil {
				return MessagePage{}, err
			}
		}
	}
	return f.inPlaces(len(prefix)), nil
}

func placeIn(prefix, place []byte) []byte {
	if len(place) == 0 {
		return record.PrefixEnd(prefix)
	}
	return slices.Concat(prefix, place)
}

func isBelow(a, place []byte) bool { return len(place) == 0 || bytes.Compare(a, place) < 0 }

// inPlaces returns the page with the prefix cut from its cursors. Its items may be in any order, and beyond More.
func (f *finder) inPlaces(prefixLen int) MessagePage {
	for i := range f.Items {
		f.Items[i].Cursor = f.Items[i].Cursor[prefixLen:]
	}
	if f.More != nil {
		f.More = f.More[prefixLen:]
	}
	return f.MessagePage
}

// StreamOfEvent returns the key of the stream that an event belongs to, or "" if no message or group of that stream is
// in this shard. It takes one read for each of the namespace's streams that have some, deleted streams included.
func StreamOfEvent(r record.Reader, namespace string, id stream.EventID) (string, error) {
	// Scan backwards, and so find each stream by its newest key. A forward scan would step over all the keys that
	// retention has deleted and no compaction has dropped yet.
	for _, kind := range []byte{record.KeyGroupLane, record.KeyEntryMessage} {
		prefix := slices.Clip(record.NewKey(kind).Text(namespace))
		for upper := record.PrefixEnd(prefix); ; {
			key, err := lastText(r, prefix, upper)
			if err != nil || key != "" && id.BelongsTo(namespace, key) {
				return key, err
			}
			if key == "" {
				break
			}
			upper = prefix.Text(key)
		}
	}
	return "", nil
}

// lastText returns the text that follows a prefix in the last of its keys below upper, or "".
func lastText(r record.Reader, prefix, upper []byte) (text string, err error) {
	err = r.Scan(prefix, upper, true, func(k, _ []byte) (bool, error) {
		rest := k[len(prefix):]
		if len(rest) < 2 || len(rest) < 2+int(binary.BigEndian.Uint16(rest)) {
			return false, fmt.Errorf("%w: key %x has no stream", record.ErrCorrupt, k)
		}
		text = string(rest[2 : 2+binary.BigEndian.Uint16(rest)])
		return false, nil
	})
	return text, err
}

// EventMessages lists the messages that were made of an event of the stream with this key. It reads at most budget
// messages, and the rows of the stream's groups.
func EventMessages(
	r record.Reader, namespace, key string, id stream.EventID, filter MessageFilter, place []byte, limit, budget int,
) (MessagePage, error) {
	entry := id.Entry()
	p := record.Part{Namespace: namespace, Key: key, Partition: entry.Partition}
	prefix := record.GivenMessagePrefix(nil, p, id)
	given, err := command.AnyKey(r, prefix)
	if err != nil {
		return MessagePage{}, err
	}
	if !given {
		prefix = record.EntryMessagePrefix(nil, p, entry.Offset)
	}
	f := &finder{r: r, MessageFilter: filter, limit: limit, budget: budget}
	add := func(m *record.Message, k []byte) error {
		if m.Given != id && (m.Source == nil || m.Source.PublishedAt != id.PublishedAt()) {
			// The offset was used again after a restore.
			return nil
		}
		return f.addIfMatching(m, k)
	}
	err = ScanDown(r, prefix, placeIn(prefix, place), func(k, v []byte) (bool, error) {
		m, err := EntryMessage(r, k, v)
		if err != nil {
			return false, err
		}
		if err := add(m, bytes.Clone(k)); err != nil {
			return false, err
		}
		f.count(k)
		return f.More == nil, nil
	})
	if err != nil {
		return MessagePage{}, err
	}
	// Rows are only in the partition's shard, and are found by their offsets.
	p.Partition = entry.Home()
	home, err := GetPartition(r, p)
	if err != nil || home == nil {
		return f.inPlaces(len(prefix)), err
	}
	at, appended, err := Position(r, home, id)
	if err != nil || !appended {
		return f.inPlaces(len(prefix)), err
	}
	err = scanEntryRows(r, p, at.Entry().Offset, at.Entry().Offset, func(m *record.Message) (bool, error) {
		if local := m.ID.Local(); isBelow(local[:], place) {
			return true, add(m, slices.Concat(prefix, local[:]))
		}
		return true, nil
	})
	return f.inPlaces(len(prefix)), err
}

// OneMessage lists a single message, if it is of the namespace and matches.
func OneMessage(r record.Reader, namespace string, id record.MessageID, filter MessageFilter) (MessagePage, error) {
	m, err := LoadMessage(r, id)
	if err != nil || m == nil || m.Namespace != namespace {
		return MessagePage{}, err
	}
	f := &finder{r: r, MessageFilter: filter}
	local := id.Local()
	err = f.addIfMatching(m, local[:])
	return f.MessagePage, err
}
