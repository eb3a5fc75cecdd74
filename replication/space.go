package replication

import (
	"context"
	"fmt"
)

// LogBytes estimates the disk space of the log entries up to and including an index.
func (g *Group) LogBytes(through uint64) uint64 { return g.log.Bytes(through) }

// KeptTail is how many applied entries ShrinkLog leaves in the log if keepTail is set.
const KeptTail = leastTrailingEntries

// ShrinkLog frees disk space by removing the log entries up to the index through, even those that
// Options.TrailingEntries would keep. It takes a snapshot first if the newest snapshot does not cover them. The newest
// applied entry always stays, and so do those that Options.Archived keeps.
//
// A replica that has not stored the removed entries will need the whole state. Set keepTail if there may be such a
// replica. Raft cannot send a state to a replica whose own uncommitted entries run past that state, so KeptTail entries
// then stay.
func (g *Group) ShrinkLog(ctx context.Context, through uint64, keepTail bool) error {
	keep := uint64(1)
	if keepTail {
		keep = KeptTail
	}
	applied := g.Applied()
	through = min(through, applied-min(applied, keep))
	first, err := g.log.FirstIndex()
	if err != nil {
		return err
	}
	if archived := g.archived(); first != 0 && through >= first && through > archived {
		through = max(archived, g.cutToFit(first-1, through, g.opts.PinnedBytes()))
	}
	if first == 0 || through < first {
		return nil
	}
	if g.log.SnapshotIndex() < through {
		if err := g.Snapshot(ctx); err != nil {
			return err
		}
	}
	return g.removeThrough(through)
}

// removeThrough truncates the log up to and including an index, as far as the snapshot marker and the holds allow.
func (g *Group) removeThrough(through uint64) error {
	first, _ := g.log.FirstIndex() // never fails
	if first == 0 || through < first {
		return nil
	}
	// Nothing may be written after Close, because the owner may then destroy the group's data.
	g.instanceGate.Lock()
	defer g.instanceGate.Unlock()
	if g.stopping() {
		return ErrStopped
	}
	// Stop at the snapshot marker. Up to there the log treats a deleted range as a truncation, and never as the removal
	// of conflicting entries.
	if err := g.log.DeleteRange(first, min(through, g.log.SnapshotIndex())); err != nil {
		return fmt.Errorf("shrink the log: %w", err)
	}
	return nil
}

// RefuseEntries stops or resumes storing the leader's entries, for a replica whose disk is nearly full. The replica
// still votes. The caller must make sure that the other replicas form a majority without it.
func (g *Group) RefuseEntries(refuse bool) { g.opts.Transport.RefuseEntries(refuse) }

// AdmitEntries sets a function that decides, for each append from the leader, whether the replica has space for the
// entries. admit gets their size, and a function that reports whether they have been applied since. It must not block.
func (g *Group) AdmitEntries(admit func(bytes uint64, applied func() bool) bool) {
	g.opts.Transport.AdmitEntries(func(last, bytes uint64) bool {
		return admit(bytes, func() bool { return g.Applied() >= last || g.stopping() })
	})
}
