package txn

import (
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Lane returns the lane's record for reading and changing; it is written back at the end of the entry.
func (t *Tx) Lane(id record.LaneID) (*record.LaneRecord, error) {
	if l := t.Lanes[id]; l != nil {
		return l, nil
	}
	b, ok, err := t.State.Get(record.LaneKey(t.KeyBuf(), id))
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, fmt.Errorf("%w: lane %d is named but has no record", record.ErrCorrupt, id)
	}
	space := t.Workspace.Scratch.Lanes.Next()
	l := &space.LaneRecord
	l.Targets = space.usualTargets[:0]
	if err := record.DecodeLaneInto(l, b); err != nil {
		return nil, err
	}
	if l.ID != id {
		return nil, fmt.Errorf("%w: the record of lane %d is that of lane %d", record.ErrCorrupt, id, l.ID)
	}
	t.KeepLane(l)
	return l, nil
}

// LaneIfKept is Lane for an ID that comes from a command. It returns nil if the lane never existed or was erased.
func (t *Tx) LaneIfKept(id record.LaneID) (*record.LaneRecord, error) {
	if id == 0 || id >= t.Meta.NextLane {
		return nil, nil
	}
	if t.Lanes[id] == nil && t.Follows(rules.DefinitionCleanup) {
		if _, ok, err := t.State.Get(record.LaneKey(t.KeyBuf(), id)); err != nil || !ok {
			return nil, err
		}
	}
	return t.Lane(id)
}

// Peek reads a lane without marking it to be written back.
func (t *Tx) Peek(id record.LaneID) (*record.LaneRecord, error) {
	if l := t.Lanes[id]; l != nil {
		return l, nil
	}
	l, ok, err := record.GetLane(t.State, id)
	if err == nil && !ok {
		err = fmt.Errorf("%w: lane %d is named but has no record", record.ErrCorrupt, id)
	}
	return &l, err
}

// KeepLane adds a lane to those that the entry holds and writes back.
func (t *Tx) KeepLane(l *record.LaneRecord) {
	record.DropSpentNotices(l, t.Now)
	t.Lanes[l.ID] = l
	t.LaneOrder = append(t.LaneOrder, l.ID)
}

// LaneID finds a lane by its name.
func (t *Tx) LaneID(n LaneName) (record.LaneID, bool, error) {
	if id, ok := t.Workspace.Lanes[n]; ok {
		return id, true, nil
	}
	b, ok, err := t.State.Get(record.LaneNameKey(n.Namespace, n.Destination, n.Slot))
	if err != nil || !ok {
		return 0, false, err
	}
	id, err := record.LaneOfName(nil, b)
	if err != nil {
		return 0, false, err
	}
	t.Workspace.rememberLane(n, id)
	return id, true, nil
}

// LaneIDs is query.LaneIDs, in which a stream has lanes of its own only since it delays publishes.
func (t *Tx) LaneIDs(namespace, destination string) ([]record.LaneID, error) {
	if stream.IsStream(destination) && !t.Follows(rules.PublishTimes) {
		return query.GroupLanes(t.State, namespace, destination)
	}
	return query.LaneIDs(t.State, namespace, destination)
}

// LanesOf returns the existing lanes of a destination, by slot.
func (t *Tx) LanesOf(namespace, destination string) ([]*record.LaneRecord, error) {
	if stream.IsStream(destination) && !t.Follows(rules.PublishTimes) {
		return nil, nil
	}
	ids, err := query.OwnLaneIDs(t.State, namespace, destination)
	if err != nil {
		return nil, err
	}
	lanes := make([]*record.LaneRecord, len(ids))
	for i, id := range ids {
		if lanes[i], err = t.Lane(id); err != nil {
			return nil, err
		}
	}
	return lanes, nil
}

// EnsureLane returns the lane with this name, and creates it if there is none.
func (t *Tx) EnsureLane(name LaneName) (*record.LaneRecord, error) {
	id, known, err := t.LaneID(name)
	switch {
	case err != nil:
		return nil, err
	case known:
		return t.Lane(id)
	}
	return t.CreateLane(name)
}

// CreateLane gives a new name the next lane ID, and holds the empty lane.
func (t *Tx) CreateLane(n LaneName) (*record.LaneRecord, error) {
	l := &record.LaneRecord{
		ID: t.Meta.NextLane, Namespace: n.Namespace, Destination: n.Destination, Slot: n.Slot, CreatedAt: t.Now,
	}
	l.Tally.Complete = t.Follows(rules.LaneTallies)
	t.Meta.NextLane++
	e := record.NewRecord(8)
	e.U32(uint32(l.ID))
	if err := t.State.Set(record.LaneNameKey(n.Namespace, n.Destination, n.Slot), e.B); err != nil {
		return nil, err
	}
	t.Workspace.rememberLane(n, l.ID)
	t.KeepLane(l)
	return l, nil
}

// RequestedLane returns the lane that a command names. If the lane is nil, there is a rejection or an error.
func (t *Tx) RequestedLane(id record.LaneID) (*record.LaneRecord, *record.Rejection, error) {
	l, err := t.LaneIfKept(id)
	if err == nil && l == nil {
		return nil, record.ErrLaneNotFound.With("lane", "%d", id), nil
	}
	return l, nil, err
}
