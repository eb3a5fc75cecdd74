package streams

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/service/sendstatus"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Subscription returns a subscription with its status.
func (s *Survey) Subscription(d *definitions.Definition) *sealanev1.Subscription {
	out := s.tally(d, false).out
	proto.Merge(out, showSubscription(d))
	return out
}

// showSubscription returns a subscription without its status.
func showSubscription(d *definitions.Definition) *sealanev1.Subscription {
	out := proto.CloneOf(d.Options)
	out.Version = uint32(d.Version.Version)
	out.CreatedAt = convert.Timestamp(d.CreatedAt)
	if out.Destination != "" && out.Sources["start"] == sourceBuiltIn {
		// In a copy under another name, the default would pass for a choice and send the whole stream again.
		out.Start = ""
		delete(out.Sources, "start")
	}
	return out
}

// tally gathers the status of one subscription from its partitions.
type tally struct {
	out      *sealanev1.Subscription
	of       *definitions.Definition
	estimate bool
	finder   sendstatus.Finder

	lag, pending, dead uint64
	consumerCount      uint32
	unread, unsettled  time.Duration // ages of the oldest unread entry and the oldest unsettled one
	partial            bool          // there may be older entries and more leases than were counted
	consumers          map[string]*sealanev1.SubscriptionConsumer

	rereads bool // a restore has moved a push subscription back to entries that it has read before

	keyWait time.Duration // the longest wait behind an ordering key, if at least sendstatus.KeyWait
	key     string

	sinceFailure map[string]time.Duration // of a group, by the metrics' label result
}

// tally gathers a subscription's names and status, without its options. With estimate set, the result is cheaper to
// compute and accurate enough only for ranking.
func (s *Survey) tally(d *definitions.Definition, estimate bool) *tally {
	out := &sealanev1.Subscription{
		Namespace: d.Namespace,
		Name:      d.Options.Name,
		Stream:    d.Options.Stream,
		Type:      d.Options.Type,
	}
	t := &tally{out: out, of: d, estimate: estimate, finder: s.finder}
	known := true
	if d.Subscription.Type == stream.Group {
		out.Lane = d.Spec.Name
		out.Totals = &sealanev1.SubscriptionTotals{}
		t.sinceFailure = map[string]time.Duration{}
	}
	for number := range uint32(len(d.Shards)) {
		p := s.partition(d, number)
		known = p != nil && t.addCursor(p, d.Part(number)) == nil && known
	}
	if known {
		t.finish()
		if !estimate {
			out.Waiting = s.waiting(d, t)
		}
	} else {
		out.Status = StatusUnknown
		out.Totals = nil
	}
	if !known && d.Subscription.Type != stream.Push {
		unread := sendstatus.Of(s.finder.Namespace(d.Namespace), sealanev1.SendState_NO_LEADER)
		out.SendStatus = sendstatus.Join(out.SendStatus, unread)
	}
	for number, sh := range d.Shards {
		if err := sh.Ref.Failure(); err != nil {
			out.Blocked = fmt.Sprintf("partition %d: %v", number, err)
		}
	}
	return t
}

// waiting counts what a subscription will still hand out. The count of an endpoint's own is that of the endpoint.
func (s *Survey) waiting(d *definitions.Definition, t *tally) *sealanev1.Backlog {
	b := &sealanev1.Backlog{Count: t.pending}
	for i := 0; i < len(d.Shards) && t.lag > 0; i++ {
		s.feeds.Count(b, d.Shards[i], d.Part(uint32(i)))
	}
	if d.Subscription.Owned {
		s.feeds.CountPending(b, d.Namespace, d.Subscription.Destination)
	}
	return b
}

