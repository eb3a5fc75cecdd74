package consume

import (
	"cmp"
	"context"
	"encoding/hex"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/memory"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// maxScan bounds the entries of one partition that a read of an event_store subscription examines.
const maxScan = 20_000

// eventStoreRead is one read of an event_store subscription.
type eventStoreRead struct {
	*reading
	after   map[uint32]uint64 // by partition: the offset after which the scan continues
	out     []*sealanev1.Delivery
	size    int
	scanned bool
	renew   bool
	large   bool // memory is reserved for a full response
}

// follow serves a read of an event_store subscription. It returns the entries after the request's offsets, or after the
// stored positions. It writes to the log only to claim the subscription or to renew the owner's lease.
func (r *reading) follow(ctx context.Context, m *sealanev1.ReadRequest) (*sealanev1.ReadResponse, error) {
	var c request.Checker
	f := &eventStoreRead{reading: r, after: offsets(&c, "after", m.GetAfter(), r.d)}
	claim := m.GetOwnerToken() == ""
	if !claim {
		f.token = ownerToken(&c, m.GetOwnerToken())
	}
	err := c.Err()
	if err == nil && claim {
		err = f.claim(ctx)
	}
	if err == nil {
		deadline := deadlineAfter(time.Now(), min(r.timeout, r.d.Spec.Target.Timeout/2))
		err = r.await(ctx, deadline, func() (time.Duration, error) { return f.look(ctx) })
		// The failed call never returns the owner token, so release the claim. The next reader would otherwise have to
		// wait for its lease to expire.
		if err != nil && claim {
			r.d.Shards[0].Propose(replication.Engine, []command.Command{&command.Own{
				Part:    r.d.Part(0),
				Token:   f.token,
				Release: true,
			}}, func([]command.Result, error) {})
		}
	}
	if err != nil {
		return nil, err
	}
	out := &sealanev1.ReadResponse{Deliveries: f.out, OwnerToken: hex.EncodeToString(f.token[:])}
	for partition := range uint32(len(r.d.Shards)) {
		out.ScannedThrough = append(out.ScannedThrough,
			stream.EntryID{Partition: partition, Offset: f.after[partition]}.String())
	}
	return out, nil
}

func ownerToken(c *request.Checker, text string) (token record.Token) {
	if len(text) == hex.EncodedLen(len(token)) {
		if _, err := hex.Decode(token[:], []byte(text)); err == nil {
			return token
		}
	}
	c.Fail("owner_token", "must be the one that a read returned")
	return token
}

// offsets parses entry IDs into a map from partition to offset, and refuses two IDs of the same partition.
func offsets(c *request.Checker, field string, ids []string, d *definitions.Definition) map[uint32]uint64 {
	out := map[uint32]uint64{}
	for _, text := range ids {
		id := c.EntryID(field, text, len(d.Shards))
		if _, twice := out[id.Partition]; twice {
			c.Fail(field, "names partition %d twice; give only its last entry", id.Partition)
		}
		out[id.Partition] = id.Offset
		if c.Err() != nil {
			break
		}
	}
	return out
}

// claim makes this read the owner of the subscription. It takes ownership in partition 0, and then fences earlier
// owners out of the other partitions before any entry is read.
func (f *eventStoreRead) claim(ctx context.Context) error {
	first := command.Own{Part: f.d.Part(0), Token: f.token, Claim: true, Consumer: f.consumer}
	r, err := propose.Accepted(f.d.Shards[0].Do(ctx, replication.Engine, &first))
	if err != nil {
		return err
	}
	var rest []command.Own
	for partition := 1; partition < len(f.d.Shards); partition++ {
		first.Partition = uint32(partition)
		first.Fence = r.Stream.Fence
		rest = append(rest, first)
	}
	return own(ctx, f.d, rest)
}

// own proposes each Own command to the shard of its partition, concurrently, and returns the first error.
func own(ctx context.Context, d *definitions.Definition, steps []command.Own) error {
	errs := make([]error, len(steps))
	var all bug.Group
	for i := range steps {
		all.Go(func() {
			_, errs[i] = propose.Accepted(d.Shards[steps[i].Partition].Do(ctx, replication.Engine, &steps[i]))
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

// look scans each partition once for new entries. It visits all partitions even when the response is full, because the
// response reports a position for each.
func (f *eventStoreRead) look(ctx context.Context) (pause time.Duration, err error) {
	first := f.next.Add(1) - 1
	partitions := uint32(len(f.d.Shards))
	for i := range partitions {
		partition := (first + i) % partitions
		// Without an offset in the request, the scan starts at the stored position. That needs a fresh read, because
		// the position may have been committed through another node a moment ago.
		_, given := f.after[partition]
		err := f.s.reader.Confirmed(ctx, f.d.Shards[partition], !given, func(v *read.View) error {
			return f.scan(ctx, v, partition)
		})
		if err != nil {
			return 0, err
		}
	}
	if f.renew {
		f.renew = false
		err = own(ctx, f.d, []command.Own{{Part: f.d.Part(0), Token: f.token}})
	}
	if f.scanned {
		return 0, err
	}
	return f.d.Spec.Target.Timeout / 4, err
}

func (f *eventStoreRead) scan(ctx context.Context, v *read.View, partition uint32) error {
	c, p, err := query.OpenSubscription(v.State, f.d.Part(partition))
	if err != nil {
		return err
	}
	from, given := f.after[partition]
	if rej := cmp.Or(c.CheckOwner(f.token), p.CheckOffset("after", from)); rej != nil {
		return rej
	}
	if !given {
		from = c.Offset
	}
	from = max(from, p.Trimmed) // retention by age may have overtaken the reader
	f.after[partition] = from
	// Partition 0 holds the owner's lease, which is renewed once a quarter of it has passed.
	f.renew = f.renew || partition == 0 && c.OwnedUntil != 0 && c.OwnedUntil.Sub(v.Now) < f.d.Spec.Target.Timeout*3/4
	stopped, err := record.Stopped(v.State, c.Namespace)
	if err != nil || stopped || v.AwaitsResume() || len(f.out) == int(f.count) {
		return err
	}
	withdrawn, err := record.GetWithdrawals(v.State, c.Namespace)
	if err != nil {
		return err
	}
	course, err := record.NewCourse(v.State, c, &f.d.Subscription.Filter, max(from, c.Offset))
	if err != nil {
		return err
	}
	return p.ScanEntries(v.State, from, func(e *record.StreamEntry) (bool, error) {
		// A reader that asks for an offset before its position has made a seek of its own.
		if e.SelectedBy(course.Filter) && (e.Offset <= c.Offset || course.Admits(e)) {
			f.size += e.Size()
			if f.size > convert.ResponseBytes && len(f.out) > 0 {
				return false, nil
			}
			if f.size > memory.SmallBytes && !f.large {
				bytes := int64(max(f.size, convert.ResponseBytes))
				if err := memory.CallOf(ctx).ReserveResponse(ctx, bytes); err != nil {
					return false, err
				}
				f.large = true
			}
			if err := p.LoadPayload(v.State, e); err != nil {
				return false, err
			}
			d := convert.DeliveryOf(p.Part, e)
			d.Withdrawn = withdrawn.Have(e)
			f.out = append(f.out, d)
		}
		f.after[partition] = e.Offset
		f.scanned = true
		return len(f.out) < int(f.count) && p.Count(from, e.Offset) < maxScan, nil
	})
}

// Commit stores the positions of an event_store subscription, and renews or ends its owner's lease.
func (s *Service) Commit(ctx context.Context, m *sealanev1.CommitRequest) (*sealanev1.CommitResponse, error) {
	d, err := s.find(ctx, m.GetName(), stream.EventStore)
	if err != nil {
		return nil, err
	}
	var c request.Checker
	positions := offsets(&c, "entry_ids", m.GetEntryIds(), d)
	token := ownerToken(&c, m.GetOwnerToken())
	steps := []command.Own{{Part: d.Part(0), Token: token, Offset: positions[0]}}
	for partition, offset := range positions {
		if partition > 0 {
			steps = append(steps, command.Own{Part: d.Part(partition), Token: token, Offset: offset})
		}
	}
	if err = c.Err(); err == nil {
		err = own(ctx, d, steps)
	}
	// Give up ownership only after the positions are stored, because once another consumer owns the subscription the
	// shards refuse this consumer's commits.
	if err == nil && m.GetRelease() {
		err = own(ctx, d, []command.Own{{Part: d.Part(0), Token: token, Release: true}})
	}
	if err != nil {
		return nil, err
	}
	return &sealanev1.CommitResponse{}, nil
}
