package membership

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/catalog/plan"
	"github.com/sealane/sealane/internal/contract/cause"
	"github.com/sealane/sealane/replication"
)

// errNoDigest means that the group's leader returned no digest for the log entry that it appended to request the
// digests. The comparison is repeated later.
var errNoDigest = errors.New("membership: the leader has no digest at its own mark")

// comparison holds the digests that a group's members computed at one log index, and the verdict on them.
type comparison struct {
	results []catalog.ReplicaResult // in the order of the step's members
	check   plan.Check
	// source is a node whose replica is taken to have the correct state. It is empty if no replica qualifies.
	source string
	// damage has one message for each member that gave no digest because of a damaged file.
	damage []string
	// stopped has the nodes whose replicas gave no digest because they cannot apply an earlier entry.
	stopped []string
}

// verify compares the digests of a group's replicas for a verify_digests operation, and records the result.
func (d *Driver) verify(ctx context.Context, s *plan.Step) error {
	c, err := d.compare(ctx, s, "")
	if err != nil {
		return err
	}
	return d.recordTarget(ctx, s, func(t *catalog.OperationTarget) { c.summarize(t, s) })
}

// compare appends a log entry at which every replica of a group computes its digest, waits for those digests, and sends
// the members the result of comparing them. trusted, if set, is the node whose replica is taken as correct when there
// is no majority.
func (d *Driver) compare(ctx context.Context, s *plan.Step, trusted string) (*comparison, error) {
	marking, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	at := d.opts.Now()
	index, err := d.opts.Groups.Digest(marking, s.Leader, s.Group)
	if err != nil {
		return nil, err
	}
	c := &comparison{check: plan.Check{Index: index, At: at, FeatureVersion: s.FeatureVersion}}
	var failures []error
	stopShowing := d.showProgress(ctx, s)
	c.results, failures = d.digests(ctx, s, index)
	stopShowing()
	d.noteDamage(c, s.Group, failures)
	c.noteStopped(failures)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if c.digestOf(s.Leader) == "" {
		return nil, fmt.Errorf("%w: node %s, index %d", errNoDigest, s.Leader, index)
	}
	c.judge(s, trusted)
	if c.check.Mismatch() {
		d.opts.Logger.Error("replicas differ", "group", s.Group, "index", index,
			"quarantined", c.check.Quarantined, "no_majority", c.check.NoMajority)
	}
	// Send the result even if ctx ends. A result that quarantines this node's own control replica ends ctx, and the
	// other members must still get it.
	d.publish(context.WithoutCancel(ctx), s.Group, c.check, s.Alive)
	return c, nil
}

// resultDamaged is the result for a replica that has a damaged file, or is being refilled because of one.
const resultDamaged = "DAMAGED"

var missingResults = map[replication.DigestState]string{
	replication.DigestPending: catalog.ResultPending,
	replication.DigestSkipped: catalog.ResultSkipped,
	replication.DigestUnknown: catalog.ResultUnknown,
}

// digests collects the members' digests. Each result has a digest or the reason why it has none.
func (d *Driver) digests(
	ctx context.Context, s *plan.Step, index uint64,
) (results []catalog.ReplicaResult, failures []error) {
	results = make([]catalog.ReplicaResult, len(s.Members))
	failures = make([]error, len(s.Members))
	background := s.Operation == "" // no operator waits, so the hashing is throttled
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	var wg sync.WaitGroup
	for i, m := range s.Members {
		results[i] = catalog.ReplicaResult{Replica: m.Replica, Result: catalog.ResultUnreachable}
		if !slices.Contains(s.Alive, m.Replica) {
			continue
		}
		wg.Go(func() {
			ctx, stop := d.whileHashing(ctx, m.Replica, s.Group, index)
			defer stop()
			sum, state, err := d.opts.Groups.DigestAt(ctx, catalog.NodeOf(m.Replica), s.Group, index, background)
			switch {
			case err != nil:
				failures[i] = err
			case state == replication.DigestDone:
				results[i].Digest = hex.EncodeToString(sum[:])
			default:
				results[i].Result = missingResults[state]
			}
			if results[i].Digest == "" && catalog.NodeOf(m.Replica) == s.Leader {
				giveUp() // see errNoDigest
			}
		})
	}
	wg.Wait()
	return results, failures
}

// noteDamage marks as DAMAGED each member without a digest that found damage while computing it, or had reported damage
// before.
func (d *Driver) noteDamage(c *comparison, group uint32, failures []error) {
	for i := range c.results {
		r := &c.results[i]
		report := reportOf(d.lastView.Load(), r.Replica, group)
		failure, damaged := report.Failure, report.Damaged
		if err := failures[i]; err != nil {
			failure = err.Error()
			damaged = cause.Of(err).IsDamage()
		}
		if r.Digest == "" && damaged {
			r.Result = resultDamaged
			c.damage = append(c.damage, fmt.Sprintf("node %s: %s", catalog.NodeOf(r.Replica), failure))
		}
	}
}

// noteStopped records the members that will never reach the digest's index, because they cannot apply an earlier entry.
func (c *comparison) noteStopped(failures []error) {
	for i, err := range failures {
		if cause.Of(err).Code == cause.EntryFailed {
			c.results[i].Result = catalog.ResultPending
			c.stopped = append(c.stopped, catalog.NodeOf(c.results[i].Replica))
		}
	}
}

