package control

import (
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// TallyMessages counts the next page of a lane's messages. It sets Result.More unless the tally is then complete.
// Once it is, the command goes on to the dead letters that need covering.
func (t *Tx) TallyMessages(c *command.TallyMessages) (command.Result, error) {
	l, rej, err := t.RequestedLane(c.Lane)
	if l == nil {
		return command.Result{Rejected: rej}, err
	}
	tally := &l.Tally
	most := min(max(int(c.Max), 1), record.MaxTrim)
	if tally.Complete && l.NeedsCovering() && t.Follows(rules.CoveredFailures) {
		return t.coverOldFailures(l, most)
	}
	if tally.Complete {
		return command.Result{Deduplicated: true}, nil
	}
	keys, err := t.uncountedMessages(l, most)
	if err != nil {
		return command.Result{}, err
	}
	if err := t.State.Fetch(keys); err != nil {
		return command.Result{}, err
	}
	for _, key := range keys {
		m, err := record.GetRecord(t.State, key, record.DecodeMessage)
		if err != nil {
			return command.Result{}, err
		}
		if m == nil {
			return command.Result{}, fmt.Errorf("%w: a message of lane %d is missing", record.ErrCorrupt, l.ID)
		}
		tally.Messages++
		tally.Bytes += record.ContentBytes(m)
		tally.Through = string(key[1:])
	}
	if len(keys) == most {
		return command.Result{More: []byte(tally.Through)}, nil
	}
	tally.Complete = true
	tally.Through = ""
	return command.Result{}, nil
}

// uncountedMessages returns the keys of the records of the first messages that a lane's tally does not cover.
func (t *Tx) uncountedMessages(l *record.LaneRecord, most int) (keys [][]byte, err error) {
	prefix := record.LaneMessagePrefix(l.ID)
	lower := append([]byte(string(prefix)+l.Tally.Through), 0)
	err = t.State.Scan(lower, record.PrefixEnd(prefix), false, func(k, _ []byte) (bool, error) {
		if len(k) != len(prefix)+len(record.LocalID{}) {
			return false, fmt.Errorf("%w: key of a lane's message has %d bytes", record.ErrCorrupt, len(k))
		}
		keys = append(keys, record.MessageKey(nil, record.LocalID(k[len(prefix):])))
		return len(keys) < most, nil
	})
	return keys, err
}

// coverOldFailures fills in DeadLetter.CoveredBy for the next page of a lane's dead letters.
func (t *Tx) coverOldFailures(l *record.LaneRecord, most int) (command.Result, error) {
	var items []query.ListItem
	prefix := record.NewKey(record.KeyLaneDeadLetter).Lane(l.ID)
	lower := query.KeyFrom(prefix, []byte(l.CoveredThrough))
	err := t.State.Scan(lower, record.PrefixEnd(prefix), false, func(k, v []byte) (bool, error) {
		it, err := query.DeadLetterItem(k[len(prefix)+1:], v, record.TerminalReason(k[len(prefix)]))
		items = append(items, it)
		l.CoveredThrough = string(k)
		return len(items) < most, err
	})
	if err != nil {
		return command.Result{}, err
	}
	for _, it := range items {
		last := &l.FailedAt.DeadLettered // the relay goes by these times, which older versions did not store
		if it.State == record.StateExpired {
			last = &l.FailedAt.Expired
		}
		*last = max(*last, it.At)
		if err := t.Cover(it.Ref.ID); err != nil {
			return command.Result{}, err
		}
	}
	if len(items) == most {
		return command.Result{More: []byte(l.CoveredThrough)}, nil
	}
	l.CoveredThrough = record.AllCovered
	return command.Result{}, nil
}
