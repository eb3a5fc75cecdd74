package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/replication"
)

// Each snapshot has a gRPC stream of its own. The sender sends one frame of kindSnapshot, then the data in chunks, and
// then closes its side. The receiver periodically sends a frame of kindSnapshotBeat with the number of bytes that its
// Raft has consumed, and finally the answer.

// snapshotSend is one snapshot on its way to a replica.
type snapshotSend struct {
	t        *Transport
	l        *link
	stream   grpc.ClientStream
	progress *time.Timer
	size     atomic.Int64 // for a snapshot of unknown size, replication.UnknownSize until its data has ended
	answered chan error   // capacity 1; gets the result of receive
}

// InstallSnapshot sends exactly args.Size bytes of data and waits for the answer. It has no limit in time as long as
// there is progress. With replication.UnknownSize it sends all the data.
func (t *Transport) InstallSnapshot(
	_ raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, answer *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	l, err := t.linkTo(to)
	if err != nil {
		return err
	}
	if _, err := t.sessionFor(l, ClassAppend); err != nil {
		return err
	}
	select {
	case l.snapshots <- struct{}{}:
		defer func() { <-l.snapshots }()
	case <-time.After(snapshotStall):
		return fmt.Errorf("%w: %d others are under way to %s", ErrStalled, maxSnapshots, l.node)
	case <-t.closing:
		return ErrClosed
	}
	ctx, cancel := context.WithCancelCause(l.ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-t.closing:
			cancel(ErrClosed)
		case <-ctx.Done():
		}
	}()
	err = t.sendSnapshot(ctx, cancel, l, string(to), args, answer, data)
	// A cancelled stream fails with a generic gRPC error, so prefer the reason for which it was cancelled.
	cause := context.Cause(ctx)
	switch {
	case err == nil:
		return nil
	case l.ctx.Err() != nil:
		return ErrClosed
	case cause != nil && !errors.Is(cause, context.Canceled):
		return cause
	}
	if _, ok := status.FromError(err); ok {
		return fmt.Errorf("%w: %s: %w", ErrUnreachable, l.node, err)
	}
	return err
}

func (t *Transport) sendSnapshot(
	ctx context.Context, cancel context.CancelCauseFunc, l *link, to string, args *raft.InstallSnapshotRequest,
	answer *raft.InstallSnapshotResponse, data io.Reader,
) error {
	desc := &grpc.StreamDesc{StreamName: "Snapshot", ClientStreams: true, ServerStreams: true}
	cs, p, err := l.open(ctx, func() { cancel(ErrUnreachable) }, desc)
	if err != nil {
		return err
	}
	if p.Replica != to {
		return fmt.Errorf("%w: %s, asked for %s", ErrOtherReplica, p.Replica, to)
	}
	s := &snapshotSend{t: t, l: l, stream: cs, answered: make(chan error, 1)}
	s.size.Store(args.Size)
	s.progress = time.AfterFunc(snapshotStall, func() { cancel(fmt.Errorf("%w within %v", ErrStalled, snapshotStall)) })
	defer s.progress.Stop()
	received := make(chan struct{})
	go func() {
		defer close(received)
		s.answered <- s.receive(answer)
	}()
	defer func() {
		cancel(nil)
		<-received
	}()
	// io.EOF means that the receiver has ended the stream early. Its answer, read below, gives the reason.
	if err := s.send(ctx, to, args, data); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	installed := time.AfterFunc(snapshotInstall, func() {
		cancel(fmt.Errorf("%w: not installed within %v", ErrStalled, snapshotInstall))
	})
	defer installed.Stop()
	return <-s.answered
}

// send sends the snapshot request and then args.Size bytes of data in chunks, and closes the sending side of the
// stream.
func (s *snapshotSend) send(ctx context.Context, to string, args *raft.InstallSnapshotRequest, data io.Reader) error {
	b := appendSnapshot(newFrame(256), args)
	seal(b, frame{kind: kindSnapshot, group: s.t.group, target: targetOf(to)})
	if len(b) > maxPackedBytes {
		return fmt.Errorf("%w: snapshot request of %d bytes, limit %d", ErrTooLarge, len(b), maxPackedBytes)
	}
	if err := s.stream.SendMsg(&packet{parts: mem.BufferSlice{mem.SliceBuffer(b)}}); err != nil {
		return err
	}
	pool := mem.DefaultBufferPool()
	for left := args.Size; left > 0; {
		if err := s.t.n.opts.Intercept.stall(ctx, s.t.n.opts.Node, s.l.node, ClassSnapshot); err != nil {
			return err
		}
		chunk := pool.Get(int(min(left, snapshotChunk)))
		n, err := io.ReadFull(data, *chunk)
		// The errors are compared directly, because a failed read of the state may wrap them.
		if args.Size == replication.UnknownSize && (err == io.EOF || err == io.ErrUnexpectedEOF) {
			s.size.Store(args.Size - left + int64(n))
			*chunk = (*chunk)[:n]
			left = int64(n)
		} else if err != nil {
			pool.Put(chunk)
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return fmt.Errorf("peer: read snapshot, after %d bytes: %w", args.Size-left, err)
		}
		if n == 0 {
			pool.Put(chunk)
			break
		}
		left -= int64(n)
		buffer := mem.NewBuffer(chunk, pool)
		if err := s.stream.SendMsg(&packet{parts: mem.BufferSlice{buffer}}); err != nil {
			return err
		}
		s.l.stats.sent(1, n)
		s.progress.Reset(snapshotStall)
	}
	return s.stream.CloseSend()
}

// receive reads the receiver's progress reports until the answer arrives. A report resets the stall timer only if the
// receiver's Raft has consumed more bytes, or all of them and is installing. So a receiver that is stuck halfway times
// out although it keeps reporting.
func (s *snapshotSend) receive(answer *raft.InstallSnapshotResponse) error {
	consumed := int64(-1)
	for {
		var p packet
		if err := s.stream.RecvMsg(&p); err != nil {
			if errors.Is(err, io.EOF) {
				err = fmt.Errorf("%w: stream ended without an answer", ErrUnreachable)
			}
			return err
		}
		done := false
		var result error
		err := walkFrames(p.data.ReadOnlyData(), func(f frame) {
			switch f.kind {
			case kindSnapshotBeat:
				c := cursor{b: f.body}
				now := int64(c.uvarint())
				if now > consumed || now >= s.size.Load() {
					consumed = max(consumed, now)
					s.progress.Reset(snapshotStall)
				}
			case kindSnapshot | kindAnswer:
				done = true
				result = decodeAnswer(f.body, answer)
			}
		})
		p.free()
		if err != nil {
			return err
		}
		if done {
			return result
		}
	}
}
