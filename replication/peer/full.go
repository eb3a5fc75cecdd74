package peer

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/internal/contract/cause"
)

// noRoomPause is how long a leader waits before it sends entries again to a replica that had no space for them.
const noRoomPause = 500 * time.Millisecond

// RefuseEntries stops or resumes taking entries from the leader, for a replica whose disk is nearly full. Heartbeats,
// votes and snapshots still pass, so the replica keeps its leader and starts no election.
func (t *Transport) RefuseEntries(refuse bool) { t.refusesEntries.Store(refuse) }

// AdmitEntries sets a function that is called before the entries of each append go to Raft. admit gets the index of the
// last entry and the size of all entries. If it returns false, the append is refused as with RefuseEntries. admit must
// not block.
func (t *Transport) AdmitEntries(admit func(last, bytes uint64) bool) { t.admit.Store(&admit) }

// hasNoRoomFor reports whether a request is an append whose entries RefuseEntries or AdmitEntries rules out.
func (t *Transport) hasNoRoomFor(command any) bool {
	in, ok := command.(*raft.AppendEntriesRequest)
	if !ok || len(in.Entries) == 0 {
		return false
	}
	if t.refusesEntries.Load() {
		return true
	}
	admit := t.admit.Load()
	if admit == nil {
		return false
	}
	var bytes uint64
	for _, e := range in.Entries {
		bytes += uint64(len(e.Data))
	}
	return !(*admit)(in.Entries[len(in.Entries)-1].Index, bytes)
}

// AppendEntries sends entries, or a heartbeat, and waits for the answer. Entries beyond maxAppendBytes are cut off in
// args, so that Raft sees what was sent and sends the rest next.
//
// If the replica has no space for the entries, AppendEntries pauses and then sends the append without entries.
// Returning an error would make Raft back off for up to ten seconds, and the group would stand still that long when it
// next needs this replica for a majority.
func (t *Transport) AppendEntries(
	_ raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse,
) error {
	if len(args.Entries) == 0 {
		return t.sendAppend(to, args, answer)
	}
	_, wasFull := t.full.Load(to)
	if wasFull {
		args.Entries = args.Entries[:1] // one entry is enough to find out whether the replica is still full
	}
	err := t.sendAppend(to, args, answer)
	if cause.Of(err).Code != cause.NoRoom {
		if wasFull {
			t.full.Delete(to)
		}
		return err
	}
	t.full.Store(to, true)
	interrupted, held := t.interruptible()
	if held {
		return ErrInterrupted
	}
	select {
	case <-time.After(noRoomPause):
	case <-interrupted:
		return ErrInterrupted
	case <-t.closing:
		return ErrClosed
	}
	args.Entries = nil
	return t.sendAppend(to, args, answer)
}