// reportOf returns a replica's last report on a group. If there is none, it returns the replica's report on the control
// group, because a damaged node refills the control group before it opens its shards.
func reportOf(v *plan.View, replica string, group uint32) (report plan.GroupView) {
	if v == nil {
		return report
	}
	for _, n := range v.Observed {
		for _, g := range n.Groups {
			switch {
			case n.Replica != replica:
			case g.Group == group:
				return g
			case g.Group == catalog.ControlGroup:
				report = g
			}
		}
	}
	return report
}

func (c *comparison) digestOf(node string) string {
	for _, r := range c.results {
		if r.Digest != "" && catalog.NodeOf(r.Replica) == node {
			return r.Digest
		}
	}
	return ""
}

// findSource chooses the node whose replica is taken as correct: a voter whose digest a majority shares, or else the
// trusted node. The majority is of all members that are not quarantined, including those that did not answer. The node
// must be a voter, so that the group still has a replica that may lead once the differing ones are quarantined.
func (c *comparison) findSource(s *plan.Step, trusted string) (source string) {
	shared := map[string]int{}
	members := 0
	for _, r := range c.results {
		if !slices.Contains(s.LastCheck.Quarantined, r.Replica) {
			members++
			shared[r.Digest]++
		}
	}
	for i, r := range c.results {
		switch node := catalog.NodeOf(r.Replica); {
		case r.Digest == "" || !s.Members[i].Voter || slices.Contains(s.LastCheck.Quarantined, r.Replica):
		case shared[r.Digest] > members/2:
			return node
		case node == trusted:
			source = node
		}
	}
	return source
}

// judge classifies each member's digest as equal, different or missing, and decides which replicas are quarantined. If
// no source was found, the results are relative to the leader's digest, and no quarantine begins or ends.
func (c *comparison) judge(s *plan.Step, trusted string) {
	c.source = c.findSource(s, trusted)
	decided := c.source != ""
	want := c.digestOf(c.source)
	if !decided {
		want = c.digestOf(s.Leader)
		c.check.NoMajority = s.LastCheck.NoMajority
	}
	for i := range c.results {
		r := &c.results[i]
		quarantined := slices.Contains(s.LastCheck.Quarantined, r.Replica)
		switch r.Digest {
		case "":
			c.check.Missed = append(c.check.Missed, r.Replica)
		case want:
			r.Result = catalog.ResultEqual
			quarantined = quarantined && !decided
		default:
			r.Result = catalog.ResultDifferent
			quarantined = quarantined || decided
			c.check.NoMajority = c.check.NoMajority || !quarantined
		}
		if quarantined {
			c.check.Quarantined = append(c.check.Quarantined, r.Replica)
		}
	}
}

// different returns the nodes whose replicas differ.
func (c *comparison) different() (nodes []string) {
	for _, r := range c.results {
		if r.Result == catalog.ResultDifferent {
			nodes = append(nodes, catalog.NodeOf(r.Replica))
		}
	}
	return nodes
}

func (c *comparison) summarize(t *catalog.OperationTarget, s *plan.Step) {
	index, different := c.check.Index, c.different()
	t.FirstIndex = index
	t.LastIndex = index
	t.Node = s.Leader
	t.Replicas = c.results
	t.Matched = uint64(len(c.results))
	t.Failed = uint64(len(different))
	t.Skipped = uint64(len(c.check.Missed))
	t.Applied = t.Matched - t.Failed - t.Skipped
	t.Detail = ""
	switch {
	case t.Failed > 0 && c.source == "":
		t.Detail = fmt.Sprintf("%d of %d replicas differ from the leader's at index %d, and there is no majority: "+
			"start any node that is down, or name the voter to trust with `sealane cluster repair --from`",
			t.Failed, t.Matched, index)
	case t.Failed > 0:
		t.Detail = fmt.Sprintf("%d of %d replicas differ from the majority at index %d: %s",
			t.Failed, t.Matched, index, strings.Join(different, ", "))
	case t.Skipped > 0:
		t.Detail = fmt.Sprintf("%d of %d replicas could not be compared at index %d", t.Skipped, t.Matched, index)
	}
	t.Detail = strings.Join(append([]string{t.Detail}, c.damage...), "; ")
	if len(c.stopped) > 0 {
		t.Detail += "; stopped at a log entry: " + strings.Join(c.stopped, ", ")
	}
}

// publish sends the result of a comparison to replicas. If a replica misses a result with a mismatch, republish sends
// it again in a later round.
func (d *Driver) publish(ctx context.Context, group uint32, check plan.Check, replicas []string) {
	ctx, cancel := context.WithTimeout(ctx, d.opts.ReportTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, id := range replicas {
		wg.Go(func() {
			if err := d.opts.Groups.RecordCheck(ctx, catalog.NodeOf(id), group, check); err != nil {
				d.opts.Logger.Debug("a replica did not record a digest check", "group", group,
					"replica", id, "err", err)
			}
		})
	}
	wg.Wait()
}

// republish sends each group's latest check to the replicas that missed it, if the check found a mismatch or cleared
// one.
func (d *Driver) republish(ctx context.Context, v *plan.View) {
	var wg sync.WaitGroup
	for _, p := range v.Placements {
		last := v.LastCheck(p.Group)
		for _, n := range v.Observed {
			missedCheck := func(g plan.GroupView) bool {
				return g.Group == p.Group && g.Check.Index < last.Index && (last.Mismatch() || g.Check.Mismatch())
			}
			if slices.ContainsFunc(n.Groups, missedCheck) {
				wg.Go(func() { d.publish(ctx, p.Group, last, []string{n.Replica}) })
			}
		}
	}
	wg.Wait()
}
