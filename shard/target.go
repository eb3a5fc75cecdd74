package shard

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/rules"
)

// A target is used by each generation that is pinned to it and not terminal, and by each attempt without an outcome.
// From apply version 8 on, a lane drops a target without uses, unless the destination's newest version points at it:
// its circuit must outlast an idle moment. IDs are never reused, so a late command cannot reach another target.
//
// Only a target that is added beside others counts its uses. The remaining uses, known from the lane's counters, belong
// to the uncounted targets. So a lane with one target stores no count, and the targets from version 7 need no recount:
// they are dropped together, once none of them is in use.

// Target returns the lane's target with this ID, or nil. An ID is not a position in Targets, and a terminal generation
// may name a target that was dropped.
func (l *LaneRecord) Target(id TargetID) *TargetRecord {
	i, ok := slices.BinarySearchFunc(l.Targets, id, func(t TargetRecord, id TargetID) int { return cmp.Compare(t.ID, id) })
	if !ok {
		return nil
	}
	return &l.Targets[i]
}

// LastTarget is the highest ID that the lane has given to a target, whether or not it still has that target.
func (l *LaneRecord) LastTarget() TargetID {
	if n := len(l.Targets); n > 0 {
		return max(l.lastDropped, l.Targets[n-1].ID)
	}
	return l.lastDropped
}

// target finds or numbers the target that a destination version points at.
func (t *tx) target(l *LaneRecord, key string) TargetID {
	if len(l.Targets) > 0 && l.Leased() {
		return groupTarget
	}
	if id := l.TargetOf(key); id != 0 {
		return id
	}
	id, counted := l.LastTarget()+1, len(l.Targets) > 0 && t.follows(rules.LanesDropUnusedTargets)
	l.Targets = append(l.Targets, TargetRecord{ID: id, Key: key, ChangedAt: t.now, counted: counted})
	t.emit(Effect{Kind: EffectLane, Lane: l.ID, Target: id})
	return id
}

// useTarget adds one use to a target, or with -1 ends one.
func (t *tx) useTarget(l *LaneRecord, id TargetID, change int64) error {
	if len(l.Targets) < 2 || !t.follows(rules.LanesDropUnusedTargets) {
		return nil
	}
	rec, err := l.targetRecord(id)
	if err != nil {
		return err
	}
	if rec.counted {
		if change < 0 && rec.uses == 0 {
			return fmt.Errorf("%w: uses of target %d of lane %d would fall below zero", ErrCorrupt, id, l.ID)
		}
		rec.uses += uint64(change)
	}
	if !slices.Contains(t.usesChanged, l) {
		t.usesChanged = append(t.usesChanged, l)
	}
	return nil
}

// dropUnusedTargets runs between commands: within one, a target may lose its last use and gain another.
func (t *tx) dropUnusedTargets() error {
	for _, l := range t.usesChanged {
		newest, err := t.newest(l.Namespace, l.Destination)
		if err != nil {
			return err
		}
		uncounted := l.Counts.Pending() + l.Counts.OpenAttempts
		for i := range l.Targets {
			uncounted -= l.Targets[i].uses
		}
		kept := l.Targets[:0]
		for _, rec := range l.Targets {
			if rec.uses > 0 || !rec.counted && uncounted > 0 || newest != nil && newest.TargetKey == rec.Key {
				kept = append(kept, rec)
				continue
			}
			l.lastDropped = max(l.lastDropped, rec.ID)
			t.emit(Effect{Kind: EffectLane, Lane: l.ID, Target: rec.ID})
		}
		if l.Targets = kept; len(kept) == 1 {
			kept[0].counted, kept[0].uses = false, 0
		}
	}
	t.usesChanged = t.usesChanged[:0]
	return nil
}
