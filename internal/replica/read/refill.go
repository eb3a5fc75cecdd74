package read

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"math"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

const (
	// sourceBusyPause is the wait before asking again when the source node is busy with another backup or refill.
	sourceBusyPause = 250 * time.Millisecond
	refillLogEvery  = 10 * time.Second
	// refillStall is how long a source that has begun to read its state may stay silent.
	refillStall = 10 * time.Minute
)

var (
	errSourceBusy    = errors.New("the node is busy")
	errSourceStalled = errors.New("the source has stopped sending its state")
)

// FetchState copies another node's state of a group to w, using the same stream as a backup. It implements
// group.Remote.
func (rd *Reader) FetchState(ctx context.Context, node string, number uint32, w io.Writer) error {
	out := &refill{to: w, log: rd.proc.Log.With("group", catalog.GroupName(number), "from", node)}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	out.stall = time.AfterFunc(math.MaxInt64, func() { cancel(errSourceStalled) })
	defer out.stall.Stop()
	for {
		begun, err := rd.relay(ctx, node, &peerv1.BackupRequest{Group: number}, out)
		if err != nil && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if begun || !errors.Is(err, errSourceBusy) {
			return err
		}
		out.report("refill: the source is busy with a backup or another refill")
		if err := wait.Pause(ctx, sourceBusyPause); err != nil {
			return err
		}
	}
}

// refill is a backupOut that writes the received state to a writer and logs the progress.
type refill struct {
	to              io.Writer
	log             *slog.Logger
	logged          time.Time
	stall           *time.Timer
	received, total uint64
}

func (r *refill) report(text string, attrs ...any) {
	if time.Since(r.logged) >= refillLogEvery {
		r.logged = time.Now()
		r.log.Info(text, attrs...)
	}
}

func (r *refill) Progress(bytes uint64) error {
	if bytes > 0 { // until then the source may be waiting for other exports
		r.stall.Reset(refillStall)
	}
	r.report("refill: the source is reading its state", "bytes", bytes)
	return nil
}

func (r *refill) Header(_ string, h *peerv1.BackupHeader) error {
	r.stall.Reset(refillStall)
	r.total = h.GetBytes()
	return nil
}

func (r *refill) Data(p []byte) error {
	n, err := r.to.Write(p)
	r.stall.Reset(refillStall)
	r.received += uint64(n)
	r.report("refill: receiving", "bytes", r.received, "of", r.total)
	return err
}
