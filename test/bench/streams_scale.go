package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

const (
	appliers             = 16
	readersPerConnection = 100 // well below a node's limit, so that no read waits in the client
	progressEvery        = 1_000_000
)

// withNode runs one node for the length of a call. With deliver, a load lasts until the receiver has all of it.
func (b *bench) withNode(ctx context.Context, deliver bool, use func(ground) error) error {
	s, err := b.openStage(ctx, sealanes(b.o)[0], deliver)
	if err != nil {
		return err
	}
	return errors.Join(use(ground{s, s.engine.(*sealane)}), s.close())
}

// withStream is withNode with a load that publishes.
func (b *bench) withStream(ctx context.Context, deliver bool, use func(ground, *publisher) error) error {
	return b.withNode(ctx, deliver, func(g ground) error {
		p := newPublisher(ctx, g.e)
		g.engine = p
		if err := p.createStream(ctx, b.o.streams.partitions); err != nil {
			return err
		}
		return use(g, p)
	})
}

// compareAndProfile profiles a run of its own, because a node is idle for half of a comparison.
func (b *bench) compareAndProfile(ctx context.Context, name string, of, to ground) (ratio, base estimate, err error) {
	if ratio, base, err = b.compare(ctx, b.kept(of), b.kept(to)); err != nil || !b.o.profiles {
		return ratio, base, err
	}
	return ratio, base, b.profiledAs(ctx, name, of.e, func() error {
		_, err := of.closedLoop(ctx, b.o.run)
		return err
	})
}

func (b *bench) idleGroups(ctx context.Context, _ *contender) error {
	n := b.o.streams.idleGroups
	return b.withStream(ctx, false, func(g ground, p *publisher) error {
		if err := parallel(n, appliers, func(i int) error { return p.createGroup(ctx, fmt.Sprint("idle", i)) }); err != nil {
			return err
		}
		return b.withStream(ctx, false, func(none ground, _ *publisher) error {
			ratio, base, err := b.compareAndProfile(ctx, "idle-groups", g, none)
			if err != nil {
				return err
			}
			b.noteGoal(fact{estimate: base, Unit: "/s"}, "published without a subscription")
			b.noteGoal(fact{estimate: ratio, Unit: "of none", Limit: new(0.9), AtLeast: true}, "published with %d idle groups", n)
			return nil
		})
	})
}

// push compares entries that each match one subscription with submits to the same number of destinations.
func (b *bench) push(ctx context.Context, _ *contender) error {
	n := b.o.streams.pushes
	destinations := min(n, b.o.streams.pushDestinations)
	return b.withStream(ctx, true, func(g ground, p *publisher) error {
		if err := g.load(ctx, "to", destinations, nil); err != nil {
			return err
		}
		fmt.Printf("applying %d push subscriptions\n", n)
		p.eventTypes = make([]string, n)
		began := time.Now()
		err := parallel(n, appliers, func(i int) error {
			p.eventTypes[i] = fmt.Sprint("type.", i)
			return p.subscribe(ctx, &sealanev1.Subscription{
				Name: fmt.Sprint("push", i), Destination: p.names[i%destinations], EventTypes: p.eventTypes[i : i+1],
			})
		})
		if err != nil {
			return err
		}
		b.note(float64(n)/time.Since(began).Seconds(), "/s", "push subscriptions applied, %d of them", n)
		return b.withNode(ctx, true, func(direct ground) error {
			if err := direct.load(ctx, "to", destinations, nil); err != nil {
				return err
			}
			ratio, base, err := b.compareAndProfile(ctx, "push", g, direct)
			if err != nil {
				return err
			}
			b.noteGoal(fact{estimate: base, Unit: "/s"}, "end to end by direct submits to %d destinations", destinations)
			b.noteGoal(fact{estimate: ratio, Unit: "of direct", Limit: new(0.5), AtLeast: true},
				"end to end through %d push subscriptions, one match for each entry", n)
			return nil
		})
	})
}

// blockedReaders measures the whole node while readers wait on an empty group, and read again after each timeout.
func (b *bench) blockedReaders(ctx context.Context, _ *contender) error {
	n, watch := b.o.streams.readers, b.o.streams.blockedFor
	return b.withStream(ctx, false, func(_ ground, p *publisher) (err error) {
		if err := p.createGroup(ctx, groupName); err != nil {
			return err
		}
		var readers sync.WaitGroup
		defer readers.Wait()
		ctx, stop := context.WithCancelCause(ctx)
		defer stop(nil)
		percent := func() float64 { return 100 * coresUsed(ctx, p, watch) }
		b.note(percent(), "% of a core", "a node with a group and no reader")
		var c *client.Client
		var served atomic.Int64
		for i := range n {
			if i%readersPerConnection == 0 {
				if c, err = p.dial(); err != nil {
					return err
				}
			}
			api := c.Subscriptions()
			readers.Go(func() { stop(keepReading(ctx, api, fmt.Sprint("reader", i), &served)) })
		}
		if poll(ctx, watchEvery, func() (bool, error) { return served.Load() == int64(n), nil }) != nil {
			return context.Cause(ctx)
		}
		return b.profiledAs(ctx, "blocked", p, func() error {
			if used := estimateOf([]float64{percent()}); ctx.Err() == nil {
				b.noteGoal(fact{estimate: used, Unit: "% of a core", Limit: new(2.0)}, "a node with %d blocked readers", n)
			}
			return context.Cause(ctx)
		})
	})
}

// keepReading reads until a read fails. It counts itself in served after its first response.
func keepReading(ctx context.Context, api sealanev1.SubscriptionServiceClient, name string, served *atomic.Int64) error {
	count := sync.OnceFunc(func() { served.Add(1) })
	for {
		if _, err := api.Read(ctx, &sealanev1.ReadRequest{Name: groupName, Consumer: name}); err != nil {
			return err
		}
		count()
	}
}

func (b *bench) unreadEntries(ctx context.Context, _ *contender) error {
	n := b.o.streams.unread
	return b.withStream(ctx, false, func(g ground, p *publisher) error {
		if err := p.createGroup(ctx, groupName); err != nil {
			return err
		}
		var filled run
		err := b.profiledAs(ctx, "unread", p, func() (err error) {
			filled, err = g.meter(ctx, func() (span, error) {
				began := time.Now()
				for left := n; left > 0; left -= progressEvery {
					fmt.Printf("%d entries left to publish\n", left)
					if _, err := g.submitAll(ctx, min(left, progressEvery)); err != nil {
						return span{}, err
					}
				}
				return span{messages: n, accepted: time.Since(began), finished: time.Since(began)}, nil
			})
			return err
		})
		if err != nil {
			return err
		}
		if s, err := p.groupStatus(ctx); err != nil || s.GetLag() != uint64(n) {
			return errors.Join(err, fmt.Errorf("the group's lag is %d, want %d", s.GetLag(), n))
		}
		b.note(filled.Rate, "/s", "%d entries published", n)
		b.note(filled.PeakMemory, "MiB", "peak memory meanwhile")
		return b.weight(ctx, g, fmt.Sprintf("with %d unread entries", n), true)
	})
}
