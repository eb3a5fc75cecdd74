package query

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// From apply version 14, limits that nobody has written spare what the subscriptions have not settled. The built-in
// age still overtakes an endpoint that is disabled, or paused by its customer, which must not keep personal data for
// ever. The spared entries are the first to go when the partition or its namespace is full. While the namespace is
// paused, neither exception applies.

// hasDefaultCap reports whether a subscription's retention_maxlen removes only settled entries.
func hasDefaultCap(r record.Reader, cursor record.Part) (bool, error) {
	version, err := record.ApplyVersion(r)
	if err != nil || !rules.Version(version).Has(rules.DefaultsSpareUnread) {
		return false, err
	}
	s, err := record.Definition[stream.Subscription](r, cursor)
	return err == nil && s.HasDefaultCap(), err
}

// spareUnsettled returns the offset, up to aged, through which the built-in age may remove entries.
func (plan *TrimPlan) spareUnsettled(
	r record.Reader, p *record.Partition, s *stream.Stream, n needs, now policy.Time, aged uint64,
) (uint64, error) {
	version, err := record.ApplyVersion(r)
	if err != nil || !rules.Version(version).Has(rules.DefaultsSpareUnread) {
		return aged, err
	}
	paused, err := record.Stopped(r, p.Namespace)
	if err != nil {
		return 0, err
	}
	if !paused {
		if err := n.keepSpared(r, p, s, aged, rules.Version(version)); err != nil {
			return 0, err
		}
	}
	n, graceEnds := n.WithDeparted(p, now)
	settled, holder, err := n.Settled(r, p, aged)
	if err != nil || settled >= p.Back(aged, 0) {
		return aged, err
	}
	plan.Spared = true
	plan.Oldest = holder
	plan.Wake = min(plan.Wake, graceEnds, now.Add(keptRecheck))
	return settled, nil
}

// keepSpared reduces n to the subscriptions that the built-in age spares, as far as the entries through aged go.
func (n *needs) keepSpared(r record.Reader, p *record.Partition, s *stream.Stream, aged uint64, v rules.Version) error {
	// The owner of a stream that is older than version 14 may rely on the age to bound what its groups keep.
	onlyPushes := s.AgeSource != stream.AgeBuiltIn
	n.pending = n.pending && !onlyPushes
	if n.Floor >= aged {
		return nil
	}
	n.Floor = aged
	n.slowest = ""
	return p.ScanCursors(r, func(c *record.Cursor) (bool, error) {
		if c.Position(p) >= n.Floor || onlyPushes && c.Type != stream.Push {
			return true, nil
		}
		abandoned, err := isAbandoned(r, c, v)
		if !abandoned {
			n.Floor = c.Position(p)
			n.slowest = c.Key
		}
		return true, err
	})
}

// isAbandoned reports whether a push subscription waits for a full lane that its customer has paused, or for a disabled
// or switched-off one that the platform has not paused. It cannot see the pause of a lane in another shard, which the
// proposer of a trim therefore checks.
func isAbandoned(r record.Reader, c *record.Cursor, v rules.Version) (bool, error) {
	if c.Blocked == "" && !c.Stopped || c.Stopped && !v.Has(rules.PausesSpareHeldEntries) {
		return c.Stopped, nil
	}
	s, err := record.Definition[stream.Subscription](r, c.Part)
	if err != nil {
		return false, err
	}
	l, _, err := LaneByName(r, c.Namespace, s.Destination, 0)
	if c.Stopped {
		return !l.PausedByPlatform(), err
	}
	return l.Gate == lane.GatePaused && l.GateParty.IsCustomer(l.GateActor), err
}

// Overdue returns the offset through which entries are beyond the built-in age, and may be removed to make room even
// if they are unread. It returns Trimmed if there are none.
func Overdue(r record.Reader, p *record.Partition, s *stream.Stream, now policy.Time) (uint64, error) {
	if !s.HasDefaultAge(p.Namespace) || p.Deleted {
		return p.Trimmed, nil
	}
	pause, err := record.GetPause(r, p.Namespace)
	if err != nil || pause.Keeps {
		return p.Trimmed, err
	}
	paused, err := record.Stopped(r, p.Namespace)
	if err != nil || paused {
		return p.Trimmed, err
	}
	backupEnds, err := PinnedUntil(r)
	if err != nil || backupEnds > now {
		return p.Trimmed, err
	}
	aged, err := p.OlderThan(r, s.MaxAge, now)
	return max(aged, p.Trimmed), err
}
