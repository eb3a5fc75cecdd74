package storage

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Receiver accepts the stream of another store's Export (stream.go), and verifies it while writing it to the spool
// directory. Receiving does not change the group. A Receiver is not safe for concurrent use. It occupies one of
// MaxReceives slots until it is ended by Complete, ReplaceState or Abort.
type Receiver struct {
	store  *Store
	group  uint32
	dir    string
	number uint64
	failed error // the first error, after which Write accepts nothing
	ended  bool

	promised uint64 // bytes that this receiver has still to write, which are included in spool.promised
	expected uint64 // see Expect

	arrived, size atomic.Uint64 // see Store.Receiving

	raw     []byte // the bytes received so far of the stream's header, of a frame's header, or of the trailer
	header  *streamHeader
	sum     hash.Hash // over header and tables
	digest  []byte    // the result of sum, once all tables have arrived
	table   int       // index of the table that is being received
	frame   frame     // the frame that is being received
	left    uint64    // bytes of that frame that are still to come
	crc     uint32
	file    vfs.File
	chunk   []byte
	checked tableRange
}

// receiveChunk bounds what is written at once.
const receiveChunk = 256 << 10

// Receive returns a Receiver for a state of the group. It waits for one of MaxReceives slots. Errors: ErrBusy,
// ErrDiskFull.
func (s *Store) Receive(ctx context.Context, group uint32) (*Receiver, error) {
	if err := s.usable(); err != nil {
		return nil, err
	}
	if err := takeSlot(ctx, s.spool.receives); err != nil {
		return nil, err
	}
	r := &Receiver{store: s, group: group, sum: sha256.New()}
	var err error
	if r.dir, r.number, err = s.newSpoolDir(); err != nil {
		<-s.spool.receives
		return nil, s.annotate(err)
	}
	s.spool.receivers.Store(r, nil)
	return r, nil
}

// Receiving returns the bytes that have arrived of a state for the group, and an estimate of its size. Both are 0 while
// no state arrives.
func (s *Store) Receiving(group uint32) (received, size uint64) {
	for key := range s.spool.receivers.Range {
		if r := key.(*Receiver); r.group == group {
			received = r.arrived.Load()
			return received, max(received, r.size.Load())
		}
	}
	return 0, 0
}

// Expect prepares for a stored stream of known length. Call it before the first Write. The check for disk space then
// uses length instead of a framed stream's estimate, and every record is added to digest.
func (r *Receiver) Expect(length int64, digest *Digester) {
	r.expected = uint64(length)
	r.checked.digest = digest
}

// Write accepts the next bytes of the stream. After an error it accepts nothing more, and the caller must call Abort.
// Errors: ErrStream, ErrFormatVersion, ErrDiskFull.
func (r *Receiver) Write(p []byte) (int, error) {
	if r.ended {
		return 0, ErrClosed
	}
	total := len(p)
	for len(p) > 0 && r.failed == nil {
		n, err := r.take(p)
		p = p[n:]
		if err != nil {
			r.store.spool.receiptsRejected.Add(1)
			r.failed = fmt.Errorf("receive state of group %d: %w", r.group, r.store.annotate(err))
		}
	}
	if r.failed != nil {
		return 0, r.failed
	}
	r.arrived.Add(uint64(total))
	return total, nil
}

// take consumes a prefix of p for the current part of the stream (header, table or trailer), and returns the length of
// that prefix.
func (r *Receiver) take(p []byte) (int, error) {
	switch {
	case r.header == nil:
		return r.takeHeader(p)
	case r.left > 0:
		return r.takeTable(p)
	case r.frame.kind != endOfState:
		return r.beginFrame(p)
	}
	if r.digest == nil {
		r.digest = r.sum.Sum(nil)
	}
	n := min(len(p), streamTrailer-len(r.raw))
	if n == 0 {
		return 0, fmt.Errorf("%w: it goes on behind its end", ErrStream)
	}
	r.raw = append(r.raw, p[:n]...)
	if len(r.raw) == streamTrailer && !bytes.Equal(r.raw, r.digest) {
		return n, fmt.Errorf("%w: digest of the whole is %x, want %x", ErrStream, r.digest[:8], r.raw[:8])
	}
	return n, nil
}

