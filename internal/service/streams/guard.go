package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/phrase/wording"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// maxTries bounds how often AgainIfStale tries a change.
const maxTries = 8

// AgainIfStale retries a change that the control group refused as stale. That happens if the state from which the
// change was computed has changed: the catalog's record of the stream's or subscription's name, which clean-up may
// remove, or the retention limits under which unread entries may be lost ([catalog.Exposure]).
func AgainIfStale[R any](ctx context.Context, control *group.Control, change func() (R, error)) (R, error) {
	for try := 1; ; try++ {
		out, err := change()
		if !errors.Is(err, catalog.ErrStale) || try == maxTries || control.Refresh(ctx) != nil {
			return out, err
		}
	}
}

// Losses describes the unread entries that a stream would lose now under the retention in e, or returns "" if there are
// none. d is the stream or any of its subscriptions.
func Losses(ctx context.Context, reader *read.Reader, d *definitions.Definition, e catalog.Exposure) (string, error) {
	if e == (catalog.Exposure{}) {
		return "", nil
	}
	unread, err := unreadOf(ctx, reader, d, func(v *read.View, p *record.Partition) ([]record.Loss, error) {
		var aged uint64
		var err error
		if e.MaxAge > 0 {
			if aged, err = p.OlderThan(v.State, e.MaxAge, v.Now); err != nil {
				return nil, err
			}
		}
		return p.Losses(v.State, func(key string) uint64 {
			if key == e.Group {
				return max(aged, p.Back(p.Head, e.Maxlen))
			}
			return aged
		})
	})
	switch {
	case unread == "":
		return "", err
	case e.MaxAge == 0:
		return "retention_maxlen removes " + unread, err
	case e.Group == "":
		return "retention_max_age removes " + unread, err
	}
	return "retention_maxlen and retention_max_age remove " + unread, err
}

// Unsettled describes the entries that a stream's subscriptions have not read, or returns "" if there are none. It also
// counts the stream's delayed publishes, and the pending messages of its consumer groups.
func Unsettled(
	ctx context.Context, reader *read.Reader, d *definitions.Definition,
) (unread string, pending uint64, err error) {
	byPartition := make([]uint64, len(d.Shards))
	unread, err = unreadOf(ctx, reader, d, func(v *read.View, p *record.Partition) ([]record.Loss, error) {
		delayed, err := query.DelayedPublishes(v.State, p)
		if err != nil {
			return nil, err
		}
		byPartition[p.Partition] = delayed
		errLanes := p.ScanCursors(v.State, func(c *record.Cursor) (bool, error) {
			if c.Type != stream.Group {
				return true, nil
			}
			l, _, err := record.GetLane(v.State, c.Lane)
			byPartition[p.Partition] += l.Counts.Pending()
			return true, err
		})
		losses, err := p.Losses(v.State, func(string) uint64 { return p.Head })
		return losses, cmp.Or(errLanes, err)
	})
	for _, n := range byPartition {
		pending += n
	}
	return unread, pending, err
}

// unreadOf adds up the losses of all partitions, and describes them by subscription, the largest first.
func unreadOf(
	ctx context.Context, reader *read.Reader, d *definitions.Definition,
	in func(*read.View, *record.Partition) ([]record.Loss, error),
) (string, error) {
	sums := map[string]*lossSum{}
	for partition, sh := range d.Shards {
		var losses []record.Loss
		err := reader.Confirmed(ctx, sh, true, func(v *read.View) error {
			p, err := query.GetPartition(v.State, d.Part(uint32(partition)).Stream())
			if p != nil && err == nil { // a partition that is not installed yet has no entries
				losses, err = in(v, p)
			}
			return err
		})
		if err != nil {
			return "", err
		}
		for _, l := range losses {
			sum := cmp.Or(sums[l.Key], &lossSum{key: l.Key})
			sum.entries += l.Entries
			sum.atMost = sum.atMost || l.AtMost
			sum.partitions = append(sum.partitions, partition)
			sums[l.Key] = sum
		}
	}
	var texts []string
	for _, sum := range slices.SortedFunc(maps.Values(sums), func(a, b *lossSum) int {
		return cmp.Or(cmp.Compare(b.entries, a.entries), cmp.Compare(a.key, b.key))
	}) {
		texts = append(texts, sum.String())
	}
	return wording.List(texts, maxNamed), nil
}

// lossSum counts the unread entries that one subscription would lose, over all partitions.
type lossSum struct {
	key        string
	entries    uint64
	atMost     bool
	partitions []int
}

func (l *lossSum) String() string {
	count := fmt.Sprint(l.entries, " entries")
	where := fmt.Sprint("partition ", l.partitions[0])
	if l.atMost {
		count = "up to " + count
	} else if l.entries == 1 {
		count = "1 entry"
	}
	if len(l.partitions) > 1 {
		where = fmt.Sprint(len(l.partitions), " partitions")
	}
	return fmt.Sprintf("%s of %s that %q has not read", count, where, stream.Name(l.key))
}
