package membership

import (
	"context"
	"slices"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/catalog/plan"
	"github.com/sealane/sealane/policy"
)

const (
	// A comparison that failed or missed a member is repeated no sooner than after recheckAfter, plus recheckCost
	// times as long as it took, so that a group that can never be compared is not read all the time.
	recheckAfter = 5 * time.Second
	recheckCost  = 10
	// firstCheckAfter is the age at which a new cluster first compares its digests. Founding raises the apply version
	// like an upgrade, but there is no older state whose migration needs a check at once.
	firstCheckAfter = 10 * time.Minute
)

// schedule is the state of the background digest comparisons, which no operation has ordered. They run one at a time
// beside the plan's steps, and are not recorded as operations. When a group is due follows from the checks that its
// replicas report, so a new driver continues where the previous one stopped.
type schedule struct {
	running bool
	group   uint32             // of the running comparison
	cancel  context.CancelFunc // ends the running comparison
	done    chan attempt
	last    map[uint32]attempt // the latest digest comparison of each Raft group
	// ordered is when an operator last asked to compare the replicas of all groups. That makes the control group due
	// for a comparison too.
	ordered policy.Time
}

// yield ends the background comparison of a group, so that an operation's comparison does not wait behind it.
func (s *schedule) yield(group uint32) {
	if s.running && s.group == group {
		s.cancel()
	}
}

// attempt is a finished background comparison.
type attempt struct {
	group uint32
	check plan.Check  // zero if the comparison failed
	retry policy.Time // the earliest time to repeat the comparison
}

// checkNext starts comparing the group that has waited longest among those that are due.
func (d *Driver) checkNext(ctx context.Context, v *plan.View) {
	for i := range v.Operations {
		if o := &v.Operations[i]; o.Kind == controlops.VerifyDigests && o.Params.AllShards {
			d.schedule.ordered = min(o.RegisteredAt, v.Now)
		}
	}
	if d.schedule.running {
		return
	}
	var next *plan.Step
	for _, s := range plan.Comparisons(v) {
		if known := d.schedule.last[s.Group].check; known.Index > s.LastCheck.Index {
			s.LastCheck = known // replicas of the first release do not keep checks
		}
		_, busy := d.busy[slot{group: s.Group}]
		_, comparing := d.busy[slotOf(&s)]
		if !busy && !comparing && d.due(v, &s) && (next == nil || s.LastCheck.At < next.LastCheck.At) {
			next = &s
		}
	}
	if next != nil {
		d.schedule.running = true
		ctx, cancel := context.WithCancel(ctx)
		d.schedule.group = next.Group
		d.schedule.cancel = cancel
		go func() {
			defer cancel()
			d.schedule.done <- d.checkInBackground(ctx, next)
		}()
	}
}

// due reports whether a group needs a background comparison. It does after an upgrade, after VerifyInterval, when a
// member that missed the last comparison is back, and when a quarantined replica has left the group. The control group
// is also due when an operator has ordered all groups verified.
func (d *Driver) due(v *plan.View, s *plan.Step) bool {
	last, before := s.LastCheck, d.schedule.last[s.Group]
	mayRetry := v.Now >= before.retry
	age := v.Now.Sub(last.At)
	interval := plan.ComparisonInterval(d.opts.VerifyInterval, v.StateBytes(s.Group))
	isNew := false
	if founded := v.Now.Sub(v.Cluster.FoundedAt); founded > -policy.ResetAbove {
		age = min(age, founded)
		isNew = last.Index == 0 && founded < firstCheckAfter
	}
	if age < -policy.ResetAbove { // the clock was set back since the last check
		age = interval
	}
	returned := func(id string) bool { return slices.Contains(s.Alive, id) }
	left := func(id string) bool {
		return !slices.ContainsFunc(s.Members, func(m plan.Member) bool { return m.Replica == id })
	}
	switch {
	case before.check.Index == 0 && !mayRetry:
		return false
	case last.FeatureVersion < s.FeatureVersion && !isNew:
		return true
	case s.Group == catalog.ControlGroup && last.At < d.schedule.ordered:
		return true
	case interval > 0 && age >= interval:
		return true
	}
	return mayRetry && (slices.ContainsFunc(last.Missed, returned) || slices.ContainsFunc(last.Quarantined, left))
}

func (d *Driver) checkInBackground(ctx context.Context, s *plan.Step) attempt {
	began := time.Now()
	c, err := d.compare(ctx, s, "")
	took := time.Since(began)
	d.opts.Observer.MembershipStep(s.Kind, err)
	a := attempt{group: s.Group, retry: d.opts.Now().Add(recheckAfter + recheckCost*took)}
	if err == nil {
		a.check = c.check
		d.opts.Logger.Info("compared digests", "group", s.Group, "index", a.check.Index,
			"missed", a.check.Missed, "took", took)
	} else if ctx.Err() == nil {
		d.opts.Logger.Warn("cannot compare digests", "group", s.Group, "err", err)
	}
	return a
}
