package storage

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/storage/internal/enginefs"
)

// DamageError describes why Open refused a damaged directory. Open has changed nothing in the directory. The error
// matches ErrCorrupt.
type DamageError struct {
	Dir      string
	Problems []Problem
}

// describedProblems is how many problems the text of a DamageError lists.
const describedProblems = 3

func (e *DamageError) Error() string { return e.Dir + " is damaged: " + e.summary() }

// Unwrap returns ErrCorrupt and the error of each problem.
func (e *DamageError) Unwrap() []error {
	errs := []error{ErrCorrupt}
	for _, p := range e.Problems {
		errs = append(errs, p.Err)
	}
	return errs
}

func (e *DamageError) summary() string {
	var parts []string
	for _, p := range e.Problems[:min(len(e.Problems), describedProblems)] {
		parts = append(parts, p.Where+": "+strings.TrimPrefix(p.Err.Error(), ErrCorrupt.Error()+": "))
	}
	if more := len(e.Problems) - len(parts); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	return strings.ReplaceAll(strings.Join(parts, "; "), "\n", " ")
}

// readableError wraps a Pebble error, and removes from its text the placeholder for details that Pebble appends.
type readableError struct{ error }

var detailPlaceholder = regexp.MustCompile(`\s*\S?<corruption detail carrier>\S?`)

func (e readableError) Error() string { return detailPlaceholder.ReplaceAllString(e.error.Error(), "") }
func (e readableError) Unwrap() error { return e.error }

func readable(err error) error {
	if err != nil && detailPlaceholder.MatchString(err.Error()) {
		return readableError{err}
	}
	return err
}

// provesDamage reports whether an error shows that stored bytes are damaged or missing. It returns false for errors
// that say nothing about the data, such as a missing permission.
func provesDamage(err error) bool {
	return machineFailureIn(err) == nil && !errors.Is(err, ErrIdentity)
}

// machineFailureIn returns the cause of an error if the operating system has refused a call for a reason other than
// the file's content, and otherwise nil.
func machineFailureIn(err error) error {
	errno, ok := errors.AsType[syscall.Errno](err)
	if !ok || slices.Contains([]syscall.Errno{syscall.ENOENT, syscall.EIO, syscall.EBADMSG}, errno) {
		return nil
	}
	if ofPath, ok := errors.AsType[*os.PathError](err); ok {
		return ofPath
	}
	return errno
}

// engineFS wraps the file system of the named Pebble instance, so that it records synced extents and reports damaged
// files.
func (s *Store) engineFS(inner vfs.FS, instance string) *enginefs.FS {
	fs := enginefs.New(inner, ErrFailed)
	fs.KeepMark(s.opts.fs(), fs.PathJoin(s.opts.Dir, instance))
	fs.WatchFiles(func(path string, cause error) error { return s.foundDamage(instance+"/"+fs.PathBase(path), cause) })
	s.engines = append(s.engines, fs)
	return fs
}

// suspectName is the file that a running store creates when it finds damage. The next Open then verifies every block.
const suspectName = "SUSPECT"

// foundDamage fails the store because a file is damaged, and records the damage for the next start. file is relative to
// the data directory.
func (s *Store) foundDamage(file string, cause error) error {
	err := fmt.Errorf("%w: %s is damaged: %w", ErrCorrupt, file, readable(cause))
	s.health.suspect.Do(func() {
		if err := replaceFile(s.opts.fs(), s.opts.Dir, suspectName, []byte(file+"\n")); err != nil {
			s.opts.Logger.Error("cannot record the damage for the next start", "error", err)
		}
		s.fail(err)
	})
	return err
}

// fileNumber extracts a file number from the text of a Pebble error. Pebble identifies a damaged blob file in no other
// way.
var fileNumber = regexp.MustCompile(`\b\d{6,}\b`)

// checkRead returns the error of a read from a Pebble instance. If the error indicates corruption, checkRead also fails
// the store.
func (s *Store) checkRead(instance string, err error) error {
	if s.opts.Dir == "" || !pebble.IsCorruptionError(err) { // a Snapshot made by Verify has only a placeholder store
		return damaged(err)
	}
	return s.foundDamage(s.damagedFile(instance, err), err)
}

func (s *Store) damagedFile(instance string, err error) string {
	fs, number := s.opts.fs(), fileNumber.FindString(err.Error())
	for _, name := range []string{number + ".blob", number + ".sst"} {
		if _, err := fs.Stat(fs.PathJoin(s.opts.Dir, instance, name)); err == nil {
			return instance + "/" + name
		}
	}
	return instance
}

// clearSuspicion removes the SUSPECT file. Open calls it after the directory was found intact or its instances were set
// aside.
func (s *Store) clearSuspicion() error {
	fs := s.opts.fs()
	path := fs.PathJoin(s.opts.Dir, suspectName)
	if !exists(fs, path) {
		return nil
	}
	if s.identity.refill.aside == 0 {
		s.opts.Logger.Warn("the last run met damage, but every checksum is right now; check the memory and the disk")
	}
	return fs.Remove(path)
}
