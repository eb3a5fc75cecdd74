package query

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// ReadHours calls fn with the counts of a destination's lanes for each open or saved hour that begins in [from, to).
func ReadHours(
	r record.Reader, namespace, destination string, from, to policy.Time, fn func(policy.Time, *record.Outcomes),
) error {
	lanes, err := LanesOf(r, namespace, destination)
	if err != nil {
		return err
	}
	for i := range lanes {
		if err := ReadLaneHours(r, &lanes[i], from, to, fn); err != nil {
			return err
		}
	}
	return nil
}

// ReadLaneHours is ReadHours for one lane.
func ReadLaneHours(
	r record.Reader, l *record.LaneRecord, from, to policy.Time, fn func(policy.Time, *record.Outcomes),
) error {
	open := &l.Hour
	if open.IsZero() || open.Start < from {
		return nil
	}
	if open.Start < to && open.Outcomes != (record.Outcomes{}) {
		fn(open.Start, &open.Outcomes)
	}
	return ScanHours(r, l.ID, from, to, func(hour policy.Time, o *record.Outcomes) bool {
		fn(hour, o)
		return true
	})
}

// ScanHours calls fn with the saved hours of a lane that begin in [from, to), until it returns false.
func ScanHours(
	r record.Reader, l record.LaneID, from, to policy.Time, fn func(policy.Time, *record.Outcomes) bool,
) error {
	if from >= to {
		return nil
	}
	return r.Scan(record.HourKey(l, from), record.HourKey(l, to), false, func(k, v []byte) (bool, error) {
		_, hour, err := record.ParseHourKey(k)
		if err != nil {
			return false, err
		}
		o, err := record.DecodeOutcomes(v)
		if err != nil {
			return false, err
		}
		return fn(hour, o), nil
	})
}

// ReadUsage calls fn with the open and the saved days of a namespace that begin in [from, to).
func ReadUsage(r record.Reader, namespace string, from, to policy.Time, fn func(policy.Time, *record.Usage)) error {
	add := func(day policy.Time, u *record.Usage) {
		if from <= day && day < to && *u != (record.Usage{}) {
			fn(day, u)
		}
	}
	addSaved := func(k, v []byte) (bool, error) {
		_, day, err := record.ParseUsageKey(k)
		if err != nil {
			return false, err
		}
		u, err := record.DecodeUsage(v)
		if err != nil {
			return false, err
		}
		add(day, u)
		return true, nil
	}
	for block := record.PeriodOf(max(from, 0), record.UsageBlock); block < to; block = block.Add(record.UsageBlock) {
		prefix := record.UsagePrefix(block).Text(namespace)
		if err := r.Scan(prefix, record.PrefixEnd(prefix), false, addSaved); err != nil {
			return err
		}
	}
	return readOpenUsage(r, namespace, add)
}

func readOpenUsage(r record.Reader, namespace string, add func(policy.Time, *record.Usage)) error {
	err := EachLane(r, namespace, func(l *record.LaneRecord) {
		open := &l.Hour
		add(record.PeriodOf(open.Start, record.Day), &open.Usage)
	})
	if err != nil {
		return err
	}
	lower := record.NewKey(record.KeyPartition).Text(namespace)
	upper := record.PrefixEnd(lower)
	return record.ScanRecords(r, lower, upper, record.DecodePartition, func(p *record.Partition) (bool, error) {
		add(p.Day.Start, p.Day.Usage())
		return true, nil
	})
}

// CountedSince returns the times from which the shard's hours and days are complete.
func CountedSince(r record.Reader) (hours, days policy.Time, err error) {
	meta, err := record.ReadMeta(r)
	if err != nil {
		return 0, 0, err
	}
	if !record.VersionOf(&meta).Has(rules.History) {
		return policy.MaxTime, policy.MaxTime, nil
	}
	c, err := record.ReadCalendar(r)
	if err != nil {
		return 0, 0, err
	}
	return c.HoursFrom, c.UsageFrom, nil
}

// NextUsageBlock returns the start of the first block with saved usage, from the one that contains a time on. If there
// is none, it returns MaxTime.
func NextUsageBlock(r record.Reader, from policy.Time) (policy.Time, error) {
	block := policy.MaxTime
	if from == policy.MaxTime {
		return block, nil
	}
	err := r.Scan(record.UsagePrefix(from), record.NewKey(record.KeyUsage+1), false, func(k, _ []byte) (bool, error) {
		_, day, err := record.ParseUsageKey(k)
		block = record.PeriodOf(day, record.UsageBlock)
		return false, err
	})
	return block, err
}

// UsageDue returns when a Trim next has work on the shard's usage, or MaxTime.
func UsageDue(r record.Reader) (policy.Time, error) {
	oldest, err := NextUsageBlock(r, 0)
	if err != nil || oldest == policy.MaxTime {
		return policy.MaxTime, err
	}
	c, err := record.ReadCalendar(r)
	if err != nil {
		return 0, err
	}
	due := oldest.Add(record.UsageBlock + record.UsageKept)
	if oldest < c.Horizon() || len(c.Days) == 0 {
		return due, nil
	}
	// The calendar has too few days to allow a removal. Each Trim adds the present day, so one is due every day.
	return max(due, c.Days[len(c.Days)-1].Add(record.Day)), nil
}