// takeHeader collects the header, whose fixed part gives the length of the rest.
func (r *Receiver) takeHeader(p []byte) (int, error) {
	want := streamFixed
	if len(r.raw) >= streamFixed {
		length, err := headerLength(r.raw, r.group)
		if err != nil {
			return 0, err
		}
		want = length
	}
	n := min(len(p), want-len(r.raw))
	r.raw = append(r.raw, p[:n]...)
	if want == streamFixed || len(r.raw) < want {
		return n, nil
	}
	h, err := decodeHeader(r.raw, r.group)
	if err != nil {
		return n, err
	}
	size := cmp.Or(h.tableBytes(), r.expected, h.estimate)
	if err := r.store.checkRoomToReceive(r.group, size, size); err != nil {
		return n, err
	}
	r.promised = size
	r.size.Store(size)
	r.sum.Write(r.raw)
	r.raw = r.raw[:0]
	r.header = &h
	r.checked = tableRange{group: r.group, applied: h.applied, digest: r.checked.digest}
	return n, nil
}

// beginFrame collects the header of the next frame.
func (r *Receiver) beginFrame(p []byte) (n int, err error) {
	if !r.header.framed {
		r.frame = r.header.wholeTable(r.table)
		r.left = r.frame.bytes
		return 0, nil
	}
	n = min(len(p), frameHeader-len(r.raw))
	r.raw = append(r.raw, p[:n]...)
	if len(r.raw) < frameHeader {
		return n, nil
	}
	if r.frame, err = r.header.addFrame(r.raw, r.table); err != nil {
		return n, err
	}
	r.sum.Write(r.raw)
	r.raw = r.raw[:0]
	r.left = r.frame.bytes
	if r.left > r.promised { // the state is larger than its estimate
		if err := r.store.checkRoomToReceive(r.group, r.header.tableBytes(), r.left-r.promised); err != nil {
			return n, err
		}
		r.promised = r.left
	}
	return n, nil
}

// writeHeader keeps a measured header beside the tables, so that they can be checked again after a restart.
func (r *Receiver) writeHeader() error {
	fs := r.store.opts.fs()
	measured := *r.header
	measured.framed = false
	return writeSynced(fs, fs.PathJoin(r.dir, headerName), measured.encode())
}

func (r *Receiver) takeTable(p []byte) (int, error) {
	fs := r.store.opts.fs()
	path := fs.PathJoin(r.dir, tableName(r.table))
	if r.file == nil {
		file, err := fs.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return 0, err
		}
		// Sync the table as it is written. One large sync at its end would delay the syncs of every group's log.
		r.file = vfs.NewSyncingFile(file, vfs.SyncingFileOptions{BytesPerSync: 1 << 20, NoSyncOnClose: true})
		r.crc = 0
	}
	n := int(min(uint64(len(p)), r.left, receiveChunk))
	r.sum.Write(p[:n])
	r.crc = crc32.Update(r.crc, castagnoli, p[:n])
	r.chunk = append(r.chunk[:0], p[:n]...) // vfs.File.Write may modify its argument, and p belongs to the caller
	if _, err := r.file.Write(r.chunk); err != nil {
		return n, err
	}
	r.release(uint64(n))
	r.left -= uint64(n)
	if r.left > 0 {
		return n, nil
	}
	if err := r.frame.checkSum(r.table, r.crc); err != nil || r.frame.kind == insideTable {
		return n, err
	}
	file := r.file
	r.file = nil
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		return n, err
	}
	if err := r.checked.check(fs, path); err != nil {
		return n, fmt.Errorf("table %d: %w", r.table, err)
	}
	r.table++
	if r.frame.kind != endOfState {
		return n, nil
	}
	r.release(r.promised)
	return n, r.writeHeader()
}

