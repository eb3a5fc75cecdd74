package storage

import (
	"fmt"
	"slices"

	"github.com/sealane/sealane/storage/internal/enginefs"
)

// An export pins every file that the state instance had when the export began, including the files of other groups.
// While the export lasts, compactions add files and free none. So the store interrupts an export that pins too much
// space or pins erased data, and the export's reader starts again from a newer state.

// leastPinned is how much disk space an export must keep from being freed before the store may interrupt it for that.
const leastPinned = 4 << 20

func (p *spool) addExport(e *Export) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pinning = append(p.pinning, e)
}

func (p *spool) removeExport(e *Export) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pinning = slices.DeleteFunc(p.pinning, func(other *Export) bool { return other == e })
}

// pinningExports returns the exports that pin files, oldest first.
func (p *spool) pinningExports() []*Export {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.pinning)
}

// liveBytes returns the size of the state instance's live tables and blob files. The caller must have called
// users.enter.
func (s *Store) liveBytes() uint64 {
	m := engineOf(s).state.Metrics()
	return m.Table.Local.LiveSize + m.BlobFiles.LiveSize
}

// LimitPinned interrupts the oldest export if obsolete files of the state take more than most bytes. The call is cheap
// unless an export could pin that much.
func (s *Store) LimitPinned(most uint64) {
	exports := s.spool.pinningExports()
	most = max(most, leastPinned)
	if len(exports) == 0 || exports[0].pins <= most || !s.users.enter() {
		return
	}
	defer s.users.leave()
	// The directory is measured, because Pebble's own figures leave out the obsolete blob files that readers keep. A
	// directory that cannot be listed counts as empty.
	all, _ := enginefs.AllocatedBytes(s.opts.fs(), s.opts.fs().PathJoin(s.opts.Dir, stateName))
	if pinned := all - min(all, s.liveBytes()); pinned > most {
		s.interruptExport(exports[0], fmt.Sprintf("it kept %d MiB of old files on a disk that is filling", pinned>>20))
	}
}

// InterruptExports ends the exports that are under way, so that erased data can leave the disk.
func (s *Store) InterruptExports() { s.interruptForErasure(s.spool.pinningExports()) }

func (s *Store) interruptForErasure(exports []*Export) {
	for _, e := range exports {
		s.interruptExport(e, "it kept files with erased data")
	}
}

func (s *Store) interruptExport(e *Export, why string) {
	if first := e.interrupt(interruption(why)); first {
		s.opts.Logger.Warn("the transfer of a state must start again", "group", e.header.group, "why", why)
	}
}

// interruption is the error of an interrupted export. It matches ErrBusy, because the caller should likewise try again
// later.
type interruption string

func (why interruption) Error() string {
	return "storage: the transfer was interrupted: " + string(why)
}

func (interruption) Unwrap() error { return ErrBusy }