func (t *tally) finish() {
	out := t.out
	out.Lag = &t.lag
	out.Pending = &t.pending
	out.DlqDepth = &t.dead
	out.ConsumerCount = &t.consumerCount
	out.LagSeconds = new(t.unread.Seconds())
	if !t.partial {
		out.OldestUnsettledSeconds = new(max(t.unread, t.unsettled).Seconds())
	}
	out.Consumers = slices.SortedFunc(maps.Values(t.consumers), func(a, b *sealanev1.SubscriptionConsumer) int {
		return cmp.Or(cmp.Compare(b.GetOldestLeaseSeconds(), a.GetOldestLeaseSeconds()), cmp.Compare(a.Name, b.Name))
	})
	out.Status = StatusOK
	out.StatusReason = t.reason()
	if t.lag > 0 || out.StatusReason != "" || t.pending > 0 && out.Blocked != "" {
		out.Status = StatusLagging
	} else if t.dead > 0 {
		out.Status = StatusDeadLetters
	}
	if t.dead > 0 {
		out.StatusReason = strings.TrimPrefix(out.StatusReason+"; "+t.deadLetterAdvice(), "; ")
	}
	out.Consumers = out.Consumers[:min(len(out.Consumers), query.MaxConsumers)]
}

func (t *tally) deadLetterAdvice() string {
	return fmt.Sprintf("it has dead letters (%d): `sealane deadletter replay --subscription %[2]s --reason TEXT` "+
		"delivers them again, and `sealane deadletter purge --subscription %[2]s --reason TEXT` removes them",
		t.dead, t.out.Name)
}

// age returns the time that has passed since a given time, or 0 if that time is in the future, as policy.MaxTime is.
func (p *partition) age(since policy.Time) time.Duration {
	return p.view.Now.Sub(min(since, p.view.Now)).Round(time.Millisecond)
}

func (t *tally) consumer(name string) *sealanev1.SubscriptionConsumer {
	if t.consumers == nil {
		t.consumers = map[string]*sealanev1.SubscriptionConsumer{}
	}
	if t.consumers[name] == nil {
		t.consumers[name] = &sealanev1.SubscriptionConsumer{Name: name}
	}
	return t.consumers[name]
}

func (t *tally) addCursor(p *partition, name record.Part) error {
	c, err := p.cursor(name)
	if err != nil {
		return err
	}
	if c == nil {
		return name.NotFound()
	}
	out := t.out
	at := c.Position(p.Partition)
	out.Positions = append(out.Positions, &sealanev1.SubscriptionPosition{
		Partition: name.Partition,
		Position:  at,
		Head:      p.Head,
		Lag:       p.Count(at, p.Head),
	})
	if at < p.Head {
		oldest, err := p.publishedAt(p.Forward(at, 1))
		if err != nil {
			return err
		}
		t.lag += p.Count(at, p.Head)
		t.unread = max(t.unread, p.age(oldest))
		t.rereads = t.rereads || c.Type == stream.Push && at < c.Repeats && query.RestoredSinceSeek(c, p.Partition)
	}
	out.HoldsRetention = out.HoldsRetention || p.plan.Holder() == name.Key
	out.Blocked = cmp.Or(out.Blocked, c.Blocked)
	if c.Type == stream.Push && p.view.AwaitsResume() { // under any other pause it goes on relaying
		for _, s := range t.finder.Namespace(name.Namespace) {
			out.Blocked = cmp.Or(out.Blocked, t.finder.Clause(s))
		}
	}
	if name.Partition == 0 && c.OwnedUntil > p.view.Now {
		out.Owner = c.Owner
		t.consumerCount = 1
		renewed := min(c.OwnedUntil.Add(-t.of.Spec.Target.Timeout), p.view.Now)
		t.consumer(cmp.Or(c.Owner, "anonymous")).LastCallAt = convert.Timestamp(renewed)
	}
	switch c.Type {
	case stream.Group:
		return t.addGroup(p, c)
	case stream.EventStore:
		return t.addStatus(p, &query.GroupView{Cursor: c, Partition: p.Partition})
	}
	return nil
}

// addStatus adds why a partition hands out nothing. The field blocked has the first stop that holds up every entry.
func (t *tally) addStatus(p *partition, reader *query.GroupView) error {
	if t.estimate {
		return nil
	}
	status, err := t.finder.Reader(p.view, reader)
	t.out.SendStatus = sendstatus.Join(t.out.SendStatus, status)
	for _, s := range t.out.SendStatus.Stops {
		if s.Cause != sealanev1.StopCause_UNCERTAIN && s.Cause != sealanev1.StopCause_BEHIND {
			t.out.Blocked = t.finder.Clause(s)
			break
		}
	}
	return err
}
