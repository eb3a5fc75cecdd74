package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// A damaged store whose groups have replicas elsewhere starts again with empty instances, under the same identity. The
// groups share the files of an instance, so damage cannot be confined to one of them. The steps are each durable before
// the next, and Open resumes after a crash:
//
//  1. The identity file records the refill, and that the store is not ready.
//  2. The instances move to damaged/<n>, which becomes a data directory of its own.
//  3. New instances are created. If the old log was sound, its terms, votes and notes are copied.
//  4. The identity file says that the store is ready.
//
// Each group then has a Loss until it calls Refilled. FinishRefill removes the damaged files.

const (
	asideName = "damaged"
	// maxAside bounds how often one refill starts again. A disk that keeps failing must be replaced.
	maxAside = 3
	// maxRefillDetail keeps the identity file within its limit.
	maxRefillDetail = 400

	membershipName = "MEMBERSHIP"
	maxMembership  = 1 << 20

	// Stable values of a group.
	currentTermName = "CurrentTerm" // the key under which Raft stores its term
	lostEndName     = "LostEnd"     // index:u64be term:u64be of the last entry of the sound log that was set aside
	refilledName    = "Refilled"
)

// refillRecord is the part of the identity file that describes a refill. The zero value means that no refill is under
// way.
type refillRecord struct {
	aside   int // number of the newest directory under asideName
	logLost bool
	detail  string
}

func (r refillRecord) unfinished() error {
	return fmt.Errorf("the refill after damage is not finished, and the earlier files are in %s/%d (%s)",
		asideName, r.aside, r.detail)
}

// Refill describes the damage from which a store is recovering.
type Refill struct {
	// Detail names the damaged files.
	Detail string
	// Dir is the data directory to which the damaged instances were moved.
	Dir string
	// LogLost says that terms, votes and notes are lost too.
	LogLost bool
	// Attempt is 1, or more if the store was damaged again during the refill.
	Attempt int
}

// Refill describes the refill that is under way; ok is false if there is none.
func (s *Store) Refill() (r Refill, ok bool) {
	s.identityMu.Lock()
	defer s.identityMu.Unlock()
	record := s.identity.refill
	if record.aside == 0 {
		return r, false
	}
	return Refill{Detail: record.detail, Dir: s.asideDir(), LogLost: record.logLost, Attempt: record.aside}, true
}

func (s *Store) asideDir() string {
	return s.opts.fs().PathJoin(s.opts.Dir, asideName, strconv.Itoa(s.identity.refill.aside))
}

// DirsOfNode returns all data directories of the node that dir belongs to, with dir first. They are the node's main
// directory and the directories that an unfinished refill has set aside. Any of them may hold a group's newest entries.
func DirsOfNode(dir string) []string {
	own, err := filepath.Abs(dir)
	if err != nil {
		return []string{dir}
	}
	given := own
	if parent := filepath.Dir(own); filepath.Base(parent) == asideName {
		own = filepath.Dir(parent)
	}
	all := []string{own}
	for n := range maxAside {
		all = append(all, filepath.Join(own, asideName, strconv.Itoa(n+1)))
	}
	dirs := []string{dir}
	for _, d := range all {
		if _, found, _ := readIdentity(vfs.Default, d); found && d != given {
			dirs = append(dirs, d)
		}
	}
	return dirs
}

// setAside begins a refill by moving the damaged instances away. If the store cannot be refilled, it returns damage as
// the error.
func (s *Store) setAside(damage *DamageError) error {
	if s.opts.Refillable == nil || s.identity.node == "" || !s.opts.Refillable(s.Membership()) {
		return damage
	}
	if s.identity.refill.aside == maxAside {
		return fmt.Errorf("%w; it was damaged %d more times during one refill, so replace the disk", damage, maxAside)
	}
	detail := damage.summary()
	next := s.identity
	next.ready = false
	next.refill.aside++
	next.refill.detail = strings.ToValidUTF8(detail[:min(len(detail), maxRefillDetail)], "")
	next.refill.logLost = slices.ContainsFunc(damage.Problems, func(p Problem) bool {
		return !strings.HasPrefix(p.Where, stateName)
	})
	if err := s.replaceIdentityLocked(next); err != nil {
		return err
	}
	s.opts.Logger.Error("the data directory is damaged: its files are set aside, and the other nodes will refill it",
		"damage", detail, "kept_in", s.asideDir())
	return s.moveAside()
}

