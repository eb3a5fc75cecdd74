package backup_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/internal/management/backup"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

// slowCaller pauses once for three minutes after the first state, as a slow bucket makes a backup do.
type slowCaller struct {
	sealanev1.ClusterServiceClient
	cutOff bool // no renewal gets through meanwhile
	states atomic.Int64
}

func (c *slowCaller) Backup(
	ctx context.Context, m *sealanev1.BackupRequest, o ...grpc.CallOption,
) (sealanev1.ClusterService_BackupClient, error) {
	if m.HoldOnly && c.cutOff {
		return nil, status.Error(codes.Unavailable, "cut off")
	}
	if !m.HoldOnly && c.states.Add(1) == 2 {
		<-time.After(3 * time.Minute)
	}
	return c.ClusterServiceClient.Backup(ctx, m, o...)
}

func TestBackupBeginsAgainOnlyIfItsHoldLapsed(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		node := t.StartNode(func(cfg *server.Config) { cfg.Shards = 2 })
		for cutOff, want := range map[bool]int64{false: 3, true: 5} {
			c, heard := &slowCaller{ClusterServiceClient: sealanev1.NewClusterServiceClient(t.Conn(node.GRPCAddr())), cutOff: cutOff}, ""
			dir := t.TempDir()
			_, err := backup.Take(t.Context(), c, dir, backup.TakeOptions{Patience: time.Hour, Retried: func(err error) { heard += err.Error() }})
			t.Must(err)
			if got := c.states.Load(); got != want || strings.Contains(heard, "out of reach") != cutOff {
				t.Errorf("cut off %v: %d states were asked for, want %d; heard %q", cutOff, got, want, heard)
			}
			_, _, err = backup.Verify(t.Context(), dir, backup.VerifyOptions{})
			t.Must(err)
		}
	})
}
