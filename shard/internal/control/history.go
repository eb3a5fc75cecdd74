package control

import (
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// This file has what retention, a reset of the clock and the deletion of a namespace do to hourly and daily counts.

// trimHours removes a lane's counts for the hours that ended by c.Before.
func (t *Tx) trimHours(c *command.Trim) (command.Result, error) {
	l, rej, err := t.RequestedLane(c.Lane)
	if l == nil {
		return command.Result{Rejected: rej}, err
	}
	open := &l.Hour
	// The leader may have computed its bound before a reset of the clock.
	keepFrom := record.PeriodOf(min(c.Before, t.Now.Add(-record.HoursKept)), time.Hour)
	if open.IsZero() || open.Oldest >= keepFrom {
		return command.Result{}, nil
	}
	if err := t.noteHoursFrom(keepFrom); err != nil {
		return command.Result{}, err
	}
	most := int(min(c.Max, record.MaxTrim))
	var old []policy.Time
	oldest := policy.MaxTime // of the saved hours that stay
	err = query.ScanHours(t.State, l.ID, open.Oldest, policy.MaxTime, func(hour policy.Time, _ *record.Outcomes) bool {
		if hour >= keepFrom || len(old) == most {
			oldest = hour
			return false
		}
		old = append(old, hour)
		return true
	})
	if err != nil {
		return command.Result{}, err
	}
	open.Oldest = min(oldest, open.Start)
	if oldest == policy.MaxTime && open.Start < keepFrom {
		if err := t.SaveUsage(l.Namespace, open.Start, &open.Usage); err != nil {
			return command.Result{}, err
		}
		*open = record.OpenHour{}
	}
	return command.Result{Removed: uint32(len(old))}, t.DeleteHours(l.ID, old)
}

// noteHoursFrom records that the counts before an hour are removed. Counts that were removed too early, because the
// clock was wrong, are then reported as unknown and not as zero.
func (t *Tx) noteHoursFrom(hour policy.Time) error {
	c, err := record.ReadCalendar(t.State)
	if err != nil || c.HoursFrom >= hour {
		return err
	}
	c.HoursFrom = hour
	return t.SaveCalendar(c)
}

// trimUsage removes up to most of the days that lie before the calendar's horizon.
func (t *Tx) trimUsage(most int) (removed int, err error) {
	due, err := query.UsageDue(t.State)
	if err != nil || due > t.Now || most == 0 {
		return 0, err
	}
	c, err := t.SeeToday()
	if err != nil {
		return 0, err
	}
	days, err := readRecords(t.State, record.NewKey(record.KeyUsage), record.UsagePrefix(c.Horizon()), false, most)
	if err != nil || len(days) == 0 {
		return 0, err
	}
	for _, day := range days {
		if err := t.State.Delete(day.key); err != nil {
			return 0, err
		}
	}
	c.UsageFrom = max(c.UsageFrom, c.Horizon())
	return len(days), t.SaveCalendar(c)
}

// foldUsage moves a usage record that is dated in the future into today's record.
func (t *Tx) foldUsage(key, value []byte) error {
	namespace, day, err := record.ParseUsageKey(key)
	if err != nil || day <= t.Now {
		return err
	}
	u, err := record.DecodeUsage(value)
	if err != nil {
		return err
	}
	if err := t.State.Delete(key); err != nil {
		return err
	}
	return t.SaveUsage(namespace, t.Now, u)
}

// rewindCalendar removes future days and times from the calendar after a reset of the clock.
func (t *Tx) rewindCalendar(_, _ []byte) error {
	c, err := t.SeeToday()
	if err != nil {
		return err
	}
	t.NotAfterNow(&c.HoursFrom, &c.UsageFrom)
	return t.SaveCalendar(c)
}

// removeUsage takes the daily usage away from the namespace's name. Each page begins with the oldest block again,
// because a reset of the clock may meanwhile move a day into a block that an earlier page has passed.
func (w *namespaceDeleter) removeUsage() (done bool, err error) {
	held, err := query.PinnedByBackup(w.State, w.Now)
	if err != nil {
		return false, err
	}
	for block := policy.Time(0); w.room() > 0; block = block.Add(record.UsageBlock) {
		block, err = query.NextUsageBlock(w.State, block)
		if err != nil || block == policy.MaxTime {
			return true, err
		}
		prefix := record.UsagePrefix(block).Text(w.namespace)
		days, err := readRecords(w.State, prefix, record.PrefixEnd(prefix), false, w.room())
		if err != nil {
			return false, err
		}
		if held && len(days) > 0 {
			w.p.op.Waiting = waitsForBackup // otherwise a restore would give these days to the name's next owner
			return false, nil
		}
		for _, day := range days {
			if err := w.keepUsage(day); err != nil {
				return false, err
			}
			if _, err := w.removeRecord(day.key, nil); err != nil {
				return false, err
			}
		}
	}
	return false, nil
}

// keepUsage copies a day of usage to the namespace's name followed by the pseudo-namespace of its deletion, which is
// unique to this creation of the namespace.
func (w *namespaceDeleter) keepUsage(saved rawRecord) error {
	if !w.Follows(rules.UsageOutlivesNamespace) {
		return nil
	}
	_, day, err := record.ParseUsageKey(saved.key)
	if err != nil {
		return err
	}
	u, err := record.DecodeUsage(saved.value)
	if err != nil {
		return err
	}
	return w.SaveUsage(w.namespace+w.p.Namespace, day, u)
}
