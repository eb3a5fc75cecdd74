package controller

import (
	"context"

	"github.com/sealane/sealane/internal/replica/feed"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// stoppedWindow is how many new messages a recover gives a destination that somebody has stopped. It then waits.
const stoppedWindow = 1000

// Feed implements coordinator.Shards. A lane sends in the order in which messages became due, so a new event waits
// behind all that a recover has made due. The recover therefore stays one round of requests ahead of the lane.
func (p *driverPorts) Feed(
	ctx context.Context, number uint16, slots []uint32, c *command.ControlStep, fed []record.Ref,
) (unsent []record.Ref, ready bool, err error) {
	sh, err := p.groups.ShardAt(number)
	if err != nil {
		return fed, false, err
	}
	feeds := feed.NewSet(ctx, p.reader, read.Linearizable)
	defer feeds.Close()
	v, err := feeds.View(sh)
	if err != nil {
		return fed, false, err
	}
	op, err := record.LoadOperation(v.State, c.Namespace, c.OperationID)
	if err != nil || op != nil && (op.Done || op.Steps+1 != c.Step) {
		return fed, true, err // the shard answers such a step with its record
	}
	walks := op != nil && op.Selected && c.WalksStreams() && !op.Walk.Done
	if !c.DryRun {
		window, err := windowOf(v.State, c, slots, walks)
		if err != nil {
			return fed, false, err
		}
		if unsent, err = awaitingTurn(v.State, fed, v.Now); err != nil || len(unsent) >= window {
			return fed, false, err
		}
		c.Max = min(c.Max, uint32(window-len(unsent)))
	}
	if walks {
		err = feeds.FindEvents(c, op, v, slots)
	}
	return unsent, true, err
}

// windowOf returns how many messages of a recover may wait for their turn in a shard. Stored messages all go back to a
// destination that somebody has stopped, so that the operation ends.
func windowOf(r record.Reader, c *command.ControlStep, slots []uint32, walks bool) (int, error) {
	d, _, err := record.NewestDestination(r, c.Namespace, c.Selection.Destination)
	if err != nil {
		return 0, err
	}
	stopped, err := record.Stopped(r, c.Namespace)
	for i := 0; i < len(slots) && err == nil; i++ {
		var l record.LaneRecord
		l, _, err = query.LaneByName(r, c.Namespace, d.Name, slots[i])
		stopped = stopped || l.ID != 0 && l.Gate != lane.GateOpen
	}
	switch stopped = stopped || d.SwitchedOff; {
	case stopped && !walks:
		return 1 << 30, err
	case stopped:
		return stoppedWindow, err
	}
	return max(int(d.Limits.MaxInFlight)*len(slots)/int(max(d.Spread, 1)), 1), err
}

// awaitingTurn returns those of the generations that are due and not sent yet. One that waits behind its ordering key
// counts unless that key waits for a retry or a verdict, which must not hold up the other keys.
func awaitingTurn(r record.Reader, refs []record.Ref, now policy.Time) (unsent []record.Ref, err error) {
	for _, ref := range refs {
		m, g, err := query.Load(r, ref)
		if err != nil {
			return nil, err
		}
		if g == nil || g.State.Terminal() || g.OpenInFlight > 0 {
			continue
		}
		if g.Ordered && !g.OrderHead {
			head, err := query.HeadOfKey(r, m)
			if err != nil {
				return nil, err
			}
			if g, err = query.GetGeneration(r, head); err != nil {
				return nil, err
			}
		}
		if g != nil && (g.OpenInFlight > 0 || g.Work != record.WorkNone && g.NextAt <= now) {
			unsent = append(unsent, ref)
		}
	}
	return unsent, nil
}
