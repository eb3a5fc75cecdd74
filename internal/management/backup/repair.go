package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/mapping/adapter/streamkind"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// A backup copies one shard after another while the cluster runs. A destination or an export may hand a message over to
// a stream whose shard is already copied, and then record the hand-over in a shard that is copied later. The restored
// ledger would then claim a stream entry that does not exist. So a restore compares the evidence of every hand-over
// with the head of its partition, and appends the missing entries from the sender's own copy of each message.

// clockSkew is the tolerance with which times from the clocks of two groups are compared.
const clockSkew = time.Second

// target is the stream that a stream name resolves to in the backup.
type target struct {
	catalog.Name
	since  policy.Time // a hand-over before this time went to an earlier stream of the same name
	shards []uint16    // the shard of each partition; nil if no stream has the name
	heads  []uint64    // offset of the newest entry of each partition in the backup
}

// missingEntry is a hand-over whose entry is not in the backup's copy of its stream.
type missingEntry struct {
	query.HandOver
	to *target
}

// repairer implements shard.Repairer for one shard. It produces the commands that append the shard's missing stream
// entries.
type repairer struct {
	*restoring
	missing []missingEntry    // sorted by stream, partition and offset
	defined *target           // the last stream whose definitions were queued
	queue   []command.Command // InstallDestination commands that Next has yet to return
	last    *target           // the stream of the last Publish that Next returned; nil after an install
	lost    map[catalog.Name]uint64

	platform *definitions.Platform
}

func (r *restoring) controlState() catalog.Reader { return r.store.State(catalog.ControlGroup) }

func (r *restoring) shardState(number uint16) record.Reader { return r.store.State(uint32(number) + 1) }

// findMissingEntries returns a repairer for each shard, with the entries that the shard is missing. All states must be
// in the store, and none changed yet.
func (r *restoring) findMissingEntries(ctx context.Context) ([]*repairer, error) {
	stored, _, err := catalog.GetPlatform(r.controlState(), 0)
	if err != nil {
		return nil, err
	}
	platform, err := definitions.DecodePlatform(stored)
	if err != nil {
		return nil, err
	}
	repairers := make([]*repairer, len(r.last)-1)
	for i := range repairers {
		repairers[i] = &repairer{restoring: r, lost: map[catalog.Name]uint64{}, platform: platform}
	}
	targets := map[catalog.Name]*target{}
	searching, ctx := errgroup.WithContext(ctx)
	searching.SetLimit(workers())
	compare := func(h query.HandOver) (err error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		name := catalog.Name{Namespace: h.Namespace, Name: h.Stream}
		if targets[name] == nil {
			if targets[name], err = r.findTarget(name); err != nil {
				return err
			}
		}
		to, partition := targets[name], int(h.Entry.Partition)
		if partition < len(to.shards) && h.Entry.Offset > to.heads[partition] && h.At >= to.since {
			m := repairers[to.shards[partition]]
			m.missing = append(m.missing, missingEntry{HandOver: h, to: to})
		}
		return ctx.Err()
	}
	for number := range uint16(len(repairers)) {
		search := &scanProgress{ctx: ctx, at: Progress{File: fileOf(uint32(number) + 1)}, progress: r.report}
		searching.Go(func() error {
			if err := query.ScanHandOvers(watchedState{r.shardState(number), search}, compare); err != nil {
				return fmt.Errorf("shard %d: %w", number, err)
			}
			return nil
		})
	}
	if err := searching.Wait(); err != nil {
		return nil, err
	}
	for _, m := range repairers {
		slices.SortStableFunc(m.missing, func(a, b missingEntry) int {
			return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Stream, b.Stream),
				cmp.Compare(a.Entry.Partition, b.Entry.Partition), cmp.Compare(a.Entry.Offset, b.Entry.Offset),
				cmp.Compare(a.Ref.ID.Shard(), b.Ref.ID.Shard()))
		})
	}
	return repairers, nil
}

func (r *restoring) findTarget(name catalog.Name) (*target, error) {
	named, err := catalog.Streams.Lookup(r.controlState(), name.Namespace, name.Name)
	if err != nil || !named.Live {
		return &target{}, err
	}
	to := &target{Name: catalog.Name{Namespace: name.Namespace, Name: named.Key}}
	versions, err := catalog.VersionsUpTo(r.controlState(), to.Name, 1<<63)
	if err != nil || len(versions) == 0 {
		return to, err
	}
	oldest, _, err := catalog.GetVersion(r.controlState(), name.Namespace, named.Key, versions[0])
	if err != nil {
		return nil, err
	}
	s, err := stream.Decode[stream.Stream](oldest.Spec.Target.Spec)
	if err != nil {
		return nil, err
	}
	to.since = oldest.CreatedAt.Add(-clockSkew)
	to.shards = s.Shards
	to.heads = make([]uint64, len(s.Shards))
	for partition, number := range s.Shards {
		p, err := query.GetPartition(r.shardState(number), to.part(uint32(partition)))
		if err != nil {
			return nil, err
		}
		if p != nil {
			to.heads[partition] = p.Head
		}
	}
	return to, nil
}

