package check

import (
	"bytes"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// definedParts looks for the partitions and cursors that the installed definitions call for.
func (c *checker) definedParts() error {
	self, _, err := record.ReadIdentity(c.r)
	if err != nil || !c.version.Has(rules.Streams) {
		return err
	}
	return record.ScanRecords(c.r, record.NewKey(record.KeyDestination), record.NewKey(record.KeyDestination+1),
		record.DecodeDestination, func(d *record.Destination) (bool, error) {
			newest, _, err := record.NewestVersion(c.r, nil, d.Namespace, d.Name)
			if err != nil || !stream.IsKey(d.Name) || newest != d.Version {
				return true, err
			}
			s, err := record.Definition[stream.Stream](c.r, record.Part{Namespace: d.Namespace, Key: stream.Of(d.Name)})
			if err != nil {
				return false, err
			}
			for n, shard := range s.Shards {
				if shard != self.Shard {
					continue
				}
				name := record.Part{Namespace: d.Namespace, Key: d.Name, Partition: uint32(n)}
				if err := c.definedPart(d, name); err != nil {
					return false, err
				}
			}
			return true, nil
		})
}

func (c *checker) definedPart(d *record.Destination, name record.Part) error {
	p, err := query.GetPartition(c.r, name.Stream())
	if err != nil {
		return err
	}
	cursor, err := record.GetCursor(c.r, name)
	if err != nil {
		return err
	}
	switch {
	case p == nil || p.Part != name.Stream() || stream.IsStream(d.Name) && p.Deleted != d.Deleted:
		c.report("%v: the partition is missing, or not as defined", name)
	case stream.IsStream(d.Name) || p.Deleted: // no cursor is called for
	case (cursor == nil) != d.Deleted || cursor != nil && cursor.Part != name:
		c.report("%v: the cursor is missing, or not as defined", name)
	}
	return nil
}

// relayMarks checks that each relay mark belongs to a lane that sends. A mark may be past its highest offset, because
// a resume with skip_missed moves it over entries that were never relayed.
func (c *checker) relayMarks() error {
	return c.each(record.KeyRelayMark, func(k, v []byte) error {
		if _, err := record.DecodeRelayMark(v); err != nil {
			return err
		}
		l, ok, err := c.laneInKey(k, 1)
		if err != nil {
			return err
		}
		if !ok || l.Leased() {
			c.report("relay mark %x has no lane that sends", k)
		}
		return nil
	})
}

// groupLanes checks that the list of each stream's lanes names only lanes of that stream's groups.
func (c *checker) groupLanes() error {
	return c.each(record.KeyGroupLane, func(k, _ []byte) error {
		l, _, err := c.laneInKey(k, len(k)-4)
		if err != nil {
			return err
		}
		if !l.Leased() || !bytes.Equal(k, record.GroupLanePrefix(l.Namespace, stream.Of(l.Destination)).Lane(l.ID)) {
			c.report("group lane %x names no lane of a group of that stream", k)
		}
		return nil
	})
}

// laneInKey reads the lane whose ID is at a position in a key.
func (c *checker) laneInKey(k []byte, at int) (record.LaneRecord, bool, error) {
	if len(k) < 1+4 {
		return record.LaneRecord{}, false, nil
	}
	return record.GetLane(c.r, record.LaneID(record.Uint32At(k[at:])))
}

// consumers checks that each list of consumers can be read and belongs to a cursor.
func (c *checker) consumers() error {
	return c.each(record.KeyConsumers, func(k, _ []byte) error {
		cursor, err := record.GetRecord(c.r, append([]byte{record.KeyCursor}, k[1:]...), record.DecodeCursor)
		if err != nil {
			return err
		}
		if cursor == nil {
			c.report("the consumers %x have no cursor", k)
			return nil
		}
		_, err = query.ReadConsumers(c.r, cursor.Part, c.now)
		return err
	})
}
