package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/block/blockkind"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// tableWriter encodes one sstable into a memory buffer, which take drains while the table is still being written.
type tableWriter struct {
	writer *sstable.Writer
	raw    uint64 // bytes of the keys and values that were added

	mu      sync.Mutex // the writer passes blocks on from a goroutine of its own
	ready   []byte
	taken   []byte
	written streamTable
}

// framedBlockBytes is the block size of a framed stream's tables, the same as that of blob files. Blocks are large
// because Zstandard has a high fixed cost for each block.
const framedBlockBytes = 32 << 10

func newTableWriter(framed bool) *tableWriter {
	o := tableOptions()
	if framed {
		o.BlockSize = framedBlockBytes
	}
	t := &tableWriter{}
	t.writer = sstable.NewWriter(t, o)
	return t
}

func (t *tableWriter) add(key, value []byte) error {
	t.raw += uint64(len(key) + len(value))
	return t.writer.Set(key, value)
}

// take removes and returns the bytes that have been encoded so far. They stay valid until the next call.
func (t *tableWriter) take() []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	spare := t.taken[:0]
	t.taken = t.ready
	t.ready = spare
	return t.taken
}

// Write is part of objstorage.Writable.
func (t *tableWriter) Write(p []byte) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.written.sum = crc32.Update(t.written.sum, castagnoli, p)
	t.written.bytes += uint64(len(p))
	t.ready = append(t.ready, p...)
	return nil
}

// Finish is part of objstorage.Writable.
func (*tableWriter) Finish() error { return nil }

// Abort is part of objstorage.Writable.
func (*tableWriter) Abort() {}

// tableOptions returns the options for exported tables. They match the state instance's own, except that adaptive
// compression is off: it takes random samples, and an export needs the same keys to always give the same bytes.
func tableOptions() sstable.WriterOptions {
	o := &pebble.Options{FormatMajorVersion: formatMajor}
	tuneStateTables(o)
	o.EnsureDefaults()
	w := o.MakeWriterOptions(len(o.Levels)-1, formatMajor.MaxTableFormat())
	w.Compression = new(*w.Compression)
	w.Compression.AdaptiveReductionCutoffPercent = 0
	return w
}

// tableRange validates the tables of one exported state in order. It remembers the last key, to check the order across
// tables.
type tableRange struct {
	group   uint32
	applied uint64
	last    []byte // newest key; nil before the first
	keys    uint64
	digest  *Digester // takes every record; may be nil
}

// check reads a whole table of a received state. It verifies all block checksums, and that the table holds only plain
// keys of the group's range, after those of the previous table. The first key of the first table is the applied index.
func (r *tableRange) check(fs vfs.FS, path string) (err error) {
	file, err := fs.Open(path)
	if err != nil {
		return fmt.Errorf("open %s: %w", path, err)
	}
	reader, err := openTable(file, readerOptions(fs))
	if err != nil {
		return err
	}
	return errors.Join(checkTable(r, reader), reader.Close())
}

func readerOptions(fs vfs.FS) sstable.ReaderOptions {
	o := readOnlyOptions(fs)
	o.EnsureDefaults()
	return o.MakeReaderOptions()
}

// openTable opens an sstable. The returned reader owns the file; on error the file is closed.
func openTable(file sstable.ReadableFile, o sstable.ReaderOptions) (*sstable.Reader, error) {
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open a table: %w", err), file.Close())
	}
	reader, err := sstable.NewReader(context.Background(), readable, o)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%w: not a table: %w", ErrStream, err), readable.Close())
	}
	return reader, nil
}

func checkTable(r *tableRange, reader *sstable.Reader) error {
	if err := checkOtherBlocks(reader); err != nil {
		return fmt.Errorf("%w: %w", ErrStream, err)
	}
	if err := plainTable(reader); err != nil {
		return fmt.Errorf("%w: %w", ErrStream, err)
	}
	return checkTableKeys(r, reader)
}

