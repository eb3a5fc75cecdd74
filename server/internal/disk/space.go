package disk

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/config"
	"github.com/sealane/sealane/server/internal/process"
	"github.com/sealane/sealane/storage"
)

// spaceEvery is how often free space is checked.
const spaceEvery = 250 * time.Millisecond

// startFreeBytes is what a start needs: it replays the log and flushes.
const startFreeBytes = 64 << 20

// CheckStartSpace refuses to start on a full disk, where opening the store would only fail again and again.
func CheckStartSpace(cfg *config.Config) error {
	if cfg.InMemory || cfg.MinFreeBytes == 0 {
		return nil
	}
	usage, err := usageOf(cfg.DataDir)
	if err != nil {
		return err
	}
	if usage.AvailBytes < startFreeBytes {
		return fmt.Errorf("%w: data-dir %s has %d bytes free, a start needs %d", apierr.ErrNoSpace, cfg.DataDir, usage.AvailBytes, startFreeBytes)
	}
	return nil
}

// Monitor watches the free space of the data directory.
type Monitor struct {
	cfg   *config.Config
	log   *slog.Logger
	proc  *process.Process
	store *storage.Store

	Volume  Volume
	MinFree int64 // below it the disk is Low

	Low  atomic.Bool
	Free atomic.Uint64
}

// NewMonitor returns a monitor that reports enough space until Watch is called.
func NewMonitor(proc *process.Process, store *storage.Store) *Monitor {
	v := VolumeOf(proc.Config)
	return &Monitor{cfg: proc.Config, log: proc.Log, proc: proc, store: store, Volume: v, MinFree: v.minFree(proc.Config)}
}

// lookAtSpace compares what is free with the floor and logs when it crosses it.
func (s *Monitor) lookAtSpace() {
	free, err := s.store.FreeBytes()
	if err != nil {
		s.log.Warn("free disk space cannot be read", "error", err)
		return
	}
	s.Free.Store(free)
	low := free < uint64(s.MinFree)
	if s.Low.Swap(low) == low {
		return
	}
	if low {
		s.log.Error("disk is nearly full: new messages are refused", "free_bytes", free, "min_free_bytes", s.MinFree, "data_dir", s.cfg.DataDir)
		return
	}
	s.log.Info("disk has space again: new messages are taken", "free_bytes", free)
}

// Watch runs until the context ends.
func (s *Monitor) Watch(ctx context.Context) {
	if s.cfg.InMemory || s.cfg.MinFreeBytes == 0 {
		return
	}
	s.lookAtSpace()
	s.proc.Background.Go(func() {
		tick := time.NewTicker(spaceEvery)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				s.lookAtSpace()
			case <-ctx.Done():
				return
			}
		}
	})
}