// whole checks that the complete stream has arrived.
func (r *Receiver) whole() error {
	switch {
	case r.failed != nil:
		return r.failed
	case r.header == nil:
		return fmt.Errorf("%w: it ends in its header, after %d bytes", ErrStream, len(r.raw))
	case r.left > 0 || r.frame.kind != endOfState:
		return fmt.Errorf("%w: it ends in table %d", ErrStream, r.table)
	case len(r.raw) < streamTrailer:
		return fmt.Errorf("%w: it ends in its trailer", ErrStream)
	}
	return nil
}

// Complete makes a completely received state durable, and records it as the group's pending install, in place of any
// earlier one. m is the snapshot that the state belongs to. The group does not change until Install, or the next Open,
// carries out the install. Errors: ErrStream, ErrSnapshotOlder, ErrContradicted, ErrTooLarge, ErrDiskFull, ErrFailed.
// After an error the received state is dropped.
func (r *Receiver) Complete(m SnapshotMarker) error {
	return r.commit(m, func() error { return r.fitsMarker(m) })
}

// ReplaceState installs a completely received state and returns its applied index, which must be above the group's. It
// is as crash-safe as Complete followed by Install, but leaves the log and the snapshot marker alone, so the log may be
// in use. The group's batches must not be in use, and no other state may be completed meanwhile. It returns the errors
// of Complete and Install.
func (r *Receiver) ReplaceState() (applied uint64, err error) {
	err = r.commit(SnapshotMarker{}, func() error {
		if have := r.store.State(r.group).visible.Load(); r.header.applied <= have {
			return fmt.Errorf("%w: state is at applied index %d, want above %d", ErrSnapshotOlder,
				r.header.applied, have)
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	return r.store.Install(r.group)
}

// commit ends the receiver. If the whole stream has arrived and fits returns nil, it records the pending install;
// otherwise it drops the received state.
func (r *Receiver) commit(m SnapshotMarker, fits func() error) error {
	if r.ended {
		return ErrClosed
	}
	if err := r.complete(m, fits); err != nil {
		r.drop()
		return fmt.Errorf("receive state of group %d: %w", r.group, r.store.annotate(err))
	}
	r.ended = true
	r.store.spool.received.Add(1)
	r.freeSlot()
	return nil
}

func (r *Receiver) fitsMarker(m SnapshotMarker) error {
	if err := checkMarker(r.group, m); err != nil {
		return err
	}
	if r.header.applied < m.Index {
		return fmt.Errorf("%w: state is at applied index %d, its snapshot at %d",
			ErrStream, r.header.applied, m.Index)
	}
	l, err := r.store.RaftLog(r.group)
	if err != nil {
		return err
	}
	if err := l.checkReceived(m); err != nil {
		return err
	}
	return l.refuseOlder(m)
}

func (r *Receiver) complete(m SnapshotMarker, fits func() error) error {
	if err := r.whole(); err != nil {
		return err
	}
	if err := fits(); err != nil {
		return err
	}
	fs := r.store.opts.fs()
	for _, dir := range []string{r.dir, fs.PathDir(r.dir)} {
		if err := syncDir(fs, dir); err != nil {
			return err
		}
	}
	if err := r.store.noteArrival(); err != nil {
		return err
	}
	return r.store.setPending(r.group, pendingInstall{spool: r.number, applied: r.header.applied, marker: m})
}

// Abort drops what was received. After Complete it does nothing.
func (r *Receiver) Abort() {
	if !r.ended {
		r.drop()
	}
}

func (r *Receiver) drop() {
	r.ended = true
	r.release(r.promised)
	if r.file != nil {
		if err := r.file.Close(); err != nil {
			r.store.opts.Logger.Warn("cannot close a state that is dropped", "path", r.dir, "error", err)
		}
		r.file = nil
	}
	r.store.removeSpool(r.dir)
	r.freeSlot()
}

func (r *Receiver) freeSlot() {
	r.store.spool.receivers.Delete(r)
	<-r.store.spool.receives
}
