package read

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/propose"
)

// Limits of reading a group's state for a backup.
const (
	backupChunk = 256 << 10
	// backupWait bounds how long a replica may take to catch up with what was acknowledged before the call.
	backupWait = 30 * time.Second
	// MinBackupRate is the lowest rate limit of a backup, in bytes per second. A node serves one backup at a time, so a
	// slower backup could block others for days.
	MinBackupRate = 64 << 10
	// maxPacedBytes caps the bytes charged to the rate limit for one chunk, so that data which compresses very well
	// causes no pause that the caller takes for a stall. They take four minutes at MinBackupRate.
	maxPacedBytes = 16 << 20
	// backupProgress is how often progress is reported while there is no data to send yet.
	backupProgress = time.Second
)

// backupOut receives the stream of a group's state: either for a client, or for the node that relays it to the client.
type backupOut interface {
	Progress(bytes uint64) error
	Header(node string, h *peerv1.BackupHeader) error
	Data(p []byte) error
}

// StreamBackup streams the state of this node's replica of a group, once it includes everything acknowledged before the
// call.
func (rd *Reader) StreamBackup(ctx context.Context, m *peerv1.BackupRequest, out backupOut) error {
	number := m.GetGroup()
	ref, err := rd.groups.Ref(number)
	if err != nil {
		return err
	}
	grp, err := rd.groups.Group(number)
	if err != nil {
		return err
	}
	if grp.Quarantined() {
		return group.ErrQuarantined
	}
	if err := grp.Failure(); err != nil {
		return fmt.Errorf("%w that runs: %w", group.ErrNoSuchGroup, err)
	}
	select {
	case rd.backups <- struct{}{}:
		defer func() { <-rd.backups }()
	default:
		return apierr.ErrBackupRunning
	}
	confirming, cancel := context.WithTimeout(ctx, propose.LinearizableWait)
	index, err := ref.ReadIndex(confirming)
	cancel()
	bounded, cancel := context.WithTimeout(ctx, backupWait)
	if err == nil {
		err = grp.WaitApplied(bounded, index)
	}
	cancel()
	if err != nil {
		return readError(ctx, err)
	}
	if err := out.Progress(0); err != nil { // tells the caller that its wait for a leader is over
		return err
	}
	b := &stateSender{
		rd:        rd,
		replica:   grp,
		index:     index,
		out:       out,
		perSecond: m.GetBytesPerSecond(),
		keys:      neededKeys{group: number},
	}
	if m.GetOnePass() {
		return b.sendFramed(ctx)
	}
	return b.sendMeasured(ctx)
}

// pacer limits one pass over a state to a rate.
type pacer struct {
	perSecond uint64 // 0: no limit
	limiter   *rate.Limiter
	charged   uint64
}

// waitFor waits until the rate allows this many bytes since the start, or until the context ends. It charges at most
// maxPacedBytes, and the rest in later calls.
func (p *pacer) waitFor(ctx context.Context, bytes uint64) {
	if p.perSecond == 0 {
		return
	}
	now := time.Now()
	if p.limiter == nil { // start empty, and only here, so that waiting for an export slot does not allow a burst
		p.limiter = rate.NewLimiter(rate.Limit(p.perSecond), maxPacedBytes)
		p.limiter.AllowN(now, maxPacedBytes)
	}
	n := min(bytes-p.charged, maxPacedBytes)
	p.charged += n
	wait.Idle(ctx, nil, p.limiter.ReserveN(now, int(n)).Delay())
}

// RelayBackup forwards the backup stream of a node that has a replica.
func (rd *Reader) RelayBackup(ctx context.Context, m *peerv1.BackupRequest, out backupOut) error {
	number := m.GetGroup()
	ref, err := rd.groups.Ref(number)
	if err != nil {
		return err
	}
	failed := fmt.Errorf("%w: %s", apierr.ErrNoReplica, catalog.GroupName(number))
	for _, node := range rd.holders(ref) {
		begun, err := rd.relay(ctx, node, m, out)
		if err == nil || begun || ctx.Err() != nil {
			return err
		}
		failed = errors.Join(failed, fmt.Errorf("node %s: %w", node, err))
	}
	return failed
}

// relay forwards one node's stream. begun means that the header was forwarded, so no other node can take over.
func (rd *Reader) relay(
	ctx context.Context, node string, m *peerv1.BackupRequest, out backupOut,
) (begun bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := rd.peers.Client(node).Backup(ctx, m)
	if err != nil {
		return begun, apierr.PeerError(err)
	}
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return begun, nil
		}
		if status.Code(err) == codes.ResourceExhausted {
			return begun, fmt.Errorf("%w: %w", errSourceBusy, apierr.PeerError(err))
		}
		if err != nil {
			return begun, apierr.PeerError(err)
		}
		switch p := part.GetPart().(type) {
		case *peerv1.BackupResponse_ReadBytes:
			err = out.Progress(p.ReadBytes)
		case *peerv1.BackupResponse_Header:
			begun = true
			err = out.Header(node, p.Header)
		case *peerv1.BackupResponse_Data:
			err = out.Data(p.Data)
		}
		if err != nil {
			return begun, err
		}
	}
}
