package storage

import (
	"slices"

	"github.com/hashicorp/raft"
)

// pendingSync is the sync of the entries of one call of StartStoring.
type pendingSync struct {
	first uint64        // the index of the first entry
	done  chan struct{} // closed when the entries are durable, or the store has failed
}

// StartStoring is StoreLogs without the wait for the disk. The entries can be read on return, but a power cut may lose
// them until AwaitSynced has returned. Every later durable write of the store, such as that of a term, a vote or
// StoreLogs, makes them durable too.
func (l *RaftLog) StartStoring(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	// The sync is listed before the entries can be read, so that no reader takes them for durable.
	p := pendingSync{first: logs[0].Index, done: make(chan struct{})}
	l.mu.Lock()
	l.syncing = append(l.syncing, p)
	l.mu.Unlock()
	w, err := l.appendEntries(logs)
	if err != nil {
		l.endSync(p)
		return err
	}
	go func() {
		defer l.endSync(p)
		if err := l.syncEntries(w); err != nil {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.syncErr = err
		}
	}()
	return nil
}

func (l *RaftLog) endSync(p pendingSync) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := slices.Index(l.syncing, p)
	l.syncing = slices.Delete(l.syncing, at, at+1)
	close(p.done)
}

// AwaitSynced returns when the entries up to index that StartStoring has appended are durable. Errors: ErrFailed,
// ErrClosed.
func (l *RaftLog) AwaitSynced(index uint64) error {
	for {
		done, err := l.syncBefore(index)
		if done == nil {
			return err
		}
		select {
		case <-done:
		case <-l.store.health.failedCh: // the sync of a disk that hangs may never end
			return l.store.Failed()
		}
	}
}

// syncBefore returns the channel of a pending sync of entries up to index. If there is none, it returns the error with
// which any earlier sync has failed.
func (l *RaftLog) syncBefore(index uint64) (<-chan struct{}, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, p := range l.syncing {
		if p.first <= index {
			return p.done, nil
		}
	}
	return nil, l.syncErr
}

// syncEntries finishes the write that appendEntries has started. The caller holds no lock.
func (l *RaftLog) syncEntries(w logWrite) error {
	before := l.store.opts.BeforeEntrySync
	if before == nil {
		return w.finish()
	}
	// The write was started without a sync, so that a simulated power cut can lose the entries during the pause.
	before()
	if err := w.finish(); err != nil {
		return err
	}
	return l.store.syncLog()
}
