package cleanup

import (
	"context"
	"math"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// fateRounds is how many rounds lie between two searches for old fates.
const fateRounds = 60

// removeFates removes what the lanes of a shard keep of entries that have left their streams. A stream may be in
// another shard, so the shard cannot tell that by itself.
func (c *cleaner) removeFates(ctx context.Context, number uint16) error {
	var oldest []command.ForgetFates
	err := c.view(ctx, number, func(r record.Reader, _ policy.Time) (err error) {
		oldest, err = oldestFates(r)
		return err
	})
	for i := 0; i < len(oldest) && err == nil; i++ {
		err = c.forget(ctx, number, oldest[i])
	}
	return err
}

// oldestFates returns the first fate of each lane, subscription and partition, as the command that would remove it.
func oldestFates(r record.Reader) (all []command.ForgetFates, err error) {
	for from := record.NewKey(record.KeyFate); ; {
		keys, err := record.Keys(r, from, record.NewKey(record.KeyFate+1), 1)
		if err != nil || len(keys) == 0 {
			return all, err
		}
		id, name, offset, ok := record.ParseFateKey(keys[0])
		if !ok {
			return nil, record.ErrCorrupt
		}
		l, _, err := record.GetLane(r, id)
		if err != nil {
			return nil, err
		}
		name.Namespace = l.Namespace
		all = append(all, command.ForgetFates{Part: name, Lane: id, Through: offset})
		from = record.PrefixEnd(record.FatePrefix(id, name))
	}
}

// forget removes the fates from the oldest one through the last entry that has left the stream. It removes all those of
// a deleted subscription.
func (c *cleaner) forget(ctx context.Context, number uint16, oldest command.ForgetFates) error {
	v, holders, err := c.newestAndHolders(catalog.Name{Namespace: oldest.Namespace, Name: oldest.Key})
	all := oldest
	all.Through = math.MaxUint64
	if v.Version != 0 && !v.Deleted {
		all.Through = 0
		for i := 0; i < len(holders) && err == nil; i++ {
			err = c.view(ctx, holders[i], func(r record.Reader, _ policy.Time) error {
				p, err := query.GetPartition(r, oldest.Stream())
				if p != nil {
					all.Through = p.Trimmed
				}
				return err
			})
		}
	}
	for more := all.Through >= oldest.Through; more && err == nil; {
		if err := c.propose(ctx, number, &all); err != nil {
			return err
		}
		err = c.view(ctx, number, func(r record.Reader, _ policy.Time) error {
			n, err := record.CountKeys(r, record.FatePrefix(all.Lane, all.Part), all.End(), 1)
			more = n > 0
			return err
		})
	}
	return err
}
