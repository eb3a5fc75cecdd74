package process

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/descriptors"
	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/internal/base/memory"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/host/stamp"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// Process holds the identity, clock and lifetime of one run of a node. It refers to no other component.
type Process struct {
	Config  *config.Config
	Log     *slog.Logger
	Version string // of the build
	Started time.Time
	clock   stamp.Clock
	Stamper *stamp.Stamper
	Memory  *memory.Node
	Random  Random
	// Descriptors is the division of the limit of open files.
	Descriptors *descriptors.Budget
	Planted     bug.Planted // set only by tests
	// Bugs logs and counts the errors that are confined to a piece of work, and ends the node for the others.
	Bugs     bug.Handler
	confined *bugRecord

	// Set when the store is opened, before any component exists.
	Boot     uint64
	Replica  string // its replica id
	HadState bool   // the directory held a control group when it was opened

	Incarnation atomic.Uint64 // of its cluster; 0 until that is known
	Draining    atomic.Bool

	// BackupSchedule is the state of scheduled backups that this node reports to the other nodes. It is nil without
	// backup-to.
	BackupSchedule atomic.Pointer[peerv1.BackupSchedule]
	// Archive is the log archive's state as this node reports it to the others. It is nil if the node writes none.
	Archive atomic.Pointer[peerv1.ArchiveState]
	// Scrubbed is the index in the control group's log up to which all erased data has been removed from this node's
	// files.
	Scrubbed atomic.Uint64

	Running    context.Context // ends when the node closes
	Stop       context.CancelFunc
	Background sync.WaitGroup
	Failed     chan error
	failOnce   sync.Once
}

// New starts the lifetime of a node.
func New(cfg *config.Config, log *slog.Logger, version string) *Process {
	p := &Process{Config: cfg, Log: log, Version: version, Started: time.Now(), Failed: make(chan error, 1)}
	p.Memory = memory.NewNode(memory.NewPlan(cfg))
	p.Descriptors = descriptors.Divide(descriptors.Limit(), log)
	p.Planted = bug.Planted(cmp.Or(cfg.Seams.Bug, fault.Bug()))
	p.Random.source = cmp.Or(cfg.Seams.Random, rand.Reader)
	p.Bugs = p.confine
	p.confined = newBugRecord()
	p.Running, p.Stop = context.WithCancel(context.Background())
	return p
}

// StartClock sets up the node's clock and its source of log timestamps. Fault injection must be configured before the
// call.
func (p *Process) StartClock() {
	p.clock = fault.Clock(config.Clock(p.Config.Seams))
	p.Stamper = stamp.New(p.clock, 0)
}

// Wall returns the wall-clock time, from the same clock that the stamper uses.
func (p *Process) Wall() policy.Time {
	_, wall := p.clock.Read()
	return wall
}

// Await waits for a signal, a timeout, the end of the context or the failure of the node.
func (p *Process) Await(ctx context.Context, signal <-chan struct{}, most time.Duration) error {
	select {
	case <-signal:
		return nil
	case <-time.After(most):
		return nil
	case err := <-p.Failed:
		p.Failed <- err
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Fail is called when the process must stop, for example because a write to the log failed or the control group
// cannot apply an entry. Only the first reason is kept.
func (p *Process) Fail(err error) {
	p.failOnce.Do(func() {
		p.Log.Error("the node must stop", "error", err)
		p.Failed <- err
	})
}

// RandomID generates a random nonzero ID.
func RandomID() uint64 {
	var b [8]byte
	rand.Read(b[:]) // never fails: the runtime ends the process instead
	return binary.BigEndian.Uint64(b[:]) | 1
}
