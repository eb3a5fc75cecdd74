package cleanup

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// maxPause is the most rounds for which the cleaner skips a deleted definition that was still needed at its last check.
const maxPause = 64

// candidate is the result of the last check of whether a deleted definition can be erased.
type candidate struct {
	// unneeded means that no shard kept anything that needs the definition. It is erased only if the next round finds
	// the same. That delay lets commands arrive that were sent before the deletion, such as the last batch of a push
	// subscription.
	unneeded bool
	pause    uint64 // rounds between checks; doubles while the definition is needed
	due      uint64 // the round of the next check
}

// erasure tracks the progress of erasing one deleted definition within one round.
type erasure struct {
	catalog.Erasure
	inShard command.Erasure
	holders []uint16 // the definition's own shards, which must know of the deletion before erasing begins
	shards  []uint16 // the holders, and other shards that may have its records
	begun   bool     // the control group has marked it as being erased
	waits   bool     // the erasure cannot proceed in this round
}

func waiting(e *erasure) bool { return e.waits }

// eraseDeleted erases the deleted definitions that were found unneeded both in this round and in the previous check.
// Definitions that are still needed are checked again with exponential backoff.
func (c *cleaner) eraseDeleted(ctx context.Context) error {
	known := c.deleted
	c.deleted = map[catalog.Erasure]candidate{}
	exportTargets := sync.OnceValues(func() (map[catalog.Name]bool, error) { return c.exportTargets(ctx) })
	return c.eachPage(ctx, catalog.Deleted, func(page []catalog.Name) error {
		batch, err := c.dueErasures(page, known)
		if err != nil {
			return err
		}
		if err := c.keepExportTargets(batch, exportTargets); err != nil {
			return err
		}
		readErr := c.inspect(ctx, batch, func(e *erasure, number uint16, left *command.Remains) bool {
			return left.Needed || !left.Installed && !e.begun && slices.Contains(e.holders, number)
		})
		for _, e := range batch {
			last := known[e.Erasure]
			next := candidate{unneeded: true}
			if e.waits {
				pause := min(max(2*last.pause, 1), maxPause)
				next = candidate{pause: pause, due: c.round + pause}
			}
			c.deleted[e.Erasure] = next
			e.waits = e.waits || !last.unneeded
		}
		return cmp.Or(c.erase(ctx, slices.DeleteFunc(batch, waiting)), readErr)
	})
}

// dueErasures returns an erasure for each definition of a page that is due for a check in this round, and that the
// catalog does not hold back.
func (c *cleaner) dueErasures(page []catalog.Name, known map[catalog.Erasure]candidate) (batch []*erasure, err error) {
	open, err := catalog.OpenOperations(c.control())
	if err != nil {
		return nil, err
	}
	for _, name := range page {
		version, err := catalog.NewestNumber(c.control(), name)
		if err != nil {
			return nil, err
		}
		id := catalog.Erasure{Name: name, Version: version}
		if last := known[id]; last.due > c.round {
			c.deleted[id] = last
			continue
		}
		waits, err := catalog.ErasureWaits(c.control(), open, name)
		if err != nil {
			return nil, err
		}
		if waits {
			continue
		}
		e, err := c.newErasure(id)
		if err != nil {
			return nil, err
		}
		batch = append(batch, e)
	}
	return batch, nil
}

func (c *cleaner) newErasure(id catalog.Erasure) (*erasure, error) {
	v, holders, err := c.newestAndHolders(id.Name)
	if err != nil {
		return nil, err
	}
	e := &erasure{Erasure: id, holders: holders, shards: holders}
	e.inShard = command.Erasure{Namespace: id.Namespace, Name: id.Name.Name, Version: id.Version, Operation: v.Operation}
	if e.begun, err = catalog.BeingErased(c.control(), id.Name); err != nil {
		return nil, err
	}
	if stream.IsStream(v.Spec.Name) {
		e.shards = c.allShards() // its push subscriptions may have made messages anywhere
	}
	if !stream.IsSubscription(v.Spec.Name) || v.Spec.Target == nil {
		return e, nil
	}
	s, err := stream.Decode[stream.Subscription](v.Spec.Target.Spec)
	if err != nil || s.Destination == "" {
		return e, err
	}
	e.inShard.PushesTo = s.Destination
	_, lanes, err := c.newestAndHolders(catalog.Name{Namespace: id.Namespace, Name: s.Destination})
	e.shards = slices.Concat(holders, lanes)
	return e, err
}

