package streams

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// appendTimeout bounds one attempt to export a dead letter to a stream.
const appendTimeout = 15 * time.Second

// policies checks the settings that a stream or subscription shares with destinations, and fills in their defaults.
func policies(c *request.Checker, in *sealanev1.Destination, kind string) catalog.Destination {
	d, err := convert.DestinationSpec(in)
	d.Name = "definition"
	d.Target = &catalog.Target{Kind: kind, Timeout: appendTimeout}
	if d.Name == d.DeadLetter.Export {
		d.Name = kind // the placeholder name must differ from the export's destination
	}
	d = d.WithDefaults()
	c.Violations = append(c.Violations, apierr.ViolationsOf(err)...)
	for _, p := range d.Validate(1) {
		c.Fail(p.Field, "%s", p.Reason)
	}
	return d
}

// streamSpec makes the stored form of a stream. last is nil for a new one.
func (s *Streams) streamSpec(
	m *sealanev1.Stream, last *definitions.Definition, namespace, key string,
) (d catalog.Destination, err error) {
	var c request.Checker
	partitions := cmp.Or(m.GetPartitions(), 1)
	if last != nil {
		partitions = last.Spec.Lane.Spread
	}
	checkImmutable(&c, "partitions", partitions, cmp.Or(m.GetPartitions(), partitions),
		"create another stream, and move the publishers and subscriptions to it")
	request.Between(&c, "partitions", &partitions, 1, stream.MaxPartitions)
	d = policies(&c, &sealanev1.Destination{IdempotencyWindow: m.GetIdempotencyWindow()}, stream.KindStream)
	if c.Err() != nil {
		return d, c.Err()
	}
	def := stream.Stream{Name: stream.Name(key), Maxlen: m.RetentionMaxlen, MaxBytes: m.GetMaxBytes()}
	def.EventTypes = c.DeclaredTypes("event_types", m.GetEventTypes())
	def.Notifications = readNotifications(&c, m)
	readRetention(&c, m, &def)
	chooseAge(m, last, namespace, &def)
	if c.Err() != nil {
		return d, c.Err()
	}
	if last != nil {
		def.Shards = last.Stream.Shards
	} else {
		name := catalog.Name{Namespace: namespace, Name: key}
		avoid := s.groups.FailedShards()
		def.Shards, err = catalog.ChooseShards(s.groups.ControlState(), name, partitions, avoid)
	}
	if err != nil {
		return d, err
	}
	// The lane and circuit limits apply to dead-letter exports into the stream. Those depend only on another shard and
	// not on an outside receiver, so the circuit stays open only briefly.
	// The limit stays the same when shards are added, so that applying the stream again changes nothing.
	d.Name = key
	d.Lane.Spread = partitions
	d.Lane.MaxInFlight = 32 * s.groups.Cluster.FoundingShards()
	d.Circuit.OpenFor = time.Second
	d.Circuit.MaxOpenFor = 30 * time.Second
	d.Target.Spec, err = json.Marshal(def)
	return d, err
}

func checkImmutable[T comparable](c *request.Checker, field string, was, is T, advice string) {
	if was != is {
		c.Fail(field, "is fixed at creation: it is %v, and cannot become %v; %s",
			was, request.Clipped(fmt.Sprint(is)), advice)
	}
}

// subscriptionSpec validates a subscription's resolved options and converts them to the stored form. The caller sets
// the catalog key.
func subscriptionSpec(
	c *request.Checker, o *sealanev1.Subscription, partitions uint32, versions stream.Versions,
) (d catalog.Destination, err error) {
	s := stream.Subscription{
		Type:        stream.Type(o.Type),
		Start:       c.Start("start", o.Start),
		Filter:      c.Filter(o),
		Destination: o.Destination,
		Maxlen:      o.GetRetentionMaxlen(),
		Discard:     o.EnableDlq != nil && !*o.EnableDlq,
		Owned:       o.OwnedByDestination,
	}
	s.Filter.None = o.SwitchedOff
	s.Filter.Versions = versions
	o.Start = s.Start.String()
	if s.Start.Entry.Offset > 0 {
		c.Fail("start", "must be beginning, end or a time; a seek can name an entry")
	}
	checkNumbers(c, o, partitions)
	shared := &sealanev1.Destination{
		Circuit:    sharedCircuit(o.Circuit),
		DeadLetter: o.DeadLetter,
		Retention:  o.Retention,
	}
	d = policies(c, shared, stream.KindSubscription)
	d.Target.Timeout = c.Lease(o.Lease)
	d.Lane.Spread = partitions
	switch s.Type {
	case stream.Group:
		groupPolicies(c, o, &d)
		d.Circuit = groupCircuit(c, o.Circuit, &d)
		s.PayloadRetention = payloadRetention(c, o, d.Retention)
	case stream.Push:
		c.Object("destination", o.Destination)
	}
	if err := c.Err(); err != nil {
		return d, err
	}
	if s.Options, err = (proto.MarshalOptions{Deterministic: true}).Marshal(o); err == nil {
		d.Target.Spec, err = json.Marshal(s)
	}
	return d, err
}

