package relay

import (
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// passedEntries lets retention go on during a backup. A backup may have copied a lane's shard before an entry was
// relayed there, and a restore then needs that entry. It needs none that all subscriptions had passed before the backup
// began. No record says when they did, so the trimmer remembers what it has seen.
type passedEntries struct {
	safe passed // seen before every running backup began
	next passed // takes the place of safe, once that holds for it too
}

// passed says that all subscriptions had passed an offset at a time of the shard clock. A seek or a new subscription
// can undo that, and raises the revision.
type passed struct {
	at                policy.Time
	revision, through uint64
}

// unpinned returns the offset through which no running backup needs a partition's entries.
func (e *passedEntries) unpinned(r record.Reader, p *record.Partition, now policy.Time) (uint64, error) {
	pins, err := record.GetPins(r)
	if e.next.at != 0 && e.next.at < pins.Since(now) {
		e.safe = e.next
		e.next = passed{}
	}
	switch {
	case len(p.Endpoints) > 0: // their lanes are in this shard, and so in the same copy
		return p.Head, err
	case e.safe.revision == p.Revision:
		return e.safe.through, err
	}
	return 0, err
}

// note records the offset that all subscriptions have passed now, unless an earlier note is still waiting.
func (e *passedEntries) note(r record.Reader, p *record.Partition, through uint64) error {
	if e.next.at != 0 {
		return nil
	}
	meta, err := record.ReadMeta(r)
	e.next = passed{at: meta.Clock, revision: p.Revision, through: through}
	return err
}
