package config

import (
	"context"
	"io"
	"net"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/shard/host"
	"github.com/sealane/sealane/shard/host/stamp"
)

// Seams are the external dependencies of a node that a simulation can replace. A nil field selects the real one.
type Seams struct {
	FS      vfs.FS
	Listen  func(address string) (net.Listener, error)
	Dial    func(ctx context.Context, address string) (net.Conn, error)
	Clock   stamp.Clock
	Carrier host.Carrier
	Random  io.Reader // for message IDs
	// Webhooks is the network through which the HTTP adapter reaches receivers. Dial is for peers and issuers.
	Webhooks delivery.Network
	// SnapshotEntries and TrailingEntries make every group take snapshots early and keep a short log; 0 for the node's
	// own rule.
	SnapshotEntries, TrailingEntries uint64
	// PinnedLogBytes bounds the total size of the logs that the node keeps for other replicas; 0 for the node's own
	// rule.
	PinnedLogBytes uint64
	// LargeBackupBytes is the size from which scheduled backups follow the log archive; 0 for the default.
	LargeBackupBytes int64
	// CleanupEvery is the pause between two rounds of clean-up; 0 for the default.
	CleanupEvery time.Duration
	// AfterLogSync runs in each synced write of the log, and may pause to simulate a slow disk.
	AfterLogSync func()
	// BeforeEntrySync runs between the write of log entries and their sync. A crash during its pause loses them.
	BeforeEntrySync func()
	// Preparing keeps the node from being ready while the program that runs it is still applying definitions.
	Preparing func() bool
	// Bug plants a bug in the node; internal/bug has the names.
	Bug string
}

// Clock is the clock that a node runs on.
func Clock(s Seams) stamp.Clock {
	if s.Clock == nil {
		return stamp.NewClock()
	}
	return s.Clock
}

// Listen binds one of a node's ports.
func Listen(c *Config, address string) (net.Listener, error) {
	if c.Seams.Listen != nil {
		return c.Seams.Listen(address)
	}
	return net.Listen("tcp", address)
}
