package cleanup

import (
	"cmp"
	"context"
	"slices"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// messagesPerRound paces the search for unused versions, which reads every message of a definition in a shard. The next
// search is delayed by one round for every messagesPerRound messages that were read.
const messagesPerRound = 20_000

type shardDefinition struct {
	shard uint16
	catalog.Name
}

// removeFromShards removes old fates and unused old versions from the shards that this node leads.
func (c *cleaner) removeFromShards(ctx context.Context) error {
	due := c.searchDue
	c.searchDue = map[shardDefinition]uint64{}
	led := slices.DeleteFunc(c.allShards(), func(number uint16) bool { return !c.leads(number) })
	if len(led) == 0 {
		return nil
	}
	var errFates error
	for i := 0; i < len(led) && c.round%fateRounds == 0; i++ {
		errFates = cmp.Or(errFates, c.removeFates(ctx, led[i]))
	}
	errVersions := c.eachPage(ctx, catalog.WithOldVersions, func(page []catalog.Name) (first error) {
		for _, name := range page {
			_, holders, err := c.newestAndHolders(name)
			first = cmp.Or(first, err)
			for _, number := range holders {
				d := shardDefinition{shard: number, Name: name}
				if due[d] > c.round {
					c.searchDue[d] = due[d]
				} else if slices.Contains(led, number) {
					first = cmp.Or(first, c.removeFromShard(ctx, d))
				}
			}
		}
		return first
	})
	return cmp.Or(errFates, errVersions)
}

func (c *cleaner) newestAndHolders(name catalog.Name) (catalog.Version, []uint16, error) {
	v, ok, err := catalog.Newest(c.control(), name.Namespace, name.Name)
	if err != nil || !ok {
		return v, nil, err
	}
	holders, err := catalog.Holders(c.control(), &v, c.shards())
	return v, holders, err
}

func (c *cleaner) removeFromShard(ctx context.Context, d shardDefinition) error {
	var plan query.VersionPlan
	err := c.view(ctx, d.shard, func(r record.Reader, _ policy.Time) (err error) {
		plan, err = query.PlanVersions(interruptible{ctx, r}, d.Namespace, d.Name.Name)
		return err
	})
	if err != nil {
		return err
	}
	c.searchDue[d] = c.round + uint64(plan.Read/messagesPerRound)
	if len(plan.Versions) == 0 {
		return nil
	}
	return c.propose(ctx, d.shard, &plan.RemoveVersions)
}

// interruptible is a shard reader that fails once its context ends, so that a long search does not delay the node's
// shutdown.
type interruptible struct {
	ctx context.Context
	record.Reader
}

// Get reads one key, unless the context has ended.
func (r interruptible) Get(key []byte) ([]byte, bool, error) {
	if err := r.ctx.Err(); err != nil {
		return nil, false, err
	}
	return r.Reader.Get(key)
}

// removeFromControl removes from the control group the old versions that every shard has already removed. A version
// stays while a lagging shard may still need to install it.
func (c *cleaner) removeFromControl(ctx context.Context) error {
	return c.eachPage(ctx, catalog.WithOldVersions, func(page []catalog.Name) (first error) {
		for _, name := range page {
			first = cmp.Or(first, c.removeGone(ctx, name))
		}
		return first
	})
}

func (c *cleaner) removeGone(ctx context.Context, name catalog.Name) error {
	newest, holders, err := c.newestAndHolders(name)
	if err != nil {
		return err
	}
	gone, err := catalog.VersionsUpTo(c.control(), name, policy.LastOldVersion(newest.Version))
	if err != nil {
		return err
	}
	// Even if the definition has no old versions, the command to remove them is proposed, because it takes the name off
	// the index of definitions with old versions.
	hadOld := len(gone) > 0
	for _, number := range holders {
		err := c.view(ctx, number, func(r record.Reader, _ policy.Time) error {
			kept, last, err := query.OldVersions(r, name.Namespace, name.Name)
			gone = slices.DeleteFunc(gone, func(v uint64) bool {
				_, found := slices.BinarySearch(kept, v)
				return found || v > last
			})
			return err
		})
		if err != nil || hadOld && len(gone) == 0 {
			return err
		}
	}
	gone = gone[:min(len(gone), catalog.MaxRemovedVersions)]
	return c.proposeControl(ctx, &catalog.RemoveVersions{Namespace: name.Namespace, Name: name.Name, Versions: gone})
}
