package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// ErrRestoring means that the directory holds a restore that was never finished. It cannot be used. Run the restore
// again: it begins anew.
var ErrRestoring = errors.New("storage: the restore of this directory was not finished")

// restoringName is a file that exists from before the first byte of a restore until all of it is durable. Meanwhile
// only a restore may open the directory.
const restoringName = "RESTORING"

// enterRestore checks the directory against Options.Restoring. A normal Open is refused if the directory holds an
// unfinished restore. A restore needs an empty directory, or an unfinished restore, which it clears; it then marks the
// directory as being restored.
func (s *Store) enterRestore() error {
	fs, dir := s.opts.fs(), s.opts.Dir
	names, err := fs.List(dir)
	if err != nil {
		return fmt.Errorf("list %s: %w", dir, err)
	}
	var others []string
	unfinished := false
	for _, name := range names {
		switch name {
		case restoringName:
			unfinished = true
		case lockName, lostAndFound:
		default:
			others = append(others, name)
		}
	}
	switch {
	case !s.opts.Restoring && unfinished:
		return fmt.Errorf("%w: %s", ErrRestoring, dir)
	case !s.opts.Restoring:
		return nil
	case !unfinished && slices.Contains(others, identityName):
		return fmt.Errorf("%w: %s is the data directory of a node, and a restore wants an empty one; "+
			"if an interrupted restore has made it, it is complete: start the node", ErrNotEmpty, dir)
	case !unfinished && len(others) > 0:
		return fmt.Errorf("%w: %s holds %q; a restore wants an empty directory", ErrNotEmpty, dir, others[0])
	}
	for _, name := range others {
		if err := fs.RemoveAll(fs.PathJoin(dir, name)); err != nil && !isNotExist(err) {
			return fmt.Errorf("clear %s: %w", dir, err)
		}
	}
	if unfinished {
		return syncDir(fs, dir)
	}
	if err := writeSynced(fs, fs.PathJoin(dir, restoringName), nil); err != nil {
		return fmt.Errorf("begin a restore of %s: %w", dir, err)
	}
	return syncDir(fs, dir)
}

// FinishRestore flushes a store that was opened with Options.Restoring, and then removes the mark of the unfinished
// restore, so that the directory can be opened normally.
func (s *Store) FinishRestore(ctx context.Context) error {
	if err := s.Flush(ctx); err != nil {
		return err
	}
	fs := s.opts.fs()
	if err := fs.Remove(fs.PathJoin(s.opts.Dir, restoringName)); err != nil {
		return fmt.Errorf("finish the restore of %s: %w", s.opts.Dir, err)
	}
	return syncDir(fs, s.opts.Dir)
}