// checkOtherBlocks verifies the blocks that a walk through the table's keys does not read. ValidateBlockChecksums would
// read and decompress all the data once more.
func checkOtherBlocks(reader *sstable.Reader) error {
	layout, err := reader.Layout()
	if err != nil {
		return err
	}
	if layout.RangeDel.Length+layout.RangeKey.Length+layout.BlobReferenceIndex.Length > 0 {
		return reader.ValidateBlockChecksums() // no export has such blocks
	}
	noMetadata := func(*block.Metadata, []byte) error { return nil }
	for _, filter := range layout.Filter {
		read, err := reader.BlockReader().Read(context.Background(), block.NoReadEnv, nil, filter.Handle,
			blockkind.Filter, noMetadata)
		if err != nil {
			return err
		}
		read.Release()
	}
	return nil
}

// plainTable refuses a table that has deletions, range keys, merges or references to blob files. An export never writes
// those, and an install could not undo their effects.
func plainTable(reader *sstable.Reader) error {
	format, err := reader.TableFormat()
	if err != nil {
		return err
	}
	if highest := formatMajor.MaxTableFormat(); format > highest {
		return fmt.Errorf("format of a table is %s, this program knows up to %s", format, highest)
	}
	p, err := reader.ReadPropertiesBlock(context.Background(), nil)
	if err != nil {
		return err
	}
	if p.NumDeletions != 0 || p.NumRangeDeletions != 0 || p.NumRangeKeys() != 0 || p.NumMergeOperands != 0 ||
		p.NumValuesInBlobFiles != 0 {
		return fmt.Errorf("a table has %d deletions, %d range deletions, %d range keys, %d merges "+
			"and %d values elsewhere, want none",
			p.NumDeletions, p.NumRangeDeletions, p.NumRangeKeys(), p.NumMergeOperands, p.NumValuesInBlobFiles)
	}
	return nil
}

// checkTableKeys checks that every key of a table is a plain set, belongs to the group, and is in order.
func checkTableKeys(r *tableRange, reader *sstable.Reader) error {
	it, err := reader.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrStream, err)
	}
	prefix := groupKey(kindGroup, r.group)
	before := r.keys
	for kv := it.First(); kv != nil; kv = it.Next() {
		key := kv.K.UserKey
		var wrong error
		switch {
		case kv.K.Kind() != pebble.InternalKeyKindSet || kv.K.SeqNum() != 0:
			wrong = fmt.Errorf("key %.40x is no plain one", key)
		case !bytes.HasPrefix(key, prefix):
			wrong = fmt.Errorf("key %.40x is not of group %d", key, r.group)
		case r.last != nil && bytes.Compare(key, r.last) <= 0:
			wrong = fmt.Errorf("key %.40x follows %.40x", key, r.last)
		case r.last == nil:
			value, _, verr := kv.Value(nil)
			if verr == nil {
				verr = r.checkApplied(key, value)
			}
			wrong = verr
		case r.digest != nil:
			var value []byte
			value, _, wrong = kv.Value(nil)
			r.digest.Add(key[prefixBytes:], value)
		}
		if wrong != nil {
			return errors.Join(fmt.Errorf("%w: %w", ErrStream, wrong), it.Close())
		}
		r.last = append(r.last[:0], key...)
		r.keys++
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return fmt.Errorf("%w: %w", ErrStream, err)
	}
	if r.keys == before {
		return fmt.Errorf("%w: a table without keys", ErrStream)
	}
	return nil
}

func (r *tableRange) checkApplied(key, value []byte) error {
	if len(key) != prefixBytes {
		return fmt.Errorf("first key is %.40x, want the applied index", key)
	}
	applied, err := decodeApplied(r.group, value)
	if err != nil {
		return err
	}
	if applied != r.applied {
		return fmt.Errorf("state is at applied index %d, header says %d", applied, r.applied)
	}
	return nil
}
