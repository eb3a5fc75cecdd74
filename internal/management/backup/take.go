package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// TakeOptions say how a backup is taken.
type TakeOptions struct {
	// CreatedBy names the program.
	CreatedBy string
	// BytesPerSecond limits the rate at which states are read and sent. It must be 0, for no limit, or at least 64 KiB.
	BytesPerSecond uint64
	// Progress may be nil. Progress.Total is the estimated size of the current file, or 0 while that is unknown.
	Progress Reporter
	// Retried, which may be nil, is called with the reason when a state is requested again.
	Retried func(error)
	// Patience bounds the wait for some node to start sending a state, for example while its shard has no leader. Zero
	// means 30 s.
	Patience time.Duration
	// Extra has Series.Take make an extra backup instead of a scheduled one.
	Extra bool
	// KeyInDataDir, which may be nil, gives Manifest.KeyInDataDir once the states are copied.
	KeyInDataDir func() bool
}

// ErrNoState means that no node sent a state within TakeOptions.Patience. The text has the last reason given, if any.
var ErrNoState = errors.New("backup: nobody gives the state")

// errGrown ends a try of a backup, because the states that it has copied lack shards that the cluster has now.
var errGrown = errors.New("shards were added meanwhile; if they still are, take the backup when that has ended")

// Retries for one state: its node may go away, or be busy reading another state for another caller.
const (
	takeTries = 10
	takePause = 2 * time.Second

	defaultStartTimeout = 30 * time.Second
	// takeStall is how long a node that has begun to read a state may stay silent.
	takeStall = 10 * time.Minute
)

// Exporter performs one call of ClusterService.Backup. It passes each response to receive, which must not keep the
// response. If receive fails, the Exporter returns that error unchanged.
type Exporter func(ctx context.Context, m *sealanev1.BackupRequest, receive func(*sealanev1.BackupResponse) error) error

func sourceOf(cluster sealanev1.ClusterServiceClient) Exporter {
	return func(ctx context.Context, m *sealanev1.BackupRequest, receive func(*sealanev1.BackupResponse) error) error {
		stream, err := cluster.Backup(ctx, m)
		if err != nil {
			return err
		}
		for {
			part, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				return nil
			}
			if err != nil {
				return err
			}
			if err := receive(part); err != nil {
				return err
			}
		}
	}
}

// Take writes a backup of a running cluster into a directory or s3://bucket/prefix that is empty or missing. The backup
// includes every write that was acknowledged before the call. After an error the partial backup is removed, unless the
// error says otherwise. If ctx ends, Take returns the context's error. Other errors: ErrNotEmpty, location.ErrInvalid,
// and errors of the cluster and of the disk or bucket.
func Take(ctx context.Context, cluster sealanev1.ClusterServiceClient, dir string, o TakeOptions) (*Manifest, error) {
	f, err := openFolder(dir)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return take(ctx, sourceOf(cluster), f, o, nil)
}

// take implements Take and Series.Take. series is nil for a backup that is not scheduled.
func take(ctx context.Context, from Exporter, f folder, o TakeOptions, series *Series) (*Manifest, error) {
	w, err := create(ctx, f, o.CreatedBy)
	if err != nil {
		return nil, err
	}
	if series != nil {
		w.manifest.Scheduled = true
		w.manifest.Ancestors = series.Ancestors
	}
	t := &taking{TakeOptions: o, source: from, w: w}
	m, err := t.run(ctx)
	if err == nil {
		return m, nil
	}
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	if left := w.abandon(ctx); left != nil {
		return nil, fmt.Errorf("%w; what was written is still in %s: %w", err, f.Path(""), left)
	}
	return nil, err
}

// taking holds the state of one call of take.
type taking struct {
	TakeOptions
	source Exporter
	w      *writer
	pin    pin
}

func (t *taking) run(ctx context.Context) (*Manifest, error) {
	t.pin.id = rand.Uint64()
	stopRenewing := wait.Repeat(ctx, renewEvery, func(ctx context.Context) { t.pin.renew(ctx, t.source) })
	defer stopRenewing()
	err := t.states(ctx)
	for try := 1; (errors.Is(err, errPinLapsed) || errors.Is(err, errGrown)) && try < pinTries; try++ {
		if t.Retried != nil {
			t.Retried(err)
		}
		t.w.manifest.States = nil
		err = t.states(ctx)
	}
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return nil, err
	}
	stopRenewing()
	t.pin.release(ctx, t.source) // not after an error, which must not wait for a cluster that does not answer
	t.w.manifest.KeyInDataDir = t.KeyInDataDir != nil && t.KeyInDataDir()
	return t.w.finish(ctx, time.Now())
}

