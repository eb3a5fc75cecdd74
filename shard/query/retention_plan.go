package query

import (
	"fmt"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// PlanTrim applies the retention rules to at most limit of a partition's oldest entries. r must be a snapshot.
func PlanTrim(r record.Reader, p *record.Partition, now policy.Time, limit uint64) (TrimPlan, error) {
	return PlanLeadersTrim(r, p, now, limit, Leeway{})
}

// Leeway is what only a partition's leader knows about a trim.
type Leeway struct {
	// Before SpareUntil, only entries go that every subscription has settled.
	SpareUntil policy.Time
	// No running backup needs the entries through Unpinned.
	Unpinned uint64
}

// PlanLeadersTrim is PlanTrim with the leader's knowledge.
func PlanLeadersTrim(
	r record.Reader, p *record.Partition, now policy.Time, limit uint64, leeway Leeway,
) (plan TrimPlan, err error) {
	plan = TrimPlan{
		TrimEntries: command.TrimEntries{Part: p.Part, Revision: p.Revision, Through: p.Trimmed},
		Wake:        policy.MaxTime,
	}
	err = ScanKeptKeys(p, r, policy.MaxTime, func(until policy.Time, _, _ []byte) (bool, error) {
		plan.Wake = until.Add(1)
		return false, nil
	})
	if err != nil {
		return plan, err
	}
	most := min(p.Head, p.Forward(p.Trimmed, limit))
	if err := chooseTrim(&plan, r, p, now, most, leeway.SpareUntil); err != nil {
		return plan, err
	}
	if p.Deleted {
		plan.Through = p.Head
		plan.Overtake = ""
		plan.Due = p.Head > p.Trimmed || plan.Wake < policy.MaxTime || plan.Readers != stream.Readers{}
		err = planRelease(&plan, r, p, now)
		return plan, err
	}
	held, err := PinnedUntil(r)
	if err != nil {
		return plan, err
	}
	// Without the leader's knowledge, as in apply, a running backup needs every entry.
	pinned := leeway.Unpinned == 0 || leeway.Unpinned < plan.Through
	if plan.Readers.Pushes > 0 && held > now && pinned {
		plan.Through = max(p.Trimmed, p.Back(leeway.Unpinned, 0))
		plan.Wake = min(plan.Wake, held)
		plan.Aged = plan.Aged && plan.Through > p.Trimmed
		plan.OvertakeAll = false
	}
	plan.Due = plan.Through > p.Trimmed || plan.Wake <= now
	err = planRelease(&plan, r, p, now)
	return plan, err
}

// chooseTrim fills in how far, up to most, the rules of length and age let a trim go.
func chooseTrim(
	plan *TrimPlan, r record.Reader, p *record.Partition, now policy.Time, most uint64, spareUntil policy.Time,
) error {
	s, err := record.Definition[stream.Stream](r, p.Part)
	if err != nil {
		return err
	}
	n, err := NeedsOf(p, r)
	if err != nil {
		return err
	}
	maxlen := n.Readers.Maxlen(s)
	plan.Readers = n.Readers
	plan.Floor = n.Floor
	plan.TooLong = maxlen > 0 && p.Len() > maxlen
	plan.MaxAge = s.MaxAge
	plan.TrimSettled = s.TrimSettled
	plan.Rule, plan.Maxlen = n.Readers.Retention(s)
	plan.Through, plan.Oldest, err = n.ByLength(r, p, s, most)
	if err != nil || p.Deleted {
		return err
	}
	if plan.Rule == stream.KeepNewest {
		plan.Overtake = plan.Oldest
	}
	if err := ApplyGrace(plan, r, p, s, &n, now); err != nil {
		return err
	}
	if err := PlanByAge(plan, r, p, s, &n, now, most); err != nil {
		return err
	}
	return ApplyPause(plan, r, p, &n, now, spareUntil)
}

// ScanKeptKeys walks over the idempotency keys of trimmed entries that expire before a time, earliest first.
func ScanKeptKeys(
	p *record.Partition, r record.Reader, before policy.Time,
	fn func(until policy.Time, k, dedupKey []byte) (bool, error),
) error {
	prefix := record.KeyInPartition(p, nil, record.KeyKeptEntryKey)
	upper := record.KeyInPartition(p, nil, record.KeyKeptEntryKey).Time(before)
	return r.Scan(prefix, upper, false, func(k, v []byte) (bool, error) {
		if len(k) != len(prefix)+16 {
			return false, fmt.Errorf("%w: kept key of %d bytes", record.ErrCorrupt, len(k))
		}
		return fn(record.TimeFromOrdered(record.Uint64At(k[len(prefix):])), k, v)
	})
}

// PlanRoom returns a command that removes entries which the built-in age has spared, oldest first, until their sizes
// add up to want. It also returns that sum, which is 0 if there are no such entries. r must be a snapshot.
func PlanRoom(
	r record.Reader, p *record.Partition, now policy.Time, want uint64, sizeOf func(payloadBytes int) uint64,
) (c command.TrimEntries, freed uint64, err error) {
	s, err := record.Definition[stream.Stream](r, p.Part)
	if err != nil {
		return c, 0, err
	}
	overdue, err := Overdue(r, p, s, now)
	if err != nil || overdue == p.Trimmed {
		return c, 0, err
	}
	last := min(overdue, p.Forward(p.Trimmed, record.MaxTrim))
	c = command.TrimEntries{Part: p.Part, Revision: p.Revision, OvertakeAll: true}
	err = p.ScanEntries(r, 0, func(e *record.StreamEntry) (bool, error) {
		if e.Offset > last {
			return false, nil
		}
		c.Through = e.Offset
		freed += sizeOf(int(e.PayloadBytes))
		return freed < want, nil
	})
	return c, freed, err
}
