package control

import (
	"bytes"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// No single index lists what a destination has missed, and a message moves from one index to another while the pages
// are applied. So the selection reads the indexes in the order in which a generation can pass through them: a
// generation that leaves an index before it is read there appears in a later one. An attempt may begin and end at any
// time, so the open attempts are read both before and after the due index. A generation may be found several times, and
// is queued only once.

const (
	// recoverScan bounds the index entries that one page of a recover examines. Each entry costs record loads.
	recoverScan = 1024
	// publishSkew is the most by which the clock of a stream's shard is assumed to be ahead of that of a lane's shard.
	publishSkew = 10 * time.Minute
)

// recoverSource reads up to n generations after a cursor from one index. Fewer than n means that its end was reached.
// An item without a message only moves the cursor.
type recoverSource func(r *recovery, lanes []*record.LaneRecord, cursor []byte, n int) ([]indexItem, error)

// recoverSources lists the indexes in the order in which they are read. The position in this list is the first byte of
// the operation's cursor, so it is part of the stored format.
var recoverSources = [...]recoverSource{
	pendingSource(record.KeyOrder),
	(*recovery).unknownAfter,
	(*recovery).openAfter,
	pendingSource(record.KeyDue),
	(*recovery).openAfter,
	endedSource(record.StateDeadLettered),
	endedSource(record.StateExpired),
	endedSource(record.StateCancelled),
	endedSource(record.StateDelivered),
}

// firstEndedSource is the position of the first index of terminal generations in recoverSources.
const firstEndedSource = 5

// selectPage queues the next messages, and reports whether it has seen them all.
func (r *recovery) selectPage() (done bool, err error) {
	p := r.p
	if len(p.Selection.Messages) > 0 {
		return true, r.selectNamed(p.Selection.Messages[0])
	}
	if p.DryRun && r.Now.Sub(p.op.FirstAt) > record.DryRunTime && p.op.Steps > 2 && r.Follows(rules.RecoverByEvents) {
		p.op.Recovered.AtLeast = true
		return true, nil
	}
	lanes, err := r.LanesOf(p.Namespace, p.Selection.Destination)
	if err != nil {
		return false, err
	}
	sortLanes(lanes)
	if len(p.op.Cursor) == 0 {
		p.op.Cursor = []byte{0}
	}
	for left := recoverScan; int(p.op.Cursor[0]) < len(recoverSources); {
		source := p.op.Cursor[0]
		items, err := recoverSources[source](r, lanes, p.op.Cursor[1:], left)
		if err != nil {
			return false, err
		}
		for _, it := range items {
			if p.queued+len(p.items) >= p.room {
				return false, nil
			}
			if err := r.consider(it.ref, source >= firstEndedSource); err != nil {
				return false, err
			}
			p.op.Cursor = append([]byte{source}, it.key...)
		}
		left -= len(items)
		if left == 0 {
			return false, nil
		}
		p.op.Cursor = []byte{source + 1}
	}
	return true, nil
}

// selectNamed is the whole selection of a recover that names its one message.
func (r *recovery) selectNamed(id record.MessageID) error {
	m, err := r.Message(id)
	if err != nil || m == nil || m.Namespace != r.p.Namespace || m.Destination != r.p.Selection.Destination {
		return err
	}
	g, err := r.Current(m)
	if err != nil {
		return err
	}
	return r.consider(record.Ref{ID: id, Generation: g.Number}, g.State.Terminal())
}

// consider queues a generation that the recover selects, unless it is already queued. A terminal generation may still
// be listed for an open attempt, and is taken only from an index of terminal generations.
func (r *recovery) consider(ref record.Ref, ended bool) error {
	if ref.ID.IsZero() {
		return nil
	}
	m, g, err := r.stillMissed(ref)
	if err != nil || g == nil {
		return err
	}
	if g.CreatedIndex > r.p.op.FirstIndex || g.State.Terminal() != ended {
		return nil
	}
	counted, err := r.countedState(m, g)
	if err != nil || !r.wants(m, g, counted) {
		return err
	}
	key, queued, err := r.queueKey(m, g)
	if queued || err != nil {
		return err
	}
	if g.State.Terminal() { // a refusal is counted at once, so that it does not wait for the rate
		rej, err := r.maySend(m, g, counted, true)
		if err != nil {
			return err
		}
		if rej != nil {
			r.leaveOut(m, record.OperationItem{Ref: ref, Lane: g.Lane, State: g.State}, rej)
			return nil
		}
	}
	r.p.op.Queued++
	r.p.queued++
	return r.enqueue(key, m.ID, g)
}

// wants reports whether the recover selects a current generation. The operation's time range applies only to
// generations that would not be sent without the recover.
func (r *recovery) wants(m *record.Message, g *record.Generation, counted record.GenerationState) bool {
	s := &r.p.Selection
	at := max(m.AcceptedAt, m.DeliverAt)
	if m.Source != nil {
		at = m.Source.PublishedAt
	}
	within := at >= s.FailedAfter && (s.FailedBefore == 0 || at < s.FailedBefore)
	within = within && stream.Selects(r.p.EventTypes(), m.EventType())
	switch {
	case g.State.Terminal():
		missed := record.IsFailure(counted) || g.TerminalReason == record.ReasonErased
		repeat := counted == record.StateDelivered && r.p.IncludeDelivered && !r.walked(m)
		return within && (missed || repeat)
	case g.OpenInFlight > 0:
		return g.Ordered || r.outdated(g)
	case g.Work == record.WorkNone:
		return within
	}
	return g.DeliverAt <= r.Now
}

// pendingSource reads the due index or the order index.
func pendingSource(kind byte) recoverSource {
	return func(r *recovery, lanes []*record.LaneRecord, cursor []byte, n int) ([]indexItem, error) {
		return r.pendingAfter(kind, lanes, cursor, n)
	}
}

// endedSource reads the generations in one terminal state. A message cannot end before it is published, so the scan
// begins at the start of the operation's time range, less publishSkew.
func endedSource(s record.GenerationState) recoverSource {
	return func(r *recovery, lanes []*record.LaneRecord, cursor []byte, n int) (items []indexItem, err error) {
		if s == record.StateDelivered && !r.p.IncludeDelivered {
			return nil, nil
		}
		end := policy.MaxTime
		if !record.IsFailure(s) {
			end = record.LatestTime(&r.Meta, r.p.op.FirstAt).Add(1)
		}
		start := r.p.Selection.FailedAfter.Add(-publishSkew)
		for _, l := range lanes {
			if len(items) >= n {
				break
			}
			lower := query.KeyFrom(record.KeyBuilder(record.TerminalPrefix(l.ID, s)).Time(start), cursor)
			upper := record.KeyBuilder(record.TerminalPrefix(l.ID, s)).Time(end)
			err := query.ScanTerminal(r.State, l.ID, s, lower, upper, false, func(k, v []byte) (bool, error) {
				ref, err := record.RefFromKey(k, v)
				items = append(items, indexItem{ref, bytes.Clone(k)})
				return len(items) < n, err
			})
			if err != nil {
				return nil, err
			}
		}
		return items, nil
	}
}
