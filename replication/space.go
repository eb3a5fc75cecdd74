package replication

import (
	"context"
	"fmt"
)

// LogBytes estimates the disk space of the log entries up to and including an index.
func (g *Group) LogBytes(through uint64) uint64 { return g.log.Bytes(through) }

// KeptTail is how many applied entries ShrinkLog leaves with keepTail.
const KeptTail = leastTrailingEntries

// ShrinkLog removes the log entries up to an index, although Options.TrailingEntries would keep them. It takes a
// snapshot first if the newest does not cover them. The newest applied entry stays.
//
// A replica that has not stored the index will need the whole state. If there may be one, set keepTail: Raft cannot
// send a state to a replica whose own uncommitted entries run past it, so a few more entries must stay.
func (g *Group) ShrinkLog(ctx context.Context, through uint64, keepTail bool) error {
	keep := uint64(1)
	if keepTail {
		keep = KeptTail
	}
	applied := g.Applied()
	through = min(through, applied-min(applied, keep))
	first, err := g.log.FirstIndex()
	if err != nil || first == 0 || through < first {
		return err
	}
	if g.snaps.index.Load() < through {
		if err := g.Snapshot(ctx); err != nil {
			return err
		}
	}
	g.instanceGate.Lock() // nothing is written after Close: the group may be destroyed then
	defer g.instanceGate.Unlock()
	if g.stopping() {
		return ErrStopped
	}
	// Up to the marker, the log takes any range for a truncation, never for a conflict.
	if err := g.log.DeleteRange(first, min(through, g.snaps.index.Load())); err != nil {
		return fmt.Errorf("shrink the log: %w", err)
	}
	return nil
}

// entryRefuser is a Transport that can keep the leader's entries from Raft.
type entryRefuser interface {
	RefuseEntries(refuse bool)
	AdmitEntries(admit func(last, bytes uint64) bool)
}

// RefuseEntries stops or resumes storing what a leader sends, for a replica whose disk is nearly full. The replica
// still votes. The caller must make sure that the others are a majority without it. It does nothing with a transport
// that cannot refuse entries.
func (g *Group) RefuseEntries(refuse bool) {
	if t, ok := g.opts.Transport.(entryRefuser); ok {
		t.RefuseEntries(refuse)
	}
}

// AdmitEntries sets a function that decides whether the replica has room for entries from its leader now. It gets their
// size, and a function that reports whether they have been applied. It must not block.
func (g *Group) AdmitEntries(admit func(bytes uint64, applied func() bool) bool) {
	if t, ok := g.opts.Transport.(entryRefuser); ok {
		t.AdmitEntries(func(last, bytes uint64) bool {
			return admit(bytes, func() bool { return g.Applied() >= last || g.stopping() })
		})
	}
}
