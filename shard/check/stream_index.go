package check

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// definedParts looks for the partitions and cursors that the installed definitions call for.
func (c *checker) definedParts() {
	self, _, err := record.ReadIdentity(c.r)
	if c.fail(err) || !c.version.Has(rules.Streams) {
		return
	}
	c.scan(record.NewKey(record.KeyDestination), func(_, v []byte) {
		d, err := record.DecodeDestination(v)
		if c.fail(err) {
			return
		}
		newest, _, err := record.NewestVersion(c.r, nil, d.Namespace, d.Name)
		if c.fail(err) || !stream.IsKey(d.Name) || newest != d.Version {
			return
		}
		s, err := record.Definition[stream.Stream](c.r, record.Part{Namespace: d.Namespace, Key: stream.Of(d.Name)})
		if c.fail(err) {
			return
		}
		for n, shard := range s.Shards {
			if shard == self.Shard {
				c.definedPart(d, record.Part{Namespace: d.Namespace, Key: d.Name, Partition: uint32(n)})
			}
		}
	})
}

func (c *checker) definedPart(d *record.Destination, name record.Part) {
	p := c.read(query.GetPartition(c.r, name.Stream()))
	cursor := c.read(record.GetCursor(c.r, name))
	switch {
	case p == nil || p.Part != name.Stream() || stream.IsStream(d.Name) && p.Deleted != d.Deleted:
		c.report("%v: the partition is missing, or not as defined", name)
	case stream.IsStream(d.Name) || p.Deleted: // no cursor is called for
	case (cursor == nil) != d.Deleted || cursor != nil && cursor.Part != name:
		c.report("%v: the cursor is missing, or not as defined", name)
	}
}

// relayMarks checks that each relay mark belongs to a lane that sends. A mark may be past its highest offset, because
// a resume with skip_missed moves it over entries that were never relayed.
func (c *checker) relayMarks() {
	c.each(record.KeyRelayMark, func(k, v []byte) {
		c.read(record.DecodeRelayMark(v))
		if l := c.laneInKey(k, 1); l == nil || l.Leased() {
			c.report("relay mark %x has no lane that sends", k)
		}
	})
}

// spansAndFates checks that what is recorded of subscriptions can be read, and belongs to a cursor or a lane.
func (c *checker) spansAndFates() {
	c.eachRecord(record.KeyCursorSpans, record.DecodeSpans, func(k []byte, s *record.Spans) {
		cursor := c.read(record.GetRecord(c.r, append([]byte{record.KeyCursor}, k[1:]...), record.DecodeCursor))
		malformed := func(f record.PastFilter) bool { return !json.Valid([]byte(f.Filter)) }
		if cursor == nil || cursor.Listed == 0 || slices.ContainsFunc(s.Filters, malformed) {
			c.report("the spans %x have no cursor that refers to them, or a malformed filter", k)
		}
	})
	c.eachRecord(record.KeyLaneSpans, record.DecodeSpans, func(k []byte, _ *record.Spans) {
		if l := c.laneInKey(k, 1); l == nil || l.Leased() {
			c.report("the spans %x have no lane that sends", k)
		}
	})
	c.eachRecord(record.KeyFate, record.DecodeFate, func(k []byte, _ *record.Fate) {
		if _, _, _, ok := record.ParseFateKey(k); !ok || c.laneInKey(k, 1) == nil {
			c.report("the fate %x has no lane", k)
		}
	})
}

// groupLanes checks that the list of each stream's lanes names only lanes of that stream's groups.
func (c *checker) groupLanes() {
	c.each(record.KeyGroupLane, func(k, _ []byte) {
		l := c.laneInKey(k, len(k)-4)
		if l == nil || !l.Leased() ||
			!bytes.Equal(k, record.GroupLanePrefix(l.Namespace, stream.Of(l.Destination)).Lane(l.ID)) {
			c.report("group lane %x names no lane of a group of that stream", k)
		}
	})
}

// laneInKey reads the lane whose ID is at a position in a key, or returns nil if there is none.
func (c *checker) laneInKey(k []byte, at int) *record.LaneRecord {
	if len(k) < 1+4 {
		return nil
	}
	return c.findLane(record.LaneID(record.Uint32At(k[at:])))
}

// consumers checks that each list of consumers can be read and belongs to a cursor.
func (c *checker) consumers() {
	c.each(record.KeyConsumers, func(k, _ []byte) {
		cursor := c.read(record.GetRecord(c.r, append([]byte{record.KeyCursor}, k[1:]...), record.DecodeCursor))
		if cursor == nil {
			c.report("the consumers %x have no cursor", k)
			return
		}
		c.read(query.ReadConsumers(c.r, cursor.Part, c.now))
	})
}
