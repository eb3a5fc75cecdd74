package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// givenUpName names the stable value that marks a group whose log and state GiveUp has removed.
const givenUpName = "GivenUp"

// GiveUp empties a contradicted group (see ErrContradicted), so that its leader can refill it. For any other group it
// does nothing. It first keeps a copy of the store (see KeptCopy). Then it removes the group's log, and also its state,
// which may have applied the entries that the leader lacks. The term and vote are kept, and RaftLog.Loss reports a loss
// until the group is refilled.
//
// The group's RaftLog, State and batches must not be in use, and must be fetched again afterwards. After a crash the
// group is either still contradicted, or the next Open finishes its removal. Errors: ErrDiskFull, ErrFailed, ErrClosed.
func (s *Store) GiveUp(group uint32) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.users.leave()
	how, marked, err := getCopy(engineOf(s).log, stableKey(group, []byte(contradictedName)))
	if err != nil || !marked {
		return err
	}
	end, err := logEnd(engineOf(s).log, group)
	if err != nil {
		return err
	}
	dir, err := s.keepCopy(group, end)
	if err != nil {
		return fmt.Errorf("keep the committed entries of group %d that its leader lacks: %w", group, s.annotate(err))
	}
	s.opts.Logger.Error("committed entries are given up, because the group's leader lacks them; "+
		"a node may have been started from an older copy of its directory",
		"group", group, "last_index", end.index, "last_term", end.term, "why", string(how), "kept_in", dir)
	// The entries that refill the group may hold erased data, so an earlier scrub may no longer be complete; see
	// Arrivals.
	if err := s.noteArrival(); err != nil {
		return err
	}
	if err := s.forgetGroup(group); err != nil {
		return err
	}
	b := engineOf(s).log.NewBatch()
	lostEnd := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, end.index), end.term)
	err = errors.Join(
		b.Set(groupKey(kindDestroyed, group), []byte(keepsStable), nil),
		b.Set(stableKey(group, []byte(lostEndName)), lostEnd, nil),
		b.Set(stableKey(group, []byte(givenUpName)), []byte{1}, nil),
	)
	for _, name := range []string{contradictedName, refilledName, historyName, commitIndexName} {
		err = errors.Join(err, b.Delete(stableKey(group, []byte(name)), nil))
	}
	if err != nil {
		return errors.Join(err, b.Close())
	}
	return removeGroup(s, group, b)
}

// Refilling reports whether a group is to be filled by its leader: during a Refill of the store, or after GiveUp.
func (s *Store) Refilling(group uint32) bool {
	if _, refilling := s.Refill(); refilling {
		return true
	}
	if !s.users.enter() {
		return false
	}
	defer s.users.leave()
	stable, _ := readStable(engineOf(s).log, group) // a read error is reported when the group's log is opened
	return stable[givenUpName] != nil && stable[refilledName] == nil
}