// moveAside moves the damaged instances to the refill's directory, if a refill has begun. It can be repeated after a
// crash: if an instance was moved already, whatever is in its old place is an unfinished new instance, and is removed.
func (s *Store) moveAside() error {
	if s.identity.refill.aside == 0 {
		return nil
	}
	fs, aside := s.opts.fs(), s.asideDir()
	if err := makeDir(fs, aside); err != nil {
		return err
	}
	moved := exists(fs, fs.PathJoin(aside, identityName))
	for _, name := range []string{logName, stateName, spoolName} {
		from, to := fs.PathJoin(s.opts.Dir, name), fs.PathJoin(aside, name)
		var err error
		switch {
		case !exists(fs, from):
		case moved || exists(fs, to):
			err = fs.RemoveAll(from)
		default:
			err = fs.Rename(from, to)
		}
		if err != nil {
			return fmt.Errorf("set %s aside: %w", from, err)
		}
	}
	if err := syncDir(fs, aside); err != nil {
		return err
	}
	old := s.identity
	old.ready = true
	old.refill.aside--
	if err := writeIdentity(fs, aside, old); err != nil {
		return err
	}
	return syncDir(fs, s.opts.Dir)
}

// keepVotes copies terms, votes and notes from an intact log that was set aside into the new log instance, so that the
// node keeps the promises that it made in elections.
func (s *Store) keepVotes() (err error) {
	if s.identity.ready || s.identity.refill.aside == 0 || s.identity.refill.logLost {
		return nil
	}
	fs := s.opts.fs()
	old, err := pebble.Open(fs.PathJoin(s.asideDir(), logName), readOnlyOptions(fs))
	if err != nil {
		return fmt.Errorf("read the log in %s: %w", s.asideDir(), err)
	}
	defer func() { err = errors.Join(err, old.Close()) }()
	groups, err := listGroups(old, old)
	if err != nil {
		return err
	}
	b := engineOf(s).log.NewBatch()
	for _, group := range groups {
		if err := copyVote(b, old, group, s.identity.refill.aside > 1); err != nil {
			return errors.Join(err, b.Close())
		}
	}
	if err := copyNotes(b, old); err != nil {
		return errors.Join(err, b.Close())
	}
	return commitLog(s, 0, b, true)
}

// copyVote copies a group's term and vote from the old log, and records where that log ended. refilling means that the
// old log was itself being refilled.
func copyVote(b *pebble.Batch, old pebble.Reader, group uint32, refilling bool) error {
	stable, err := readStable(old, group)
	if err != nil {
		return err
	}
	before, kept := decodeLostEnd(stable)
	// The old log was being refilled and has no record of an earlier end, so the group's real vote was lost before. A
	// copy would pass off an incomplete record as complete.
	if refilling && !kept && stable[refilledName] == nil {
		return nil
	}
	end, err := logEnd(old, group)
	if err != nil {
		return err
	}
	if stable[givenUpName] != nil && stable[refilledName] != nil {
		// The end of the log that was recorded at an earlier loss belongs to a log that was given up. So a candidate's
		// log no longer has to reach that end to get this replica's vote.
		before = entryID{}
	}
	if before.term > end.term || before.term == end.term && before.index > end.index {
		end = before
	}
	stable[lostEndName] = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, end.index), end.term)
	for _, name := range []string{currentTermName, voteTermName, voteCandidateName, lostEndName} {
		value, ok := stable[name]
		if !ok {
			continue
		}
		if err := b.Set(stableKey(group, []byte(name)), value, nil); err != nil {
			return err
		}
	}
	return nil
}

