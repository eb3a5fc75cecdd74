package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/archive"
)

// ErrNoPoint means that a location has no backup and no round that a Goal selects.
var ErrNoPoint = errors.New("backup: no such restore point")

// Goal says to which point of a location a cluster is restored. The zero value means the newest. Set at most one of
// Until, Round and BeforeOperation.
type Goal struct {
	// Until selects the newest point that has nothing from after this time.
	Until time.Time
	// Round names a restore point of the log archive, such as 1-4711. It needs Cluster if the location holds several.
	Round string
	// BeforeOperation selects the newest point that lacks the operation NAMESPACE/ID. An ID alone names an operation of
	// the default namespace or the cluster, or else of the only namespace that has used the ID.
	BeforeOperation string
	// Cluster is the incarnation of the cluster, for a location that holds several.
	Cluster string
}

// Point is a state of a cluster that can be restored: a backup, and the rounds of the log archive that follow it.
type Point struct {
	// Backup is the location of the backup.
	Backup string `json:"backup"`
	// Round names the last round to replay. It is empty if the backup is restored alone.
	Round string `json:"archive_round,omitempty"`
	// Operation is the one that Goal.BeforeOperation has named, with its namespace.
	Operation string `json:"before_operation,omitempty"`
	// ClusterKeys are the IDs of the keys that the backup and the replayed rounds need. It is empty if the location is
	// itself the backup, whose manifest has them.
	ClusterKeys []string `json:"cluster_keys,omitempty"`
	// LeftOut describes the newer rounds that the goal includes, but that cannot be restored.
	LeftOut []string `json:"left_out,omitempty"`

	reached        Listed         // the last round, or else the backup
	location       string         // of the backups and archives; empty if a backup was named
	cluster        string         // the cluster's incarnation
	round          *archive.Round // nil without Round
	olderBases     []string       // may replace Backup, newest first
	operationIndex uint64         // the log index at which Operation was registered
	newest         bool           // the goal has asked for no earlier point
	stored         []storedChain
	damage         error     // the error of an unreadable round that the goal may include
	badBases       []Problem // backups that are newer than Backup, and cannot be restored
	descendants    []string  // the clusters of the location that were restored from this one
}

// FindPoint returns the point of a location that a goal selects. A location that is itself a backup gives that backup.
// Otherwise the point is a round of the log archive, or a backup if that has more. FindPoint does not fall back from a
// damaged point to an older one, because that loses messages and is for the operator to decide. progress may be nil.
// Errors: ErrUnfinished, ErrAmbiguous, ErrNoPoint, ErrDamaged.
func FindPoint(ctx context.Context, location string, goal Goal, progress Reporter) (*Point, error) {
	return findPoint(ctx, location, pointSearch{Goal: goal, progress: progress})
}

// maxUntilFuture is how far Goal.Until may be in the future, because the nodes' clocks may be ahead of this machine's.
const maxUntilFuture = time.Minute

// findPoint implements FindPoint. It runs a separate copy of search for each cluster in the location.
func findPoint(ctx context.Context, location string, search pointSearch) (*Point, error) {
	goal := search.Goal
	// A time ahead would select the newest point, with the mistake that it is meant to leave out.
	if ahead := time.Until(goal.Until); ahead > maxUntilFuture {
		return nil, fmt.Errorf("%w: until is %s in the future, and it is now %s; check its zone, since Z means UTC",
			ErrNoPoint, ahead.Round(time.Minute), time.Now().UTC().Format(time.RFC3339))
	}
	f, err := openFolder(location)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	all, err := finishedIn(ctx, f)
	switch {
	case err != nil:
		return nil, err
	case all == nil && goal != Goal{}:
		return nil, fmt.Errorf("%w: %s is one backup; to choose a point, name the location that holds it", ErrNoPoint,
			location)
	case all == nil:
		return &Point{Backup: location, newest: true}, nil
	}
	clusters := map[string][]Listed{}
	for _, b := range all {
		if goal.Cluster == "" || b.cluster() == goal.Cluster {
			clusters[b.cluster()] = append(clusters[b.cluster()], b)
		}
	}
	if goal.Round != "" && len(clusters) > 1 {
		reason := fmt.Sprintf("%s holds %d clusters, so round %s needs --cluster", location, len(clusters), goal.Round)
		return nil, &AmbiguousError{Reason: reason, Candidates: all}
	}
	var candidates []Listed
	points := map[string]*Point{} // by the candidates' locations
	var reasons []string
	for _, cluster := range slices.Sorted(maps.Keys(clusters)) {
		s := search
		s.archive = archive.In(f, cluster)
		s.backups = clusters[cluster]
		found, err := s.run(ctx)
		if err != nil {
			return nil, err
		}
		for _, c := range found {
			points[c.Location] = s.pointOf(c, location)
		}
		candidates = append(candidates, found...)
		reasons = append(reasons, s.whyNone())
	}
	if len(clusters) == 0 {
		return nil, fmt.Errorf("%w: %s has no backup of cluster %.40q", ErrNoPoint, location, goal.Cluster)
	}
	if len(candidates) == 0 {
		return nil, fmt.Errorf("%w: %s", ErrNoPoint, strings.Join(reasons, "; "))
	}
	slices.SortFunc(candidates, byTime)
	chosen, err := choose(location, candidates)
	if err != nil {
		return nil, err
	}
	p := points[chosen]
	p.newest = goal == Goal{Cluster: goal.Cluster}
	if p.damage != nil {
		return nil, stoppedAt(p.damage, p.round, p.Backup)
	}
	isParent := func(a Ancestor) bool { return a.Incarnation == p.cluster }
	for _, b := range all {
		descends := b.manifest != nil && slices.ContainsFunc(b.manifest.Ancestors, isParent)
		if descends && !slices.Contains(p.descendants, b.Incarnation) {
			p.descendants = append(p.descendants, b.Incarnation)
		}
	}
	p.findLeftOut(ctx, f, goal, all)
	return p, ctx.Err()
}

