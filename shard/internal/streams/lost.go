package streams

import (
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Lost events. The outbox's relay publishes again what a restore may have lost. Such an entry has a new offset, and its
// former event ID as a given ID. That ID may name an offset of the old cluster, which this one never uses again.

// keptEvent answers the publish of a lost event if the shard has the event after all, or must not accept it. The
// content is not compared, because the event may have been erased or rescheduled since. keptEvent removes an ID that
// the entry cannot keep.
func (t *Tx) keptEvent(p *record.Partition, lost *record.StreamEntry) (r command.Result, done bool, err error) {
	id := lost.Given
	r = command.Result{Deduplicated: true, Stream: command.NewStreamResult(record.KindPublish, 0, nil)}
	r.SetGiven(id)
	m, err := query.DelayedPublish(t.State, p.Part, id)
	if err != nil {
		return r, false, err
	}
	if m != nil {
		r.Ref = record.Ref{ID: m.ID, Generation: 1}
		return r, true, nil
	}
	at, appended, err := query.Position(t.State, p, id)
	if err != nil {
		return r, false, err
	}
	r.Stream.Offset = at.Entry().Offset
	if appended && at != id {
		return r, true, nil
	}
	if appended {
		e, err := query.StoredEntry(p, t.State, r.Stream.Offset)
		stored := e != nil && !p.IsPlaceholder(e)
		if err != nil || stored && p.EventID(e) == id {
			return r, true, err
		}
		if stored || r.Stream.Offset > t.Workspace.OffsetFloor {
			// The offset is this cluster's to give. Another restore of the same backup may have used it too.
			lost.Given = stream.EventID{}
			lost.OriginalAt = id.PublishedAt()
		}
	}
	erased, err := t.erasedByID(p.Part, lost)
	rej := record.ErrAlreadyTerminal.With("lost_id", "is of an event that was erased")
	return command.Result{Rejected: rej}, erased, err
}