func (t *target) part(partition uint32) record.Part {
	return record.Part{Namespace: t.Namespace, Key: t.Name.Name, Partition: partition}
}

// Next implements shard.Repairer.
func (m *repairer) Next() (c command.Command, err error) {
	m.last = nil
	for c == nil && err == nil && len(m.missing) > 0 {
		switch next := &m.missing[0]; {
		case len(m.queue) > 0:
			c = m.queue[0]
			m.queue = m.queue[1:]
		case m.defined != next.to:
			m.defined = next.to
			err = m.queueDefinitions(next.to)
		default:
			m.missing = m.missing[1:]
			c, err = m.publishOf(next)
		}
	}
	return c, err
}

// queueDefinitions queues commands that install a stream and its subscriptions, which may be newer than the copy of the
// shard. They must precede the entries, because a subscription that is installed after the entries could skip them.
func (m *repairer) queueDefinitions(to *target) error {
	keys, err := catalog.SubscriptionsOf(m.controlState(), to.Namespace, to.Name.Name)
	if err != nil {
		return err
	}
	for _, key := range slices.Insert(keys, 0, to.Name.Name) {
		v, _, err := catalog.Newest(m.controlState(), to.Namespace, key)
		if err != nil {
			return err
		}
		install := &command.InstallDestination{}
		if install.Epoch, err = catalog.Epoch(m.controlState()); err != nil {
			return err
		}
		if install.Destination, err = convert.ShardDestination(v); err != nil {
			return err
		}
		m.queue = append(m.queue, install)
	}
	return nil
}

// publishOf returns the command that appends a missing entry. If the sender no longer has the payload, it counts the
// entry as lost and returns nil.
func (m *repairer) publishOf(l *missingEntry) (command.Command, error) {
	sent, err := query.LoadHandOver(m.shardState(l.Ref.ID.Shard()), &l.HandOver)
	if err != nil || sent == nil {
		m.lost[l.to.Name]++
		return nil, err
	}
	request := &delivery.Request{
		MessageID:   sent.Name,
		Generation:  l.Ref.Generation,
		OrderingKey: sent.OrderingKey,
		ContentType: sent.ContentType,
		TraceParent: sent.TraceParent,
		TraceState:  sent.TraceState,
		Payload:     sent.Payload,
		ExpireAt:    sent.ExpireAt,
		Attributes:  sent.Attributes,
		EventID:     sent.EventID,
	}
	request.SetEvent(&sent.OfEvent, sent.OfEntry, sent.Published)
	version, err := record.ApplyVersion(m.shardState(l.to.shards[l.Entry.Partition]))
	if err != nil {
		return nil, err
	}
	c := streamkind.Publish(request)
	c.Part = l.to.part(l.Entry.Partition)
	c.Entry.Offset = l.Entry.Offset
	m.platform.Label(&c.Entry, rules.Version(version).Has(rules.WholeEvents))
	m.last = l.to
	m.out.Mended++
	return c, nil
}

// Refused implements shard.Repairer. It counts a refused Publish as a lost entry. A refused install is not counted,
// because it shows as refusals of the entries that follow it.
func (m *repairer) Refused() {
	if m.last != nil {
		m.lost[m.last.Name]++
		m.out.Mended--
	}
}

// reportMissing describes in Restored.Missing the stream entries that could not be repaired, and warns if the backup is
// too old to reveal all missing entries.
func (r *restoring) reportMissing(repairers []*repairer) error {
	lost := map[string]uint64{}
	for _, m := range repairers {
		for name, n := range m.lost {
			lost[name.Namespace+"/"+stream.Name(name.Name)] += n
		}
	}
	for _, name := range slices.Sorted(maps.Keys(lost)) {
		r.out.Missing += fmt.Sprintf("stream %s lacks %d entries that the ledger shows as handed "+
			"to it: their payloads or their partition are not in the backup\n", name, lost[name])
	}
	if r.m.LogVersion >= rules.Version(rules.BackupsKeepNotifications).LogVersion() || r.m.Shards == 1 {
		return nil
	}
	return catalog.Streams.Scan(r.controlState(), "", "", func(_, _ string) (bool, error) {
		r.out.Missing += "the backup is from before apply version 10, so streams may lack " +
			"notifications from its time, and entries whose messages retention removed while it was taken\n"
		return false, nil
	})
}
