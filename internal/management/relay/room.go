package relay

import (
	"context"

	"github.com/sealane/sealane/internal/management/usage"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// MakeRoom removes unread entries that the built-in age has spared from a namespace that has reached its quota, so that
// a forgotten consumer group stops no webhook. It returns the bytes that it has freed, which may be fewer than want.
// Any node may call it.
func (r *Runner) MakeRoom(ctx context.Context, namespace string, want uint64) (freed uint64) {
	shards, err := r.groups.ShardsOf(namespace, "")
	if err != nil || r.groups.AwaitsResume.Load() {
		return 0
	}
	for _, sh := range shards {
		for freed < want {
			// After an error the publisher gets the quota's refusal, and a later publish tries again.
			c, bytes, err := r.planRoom(ctx, sh, namespace, want-freed)
			if err != nil || bytes == 0 {
				break
			}
			result, err := propose.Accepted(sh.Do(ctx, replication.Engine, &c))
			if err != nil {
				break
			}
			freed += bytes
			r.log.Warn("the quota removed old entries that a subscription had not read", "namespace", namespace,
				"stream", stream.Name(c.Key), "partition", c.Partition, "entries", result.Stream.Dropped)
		}
	}
	return freed
}

// planRoom plans a trim of the namespace's first partition in a shard that has spared entries.
func (r *Runner) planRoom(
	ctx context.Context, sh *group.Shard, namespace string, want uint64,
) (c command.TrimEntries, bytes uint64, err error) {
	if here := sh.Here(); here != nil && !here.Stamper.MayRemove() {
		return c, 0, nil
	}
	err = r.reader.Confirmed(ctx, sh, true, func(v *read.View) error {
		return query.ScanPartitionsOf(v.State, namespace, func(p *record.Partition) (more bool, err error) {
			c, bytes, err = query.PlanRoom(v.State, p, v.Now, want, usage.Added)
			return bytes == 0, err
		})
	})
	return c, bytes, err
}
