package storage

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// Before a group gives up committed entries (see Store.GiveUp), the whole store is copied to given-up/<n>. The copy has
// the form of a stopped node's data directory, so a backup can be made from it. It includes all groups, because
// messages cannot be interpreted without the control group. Its tables and blob files are hard links, which take extra
// space only as the store replaces its own files.

const (
	keptName = "given-up"
	// keptRecordName is the last file that is written to a copy. A directory without this file is an unfinished copy,
	// left by a crash or a full disk.
	keptRecordName = "KEPT"
	maxKeptRecord  = 1 << 20

	// KeepGivenUpFor is how long the store keeps a KeptCopy. Only the time for which the store is open counts, so that
	// neither a wrong clock nor a long stop removes a copy before anybody has heard of it.
	KeepGivenUpFor = 14 * 24 * time.Hour
	// keptPollInterval is the interval between checks whether an operator has removed a copy. keptAgeEvery is the
	// interval between writes of a copy's age.
	keptPollInterval = 5 * time.Second
	keptAgeEvery     = 10 * time.Minute
)

// KeptCopy is a copy of the store with committed entries that the store has given up.
type KeptCopy struct {
	// Dir is a data directory. An operator may move or remove it at any time.
	Dir string
	// Groups lists the groups whose given-up entries the copy holds.
	Groups []uint32
	// Left is the time until the store removes the copy.
	Left time.Duration
}

// keptRecord is the content of the file keptRecordName, as JSON.
type keptRecord struct {
	Groups     []uint32             `json:"groups"`
	LogEnds    map[uint32][2]uint64 `json:"log_ends"` // index and term, of every group in the copy
	AgeSeconds uint32               `json:"age_seconds"`

	dir string
}

func (r *keptRecord) left() time.Duration {
	return KeepGivenUpFor - time.Duration(r.AgeSeconds)*time.Second
}

// kept caches the list of the store's KeptCopy directories.
type kept struct {
	mu     sync.Mutex // held while the directories are read or changed
	copies atomic.Pointer[[]KeptCopy]
	added  chan struct{} // wakes runKept when a copy has been added; capacity 1
}

// KeptCopies lists the kept copies. It reads no file, so the list may be a few seconds old.
func (s *Store) KeptCopies() []KeptCopy { return *s.kept.copies.Load() }

// readKept returns the records of the complete copies and the paths of the unfinished ones. It also refreshes the list
// that KeptCopies returns.
func (s *Store) readKept() (records []*keptRecord, unfinished []string, err error) {
	fs := s.opts.fs()
	parent := fs.PathJoin(s.opts.Dir, keptName)
	names, err := fs.List(parent)
	if err != nil && !isNotExist(err) {
		return nil, nil, err
	}
	slices.Sort(names)
	var copies []KeptCopy
	for _, name := range names {
		if _, err := strconv.ParseUint(name, 10, 32); err != nil {
			continue // not a copy; an operator has put this file here
		}
		r := &keptRecord{dir: fs.PathJoin(parent, name)}
		content, err := readFile(fs, fs.PathJoin(r.dir, keptRecordName), maxKeptRecord)
		if isNotExist(err) {
			unfinished = append(unfinished, r.dir)
			continue
		}
		if err != nil || json.Unmarshal(content, r) != nil {
			// The record is damaged but the entries may be intact, so keep the copy and restart its age at zero.
			r = &keptRecord{dir: r.dir}
		}
		records = append(records, r)
		copies = append(copies, KeptCopy{Dir: r.dir, Groups: slices.Clone(r.Groups), Left: r.left()})
	}
	s.kept.copies.Store(&copies)
	return records, unfinished, nil
}

func (s *Store) writeKept(r *keptRecord) error {
	content, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return replaceFile(s.opts.fs(), r.dir, keptRecordName, content)
}

// keepCopy ensures that some copy of the store holds the group's log up to end, and returns that copy's directory.
// Several groups are usually contradicted at once, and they then share the copy that was made for the first.
func (s *Store) keepCopy(group uint32, end entryID) (string, error) {
	s.kept.mu.Lock()
	defer s.kept.mu.Unlock()
	records, unfinished, err := s.readKept()
	if err != nil {
		return "", err
	}
	for _, dir := range unfinished {
		if err := s.opts.fs().RemoveAll(dir); err != nil {
			return "", err
		}
	}
	var r *keptRecord
	for _, candidate := range records {
		if candidate.LogEnds[group] == [2]uint64{end.index, end.term} {
			r = candidate
		}
	}
	if r == nil {
		r = &keptRecord{dir: s.nextKeptDir()}
		if err := s.copyTo(r); err != nil {
			return "", errors.Join(err, s.opts.fs().RemoveAll(r.dir))
		}
	}
	if i, listed := slices.BinarySearch(r.Groups, group); !listed {
		r.Groups = slices.Insert(r.Groups, i, group)
	}
	r.AgeSeconds = 0
	if err := s.writeKept(r); err != nil {
		return "", err
	}
	_, _, err = s.readKept()
	signal(s.kept.added)
	return r.dir, err
}

