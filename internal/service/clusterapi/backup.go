package clusterapi

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/archive"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/rules"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// Backup streams the state of one shard, or of the control group, to the client. If this node has no replica of that
// Raft group, it relays the state from a node that has one.
func (s *Service) Backup(m *sealanev1.BackupRequest, stream sealanev1.ClusterService_BackupServer) error {
	out := &clientBackup{groups: s.groups, stream: stream, began: time.Now(), round: s.groups.ArchiveRound()}
	number := uint32(catalog.ControlGroup)
	if m.Shard != nil {
		shards, err := s.groups.ShardsUpTo(m.GetShard())
		if err != nil {
			return apierr.Response(err)
		}
		if int64(m.GetShard()) >= int64(len(shards)) {
			return apierr.Response(apierr.Invalid("shard", "is %d, the cluster has shards 0 to %d", m.GetShard(),
				len(shards)-1))
		}
		number = group.Of(uint16(m.GetShard()))
	}
	if r := m.GetBytesPerSecond(); r != 0 && r < read.MinBackupRate {
		return apierr.Response(apierr.Invalid("bytes_per_second", "is %d, want at least %d, or 0 for no bound", r,
			read.MinBackupRate))
	}
	if m.GetRelease() {
		if err := s.releasePin(stream.Context(), m); err != nil {
			return apierr.Response(err)
		}
		return nil
	}
	// Refuse at once if a shard has failed. The backup could not finish, yet would suspend the other shards' retention.
	for _, sh := range s.groups.Shards() {
		if err := sh.Ref.Failure(); err != nil {
			return apierr.Response(fmt.Errorf("a backup needs every shard, and %w", err))
		}
	}
	s.warnAboutClusterKey(stream.Context())
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	if err := s.pinEntries(ctx, cancel, m.GetHoldId()); err != nil {
		return apierr.Response(err)
	}
	if m.GetHoldOnly() {
		return nil
	}
	request := &peerv1.BackupRequest{Group: number, BytesPerSecond: m.GetBytesPerSecond(), OnePass: m.GetOnePass()}
	err := s.reader.StreamBackup(ctx, request, out)
	if errors.Is(err, group.ErrNoSuchGroup) {
		err = s.reader.RelayBackup(ctx, request, out)
	}
	if err != nil {
		return apierr.Response(cmp.Or(context.Cause(ctx), err))
	}
	return nil
}

// clientBackup writes a Raft group's backup to the gRPC stream of the client that asked for it.
type clientBackup struct {
	groups *group.Set
	stream sealanev1.ClusterService_BackupServer
	began  time.Time
	round  archive.Name // the newest round before the state was read, so the state has all its entries
}

func (c *clientBackup) Progress(bytes uint64) error {
	return c.stream.Send(&sealanev1.BackupResponse{Part: &sealanev1.BackupResponse_ReadBytes{ReadBytes: bytes}})
}

func (c *clientBackup) Header(node string, h *peerv1.BackupHeader) error {
	// The shards are counted after the state was read. If the first and the last header of a backup agree, the control
	// group's state therefore has exactly the shards that were copied.
	shards, err := c.groups.CurrentShards()
	if err != nil {
		return err
	}
	logVersion := rules.Stored(h.GetApplyVersion()).LogVersion()
	header := &sealanev1.BackupHeader{
		Incarnation:  fmt.Sprintf("%016x", c.groups.Cluster.Incarnation),
		Shards:       uint32(len(shards)),
		NodeId:       node,
		Index:        h.GetIndex(),
		Bytes:        h.GetBytes(),
		Digest:       hex.EncodeToString(h.GetDigest()),
		LogVersion:   logVersion,
		Began:        timestamppb.New(c.began),
		ClusterKeys:  h.GetClusterKeys(),
		Term:         h.GetTerm(),
		ArchiveRound: c.round.String(),
	}
	return c.stream.Send(&sealanev1.BackupResponse{Part: &sealanev1.BackupResponse_Header{Header: header}})
}

func (c *clientBackup) Data(p []byte) error {
	return c.stream.Send(&sealanev1.BackupResponse{Part: &sealanev1.BackupResponse_Data{Data: p}})
}
