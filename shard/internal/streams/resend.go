package streams

import (
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Resend makes a message of the one entry of a batch for a recover, as a seek by the same party would that began at
// c.SoughtAt. It moves no mark. made is false if the lane has passed over the entry.
//
// A lane that is disabled, off or full takes the entry too, because the recover paces itself, and the lane may be full
// of the messages that it holds back.
func (t *Tx) Resend(c *command.Relay) (made bool, rej *record.Rejection, err error) {
	if !validRelay(c) {
		return false, record.ErrInvalidArgument.With("events", "are malformed"), nil
	}
	w := relaying{Tx: t, resending: true}
	if rej, err := w.openLane(c); rej != nil || err != nil {
		return false, rej, err
	}
	w.mark = &record.RelayMark{Listed: ^uint64(0), Skips: w.mark.Skips}
	w.from.Seeks = ^uint32(0)
	w.from.Repeats = c.Repeats
	before := t.Meta.Submitted
	rej, err = w.takeAll(c)
	return t.Meta.Submitted > before, rej, err
}
