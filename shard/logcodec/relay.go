package logcodec

import (
	logv1 "github.com/sealane/sealane/internal/gen/sealane/log/v1"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

func relayToLog(c *command.Relay) *logv1.Relay {
	v := &logv1.Relay{
		Part:        partToLog(c.Part),
		Destination: c.Destination,
		Slot:        c.Slot,
		Seeks:       c.Seeks,
		SeekId:      c.SeekID,
		SeekParty:   uint32(c.SeekParty),
		After:       c.After,
		Repeats:     c.Repeats,
		Restored:    c.Restored,
		Listed:      c.Listed,
		SoughtAt:    int64(c.SoughtAt),
		Withdrawn:   c.Withdrawn,
		Offsets:     c.Offsets,
	}
	for i := range c.Entries {
		v.Entries = append(v.Entries, entryToLog(&logv1.StreamEntry{}, &c.Entries[i]))
	}
	return v
}

func (r *streamReader) relay(v *logv1.Relay) *command.Relay {
	c := &command.Relay{
		Part:        r.part(v, v.Part),
		Destination: v.Destination,
		Slot:        v.Slot,
		Seeks:       v.Seeks,
		SeekID:      v.SeekId,
		SeekParty:   record.Party(v.SeekParty),
		After:       v.After,
		Repeats:     v.Repeats,
		Restored:    v.Restored,
		Listed:      v.Listed,
		SoughtAt:    timeOf(v.SoughtAt),
		Withdrawn:   v.Withdrawn,
		Offsets:     v.Offsets,
	}
	for _, e := range v.Entries {
		c.Entries = append(c.Entries, r.entry(e))
	}
	return c
}