func decodeLostEnd(stable map[string][]byte) (end entryID, ok bool) {
	v := stable[lostEndName]
	if len(v) != 16 {
		return end, false
	}
	return entryID{index: binary.BigEndian.Uint64(v), term: binary.BigEndian.Uint64(v[8:])}, true
}

// logEnd returns the index and term that Raft compares with a candidate's log: the last entry of the group's log, or
// the snapshot marker if that is later.
func logEnd(r pebble.Reader, group uint32) (entryID, error) {
	marker, _, err := readMarker(r, group)
	if err != nil {
		return entryID{}, err
	}
	_, last, _, err := logBounds(r, group)
	if err != nil || last <= marker.Index {
		return entryID{index: marker.Index, term: marker.Term}, err
	}
	value, _, err := getCopy(r, entryKey(group, last))
	if err != nil {
		return entryID{}, err
	}
	var entry raft.Log
	err = decodeEntry(group, last, value, &entry)
	return entryID{index: last, term: max(entry.Term, marker.Term)}, err
}

func copyNotes(b *pebble.Batch, old pebble.Reader) error {
	it, err := old.NewIter(&pebble.IterOptions{LowerBound: []byte{kindNote}, UpperBound: []byte{kindNote + 1}})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		if !bytes.HasPrefix(it.Key(), noteKey(installedNotes)) {
			err = b.Set(it.Key(), it.Value(), nil)
		}
	}
	return errors.Join(err, it.Error(), it.Close())
}

// Loss describes a replica whose log and state were set aside after damage, or removed by GiveUp.
type Loss struct {
	// VoteKept means that the replica still has its term and vote. Index and Term then identify the last entry of its
	// lost log.
	VoteKept    bool
	Index, Term uint64
}

// Loss describes what the group has lost. lost is true only while the group still has to be refilled.
func (l *RaftLog) Loss() (loss Loss, lost bool) {
	_, refilling := l.store.Refill()
	l.stableMu.Lock()
	defer l.stableMu.Unlock()
	if !refilling && l.stable[givenUpName] == nil {
		return loss, false
	}
	end, kept := decodeLostEnd(l.stable)
	return Loss{VoteKept: kept, Index: end.index, Term: end.term}, l.stable[refilledName] == nil
}

// Refilled durably ends the group's Loss.
func (l *RaftLog) Refilled() error { return l.Set([]byte(refilledName), []byte{1}) }

// FinishRefill removes the damaged files and ends the refill. Call it once every group of the store is refilled.
func (s *Store) FinishRefill() error {
	if err := s.usable(); err != nil {
		return err
	}
	fs := s.opts.fs()
	if err := fs.RemoveAll(fs.PathJoin(s.opts.Dir, asideName)); err != nil && !isNotExist(err) {
		return fmt.Errorf("remove the damaged files: %w", err)
	}
	s.identityMu.Lock()
	defer s.identityMu.Unlock()
	done := s.identity
	done.refill = refillRecord{}
	return s.replaceIdentityLocked(done)
}

// SetMembership durably stores the data with which the node finds its cluster after damage. The value is kept in a file
// outside both Pebble instances.
func (s *Store) SetMembership(value []byte) error {
	if len(value) > maxMembership {
		return fmt.Errorf("%w: the membership has %d bytes, limit %d", ErrTooLarge, len(value), maxMembership)
	}
	if err := s.usable(); err != nil {
		return err
	}
	content := binary.BigEndian.AppendUint32(bytes.Clone(value), crc32.Checksum(value, castagnoli))
	return s.annotate(replaceFile(s.opts.fs(), s.opts.Dir, membershipName, content))
}

// Membership returns the value last passed to SetMembership, or nil if its file is missing or damaged.
func (s *Store) Membership() []byte {
	fs := s.opts.fs()
	content, err := readFile(fs, fs.PathJoin(s.opts.Dir, membershipName), maxMembership+4)
	end := len(content) - 4
	if err != nil || end < 0 || crc32.Checksum(content[:end], castagnoli) != binary.BigEndian.Uint32(content[end:]) {
		return nil
	}
	return content[:end]
}
