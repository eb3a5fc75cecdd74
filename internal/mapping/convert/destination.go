package convert

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery/chat"
	"github.com/sealane/sealane/internal/mapping/adapter/kinds"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// specReader converts a Destination message and collects errors in its form. The catalog validates the values later.
type specReader struct{ request.Checker }

// DestinationSpec converts a public Destination message to the catalog's form, without filling in defaults.
func DestinationSpec(d *sealanev1.Destination) (catalog.Destination, error) {
	r := &specReader{}
	out := catalog.Destination{
		Name:              d.GetName(),
		Retention:         r.Duration("retention", d.GetRetention()),
		IdempotencyWindow: r.Duration("idempotency_window", d.GetIdempotencyWindow()),
		PayloadRetention:  r.Duration("payload_retention", d.GetPayloadRetention()),
	}
	kinds.Parse(&r.Checker, d, &out)
	r.endpoint(d, &out)
	if p := d.GetRetry(); p != nil {
		out.Retry = r.retry(p)
	}
	if u := kinds.Uncertainty(d); u != nil {
		out.Uncertainty = r.uncertainty(u)
	}
	if l := d.GetLane(); l != nil {
		out.Lane = catalog.LaneLimits{
			MaxInFlight:      l.GetMaxInFlight(),
			RatePerSecond:    l.GetRatePerSecond(),
			Spread:           l.GetSpread(),
			MaxPending:       l.GetMaxPending(),
			MaxPendingBytes:  l.GetMaxPendingBytes(),
			MaxBytesInFlight: l.GetMaxBytesInFlight(),
			RatePerMinute:    l.GetRatePerMinute(),
		}
	}
	if out.Lane.RatePerSecond == 0 && out.Lane.RatePerMinute == 0 {
		out.Lane.RatePerMinute = chat.Named(d.GetHttp().GetFormat()).RatePerMinute()
	}
	if c := d.GetCircuit(); c != nil {
		if c.GetDisabled() {
			r.Fail("circuit.disabled", "is only an option of a consumer group")
		}
		out.Circuit = policy.Circuit{
			FailureThreshold:  c.GetFailureThreshold(),
			OpenFor:           r.Duration("circuit.open_for", c.GetOpenFor()),
			MaxOpenFor:        r.Duration("circuit.max_open_for", c.GetMaxOpenFor()),
			HalfOpenSuccesses: c.GetHalfOpenSuccesses(),
			TrialTimeout:      r.Duration("circuit.trial_timeout", c.GetTrialTimeout()),
			OnServerErrors:    c.GetOnServerErrors(),
			DisableAfter:      r.AnyDuration("circuit.disable_after", c.GetDisableAfter()),
			DisableAfterGone:  r.AnyDuration("circuit.disable_after_gone", c.GetDisableAfterGone()),
			NotifyAfter:       r.Duration("circuit.notify_after", c.GetNotifyAfter()),
		}
	}
	if l := d.GetDeadLetter(); l != nil {
		out.DeadLetter = catalog.DeadLetter{
			Retention:      r.Duration("dead_letter.retention", l.GetRetention()),
			Export:         l.GetExport().GetDestination(),
			ExportAttempts: l.GetExport().GetMaxAttempts(),
			ExportExpired:  l.GetExport().GetIncludeExpired(),
		}
		if name := l.GetExport().GetStream(); name != "" {
			r.Object("dead_letter.export.stream", name)
			if out.DeadLetter.Export != "" {
				r.Fail("dead_letter.export.stream", "excludes destination")
			}
			out.DeadLetter.Export = stream.Key(name, 1) // destinations.Installer resolves this to the live stream
		}
		if l.GetExport() != nil && out.DeadLetter.Export == "" {
			r.Fail("dead_letter.export.destination", "is required")
		}
	}
	return out, r.Err()
}

// CompleteSpec is DestinationSpec with Sealane's own defaults for all that d leaves out.
func CompleteSpec(d *sealanev1.Destination) (catalog.Destination, error) {
	spec, err := DestinationSpec(d)
	// The catalog's form cannot tell false from unset.
	if c := d.GetCircuit(); c == nil || c.OnServerErrors == nil {
		spec.Circuit.OnServerErrors = true
	}
	return spec.WithReceiverDefaults(), err
}

