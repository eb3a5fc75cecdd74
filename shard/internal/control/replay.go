package control

import (
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// replayStep executes one page of a replay. replay_queue.go explains the two phases.
func (t *Tx) replayStep(p *Page) error {
	if !t.Follows(rules.ReplayKeepsKeyOrder) || p.DryRun || len(p.Selection.Messages) == 1 {
		return t.failedStep(p, t.replay)
	}
	if !p.op.Selected {
		if err := t.failedStep(p, t.replayOrQueue); err != nil {
			return err
		}
		if !p.op.Done || p.op.Queued == 0 {
			return nil
		}
		p.op.Selected = true
		p.op.Cursor = nil
	}
	if err := t.replayQueue(p); err != nil {
		return err
	}
	p.op.Done = p.op.Queued == 0
	return nil
}

// replay creates the next generation of a terminal message, with a fresh budget and lifetime. The old generation is
// unchanged except for the link to its successor. The page waits while the lane is full.
func (t *Tx) replay(p *Page, id record.MessageID) (wait *record.Rejection, err error) {
	m, ref, rej, err := t.selected(p, id)
	if err != nil || rej != nil {
		p.note(record.OperationItem{Ref: ref}, rej)
		return nil, err
	}
	g, err := t.Current(m)
	if err != nil {
		return nil, err
	}
	d, rej, err := t.mayReplay(p, m, g, ref)
	if err != nil || rej != nil && rej.Is(record.ErrBacklogFull) {
		return rej, err
	}
	it := record.OperationItem{Ref: ref, Lane: g.Lane, State: g.State}
	if rej == nil && !p.DryRun {
		next, err := t.replayNow(p, m, g, d)
		if err != nil {
			return nil, err
		}
		it.Ref.Generation = next.Number
		it.State = next.State
	}
	p.noteEnded(it, g.TerminalReason, rej)
	return nil, nil
}

// mayReplay finds the version that the new generation is pinned to, or says why there can be none.
func (t *Tx) mayReplay(
	p *Page, m *record.Message, g *record.Generation, ref record.Ref,
) (*record.Destination, *record.Rejection, error) {
	if rej := checkReplayable(m, g, ref); rej != nil {
		return nil, rej, nil
	}
	if rej, err := t.refuseWithdrawn(p, m); rej != nil || err != nil {
		return nil, rej, err
	}
	if g.Withdrawn && t.isCustomer(p.Party, p.Actor) {
		return nil, record.ErrNotReplayable.With("state", "%s by its sender", g.State), nil
	}
	if rej, err := t.refuseByEvent(p, m); rej != nil || err != nil {
		return nil, rej, err
	}
	if rej, err := t.checkTimes(p, m, g); rej != nil || err != nil {
		return nil, rej, err
	}
	if !p.AllowDuplicate {
		risk, err := t.risksDuplicate(m)
		if err != nil {
			return nil, nil, err
		}
		if risk {
			return nil, record.ErrAllowDuplicate.With("allow_duplicate",
				"%s may already have been delivered", m.ID), nil
		}
	}
	if rej := p.checkPreview(g.TerminalIndex); rej != nil {
		return nil, rej, nil
	}
	l, err := t.Lane(g.Lane)
	if err != nil {
		return nil, nil, err
	}
	newest, err := t.Newest(m.Namespace, m.Destination)
	if err != nil {
		return nil, nil, err
	}
	if newest == nil || newest.Deleted {
		if stream.IsKey(m.Destination) {
			return nil, record.Part{Key: m.Destination}.NotFound(), nil
		}
		return nil, record.ErrDestinationUnknown.With("destination", "%q was deleted", m.Destination), nil
	}
	if rej, err := t.refuseFormer(p, l, g, newest); rej != nil || err != nil {
		return nil, rej, err
	}
	version, rej, err := t.versionOfReplay(p, g, newest)
	if err != nil || rej != nil {
		return nil, rej, err
	}
	if version != g.DestinationVersion && t.isOld(version, newest.Version) {
		return nil, tooOld(m.Destination, version, newest.Version), nil
	}
	d, rej, err := t.versionFor(m, version)
	if err != nil || rej != nil {
		return nil, rej, err
	}
	if m.PayloadBytes > query.PendingBytes(newest) { // it would not fit an empty lane, so waiting cannot help
		return nil, record.ErrInvalidArgument.With("max_pending_bytes", "of %q is %d a slot, and the payload has %d",
			m.Destination, query.PendingBytes(newest), m.PayloadBytes), nil
	}
	if p.DryRun && l.Gate != lane.GateClosed {
		return d, nil, nil
	}
	return d, query.CheckBacklog(l, newest, m.PayloadBytes), nil
}

// refuseByEvent keeps a replay from adding to another waiting message of its event, and a customer's filter from
// selecting an event that the platform has cancelled.
func (t *Tx) refuseByEvent(p *Page, m *record.Message) (*record.Rejection, error) {
	if !t.Follows(rules.Spans) {
		return nil, nil
	}
	if len(p.Selection.Messages) == 0 && t.isCustomer(p.Party, p.Actor) {
		if withheld, err := t.IsWithheld(m); withheld || err != nil {
			return record.ErrWithdrawn.With("event", "was cancelled by its sender"), err
		}
	}
	e, err := t.EventOf(m)
	if e.Waits {
		return record.ErrNotReplayable.With("state", "another message of the event of %s is waiting", m.ID), err
	}
	return nil, err
}

// refuseFormer keeps a message of a deleted destination from another target that has got the name, unless the
// operation names the message.
func (t *Tx) refuseFormer(
	p *Page, l *record.LaneRecord, g *record.Generation, newest *record.Destination,
) (*record.Rejection, error) {
	if !t.Follows(rules.FormerMessagesStay) || len(p.Selection.Messages) > 0 || g.CreatedAt > l.Kept.OrphanedAt {
		return nil, nil
	}
	own, known, err := record.LoadDestination(t.State, newest.Namespace, newest.Name, g.DestinationVersion)
	if err != nil || known && own.TargetKey == newest.TargetKey {
		return nil, err
	}
	return record.ErrNotReplayable.With("destination",
		"%q was deleted and now has another target; replay by message ID to send there", newest.Name), nil
}

// risksDuplicate reports whether the receiver may get a message's event twice if the message is replayed.
func (t *Tx) risksDuplicate(m *record.Message) (bool, error) {
	if risk, err := t.MayBeDelivered(m); risk || err != nil {
		return risk, err
	}
	e, err := t.EventOf(m)
	return e.Elsewhere, err
}

// versionOfReplay returns the number of the version that the replay of a generation gets.
func (t *Tx) versionOfReplay(
	p *Page, g *record.Generation, newest *record.Destination,
) (uint64, *record.Rejection, error) {
	switch p.Version {
	case command.NewestVersion:
		return newest.Version, nil, nil
	case 0:
		leaves, err := t.Leaves(g.DestinationVersion, newest)
		if leaves {
			return newest.Version, nil, err
		}
		return g.DestinationVersion, nil, err
	}
	rej, err := t.RefuseOlder(newest, p.Version)
	return p.Version, rej, err
}

// checkReplayable returns why a message cannot be replayed from ref, whatever its destination is like. g is the
// message's current generation.
func checkReplayable(m *record.Message, g *record.Generation, ref record.Ref) *record.Rejection {
	switch {
	case ref.Generation != g.Number:
		return record.ErrVersionConflict.With("generation", "%d is current", g.Number)
	case m.ErasedAt != 0 && m.Source == nil:
		return record.ErrPayloadRemoved.With("message_id", "%s was erased", m.ID)
	case m.ErasedAt != 0:
		return record.ErrPayloadRemoved.With("message_id", "%s was erased with entry %s", m.ID, m.Source.Entry)
	case !Replayable(g):
		return record.ErrNotReplayable.With("state", "%s", g.State)
	case m.PayloadRemovedAt != 0 && stream.IsStream(m.Destination):
		return record.ErrNotReplayable.With("state", "%s: the delayed publish is entry %s now", g.State, m.Source.Entry)
	case m.PayloadRemovedAt != 0 && stream.IsSubscription(m.Destination):
		return record.ErrPayloadRemoved.With("payload_retention",
			"of %q has ended for %s", stream.Name(m.Destination), m.ID)
	case m.PayloadRemovedAt != 0:
		return record.ErrPayloadRemoved.With("payload_retention",
			"of %q removed the payload of %s %s after its delivery",
			m.Destination, m.ID, m.PayloadRemovedAt.Sub(g.TerminalAt).Truncate(time.Second))
	}
	return nil
}

// Replayable reports whether a replay may begin from a generation: the generation failed, was delivered, or is a
// cancelled replay.
func Replayable(g *record.Generation) bool {
	return record.IsFailure(g.State) || g.State == record.StateDelivered ||
		g.State == record.StateCancelled && g.Repeats != 0
}

// versionFor returns a version of the destination, provided that it is installed and can take the message.
func (t *Tx) versionFor(m *record.Message, version uint64) (*record.Destination, *record.Rejection, error) {
	_, known, err := record.LoadDestination(t.State, m.Namespace, m.Destination, version)
	if err != nil {
		return nil, nil, err
	}
	if !known {
		return nil, record.ErrDestinationUnknown.With("version",
			"%d of %q is not installed", version, m.Destination), nil
	}
	d, err := t.Destination(m.Namespace, m.Destination, version)
	if err != nil {
		return nil, nil, err
	}
	if m.OrderingKey != "" && !t.KeepsOrder(d) {
		return nil, record.ErrOrderingKey.With("ordering_key",
			"version %d retries uncertain attempts without receiver dedup", version), nil
	}
	return d, nil, nil
}

// replayNow creates the generation that follows g, pinned to d. mayReplay must have allowed it.
func (t *Tx) replayNow(
	p *Page, m *record.Message, g *record.Generation, d *record.Destination,
) (*record.Generation, error) {
	l, err := t.Lane(g.Lane)
	if err != nil {
		return nil, err
	}
	risk, err := t.risksDuplicate(m)
	if err != nil {
		return nil, err
	}
	times, err := t.timesOfReplay(p, m, g)
	if err != nil {
		return nil, err
	}
	next := t.NewGeneration(m, d, t.Target(l, d.TargetKey), m.Current+1)
	next.Origin = record.OriginReplay
	next.OriginID = p.OperationID
	next.Repeats = g.Number
	if g.State == record.StateCancelled {
		next.Repeats = g.Repeats
	}
	// Generations that one command creates keep the order in which the command processed them.
	next.CreatedOrdinal += t.replayRank(p, l.ID) << 16
	t.setTimes(next, times, d.Lifetime())
	next.PossibleDuplicate = risk
	if err := t.DeadLetterReplayed(record.Ref{ID: m.ID, Generation: next.Repeats}, next.Number); err != nil {
		return nil, err
	}
	if g.Ordered && t.Follows(rules.ReplayKeepsKeyOrder) {
		m.Place, err = t.originalPlace(m)
		if err != nil {
			return nil, err
		}
		if p.Action == record.ActionRecover && !t.postponed(next, m.Place) {
			next.Place = m.Place
		}
	}
	m.Current = next.Number
	m.Kept++
	if err := t.SaveMessage(m); err != nil {
		return nil, err
	}
	if err := t.BeginGeneration(m, next, nil); err != nil {
		return nil, err
	}
	return next, t.Cover(m.ID)
}

// replayRank orders the generations that one entry replays in a lane. They share their time and log index.
func (t *Tx) replayRank(p *Page, l record.LaneID) uint32 {
	rank := uint32(len(p.items))
	if t.Follows(rules.ReplayKeepsKeyOrder) {
		rank = max(rank, t.NextRank[l]) // behind those of an earlier page in this entry
	}
	if t.NextRank == nil {
		t.NextRank = map[record.LaneID]uint32{}
	}
	t.NextRank[l] = max(t.NextRank[l], rank+1)
	return rank
}