func checkNumbers(c *request.Checker, o *sealanev1.Subscription, partitions uint32) {
	request.Between(c, "messages_per_tick", o.MessagesPerTick, 1, stream.MaxCount)
	request.Between(c, "blocking_timeout_ms", o.BlockingTimeoutMs, 0, request.MaxReadTimeout)
	checkRetries(c, o)
	request.Between(c, "max_in_flight", o.MaxInFlight, uint64(partitions), catalog.MaxInFlight)
	request.Between(c, "max_pending", o.MaxPending, uint64(partitions), catalog.MaxPending)
	request.Between(c, "rate_per_second", o.RatePerSecond, 0, catalog.MaxRatePerSecond)
	request.Between(c, "rate_per_minute", o.RatePerMinute, 0, catalog.MaxRatePerMinute)
	if o.GetRatePerSecond() > 0 && o.GetRatePerMinute() > 0 {
		c.Fail("rate_per_minute", "excludes rate_per_second")
	}
	request.Between(c, "tick_interval", o.TickInterval, 0, request.MaxReadTimeout/1000)
	request.Between(c, "position_update_interval", o.PositionUpdateInterval, 1, 1_000_000)
}

// groupPolicies expresses a consumer group's options as the policies of its lanes.
func groupPolicies(c *request.Checker, o *sealanev1.Subscription, d *catalog.Destination) {
	lifetime := c.Duration("lifetime", o.Lifetime)
	if lifetime > policy.MaxLifetime {
		c.Fail("lifetime", "is %s, the limit is %s", lifetime, policy.MaxLifetime)
	}
	d.Retry = policy.Retry{
		MaxAttempts: min(o.GetMaxRetries(), policy.Unlimited-1) + 1,
		Schedule:    retrySchedule(o),
		Multiplier:  1,
		Jitter:      policy.JitterNone,
		Lifetime:    cmp.Or(lifetime, time.Duration(policy.MaxTime)),
	}
	if o.OnUncertain == sealanev1.OnUncertain_retry {
		d.Uncertainty = policy.Uncertainty{
			OnUncertain:      policy.UncertainRetry,
			MaxRetries:       o.GetMaxRetries(),
			AcceptDuplicates: true,
		}
	} else if o.OnUncertain != sealanev1.OnUncertain_hold {
		c.Fail("on_uncertain", "is %d, want hold or retry", o.OnUncertain)
	}
	if o.WhenExhausted == sealanev1.WhenExhausted_dead_letter {
		d.Uncertainty.WhenExhausted = policy.ExhaustedDeadLetter
	} else if o.WhenExhausted != sealanev1.WhenExhausted_hold {
		c.Fail("when_exhausted", "is %d, want hold or dead_letter", o.WhenExhausted)
	}
	d.Lane.MaxInFlight = o.GetMaxInFlight()
	d.Lane.MaxPending = o.GetMaxPending()
	d.Lane.RatePerSecond = o.GetRatePerSecond()
	d.Lane.RatePerMinute = o.GetRatePerMinute()
	d.IdempotencyWindow = 0
	if !o.GetEnableDlq() && d.DeadLetter.Export != "" {
		c.Fail("dead_letter.export", "needs enable_dlq")
	}
}

// payloadRetention validates a consumer group's payload_retention option and returns it, or nil if it is not set.
func payloadRetention(c *request.Checker, o *sealanev1.Subscription, retention time.Duration) *time.Duration {
	if o.PayloadRetention == nil {
		return nil
	}
	keep := c.AnyDuration("payload_retention", o.PayloadRetention)
	if keep < 0 || keep > retention {
		c.Fail("payload_retention", "is %s, want 0s to retention, which is %s", keep, retention)
	}
	return &keep
}
