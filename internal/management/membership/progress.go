package membership

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/catalog/plan"
	"github.com/sealane/sealane/internal/phrase/frozen"
)

// Intervals at which a comparison shows its progress: in its operation, or in the log if it has none.
const (
	recordProgressEvery = 10 * time.Second
	logProgressEvery    = time.Minute
)

// whileHashing returns a context that ends when a replica has come no closer to its digest at index for longTimeout.
// A digest takes as long as the state is large, so no deadline would suit every shard.
func (d *Driver) whileHashing(
	ctx context.Context, replica string, group uint32, index uint64,
) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var last plan.GroupView
	advanced := time.Now()
	stopWatching := wait.Repeat(ctx, d.opts.Interval, func(context.Context) {
		now := reportOf(d.lastView.Load(), replica, group)
		if now.Group == group && now.Applied > 0 && now.Failure == "" {
			now.Applied = min(now.Applied, index)
			if now.Applied != last.Applied || now.Hashed != last.Hashed {
				advanced = time.Now()
			}
			last = now
		}
		if time.Since(advanced) >= longTimeout {
			cancel()
		}
	})
	return ctx, func() {
		stopWatching()
		cancel()
	}
}

// showProgress shows how much each member has hashed since the call, until stop is called.
func (d *Driver) showProgress(ctx context.Context, s *plan.Step) (stop func()) {
	before := d.lastView.Load()
	if s.Operation == "" {
		return wait.Repeat(ctx, logProgressEvery, func(context.Context) {
			d.opts.Logger.Info("comparing digests", "group", s.Group, "hashed", d.hashedSince(before, s))
		})
	}
	return wait.Repeat(ctx, recordProgressEvery, func(ctx context.Context) {
		o, t, _ := d.openTarget(ctx, s)
		if t == nil {
			return
		}
		t.Detail = frozen.WithProgress(t.Detail, d.hashedSince(before, s))
		// A failure is harmless, because the next report follows soon.
		_ = d.propose(ctx, &catalog.AdvanceOperation{ID: o.ID, ExpectVersion: o.Version, Target: t})
	})
}

func (d *Driver) hashedSince(before *plan.View, s *plan.Step) string {
	var parts []string
	for _, replica := range s.Alive {
		now := reportOf(d.lastView.Load(), replica, s.Group)
		earlier := min(reportOf(before, replica, s.Group).Hashed, now.Hashed) // a restart resets the count
		parts = append(parts, fmt.Sprintf("%s %d MiB", catalog.NodeOf(replica), (now.Hashed-earlier)>>20))
	}
	return strings.Join(parts, ", ")
}
