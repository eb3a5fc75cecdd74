package replication

import (
	"slices"

	"github.com/hashicorp/raft"
)

// A leader sends its entries while it syncs them, so a commit takes one sync and not two in a row.
//
// Raft counts the leader towards the majority as soon as StoreLogs returns. That is safe because syncedTransport
// withholds each follower's confirmation of an entry from Raft until the leader's own copy is durable. So:
//   - An entry is committed only when a majority that includes the leader has synced it. A tail that the leader loses
//     in a power cut was never committed, applied or acknowledged, and the leader restarts into a new term.
//   - A sole voter needs no follower, and a change of membership may make the leader the sole voter. Both wait for the
//     sync in StoreLogs.
//   - A deposed leader stores the new term before it votes, confirms entries or removes any. The sync of the term makes
//     its entries durable too.

// announcingLog is the log that Raft writes. It tells the group about new entries before the write, and the notifier
// after it.
type announcingLog struct {
	lazyLog
	group    *Group
	notifier *commitNotifier
}

func (l announcingLog) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	l.group.entriesArrive(entries[len(entries)-1].Index)
	members := l.group.ledMembers()
	voters, _ := l.group.votersAmong(members)
	if voters < 2 || slices.ContainsFunc(entries, isRaftEntry) {
		return l.storeAndSync(entries)
	}
	if err := l.StartStoring(entries); err != nil {
		return err
	}
	l.notifier.stored(entries)
	if l.group.queue.allowOverlap() {
		l.notifier.sendEarly(entries, members)
	}
	return nil
}

// storeAndSync stores the entries of a follower or a sole voter, the entry that begins a term, or a change of
// membership. In each case, what this replica knew about its followers is out of date.
func (l announcingLog) storeAndSync(entries []*raft.Log) error {
	l.group.queue.forbidOverlap()
	l.notifier.forgetEarly()
	if err := l.lazyLog.StoreLogs(entries); err != nil {
		return err
	}
	l.notifier.stored(entries)
	return nil
}

func isRaftEntry(e *raft.Log) bool { return e.Type != raft.LogCommand }

// ledMembers returns the newest configuration if this replica leads, and nil otherwise. The result is exact only on
// Raft's main goroutine, which alone changes the role and the configuration.
func (g *Group) ledMembers() []raft.Server {
	r := g.current()
	if r == nil || r.State() != raft.Leader {
		return nil
	}
	return r.GetConfiguration().Configuration().Servers
}

// syncedTransport withholds a follower's confirmation of entries from Raft until the leader has synced them too.
type syncedTransport struct {
	raftTransport
	log lazyLog
}

func (t syncedTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, in *raft.AppendEntriesRequest,
	out *raft.AppendEntriesResponse) error {
	err := t.raftTransport.AppendEntries(id, to, in, out)
	if err != nil || !out.Success || len(in.Entries) == 0 {
		return err
	}
	// The request is read after the call, because the other wrappers may have added entries.
	return t.log.AwaitSynced(in.Entries[len(in.Entries)-1].Index)
}