func durationIfSet(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

func (r *specReader) retry(p *sealanev1.RetryPolicy) policy.Retry {
	out := policy.Retry{
		MaxAttempts: p.GetMaxAttempts(),
		Multiplier:  p.GetMultiplier(),
		Lifetime:    r.Duration("retry.lifetime", p.GetLifetime()),
	}
	for i, d := range p.GetSchedule() {
		out.Schedule = append(out.Schedule, r.AnyDuration(fmt.Sprintf("retry.schedule[%d]", i), d))
	}
	out.InitialBackoff = r.AnyDuration("retry.initial_backoff", p.GetInitialBackoff())
	zeroBackoff := p.GetInitialBackoff() != nil && out.InitialBackoff == 0
	out.MaxBackoff = r.AnyDuration("retry.max_backoff", p.GetMaxBackoff())
	if p.GetMaxBackoff() != nil && out.MaxBackoff == 0 && !zeroBackoff {
		r.Fail("retry.max_backoff", "is 0s, less than initial_backoff")
	}
	if zeroBackoff && len(out.Schedule) == 0 {
		// A stored backoff of zero means the default, so "no wait" is stored as a schedule instead.
		out.Schedule = []time.Duration{0}
	}
	switch p.GetPreset() {
	case sealanev1.RetryPreset_RETRY_PRESET_UNSPECIFIED:
	case sealanev1.RetryPreset_standard:
		out.Preset = policy.PresetStandard
	default:
		r.Fail("retry.preset", "is %d, want standard", int32(p.GetPreset()))
	}
	switch p.GetJitter() {
	case sealanev1.Jitter_JITTER_UNSPECIFIED, sealanev1.Jitter_full:
		out.Jitter = policy.JitterFull
	case sealanev1.Jitter_equal:
		out.Jitter = policy.JitterEqual
	case sealanev1.Jitter_none:
		out.Jitter = policy.JitterNone
	default:
		r.Fail("retry.jitter", "is %d, want full, equal or none", int32(p.GetJitter()))
	}
	return out
}

func (r *specReader) uncertainty(u *sealanev1.UncertaintyPolicy) policy.Uncertainty {
	out := policy.Uncertainty{MaxRetries: u.GetMaxRetries(), AcceptDuplicates: u.GetAcceptDuplicates()}
	out.ReceiverDedupWindow = r.AnyDuration("uncertainty.receiver_dedup_window", u.GetReceiverDedupWindow())
	switch u.GetOnUncertain() {
	case sealanev1.OnUncertain_ON_UNCERTAIN_UNSPECIFIED, sealanev1.OnUncertain_hold:
	case sealanev1.OnUncertain_retry:
		out.OnUncertain = policy.UncertainRetry
	default:
		r.Fail("uncertainty.on_uncertain", "is %d, want hold or retry", int32(u.GetOnUncertain()))
	}
	switch u.GetWhenExhausted() {
	case sealanev1.WhenExhausted_WHEN_EXHAUSTED_UNSPECIFIED, sealanev1.WhenExhausted_hold:
	case sealanev1.WhenExhausted_dead_letter:
		out.WhenExhausted = policy.ExhaustedDeadLetter
	default:
		r.Fail("uncertainty.when_exhausted", "is %d, want hold or dead_letter", int32(u.GetWhenExhausted()))
	}
	return out
}

// DestinationOf converts a stored version of a destination to its API form.
func DestinationOf(v *catalog.Version) (*sealanev1.Destination, error) {
	d := &v.Spec
	target, err := kinds.TargetOf(d)
	if err != nil {
		return nil, err
	}
	out := &sealanev1.Destination{
		Name:        d.Name,
		Retry:       retryOf(&d.Retry),
		Uncertainty: uncertaintyOf(&d.Uncertainty),
		Lane: &sealanev1.LaneLimits{
			MaxInFlight:      d.Lane.MaxInFlight,
			RatePerSecond:    d.Lane.RatePerSecond,
			Spread:           d.Lane.Spread,
			MaxPending:       d.Lane.MaxPending,
			MaxPendingBytes:  d.Lane.MaxPendingBytes,
			MaxBytesInFlight: d.Lane.MaxBytesInFlight,
			RatePerMinute:    d.Lane.RatePerMinute,
		},
		Circuit: &sealanev1.CircuitPolicy{
			FailureThreshold:  d.Circuit.FailureThreshold,
			OpenFor:           durationpb.New(d.Circuit.OpenFor),
			MaxOpenFor:        durationpb.New(d.Circuit.MaxOpenFor),
			HalfOpenSuccesses: d.Circuit.HalfOpenSuccesses,
			TrialTimeout:      durationpb.New(d.Circuit.TrialTimeout),
			DisableAfter:      durationIfSet(d.Circuit.DisableAfter),
			DisableAfterGone:  durationIfSet(d.Circuit.DisableAfterGone),
			NotifyAfter:       durationIfSet(d.Circuit.NotifyAfter),
		},
		DeadLetter:        &sealanev1.DeadLetterPolicy{Retention: durationpb.New(d.DeadLetter.Retention)},
		Retention:         durationpb.New(d.Retention),
		PayloadRetention:  durationIfSet(d.PayloadRetention),
		IdempotencyWindow: durationpb.New(d.IdempotencyWindow),
		Version:           uint32(v.Version),
		CreatedAt:         Timestamp(v.CreatedAt),
		Namespace:         v.Namespace,
		CreatedBy:         v.CreatedBy,
		RotationReason:    v.Reason,
	}
	if d.Circuit.Adaptive {
		out.Circuit.OpenFor = nil
	}
	if d.Circuit.OnServerErrors || d.Retry.Preset != policy.PresetNone {
		out.Circuit.OnServerErrors = new(d.Circuit.OnServerErrors)
	}
	out.RetrySpan = RetrySpan(d)
	out.RetryPace = retryPace(d)
	if d.DeadLetter.Export != "" {
		out.DeadLetter.Export = &sealanev1.DeadLetterExportPolicy{
			Destination: d.DeadLetter.Export,
			MaxAttempts: d.DeadLetter.ExportAttempts,
		}
		if d.DeadLetter.ExportExpired {
			out.DeadLetter.Export.IncludeExpired = new(true)
		}
		if e := out.DeadLetter.Export; stream.IsStream(e.Destination) {
			e.Stream = stream.Name(e.Destination)
			e.Destination = ""
		}
	}
	target.Show(out)
	showEndpoint(d, out)
	showWritten(d, out)
	out.Verification = verification(out)
	out.TargetDescription = kinds.Describe(target.LaneKey())
	return out, nil
}

// RetrySpan is how long a destination retries a message that keeps failing.
func RetrySpan(d *catalog.Destination) *durationpb.Duration {
	span, _ := d.Retry.Span()
	return durationpb.New(span)
}

func retryOf(p *policy.Retry) *sealanev1.RetryPolicy {
	out := &sealanev1.RetryPolicy{
		MaxAttempts: p.MaxAttempts,
		Multiplier:  p.Multiplier,
		MaxBackoff:  durationpb.New(p.MaxBackoff),
		Lifetime:    durationpb.New(p.Lifetime),
	}
	for _, d := range p.Schedule {
		out.Schedule = append(out.Schedule, durationpb.New(d))
	}
	if len(p.Schedule) == 0 {
		out.InitialBackoff = durationpb.New(p.InitialBackoff)
	}
	if p.Preset == policy.PresetStandard {
		out.Preset = sealanev1.RetryPreset_standard
	}
	switch p.Jitter {
	case policy.JitterEqual:
		out.Jitter = sealanev1.Jitter_equal
	case policy.JitterNone:
		out.Jitter = sealanev1.Jitter_none
	default:
		out.Jitter = sealanev1.Jitter_full
	}
	return out
}

func uncertaintyOf(u *policy.Uncertainty) *sealanev1.UncertaintyPolicy {
	out := &sealanev1.UncertaintyPolicy{
		OnUncertain:      sealanev1.OnUncertain_hold,
		MaxRetries:       u.MaxRetries,
		AcceptDuplicates: u.AcceptDuplicates,
		WhenExhausted:    sealanev1.WhenExhausted_hold,
	}
	if u.OnUncertain == policy.UncertainRetry {
		out.OnUncertain = sealanev1.OnUncertain_retry
	}
	if u.WhenExhausted == policy.ExhaustedDeadLetter {
		out.WhenExhausted = sealanev1.WhenExhausted_dead_letter
	}
	if u.ReceiverDedupWindow > 0 {
		out.ReceiverDedupWindow = durationpb.New(u.ReceiverDedupWindow)
	}
	return out
}

// ShardDestination converts a recorded version into what the shards store. The backlog limits are divided by spread
// here; the leader of each lane divides the rate and concurrency limits.
func ShardDestination(v catalog.Version) (record.Destination, error) {
	s := v.Spec
	target, err := kinds.TargetOf(&s)
	if err != nil {
		return record.Destination{}, err
	}
	spread := max(s.Lane.Spread, 1)
	d := record.Destination{
		Namespace:           v.Namespace,
		Name:                s.Name,
		Version:             v.Version,
		Adapter:             target.Kind,
		Target:              target.Spec,
		TargetKey:           target.LaneKey(),
		Timeout:             target.Timeout,
		Retry:               s.Retry,
		Uncertainty:         s.Uncertainty,
		Spread:              spread,
		Circuit:             s.Circuit,
		Retention:           s.Retention,
		DeadLetterRetention: s.DeadLetter.Retention,
		IdempotencyWindow:   s.IdempotencyWindow,
		ExportTo:            s.DeadLetter.Export,
		ExportAttempts:      s.DeadLetter.ExportAttempts,
		ExportExpired:       s.DeadLetter.ExportExpired,
		Deleted:             v.Deleted,
		PayloadRetention:    s.PayloadRetention,
		FollowNewest:        s.FollowNewest,
		SwitchedOff:         s.SwitchedOff,
		Limits:              LaneLimits(s.Lane),
		Written:             writtenOf(&s),
	}
	return d, nil
}

// LaneLimits converts a destination's limits to the form that a shard stores. It divides only the backlog limits among
// the destination's lanes.
func LaneLimits(l catalog.LaneLimits) record.LaneLimits {
	spread := max(l.Spread, 1)
	return record.LaneLimits{
		MaxInFlight:     l.MaxInFlight,
		RatePerSecond:   l.RatePerSecond,
		RatePerMinute:   l.RatePerMinute,
		MaxBytesInFly:   l.MaxBytesInFlight,
		MaxPending:      max(l.MaxPending/uint64(spread), 1),
		MaxPendingBytes: max(l.MaxPendingBytes/uint64(spread), 1),
	}
}
