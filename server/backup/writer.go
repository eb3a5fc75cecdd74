package backup

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/sealane/sealane/storage"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// writer writes a backup. It is for one goroutine. End it with finish or abandon.
//
// The unfinished manifest is created first, exclusively, and keeps a second writer out of the directory. It is renamed,
// or removed after everything else, so that no other writer can start while any of this one's files remain.
type writer struct {
	dir      string
	manifest Manifest
	made     []string // names of the states' files in the directory: no other file is ever written over or removed

	state *State
	file  *os.File
	sum   hash.Hash
	left  int64  // bytes still to come
	tail  []byte // the last 32 of them
}

// create begins a backup in a directory that is empty or missing. Errors: ErrNotEmpty, also for a directory that another backup is being written into.
func create(dir, createdBy string) (*writer, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock := filepath.Join(dir, unfinishedName)
	file, err := os.OpenFile(lock, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("%w: another backup is being written into %s, or was killed there: then remove the directory", ErrNotEmpty, dir)
	}
	if err != nil {
		return nil, err
	}
	if err := errors.Join(file.Close(), onlyOurs(dir)); err != nil {
		return nil, errors.Join(err, os.Remove(lock))
	}
	var id [16]byte
	rand.Read(id[:]) // never fails: the runtime ends the process instead
	return &writer{dir: dir, manifest: Manifest{
		Version: manifestVersion, ID: hex.EncodeToString(id[:]), FormatVersion: storage.FormatVersion, CreatedBy: createdBy,
	}}, nil
}

// onlyOurs looks for files that were there before the unfinished manifest.
func onlyOurs(dir string) error {
	names, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if name.Name() != "lost+found" && name.Name() != unfinishedName {
			return fmt.Errorf("%w: %s holds %q", ErrNotEmpty, dir, name.Name())
		}
	}
	return nil
}

// begin begins the next state. What came of one that was not ended is written over, so that a state can be asked for again.
func (w *writer) begin(group uint32, h *sealanev1.BackupHeader) error {
	if w.file != nil {
		if err := w.file.Close(); err != nil {
			return err
		}
		w.file = nil
	}
	m := &w.manifest
	if m.Incarnation == "" {
		m.Incarnation, m.Shards, m.Began = h.GetIncarnation(), h.GetShards(), h.GetBegan().AsTime()
	}
	if h.Incarnation != m.Incarnation || h.Shards != m.Shards {
		return fmt.Errorf("the nodes are of different clusters: %s with %d shards, and %s with %d", m.Incarnation, m.Shards, h.Incarnation, h.Shards)
	}
	m.LogVersion = max(m.LogVersion, h.LogVersion)
	w.state = &State{
		Group: group, File: fileOf(group), Position: positionOf(group, h.Index), Index: h.Index, Bytes: int64(h.Bytes), Digest: h.Digest,
	}
	w.sum, w.left, w.tail = sha256.New(), int64(h.Bytes), nil
	how := os.O_CREATE | os.O_EXCL
	if slices.Contains(w.made, w.state.File) {
		how = os.O_TRUNC
	}
	file, err := os.OpenFile(filepath.Join(w.dir, w.state.File), how|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	w.file = file
	if how != os.O_TRUNC {
		w.made = append(w.made, w.state.File)
	}
	return nil
}

// Write takes the next bytes of the state.
func (w *writer) Write(p []byte) (int, error) {
	if int64(len(p)) > w.left {
		return 0, fmt.Errorf("%s: more came than was announced", w.state.File)
	}
	summed := min(max(w.left-sha256.Size, 0), int64(len(p)))
	w.sum.Write(p[:summed])
	w.tail = append(w.tail, p[summed:]...)
	w.left -= int64(len(p))
	return w.file.Write(p)
}

// end makes the state durable. An error that is not of the disk means that it did not come whole: begin it again.
func (w *writer) end() error {
	sum := w.sum.Sum(nil)
	if w.left != 0 || !bytes.Equal(sum, w.tail) {
		return fmt.Errorf("%w: %s: it did not come whole, %d bytes are missing", ErrDamaged, w.state.File, w.left)
	}
	w.state.SHA256 = hex.EncodeToString(sum)
	file := w.file
	w.file = nil
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		return err
	}
	w.manifest.States = append(w.manifest.States, *w.state)
	return nil
}

// finish writes the manifest, with which the directory becomes a backup.
func (w *writer) finish(now time.Time) (*Manifest, error) {
	m := &w.manifest
	m.Finished = now
	slices.SortFunc(m.States, func(a, b State) int { return int(a.Group) - int(b.Group) })
	if err := m.check(); err != nil {
		return nil, err
	}
	return m, writeManifest(w.dir, m)
}

// abandon removes what was written and nothing else, so that the directory can be used again. After an error the unfinished manifest may be left with the rest.
func (w *writer) abandon() error {
	var errs []error
	if w.file != nil {
		errs = append(errs, w.file.Close())
	}
	for _, name := range append(w.made, unfinishedName) {
		if err := os.Remove(filepath.Join(w.dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return errors.Join(append(errs, err)...)
		}
	}
	return errors.Join(errs...)
}
