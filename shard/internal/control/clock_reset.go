package control

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// A reset is the one exception to the rule that the shard clock never goes back. Its first command sets the clock, so
// the shard works at the true time at once. Pages then walk over the records, and bring forward whatever waits for the
// false time. Traffic goes on between the pages.
//
// Entries that were stamped before the leader applied the first command may follow it in the log. So stamps are ignored
// until the first page, which a leader proposes only once its own stamps are set back. A new leader proposes commands
// only after it has applied the log, and its first, empty entry no longer moves the clock (see Machine.ApplyEntry).
//
// Only times that something waits for are changed. A time that records when something happened stays as it was stamped:
// IDs and the keys of indexes contain such times, and a later time can only lengthen a retention or an idempotency
// window. TestEveryStoredTimeIsDecided in package shard lists what becomes of each. Hourly and daily counts are an
// exception: those of future periods are added to the present period, so that no report misses them.

// resetStage is the walk over the records of one kind.
type resetStage struct {
	kind   byte
	rewind func(t *Tx, key, value []byte) error
}

// resetStages begins with the open rows, so that the later stages find them as ordinary messages. The other stages are
// in the order of their keys, which message.Tx.EnterLane relies on.
var resetStages = []resetStage{
	{record.KeyOpenLease, (*Tx).ExpandForReset},
	{record.KeyLane, (*Tx).RewindLane},
	{record.KeyGeneration, (*Tx).rewindGeneration},
	{record.KeyOpenAttempt, (*Tx).RewindOpenAttempt},
	{record.KeyOrder, (*Tx).RewindOrder},
	{record.KeyExport, (*Tx).RewindExport},
	{record.KeyPartition, (*Tx).RewindPartition},
	{record.KeyCursor, (*Tx).RewindCursor},
	{record.KeyConsumers, (*Tx).forgetConsumers},
	{record.KeyEntryPin, (*Tx).RewindPin},
	{record.KeyRetainedRun, (*Tx).RewindRetainedRun},
	{record.KeyUsage, (*Tx).foldUsage},
	{record.KeyCalendar, (*Tx).rewindCalendar},
}

// ResetClock begins a reset, or applies its next page. The result is Deduplicated if there was nothing to do.
func (t *Tx) ResetClock(c *command.ResetClock) (command.Result, error) {
	r := &t.Meta.Reset
	switch {
	case c.To == 0 && r.UnderWay():
		r.Fenced = false
		return command.Result{}, t.resetPage(r)
	case c.To <= 0 || r.UnderWay() || c.Order == r.Order || t.Now.Sub(c.To) <= policy.ResetAbove:
		return command.Result{Deduplicated: true}, nil
	}
	*r = record.ClockReset{
		Order:   c.Order,
		Index:   t.Entry.Index,
		From:    t.Now,
		To:      c.To,
		Highest: max(r.Highest, t.Now),
		Fenced:  true,
		Cursor:  string(record.NewKey(resetStages[0].kind)),
	}
	if t.Follows(rules.HeldLifetimes) {
		t.Meta.Holds.Skew += t.Now.Sub(c.To)
	}
	t.Now = c.To
	t.Meta.Clock = c.To
	t.Meta.Pauses.LiftedAt = min(t.Meta.Pauses.LiftedAt, c.To)
	if err := t.rewindWithdrawals(); err != nil {
		return command.Result{}, err
	}
	return command.Result{}, nil
}

// resetPage examines records until the entry's budget of items is used up.
func (t *Tx) resetPage(r *record.ClockReset) error {
	if err := t.WriteCached(); err != nil {
		return err
	}
	stage := slices.IndexFunc(resetStages, func(s resetStage) bool { return s.kind == r.Cursor[0] })
	if stage < 0 {
		return fmt.Errorf("%w: the reset of the clock is at key %x", record.ErrCorrupt, r.Cursor)
	}
	from := []byte(r.Cursor + "\x00")
	for _, s := range resetStages[stage:] {
		if from[0] != s.kind {
			from = t.firstToRewind(s.kind)
		}
		if err := t.resetRecords(r, s, from); err != nil {
			return err
		}
		if t.ControlItems >= record.MaxControlPage {
			return nil
		}
	}
	r.Cursor = ""
	return nil
}

// firstToRewind returns the key at which the stage for a kind begins.
func (t *Tx) firstToRewind(kind byte) []byte {
	if kind == record.KeyUsage {
		return record.UsagePrefix(t.Now) // earlier blocks have no day in the future
	}
	return record.NewKey(kind)
}

// resetRecords continues one stage. It reads a page before it changes any record, because some changes move keys.
func (t *Tx) resetRecords(r *record.ClockReset, s resetStage, from []byte) error {
	var keys, values [][]byte
	err := t.State.Scan(from, record.NewKey(s.kind+1), false, func(k, v []byte) (bool, error) {
		keys = append(keys, bytes.Clone(k))
		values = append(values, v)
		return t.ControlItems+len(keys) < record.MaxControlPage, nil
	})
	if err != nil {
		return err
	}
	for i := 0; i < len(keys) && t.ControlItems < record.MaxControlPage; i++ {
		t.ControlItems++
		r.Cursor = string(keys[i])
		if err := s.rewind(t, keys[i], values[i]); err != nil {
			return err
		}
	}
	return t.WriteLeaseRecords()
}

// rewindGeneration rewinds a generation that is older than the reset, and its open lease.
func (t *Tx) rewindGeneration(key, value []byte) error {
	g, err := record.DecodeGeneration(value)
	if err != nil {
		return err
	}
	if g.CreatedIndex > t.Meta.Reset.Index || g.State.Terminal() && !g.Ordered && g.OpenInFlight == 0 {
		return nil
	}
	var id record.LocalID
	copy(id[:], key[1:])
	m, err := record.GetRecord(t.State, record.MessageKey(nil, id), record.DecodeMessage)
	if err != nil {
		return err
	}
	if m == nil {
		return fmt.Errorf("%w: generation %x has no message", record.ErrCorrupt, key)
	}
	if err := t.RewindGeneration(m, g); err != nil {
		return err
	}
	return t.RewindLease(m.ID, g)
}

// forgetConsumers drops a list of consumers. Those that still call are noted again within seconds.
func (t *Tx) forgetConsumers(key, _ []byte) error { return t.State.Delete(key) }