// stoppedAt adds the last good point to the error of a round. lastGood is nil if that point is the backup.
func stoppedAt(err error, lastGood *archive.Round, backup string) error {
	if lastGood == nil {
		return fmt.Errorf("%w; the last good point is the backup %s, so name that to restore it", err, backup)
	}
	return fmt.Errorf("%w; the last good point is of %s, so add --cluster %s --until %s to restore it", err,
		lastGood.Began.UTC().Format(time.RFC3339), lastGood.Incarnation, lastGood.Name())
}

// storedChain is a chain of the archive with the backups that it can be replayed onto.
type storedChain struct {
	archive.Chain
	bases []Listed // oldest first
}

// chainsOf lists a cluster's archive, and matches its chains with the cluster's backups.
func chainsOf(ctx context.Context, a *archive.Archive, backups []Listed) (stored []storedChain, err error) {
	chains, err := a.Chains(ctx)
	for _, c := range chains {
		s := storedChain{Chain: c}
		for _, b := range backups {
			if b.Status != Complete || b.Incarnation != a.Incarnation || b.manifest.round().Chain != c.First.Chain {
				continue
			}
			// The rounds after a backup that was made by hand may have expired, and then it is not a base. The rounds
			// after a scheduled backup are kept, so it stays a base, and missing rounds are reported as damage.
			if b.Scheduled || b.manifest.round().Next().Compare(c.First) >= 0 {
				s.bases = append(s.bases, b)
			}
		}
		slices.SortStableFunc(s.bases, func(a, b Listed) int { return a.manifest.round().Compare(b.manifest.round()) })
		stored = append(stored, s)
	}
	return stored, err
}

// start returns the round that the oldest base names. The chain must have a base.
func (c *storedChain) start() archive.Name { return c.bases[0].manifest.round() }

// basesOf returns the backups from which a replay reaches a round, newest first.
func (c *storedChain) basesOf(r *archive.Round) (locations []string) {
	for _, b := range slices.Backward(c.bases) {
		if b.manifest.isBaseOf(r) {
			locations = append(locations, b.Location)
		}
	}
	return locations
}

// isBaseOf reports whether r is a later round of the backup's chain, and is not behind the backup in any group.
func (m *Manifest) isBaseOf(r *archive.Round) bool {
	return m.round().Chain == r.Chain && m.round().Sequence < r.Sequence && manifestOf(r).includes(m)
}

// manifestOf describes a restore point like a backup, so that the two can be compared.
func manifestOf(r *archive.Round) *Manifest {
	m := &Manifest{Incarnation: r.Incarnation, Began: r.Began, Finished: r.Ended}
	for _, index := range r.Indexes() {
		m.States = append(m.States, State{Index: index})
	}
	return m
}

// pointAtOrBefore returns the newest restore point up to a round, or nil if the chain's bases are newer than that.
func (c *storedChain) pointAtOrBefore(
	ctx context.Context, a *archive.Archive, r *archive.Round,
) (*archive.Round, error) {
	if !r.IsPoint() && r.LastPoint > c.start().Sequence {
		var err error
		if r, err = a.Read(ctx, r.Name().At(r.LastPoint), archive.Front); err != nil {
			return nil, err
		}
	}
	if !r.IsPoint() || len(c.basesOf(r)) == 0 {
		return nil, nil
	}
	return r, nil
}
