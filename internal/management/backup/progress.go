package backup

import (
	"context"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
)

// progressBytes is how much is read between two reports of a scanProgress.
const progressBytes = 1 << 20

// scanProgress reports the bytes that a pass of unknown length has read, and ends the pass with its context.
type scanProgress struct {
	ctx      context.Context
	at       Progress
	progress Reporter
	reported int64
}

func (p *scanProgress) add(bytes int) error {
	p.at.Done += int64(bytes)
	if p.at.Done-p.reported < progressBytes {
		return nil
	}
	p.reported = p.at.Done
	p.progress.Report(p.at)
	return p.ctx.Err()
}

// watchedState counts the records of its scans.
type watchedState struct {
	record.Reader
	progress *scanProgress
}

func (w watchedState) Scan(lower, upper []byte, reverse bool, fn func(k, v []byte) (bool, error)) error {
	return w.Reader.Scan(lower, upper, reverse, func(k, v []byte) (bool, error) {
		if err := w.progress.add(len(k) + len(v)); err != nil {
			return false, err
		}
		return fn(k, v)
	})
}

// watchedBatch is a watchedState that can be written to.
type watchedBatch struct {
	*storage.Batch
	progress *scanProgress
}

func (w watchedBatch) Scan(lower, upper []byte, reverse bool, fn func(k, v []byte) (bool, error)) error {
	return watchedState{w.Batch, w.progress}.Scan(lower, upper, reverse, fn)
}

// watchedFS counts what is read from its files.
type watchedFS struct {
	vfs.FS
	progress *scanProgress
}

func (w watchedFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	file, err := w.FS.Open(name, options...)
	if err != nil {
		return nil, err
	}
	return watchedFile{file, w.progress}, nil
}

type watchedFile struct {
	vfs.File
	progress *scanProgress
}

func (w watchedFile) Read(p []byte) (int, error) {
	n, err := w.File.Read(p)
	if err != nil {
		return n, err
	}
	return n, w.progress.add(n)
}

func (w watchedFile) ReadAt(p []byte, at int64) (int, error) {
	if err := w.progress.add(len(p)); err != nil {
		return 0, err
	}
	return w.File.ReadAt(p, at)
}
