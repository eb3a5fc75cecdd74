package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// endpointShard is a sharingShard whose publishers, endpoints and operators use what release 0.14 has added. The
// released traffic has no delayed publishes, versions or written settings, and never disables or switches off a lane.
type endpointShard struct {
	*sharingShard
	raised bool               // to version 14
	known  []record.MessageID // the messages that were submitted, delayed or due
}

// orderVersions are the versions of one event type.
var orderVersions = []string{"order", "order.v2", "order.v3"}

// newEndpointShard returns a shard at version 13, with a stream, three endpoints and a consumer group.
func newEndpointShard(seed uint64) *endpointShard {
	s := &endpointShard{sharingShard: &sharingShard{
		Shard:  shardtest.NewShard(),
		random: rand.New(rand.NewPCG(seed, 14)),
		newest: map[string]record.Destination{},
		stream: stream.Key("orders", 1),
		capped: seed%2 == 1,
	}}
	s.streams = []string{s.stream}
	s.groups = []string{stream.SubscriptionKey(s.stream, "workers", 1)}
	s.apply(&command.RaiseVersion{To: 13})
	s.install(shardtest.Destination("archive"))
	s.changeStream()
	s.install(shardtest.Subscription(s.groups[0], stream.Subscription{Type: stream.Group}, 1))
	for i := range 3 {
		s.endpoints = append(s.endpoints, stream.SubscriptionKey(s.stream, endpointName(i), 1))
		s.changeEndpoint(s.endpoints[i])
	}
	return s
}

func (s *endpointShard) raise() {
	s.apply(&command.RaiseVersion{To: 14})
	s.raised = true
}

func (s *endpointShard) oneIn(n int) bool { return s.random.IntN(n) == 0 }

func (s *endpointShard) run(steps int) {
	for range steps {
		switch n := s.random.IntN(100); {
		case n < 18:
			s.publishEvent()
		case n < 21:
			s.submit()
		case n < 28:
			s.relaySelected()
		case n < 46:
			s.admitDue()
			s.answer()
		case n < 50:
			s.lease()
			s.settle()
		case n < 60:
			s.passTime()
		case n < 66:
			s.changeEndpoint(oneOf(s.sharingShard, s.endpoints...))
		case n < 67:
			s.changeStream()
		case n < 69:
			s.setPause()
		case n < 81:
			s.operateOnMessage()
		default:
			s.operateOnDestination()
		}
	}
}

func (s *endpointShard) changeStream() {
	definition := stream.Stream{MaxAge: stream.BuiltInAge}
	if s.raised {
		definition.AgeSource = oneOf(s.sharingShard, stream.AgeBuiltIn, stream.AgeBuiltIn, stream.AgeWritten)
	}
	if s.capped {
		definition.MaxBytes = oneOf[uint64](s.sharingShard, 500, 2000)
		definition.TrimSettled = s.oneIn(2)
	}
	s.install(shardtest.Stream(s.stream, definition))
}

// changeEndpoint gives the endpoint that owns a subscription a new version, with settings chosen at random.
func (s *endpointShard) changeEndpoint(key string) {
	d := shardtest.Destination(stream.Name(key))
	d.TargetKey += oneOf(s.sharingShard, "", "", "/moved")
	d.Retry = policy.StandardRetry()
	d.Circuit.OnServerErrors = true
	d.Circuit.DisableAfter = time.Hour
	d.Circuit.DisableAfterGone = time.Minute
	d.Limits.MaxPending = oneOf[uint64](s.sharingShard, 0, 0, 3)
	d.ExportTo = oneOf(s.sharingShard, "", "", "archive")
	d.FollowNewest = s.oneIn(4)
	d.SwitchedOff = s.oneIn(4)
	if s.oneIn(3) {
		d.Uncertainty = policy.Uncertainty{OnUncertain: policy.UncertainRetry, MaxRetries: 2, AcceptDuplicates: true}
	}
	filter := stream.Filter{None: d.SwitchedOff}
	if s.oneIn(2) {
		filter.EventTypes = []string{oneOf(s.sharingShard, orderVersions...)}
	}
	if s.raised {
		d.Written = record.WrittenKnown | record.Written(s.random.IntN(int(record.WrittenDeadLetterRetention)*2))
		filter.Versions = stream.Versions{OptIn: orderVersions[1 : 1+s.random.IntN(3)], All: s.oneIn(6)}
	}
	s.install(d)
	push := stream.Subscription{Type: stream.Push, Destination: d.Name, Filter: filter, Owned: true}
	s.install(shardtest.Subscription(key, push, 0))
}

