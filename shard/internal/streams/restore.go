package streams

import (
	"crypto/sha256"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// MaxPadding bounds the placeholders that a restore stores before one entry, in order to give it its old offset.
const MaxPadding = 1 << 24

// Reappend takes one step in restoring an entry that was handed to a partition after the backup had copied it. It
// reports whether more steps must follow. c.Entry.Offset is the offset that the old cluster gave the entry.
//
// The entry gets that offset again, so that the ledger's evidence, the marks of lanes and lists of erasures still name
// it. The offsets before it were those of entries that came after the backup began, and get placeholders, one in each
// step (see Partition.IsPlaceholder). max_bytes does not apply: the old cluster had made room.
func (t *Tx) Reappend(c *command.Publish) (more bool, rejected *record.Rejection, err error) {
	h, err := t.LivePartition(c.Part)
	if err != nil || h == nil {
		return false, c.NotFound(), err
	}
	p, e := h.Partition, c.Entry
	if !t.Follows(rules.PublishTimes) {
		e.ExpireAt = 0
	}
	if used, err := record.LastUseOfKey(t.State, p, &e); err != nil || used != nil {
		return false, nil, err
	}
	next := t.nextOffset(p)
	if e.Offset > next && e.Offset-next <= MaxPadding && t.Follows(rules.EntryErasure) {
		p.Erasures++
		empty := record.StreamEntry{PayloadHash: sha256.Sum256(nil)}
		empty.ErasedAt = max(t.Now, 1)
		return true, nil, t.appendEntry(h, &empty, record.Published{})
	}
	if e.Offset != next {
		NoteRestore(p, len(t.Workspace.Past)) // from here on, a lane's mark says nothing about these entries
	}
	e.PayloadBytes = uint64(len(e.Payload))
	return false, nil, t.appendEntry(h, &e, record.Published{Index: t.Entry.Index, Until: t.Now.Add(c.KeepKey)})
}

// NoteRestore records the partition's head for the shard's nth restore, unless that has been done.
func NoteRestore(p *record.Partition, n int) {
	for len(p.Restored) < n-1 {
		p.Restored = append(p.Restored, 0)
	}
	if len(p.Restored) < n {
		p.Restored = append(p.Restored, p.Head)
	}
}
