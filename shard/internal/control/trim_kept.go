package control

import (
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Unless a retention was written, a dead letter stays until somebody deals with it. A Trim examines such a dead letter
// once, when it is as old as the default retention, and then moves the lane's record.KeptFailures past it. So any
// number of kept dead letters cost no work. A replay moves that place back.

// keeper is the part of a trimmer for a lane that keeps its dead letters. Its lane is nil in any other trimmer.
type keeper struct {
	lane   *record.LaneRecord
	newest *record.Destination
	// advances says that every generation before the one under examination is kept for an operator or removed.
	advances bool
}

// beginKeeping sets the keeper if the Trim is for failures that its lane keeps.
func (w *trimmer) beginKeeping() error {
	if !record.IsFailure(w.c.State) || !w.Follows(rules.KeptDeadLetters) {
		return nil
	}
	l, err := w.LaneIfKept(w.c.Lane)
	if err != nil || l == nil {
		return err
	}
	newest, err := w.Newest(l.Namespace, l.Destination)
	if err != nil || newest == nil || !newest.KeepsDeadLetters() || l.Orphaned(newest) {
		return err
	}
	w.keeper = keeper{lane: l, newest: newest, advances: string(w.c.After) <= *l.Kept.Place(w.c.State)}
	return nil
}

// endKeeping records how far the Trim has come, unless it has left something for a later Trim to remove.
func (w *trimmer) endKeeping() {
	if !w.keeper.advances || w.pinned != 0 || w.most == 0 {
		return
	}
	reached := w.from
	if reached == nil {
		reached = query.TerminalPlace(min(w.c.Before, w.Now-1))
	}
	place := w.keeper.lane.Kept.Place(w.c.State)
	*place = max(*place, string(reached))
}

// awaitsOperator reports whether a failed generation stays until somebody replays or purges it.
func (w *trimmer) awaitsOperator(ref record.Ref, m *record.Message, g *record.Generation) (bool, error) {
	isTest := slices.Contains(m.Attributes, record.Attribute{Name: record.AttributeTest, Value: "true"})
	if isTest || m.ErasedAt != 0 || m.Source != nil && m.Source.Origin == record.NotificationOrigin {
		return false, nil
	}
	if g.State == record.StateExpired {
		pinned, err := w.Pinned(g)
		if err != nil || !g.ByDefaultLifetime(pinned) {
			return false, err
		}
	}
	x, err := w.Export(ref)
	if err != nil || x != nil && (x.State == record.ExportPublished || x.State.Held() || x.InFlight()) {
		return false, err
	}
	rec, err := query.GetDeadLetter(w.State, ref)
	return rec != nil && !rec.DealtWith(), err
}

// awaitsReplay reports whether a failed generation must stay for its message's replay. While the replay is pending, a
// cancellation makes the generation a dead letter again. Afterwards its attempts explain a duplicate. A covered
// generation likewise stays while its cover is pending.
func (w *trimmer) awaitsReplay(m *record.Message, g *record.Generation) (bool, error) {
	e, err := w.EventOf(m)
	if err != nil || e.Progress == message.Pending || g.Number == m.Current {
		return e.Progress == message.Pending, err
	}
	current, err := w.Current(m)
	if err != nil {
		return false, err
	}
	return !current.State.Terminal() || current.TerminalAt.Add(w.keeper.newest.Retention) > w.Now, nil
}