// publishEvent publishes an event in one version or in all. Version 13 refuses the times and the versions.
func (s *endpointShard) publishEvent() {
	c := shardtest.Publish(shardtest.Part(s.stream, 0), strings.Repeat(".", oneOf(s.sharingShard, 10, 10, 10, 600)))
	c.Entry.EventType = "order"
	c.Entry.Attributes = []stream.Attribute{{Name: "user", Value: oneOf(s.sharingShard, "7", "42")}}
	c.Entry.OrderingKey = oneOf(s.sharingShard, "", "", "k")
	if s.oneIn(3) {
		c.DeliverAt = s.Now.Add(oneOf(s.sharingShard, -time.Second, time.Second, time.Hour))
	}
	if s.oneIn(4) {
		c.Entry.ExpireAt = s.Now.Add(oneOf(s.sharingShard, time.Minute, 2*time.Hour))
	}
	if s.oneIn(2) {
		c.Entry.IdempotencyKey = oneOf(s.sharingShard, "a", "b")
		s.remember(s.apply(c).Ref.ID)
		return
	}
	var batch []command.Command
	for _, version := range orderVersions {
		next := *c
		next.Entry.EventType = version
		next.Entry.Versions = orderVersions
		batch = append(batch, &next)
	}
	s.remember(s.apply(batch...).Ref.ID)
}

func (s *endpointShard) submit() {
	c := s.Submit(endpointName(s.random.IntN(3)), "submitted")
	c.Attributes = []record.Attribute{{Name: "user", Value: "42"}}
	c.IdempotencyKey = oneOf(s.sharingShard, "", "a")
	s.remember(s.apply(c).Ref.ID)
}

func (s *endpointShard) remember(id record.MessageID) {
	if !id.IsZero() && !slices.Contains(s.known, id) {
		s.known = append(s.known, id)
	}
}

// relaySelected is relay for a leader that applies the filters, and notes where a lane has refused an entry.
func (s *endpointShard) relaySelected() {
	save := &command.SaveRelay{Part: shardtest.Part(s.stream, 0), Term: s.Owner.Term, Local: slices.Clone(s.endpoints)}
	for _, key := range s.endpoints {
		cursor, p, err := query.OpenSubscription(s.State, shardtest.Part(key, 0))
		if err != nil {
			s.check(err)
			return
		}
		definition, err := record.Definition[stream.Subscription](s.State, cursor.Part)
		if err != nil {
			s.check(err)
			return
		}
		c := &command.Relay{Part: cursor.Part, Destination: stream.Name(key), Seeks: cursor.Seeks, SeekID: cursor.SeekID}
		s.check(p.ScanEntries(s.State, cursor.Position(p), func(e *record.StreamEntry) (bool, error) {
			if e.SelectedBy(definition.Filter.With(cursor.Earlier)) {
				c.Offsets = append(c.Offsets, e.Offset)
			}
			return true, nil
		}))
		progress := command.RelayProgress{Key: key, Seeks: cursor.Seeks, Offset: p.Head, Following: true}
		if len(c.Offsets) > 0 {
			if rej := s.apply(c).Rejected; rej != nil {
				progress = command.RelayProgress{Key: key, Seeks: cursor.Seeks, Offset: cursor.Position(p)}
				progress.Blocked = string(rej.Reason)
				progress.Stopped = rej.Is(record.ErrLaneDisabled)
			}
		}
		save.Through = p.Head
		save.Cursors = append(save.Cursors, progress)
	}
	s.apply(save)
}

func (s *endpointShard) lanes() []record.LaneRecord {
	lanes, err := query.ScanLanes(s.State, 0, 16)
	s.check(err)
	return slices.DeleteFunc(lanes, func(l record.LaneRecord) bool { return l.Leased() })
}