// keepExportTargets postpones the erasure of a definition while another deleted definition exports dead letters to it.
// The exporter may still produce dead letters. They would be held for a name that no longer exists, or be sent to a
// later definition with that name.
func (c *cleaner) keepExportTargets(batch []*erasure, exportTargets func() (map[catalog.Name]bool, error)) error {
	for _, e := range batch {
		ever, err := catalog.ExportedTo(c.control(), e.Namespace, e.Name.Name)
		if err != nil {
			return err
		}
		if !ever || e.begun {
			continue
		}
		targets, err := exportTargets()
		if err != nil {
			return err
		}
		e.waits = targets[e.Name]
	}
	return nil
}

// exportTargets returns the names to which deleted definitions export their dead letters.
func (c *cleaner) exportTargets(ctx context.Context) (map[catalog.Name]bool, error) {
	targets := map[catalog.Name]bool{}
	err := c.eachPage(ctx, catalog.Deleted, func(page []catalog.Name) error {
		for _, name := range page {
			v, _, err := catalog.Newest(c.control(), name.Namespace, name.Name)
			if err != nil {
				return err
			}
			targets[catalog.Name{Namespace: name.Namespace, Name: v.Spec.DeadLetter.Export}] = true
		}
		return nil
	})
	return targets, err
}

// inShard returns the erasures of a batch that involve a shard and are not waiting.
func inShard(batch []*erasure, number uint16) []*erasure {
	return slices.DeleteFunc(slices.Clone(batch), func(e *erasure) bool {
		return e.waits || !slices.Contains(e.shards, number)
	})
}

// inspect reads which records of the definitions remain in each shard. It marks an erasure as waiting if blocks returns
// true for any of its shards, or if such a shard cannot be read or is being backed up.
func (c *cleaner) inspect(
	ctx context.Context, batch []*erasure, blocks func(*erasure, uint16, *command.Remains) bool,
) (first error) {
	for _, number := range c.allShards() {
		here := inShard(batch, number)
		if len(here) == 0 {
			continue
		}
		// Assume that each erasure must wait, so that a failed read or a backup leaves it waiting.
		for _, e := range here {
			e.waits = true
		}
		err := c.view(ctx, number, func(r record.Reader, now policy.Time) error {
			if held, err := query.PinnedByBackup(r, now); err != nil || held {
				return err
			}
			for _, e := range here {
				left, err := e.inShard.Remains(r)
				if err != nil {
					return err
				}
				e.waits = blocks(e, number, &left)
			}
			return nil
		})
		first = cmp.Or(first, err)
	}
	return first
}

// erase takes definitions through the three steps that catalog.BeginErasure describes: mark them in the control group,
// erase them in the shards, and finish in the control group. A later round repeats the steps for any definition that
// remains.
func (c *cleaner) erase(ctx context.Context, batch []*erasure) error {
	if len(batch) == 0 {
		return nil
	}
	if err := c.proposeControl(ctx, &catalog.BeginErasure{Definitions: namesOf(batch)}); err != nil {
		return err
	}
	for _, e := range batch {
		marked, err := catalog.BeingErased(c.control(), e.Name)
		if err != nil {
			return err
		}
		e.waits = !marked
	}
	// The erasure epoch is a counter that rises when definitions are marked as being erased. Read it only after the
	// marking, so that the shards get an epoch that covers all of these definitions.
	epoch, err := catalog.Epoch(c.control())
	if err != nil {
		return err
	}
	for _, number := range c.allShards() {
		command := &command.EraseDefinitions{Epoch: epoch}
		for _, e := range inShard(batch, number) {
			command.Definitions = append(command.Definitions, e.inShard)
		}
		if len(command.Definitions) == 0 {
			continue
		}
		if err := c.propose(ctx, number, command); err != nil {
			return err
		}
	}
	err = c.inspect(ctx, batch, func(_ *erasure, _ uint16, left *command.Remains) bool { return !left.Gone() })
	batch = slices.DeleteFunc(batch, waiting)
	if err != nil || len(batch) == 0 {
		return err
	}
	for _, e := range batch {
		// A later definition with this name may be deleted at the same version, and must not inherit this result.
		delete(c.deleted, e.Erasure)
	}
	return c.proposeControl(ctx, &catalog.FinishErasure{Epoch: epoch, Definitions: namesOf(batch)})
}

func namesOf(batch []*erasure) []catalog.Erasure {
	names := make([]catalog.Erasure, len(batch))
	for i, e := range batch {
		names[i] = e.Erasure
	}
	return names
}
