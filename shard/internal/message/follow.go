package message

import (
	"cmp"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// While the newest version of a destination attracts a generation (record.Destination.Attracts), that generation is
// not sent under an older one:
//
//   - What is in the due index when the version is installed is moved by pages of LaneWake. Until the last page, an
//     admission moves its generation and is refused.
//   - Everything else moves when it enters that index: after an attempt in flight, at the head of its ordering key, or
//     by a reschedule.
//
// A generation keeps its place under its ordering key, its deadline and the attempts that it has used.

// followPage bounds the entries of the due index that one LaneWake moves.
const followPage = 256

// Attracts is record.Destination.Attracts under the shard's rules. A restored shard may get a version of apply
// version 14 before it is raised itself.
func (t *Tx) Attracts(newest *record.Destination, sameTarget bool) bool {
	return newest.Attracts(sameTarget) && (newest.FollowNewest || t.Follows(rules.FollowTarget))
}

// BeginFollowing marks the targets whose due index must be searched. next has become the newest version.
func (t *Tx) BeginFollowing(next *record.Destination) error {
	if !t.Attracts(next, false) {
		return nil
	}
	lanes, err := t.LanesOf(next.Namespace, next.Name)
	if err != nil {
		return err
	}
	for _, l := range lanes {
		if _, exports := record.ExportShard(l.Slot); exports || l.Counts.Pending() == 0 {
			continue
		}
		for i := range l.Targets {
			if !t.Attracts(next, l.Targets[i].ID == l.TargetOf(next.TargetKey)) {
				continue
			}
			l.Targets[i].FollowCursor = string(record.DuePrefix(l.ID, l.Targets[i].ID))
			t.Emit(command.Effect{Kind: command.EffectLane, Lane: l.ID, Target: l.Targets[i].ID})
		}
	}
	return nil
}

// followNextPage moves one page of a target's due index.
func (t *Tx) followNextPage(l *record.LaneRecord, id record.TargetID) error {
	rec := l.Target(id)
	if rec.FollowCursor == "" {
		return nil
	}
	items, err := query.ScanDue(t.State, l.ID, id, query.DueCursor(rec.FollowCursor), followPage)
	if err != nil {
		return err
	}
	rec.FollowCursor = ""
	if len(items) == followPage {
		rec.FollowCursor = string(items[followPage-1].Cursor)
	}
	for _, it := range items {
		g, err := t.PendingGeneration(it.Ref)
		if err != nil {
			return err
		}
		if _, err := t.followWaiting(it.Ref, g); err != nil {
			return err
		}
	}
	return nil
}

// followWaiting moves a generation that is in the due index, and reports whether it did.
func (t *Tx) followWaiting(ref record.Ref, g *record.Generation) (bool, error) {
	d, err := t.versionToFollow(g)
	if err != nil || d == nil {
		return false, err
	}
	// Schedule enters the due index anew, which calls follow.
	if err := t.Schedule(ref.ID, g, g.Work, g.NextAt, g.NextReason); err != nil {
		return false, err
	}
	return true, t.SaveGeneration(ref.ID, g)
}

// versionToFollow returns the version that a generation with work must move to, or nil.
func (t *Tx) versionToFollow(g *record.Generation) (*record.Destination, error) {
	if !t.Follows(rules.FollowNewest) || g.OpenInFlight > 0 {
		return nil, nil
	}
	l, err := t.Lane(g.Lane)
	if err != nil || l.Leased() {
		return nil, err
	}
	d, err := t.Newest(l.Namespace, l.Destination)
	if err != nil {
		return nil, err
	}
	if d == nil || d.Version == g.DestinationVersion {
		return nil, nil
	}
	sameTarget := l.TargetOf(d.TargetKey) == g.Target
	if !t.Attracts(d, sameTarget) {
		return nil, nil
	}
	// A receiver's promise to drop repeats does not cover what another receiver may have taken.
	permitsRetry := d.Uncertainty.OnUncertain == policy.UncertainRetry && (d.Uncertainty.AcceptDuplicates || sameTarget)
	if g.Work == record.WorkUncertainRetry && !permitsRetry {
		return nil, nil
	}
	return d, nil
}

// follow pins a generation that is about to enter the due index to the newest version, if its destination asks for
// that. The caller saves it.
func (t *Tx) follow(g *record.Generation) error {
	d, err := t.versionToFollow(g)
	if err != nil || d == nil {
		return err
	}
	l, err := t.Lane(g.Lane)
	if err != nil {
		return err
	}
	was := g.Target
	g.RepinnedFrom = cmp.Or(g.RepinnedFrom, g.DestinationVersion)
	g.RepinnedAt = t.Now
	if err := t.Pin(l, g, d); err != nil {
		return err
	}
	if g.Target == was {
		return nil
	}
	g.UnknownElsewhere = g.UnknownElsewhere || g.OpenUnknown > 0
	if g.Work != record.WorkInitial && g.NextReason != record.NextAwaitsRecover {
		// Its backoff was earned at another receiver.
		g.NextAt = min(g.NextAt, t.Now)
		if t.Meta.Reset.Index != 0 {
			g.NextAt = max(g.NextAt, g.DeliverAt) // the false clock may have let an earlier attempt go too soon
		}
	}
	return nil
}

// Pin gives a generation that is not in the due index another version, and that version's target.
func (t *Tx) Pin(l *record.LaneRecord, g *record.Generation, d *record.Destination) error {
	if err := t.UseTarget(l, g.Target, -1); err != nil {
		return err
	}
	if err := t.changeVersion(g, d); err != nil {
		return err
	}
	g.Target = t.Target(l, d.TargetKey)
	return t.UseTarget(l, g.Target, 1)
}

// RefuseOlder refuses to put messages on a version that they would leave again at once.
func (t *Tx) RefuseOlder(newest *record.Destination, version uint64) (*record.Rejection, error) {
	if newest == nil || version >= newest.Version {
		return nil, nil
	}
	if leaves, err := t.Leaves(version, newest); !leaves || err != nil {
		return nil, err
	}
	return record.ErrInvalidArgument.With("version", "is %d, and the messages of %q follow its newest version, %d",
		version, newest.Name, newest.Version), nil
}

// Leaves reports whether a message that is pinned to a version moves to the newest.
func (t *Tx) Leaves(version uint64, newest *record.Destination) (bool, error) {
	if newest.FollowNewest || version == newest.Version || !t.Attracts(newest, false) {
		return newest.FollowNewest, nil
	}
	d, known, err := record.LoadDestination(t.State, newest.Namespace, newest.Name, version)
	return known && d.TargetKey != newest.TargetKey, err
}
