package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// Raft's names for the two halves of a vote. Raft writes them one after the other, with a sync each, so a crash in
// between would leave the new term with the old candidate. RaftLog therefore holds back the term, and writes both in
// one batch.
const (
	voteTermName      = "LastVoteTerm"
	voteCandidateName = "LastVoteCand"
)

// errStableNotFound has the exact text that Raft compares, which is Raft's only way to tell a missing value from a
// failed read.
var errStableNotFound = errors.New("not found")

// readStable reads all stable values of a group.
func readStable(r pebble.Reader, group uint32) (map[string][]byte, error) {
	values := map[string][]byte{}
	it, err := r.NewIter(groupBounds(kindStable, group))
	if err != nil {
		return nil, fmt.Errorf("read stable values of group %d: %w", group, damaged(err))
	}
	for ok := it.First(); ok; ok = it.Next() {
		values[string(it.Key()[prefixBytes:])] = append([]byte{}, it.Value()...)
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return nil, fmt.Errorf("read stable values of group %d: %w", group, damaged(err))
	}
	return values, nil
}

// Set durably stores a stable value. The key must have 1 to MaxKeyBytes bytes. Setting a vote's candidate also stores,
// in the same write, the vote's term that SetUint64 has held back.
func (l *RaftLog) Set(key, val []byte) error {
	if len(key) == 0 || len(key) > MaxKeyBytes {
		return fmt.Errorf("%w: group %d: stable key has %d bytes, want 1 to MaxKeyBytes %d", ErrTooLarge, l.group,
			len(key), MaxKeyBytes)
	}
	l.stableMu.Lock()
	defer l.stableMu.Unlock()
	b := engineOf(l.store).log.NewBatch()
	var vote []byte
	if string(key) == voteCandidateName {
		vote = l.pendingVote
		l.pendingVote = nil
	}
	if vote != nil {
		if err := b.Set(stableKey(l.group, []byte(voteTermName)), vote, nil); err != nil {
			return err
		}
	}
	if err := b.Set(stableKey(l.group, key), val, nil); err != nil {
		return err
	}
	if err := commitLog(l.store, l.group, b, true); err != nil {
		return err
	}
	if vote != nil {
		l.stable[voteTermName] = vote
	}
	l.stable[string(key)] = append([]byte{}, val...)
	return nil
}

// Get reads a value; a missing one is an error with the text "not found".
func (l *RaftLog) Get(key []byte) ([]byte, error) {
	l.stableMu.Lock()
	defer l.stableMu.Unlock()
	v, ok := l.stable[string(key)]
	if !ok {
		return nil, errStableNotFound
	}
	return append([]byte{}, v...), nil
}

// SetUint64 durably stores a number. An unchanged number is not written again, because Raft rewrites the current term
// at every start. The term of a vote is held back in memory, and cannot be read until Set stores the vote's candidate.
func (l *RaftLog) SetUint64(key []byte, val uint64) error {
	v := binary.BigEndian.AppendUint64(nil, val)
	l.stableMu.Lock()
	if string(key) == voteTermName {
		l.pendingVote = v
		l.stableMu.Unlock()
		return l.store.usable()
	}
	old, ok := l.stable[string(key)]
	l.stableMu.Unlock()
	if ok && bytes.Equal(old, v) {
		return l.store.usable()
	}
	return l.Set(key, v)
}

// GetUint64 reads a number; a missing one is an error with the text "not found".
func (l *RaftLog) GetUint64(key []byte) (uint64, error) {
	v, err := l.Get(key)
	if err != nil {
		return 0, err
	}
	if len(v) != 8 {
		return 0, fmt.Errorf("%w: stable value %q of group %d has %d bytes, want 8", ErrCorrupt, key, l.group, len(v))
	}
	return binary.BigEndian.Uint64(v), nil
}