func (s *Store) nextKeptDir() string {
	fs := s.opts.fs()
	for n := 1; ; n++ {
		dir := fs.PathJoin(s.opts.Dir, keptName, strconv.Itoa(n))
		if _, err := fs.Stat(dir); err != nil {
			return dir
		}
	}
}

// copyTo copies the store to r.dir, and records in r the last entry of each group's log.
func (s *Store) copyTo(r *keptRecord) error {
	groups, err := listGroups(engineOf(s).log, engineOf(s).state)
	if err != nil {
		return err
	}
	r.LogEnds = map[uint32][2]uint64{}
	for _, group := range groups {
		end, err := logEnd(engineOf(s).log, group)
		if err != nil {
			// A running group has changed during the read. Without a recorded end of its log, the group gets a copy of
			// its own if it ever gives up entries.
			continue
		}
		r.LogEnds[group] = [2]uint64{end.index, end.term}
	}
	if err := makeDir(s.opts.fs(), r.dir); err != nil {
		return err
	}
	if err := s.checkpoint(r.dir); err != nil {
		return err
	}
	s.identityMu.Lock()
	identity := s.identity
	s.identityMu.Unlock()
	identity.refill = refillRecord{} // the damaged files are not in the copy
	return writeIdentity(s.opts.fs(), r.dir, identity)
}

// checkpoint copies both Pebble instances as a crash would leave them. It blocks writes to the log meanwhile. Otherwise
// a copied state could be ahead of the copied log, or a copied log be truncated past the copied state.
func (s *Store) checkpoint(dir string) error {
	fs := s.opts.fs()
	s.logWrites.Lock()
	defer s.logWrites.Unlock()
	if err := engineOf(s).state.Checkpoint(fs.PathJoin(dir, stateName)); err != nil {
		return err
	}
	return engineOf(s).log.Checkpoint(fs.PathJoin(dir, logName), pebble.WithFlushedWAL())
}

// runKept polls the kept copies, ages them and removes expired ones, until ctx ends. While no copy exists, it sleeps
// without a timer.
func (s *Store) runKept(ctx context.Context) {
	var unwritten time.Duration
	for {
		var poll <-chan time.Time
		if len(s.KeptCopies()) > 0 {
			poll = time.After(keptPollInterval)
		}
		select {
		case <-poll:
			unwritten += keptPollInterval
		case <-s.kept.added:
		case <-ctx.Done():
			return
		}
		passed := unwritten.Truncate(keptAgeEvery)
		unwritten -= passed
		if err := s.ageKept(passed); err != nil && passed > 0 {
			s.opts.Logger.Warn("cannot update the copies of entries that were given up", "error", err)
		}
	}
}

// ageKept reads the copies again, adds to their age, and removes those whose time is over.
func (s *Store) ageKept(passed time.Duration) error {
	s.kept.mu.Lock()
	defer s.kept.mu.Unlock()
	records, _, err := s.readKept()
	if passed == 0 {
		return err
	}
	for _, r := range records {
		r.AgeSeconds += uint32(passed / time.Second)
		if r.left() > 0 {
			err = errors.Join(err, s.writeKept(r))
		} else {
			err = errors.Join(err, s.removeKept(r))
		}
	}
	return err
}

// removeKept deletes a copy. It deletes the copy's record last, because only a copy with a record expires: a crash must
// not leave data behind that is never removed.
func (s *Store) removeKept(r *keptRecord) error {
	s.opts.Logger.Warn("removing the copy of entries that were given up, because its time is over", "dir", r.dir)
	fs := s.opts.fs()
	for _, name := range []string{logName, stateName} {
		if err := fs.RemoveAll(fs.PathJoin(r.dir, name)); err != nil {
			return err
		}
	}
	if err := syncDir(fs, r.dir); err != nil {
		return err
	}
	return fs.RemoveAll(r.dir)
}