// states copies all shards and then the control group. The control group comes last so that its copy has every
// definition that the shards' copies refer to.
func (t *taking) states(ctx context.Context) error {
	// The number of shards is known only once the header of shard 0 has arrived.
	for shard := uint32(0); shard == 0 || shard < t.w.manifest.Shards; shard++ {
		if err := t.state(ctx, &shard); err != nil {
			return err
		}
	}
	return t.state(ctx, nil)
}

// state copies the state of one shard, or of the control group if shard is nil, and retries after transient errors.
func (t *taking) state(ctx context.Context, shard *uint32) error {
	group := uint32(catalog.ControlGroup)
	if shard != nil {
		group = *shard + 1
	}
	startTimeout := cmp.Or(t.Patience, defaultStartTimeout)
	waitingSince := time.Now()
	why := errors.New("there was no answer")
	for try := 1; ; try++ {
		began, err := t.read(ctx, group, shard, startTimeout-time.Since(waitingSince))
		if err == nil {
			return nil
		}
		if apierr.ReasonOf(status.Convert(err)) == apierr.RowOf(bug.ErrShardFailed).Reason {
			return err // do not retry: the shard stays failed until an operator acts, and the error names it
		}
		code := status.Code(err)
		transient := code == codes.Unavailable || code == codes.ResourceExhausted || code == codes.Aborted ||
			errors.Is(err, ErrDamaged)
		switch {
		case began:
			waitingSince = time.Now()
		case errors.Is(err, errNoResponse):
			return fmt.Errorf("%s: %w within %s: %s", catalog.GroupName(group), ErrNoState, startTimeout,
				status.Convert(why).Message())
		}
		if ctx.Err() != nil || try == takeTries || !transient {
			return fmt.Errorf("%s: %w", catalog.GroupName(group), err)
		}
		why = err
		if t.Retried != nil {
			t.Retried(fmt.Errorf("%s: %s", catalog.GroupName(group), status.Convert(err).Message()))
		}
		wait.Idle(ctx, nil, min(takePause, startTimeout-time.Since(waitingSince)))
	}
}

// errNoResponse means that no node began to send a state in time.
var errNoResponse = errors.New("backup: no answer in time")

// errStalled is transient, so the state is requested again.
var errStalled = status.Error(codes.Unavailable, "the node has stopped sending the state")

// read requests one state and writes it to the backup. It fails with errNoResponse unless the first response arrives
// within the given time. began reports whether it did.
func (t *taking) read(ctx context.Context, group uint32, shard *uint32, within time.Duration) (began bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := time.AfterFunc(within, func() { cancel(errNoResponse) })
	defer timeout.Stop()
	p := Progress{File: fileOf(group)}
	asked := time.Now()
	request := &sealanev1.BackupRequest{Shard: shard, BytesPerSecond: t.BytesPerSecond, OnePass: true, HoldId: t.pin.id}
	stall := time.AfterFunc(math.MaxInt64, func() { cancel(errStalled) })
	defer stall.Stop()
	hasHeader := false
	err = t.source(ctx, request, func(part *sealanev1.BackupResponse) (err error) {
		stall.Stop() // the disk or the bucket may be slow, which is not the node's fault
		if !began {
			began = timeout.Stop()
			t.pin.renewed(asked)
			// If the backup's pin on retention was not renewed in time, retention may have removed records that the
			// states copied so far depend on.
			if lapsed := t.pin.takeLapse(); lapsed && len(t.w.manifest.States) > 0 {
				return errPinLapsed
			}
		}
		switch is := part.GetPart().(type) {
		case *sealanev1.BackupResponse_ReadBytes:
			p.Done = int64(is.ReadBytes)
		case *sealanev1.BackupResponse_Header:
			if hasHeader {
				t.w.describe(is.Header)
				p.Total = p.Done
				break
			}
			hasHeader = true
			p.Done = 0
			p.Total = int64(is.Header.GetBytes())
			err = t.w.begin(ctx, group, is.Header)
		case *sealanev1.BackupResponse_Data:
			p.Done += int64(len(is.Data))
			p.Total = max(p.Total, p.Done)
			_, err = t.w.Write(is.Data)
		}
		if err == nil {
			t.Progress.Report(p)
		}
		if hasHeader || p.Done > 0 { // until then the node may be waiting for other exports
			stall.Reset(takeStall)
		}
		return err
	})
	if err != nil {
		return began, cmp.Or(timeoutCause(ctx), err)
	}
	return began, t.w.end()
}

// timeoutCause returns errNoResponse or errStalled if that error cancelled ctx, and otherwise nil.
func timeoutCause(ctx context.Context) error {
	if err := context.Cause(ctx); errors.Is(err, errNoResponse) || errors.Is(err, errStalled) {
		return err
	}
	return nil
}