// admitDue commits several attempts of each lane in one log entry, as a busy lane does ahead of its permits. In the
// stream's own lane that appends the delayed publishes.
func (s *endpointShard) admitDue() {
	var batch []command.Command
	for _, l := range s.lanes() {
		for _, target := range l.Targets {
			if target.Circuit.OpenUntil != 0 {
				batch = append(batch, &command.LaneEvent{Lane: l.ID, Target: target.ID, Event: command.LaneReadyToTry})
			}
			items, err := query.ScanDue(s.State, l.ID, target.ID, nil, 2)
			s.check(err)
			for _, it := range items {
				g, err := query.GetGeneration(s.State, it.Ref)
				s.check(err)
				if g != nil && it.Work != record.WorkExport && it.Due <= s.Now {
					s.remember(it.Ref.ID)
					batch = append(batch, &command.Admit{ID: it.Ref.ID, Generation: g.Number, Attempt: g.Attempts + 1})
				}
			}
		}
	}
	if len(batch) > 0 {
		s.apply(batch...)
	}
}

func failure(disposition policy.Disposition, status uint32) record.Outcome {
	class := fmt.Sprint("HTTP_", status)
	evidence := record.Evidence{Rule: class, ErrorClass: class, Status: status}
	return record.Outcome{SideEffect: policy.NotPublished, Disposition: disposition, Evidence: evidence}
}

// answer ends most open attempts. The others stay open during the next steps.
func (s *endpointShard) answer() {
	delivered := record.Outcome{SideEffect: policy.Published, Disposition: policy.OK}
	unknown := record.Outcome{SideEffect: policy.Unknown, Disposition: policy.MessageRetriable}
	withdrawn := record.Outcome{SideEffect: policy.NotPublished, Disposition: policy.Fenced}
	withdrawn.Evidence.ErrorClass = record.ClassWithdrawn
	postponed := failure(policy.MessageRetriable, 503)
	postponed.HasRetryAfter = true
	postponed.RetryAfter = 10 * time.Hour

	open, err := query.ScanOpenAttempts(s.State, nil, 8)
	s.check(err)
	var batch []command.Command
	for _, o := range open {
		if s.oneIn(5) {
			continue
		}
		outcome := oneOf(s.sharingShard, delivered, delivered, unknown, withdrawn, postponed,
			failure(policy.MessageRetriable, 500), failure(policy.MessagePermanent, 422),
			failure(policy.LaneUnavailable, 410))
		batch = append(batch, &command.RecordOutcome{
			ID: o.Ref.ID, Generation: o.Ref.Generation, Attempt: o.Attempt, Outcome: outcome,
		})
	}
	if len(batch) > 0 {
		s.apply(batch...)
	}
}

// passTime moves the clock. A consumer then asks for its leases again, and the leader proposes what its timers would.
func (s *endpointShard) passTime() {
	const day = 24 * time.Hour
	s.Advance(oneOf(s.sharingShard, time.Second, time.Minute, time.Minute, time.Hour, time.Hour, 4*day, 31*day))
	recall := &command.Lease{Part: shardtest.Part(s.groups[0], 0), Count: 3, MaxBytes: 1 << 20, Recall: true}
	batch := []command.Command{recall}
	due, err := query.ScanDeadlines(s.State, s.Now, 8)
	s.check(err)
	for _, it := range due {
		batch = append(batch, &command.Expire{ID: it.Ref.ID, Generation: it.Ref.Generation})
	}
	for _, l := range s.lanes() {
		if l.HealthDue != 0 && l.HealthDue <= s.Now {
			batch = append(batch, &command.AdvanceHealth{Lane: l.ID})
		}
		if s.oneIn(3) {
			state := oneOf(s.sharingShard, record.StateUnspecified, record.StateDelivered, record.StateDeadLettered,
				record.StateExpired)
			batch = append(batch, &command.Trim{Lane: l.ID, State: state, Before: s.Now.Add(-30 * day), Max: 2})
		}
	}
	s.apply(batch...)
	s.trimEntries()
}
