package offline

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/storage"
)

// tailCheck applies the unapplied tails of a stopped node's logs, to find entries that cannot be applied. A tail may
// write more than fits in memory, so it is applied to a mirror of the data directory.
type tailCheck struct {
	tails    []uint32 // the groups that have a tail
	progress func(storage.Progress)
	out      *VerifyReport
}

func (r *tailCheck) skip(format string, args ...any) {
	r.out.Unchecked = append(r.out.Unchecked, fmt.Sprintf(format, args...))
}

func (r *tailCheck) skipGroup(number uint32) {
	r.skip("unapplied log entries of %s: the next start replaces its state", groupName(number))
}

func (r *tailCheck) run(ctx context.Context, dir string) (err error) {
	// A node that started now would delete files to which the mirror links.
	lock, err := vfs.Default.Lock(filepath.Join(dir, "LOCK"))
	if err != nil {
		return fmt.Errorf("lock %s: %w", dir, err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	scratch, err := os.MkdirTemp("", "sealane-verify-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	if err := mirror(dir, scratch); err != nil {
		return err
	}
	store, err := storage.Open(storage.Options{
		Dir:             scratch,
		CacheBytes:      32 << 20,
		MemTableBytes:   16 << 20,
		GroupCacheBytes: 8 << 20,
		Logger:          slog.New(slog.DiscardHandler),
		OnFatal:         func(error) {}, // the store's next call returns the error
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	for i, number := range r.tails {
		if err := r.applyTail(ctx, store, i); err != nil {
			return fmt.Errorf("%s: %w", groupName(number), err)
		}
	}
	return nil
}

func (r *tailCheck) applyTail(ctx context.Context, store *storage.Store, i int) error {
	number := r.tails[i]
	if store.Contradicted(number) {
		r.skipGroup(number)
		return nil
	}
	replica, err := replication.OpenStopped(store, number)
	if err != nil {
		return err
	}
	_, incarnation, _ := store.Node()
	failed, err := group.ApplyStopped(ctx, replica, number, incarnation, func(bytes int64) {
		r.progress(storage.Progress{Stage: "unapplied log", Done: i, Total: len(r.tails), Bytes: bytes})
	})
	if failed == nil {
		return err
	}
	log, err := store.RaftLog(number)
	if err != nil {
		return err
	}
	// The stored commit index is only a lower bound: it is written late, and a follower may never have learned it.
	status := "this node does not know whether the entry is committed"
	if failed.Index <= log.CommitIndex() {
		status = "the entry is committed"
	}
	r.out.Problems = append(r.out.Problems, fmt.Sprintf(
		"%s log: %v; %s. Start the node with a corrected binary, or salvage the entries before it: %s",
		groupName(number), failed, status, finding.EntryAdvice))
	return nil
}

// checkTails adds the result of a tailCheck to out. found is what the check of the files has found. It returns an error
// only if ctx ends.
func checkTails(
	ctx context.Context, dir string, found *storage.Report, progress func(storage.Progress), out *VerifyReport,
) error {
	r := tailCheck{progress: progress, out: out}
	for _, g := range found.Groups {
		switch {
		case g.LastIndex <= g.DurableApplied:
		case g.PendingInstall != 0:
			r.skipGroup(g.Group)
		default:
			r.tails = append(r.tails, g.Group)
		}
	}
	if len(r.tails) == 0 {
		return nil
	}
	if slices.ContainsFunc(found.Problems, isDamage) {
		r.skip("unapplied log entries: the directory is damaged")
	} else if err := r.run(ctx, dir); err != nil {
		r.skip("unapplied log entries: %v; $TMPDIR must name a writable directory with free space", err)
	}
	return ctx.Err()
}

// isDamage reports whether a problem is damage to the files. A wrong counter or index in a state is not, and may be the
// reason why an entry fails.
func isDamage(p storage.Problem) bool {
	return !p.InGroup || p.Where != "state" || errors.Is(p.Err, storage.ErrCorrupt)
}

// mirror makes a store that can be changed while the data directory stays as it is. Tables and blob files are
// immutable, and become symbolic links. storage.Clone would copy them all if the mirror is on another volume.
func mirror(dir, to string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	names := []string{"IDENTITY"}
	for _, instance := range []string{"log", "state"} {
		if err := os.Mkdir(filepath.Join(to, instance), 0o700); err != nil {
			return err
		}
		files, err := os.ReadDir(filepath.Join(dir, instance))
		if err != nil {
			return err
		}
		for _, file := range files {
			if !file.IsDir() {
				names = append(names, filepath.Join(instance, file.Name()))
			}
		}
	}
	for _, name := range names {
		source, target := filepath.Join(dir, name), filepath.Join(to, name)
		if ext := filepath.Ext(name); ext == ".sst" || ext == ".blob" {
			err = os.Symlink(source, target)
		} else {
			err = vfs.Copy(vfs.Default, source, target)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
