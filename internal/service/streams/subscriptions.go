package streams

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/changes"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/phrase/warning"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// Subscriptions is the SubscriptionService, apart from reading and settling.
type Subscriptions struct {
	sealanev1.UnimplementedSubscriptionServiceServer
	*service
}

// ApplySubscription creates or changes a subscription, and returns once every partition has it.
func (s *Subscriptions) ApplySubscription(
	ctx context.Context, m *sealanev1.ApplySubscriptionRequest,
) (*sealanev1.ApplySubscriptionResponse, error) {
	return AgainIfStale(ctx, s.groups.Control, func() (*sealanev1.ApplySubscriptionResponse, error) {
		return s.apply(ctx, m)
	})
}

func (s *Subscriptions) apply(
	ctx context.Context, m *sealanev1.ApplySubscriptionRequest,
) (*sealanev1.ApplySubscriptionResponse, error) {
	given := cmp.Or(m.GetSubscription(), &sealanev1.Subscription{})
	t, err := s.targetOf(ctx, catalog.Subscriptions, m.GetName(), given.GetName())
	if err != nil {
		return nil, err
	}
	// Refuse a change to an endpoint's own subscription early. The control group refuses it too, but only sees
	// definitions that have passed validation.
	if t.last != nil {
		verdict, err := catalog.RefuseOwned(s.groups.ControlState(), t.last.Namespace, t.named.Key)
		if verdict != nil || err != nil {
			return nil, cmp.Or(err, verdict)
		}
	}
	spec, warnings, err := s.spec(ctx, t, given)
	if err != nil {
		return nil, err
	}
	accepted, lost, err := s.exposure(ctx, t, &spec, m.GetForce())
	if err != nil {
		return nil, err
	}
	if lost != "" {
		warnings = append(warnings, warning.Uncoded("force was given, so "+lost)...)
	}
	if t.last != nil {
		// An earlier release stored a written retention of 30 days like no choice, so it can be written again.
		was, is := t.last.Options.GetDeadLetter().GetRetention(), given.GetDeadLetter().GetRetention()
		sooner, _, err := s.installer.ShorterLives(ctx, &t.last.Version, &spec, m.GetForce() || proto.Equal(was, is))
		if err != nil {
			return nil, err
		}
		warnings = slices.Concat(warnings, sooner, s.shorterEntries(ctx, t.last, &spec))
	}
	cmd := &catalog.ApplyDestination{Namespace: auth.NamespaceOf(ctx), Spec: spec, Accepted: accepted}
	v, changed, err := store(ctx, s.service, cmd, showSubscription)
	if err != nil {
		return nil, err
	}
	if changed && t.last != nil && retriesDiffer(&t.last.Spec, &v.Spec) {
		warnings = append(warnings, warning.Uncoded(s.pinWarning(ctx, t.last)...)...)
	}
	warnings = append(warnings, warning.Uncoded(s.retentionWarnings(ctx, given.GetStream(), t.name)...)...)
	out := &sealanev1.ApplySubscriptionResponse{Name: t.name, Version: uint32(v.Version), Unchanged: !changed}
	out.Warnings, out.CodedWarnings = warnings.Split()
	return out, nil
}

func (s *Subscriptions) spec(
	ctx context.Context, t target, given *sealanev1.Subscription,
) (d catalog.Destination, _ warning.List, err error) {
	var warnings []string
	var c request.Checker
	if t.name == stream.DeadLetterView {
		c.Fail("name", "is reserved: <stream>:%s names the dead letters of a stream", t.name)
	}
	if t.last != nil {
		given = proto.CloneOf(given)
		changes.KeepOrder(given, t.last.Options)
		clearCarried(given, t.last.Options)
		if given.Type == "" && t.last.Options.Sources["type"] == sourceExplicit {
			given.Type = t.last.Options.Type // the type cannot change, so it need not be repeated
		}
	}
	o := resolve(&c, given, s.cfg)
	o.Name = t.name
	c.Object("stream", o.Stream)
	if t.last != nil && c.Err() == nil {
		warnings = append(checkImmutableOptions(&c, t.last.Options, o), droppedFilters(t.last.Options, o, "")...)
		hadRate := t.last.Options.GetRatePerSecond() > 0 || t.last.Options.GetRatePerMinute() > 0
		if hadRate && given.RatePerSecond == nil && given.RatePerMinute == nil {
			warnings = append(warnings, "the rate limit was dropped, because an apply replaces the whole definition")
		}
	}
	if err := c.Err(); err != nil {
		return d, nil, err
	}
	of, err := s.definitions.Definition(ctx, catalog.Streams, auth.NamespaceOf(ctx), o.Stream)
	if err != nil {
		return d, nil, err
	}
	var to catalog.Version
	if catalog.ValidObjectName(o.Destination) { // subscriptionSpec refuses any other name
		if to, err = s.definitions.Destination(ctx, auth.NamespaceOf(ctx), o.Destination); err != nil {
			return d, nil, apierr.FieldError("destination", err)
		}
	}
	versions, err := s.versionsOf(ctx, o, &to.Spec, t.last)
	if err != nil {
		return d, nil, err
	}
	d, err = subscriptionSpec(&c, o, of.Spec.Lane.Spread, versions)
	// Only this value needs a record of being written: a shard cannot tell it from the default, which keeps more.
	if o.GetDeadLetter().GetRetention().AsDuration() == catalog.DefaultDeadLetterKeep {
		d.Written = []string{convert.DeadLetterRetention}
		d.RecordsWritten = true
	}
	if err == nil && t.last == nil && o.Destination != "" && given.Start == "" {
		err = s.requireStart(ctx, of)
	}
	warnings = append(warnings, failureWarnings(o)...)
	filter := c.Filter(o)
	warnings = append(warnings, of.AttributeWarnings("attributes", filter.AttributeNames(), false)...)
	if o.EnableDlq != nil && !*o.EnableDlq {
		warnings = append(warnings, "enable_dlq is false: a message that fails for good is discarded with its payload")
	}
	if of.Stream.Maxlen == nil && o.GetRetentionMaxlen() > 0 && o.Sources["retention_maxlen"] != sourceExplicit {
		warnings = append(warnings,
			fmt.Sprintf("the profile turns on retention for all of stream %q, at %d entries per partition; "+
				"unread entries stay, and retention_maxlen 0 on the stream keeps all",
				o.Stream, o.GetRetentionMaxlen()))
	}
	d.Name = t.named.NextKey(of.Spec.Name, t.name)
	return d, append(warning.Uncoded(warnings...), of.FilterWarnings("event_types", o.EventTypes, false)...), err
}

// requireStart refuses a new push subscription without a start option if its stream has entries. No default is safe:
// beginning sends a renamed subscription's entries again under new IDs, and end skips entries that nobody has sent.
func (s *Subscriptions) requireStart(ctx context.Context, of *definitions.Definition) error {
	_, kept, err := countPast(ctx, s.reader, of, func(*read.View, *record.Partition) (uint64, error) { return 0, nil })
	if err != nil || kept == 0 {
		return err
	}
	return apierr.Invalid("start", "is required, because stream %q already has entries (%d): want beginning to "+
		"send them, end to send only new ones, or a past time in RFC 3339", of.Stream.Name, kept)
}

// checkImmutableOptions refuses a change to a subscription's stream, type or destination, and carries the original
// start option over to next.
func checkImmutableOptions(c *request.Checker, was, next *sealanev1.Subscription) (warnings []string) {
	const advice = "create another subscription"
	checkImmutable(c, "stream", was.Stream, next.Stream, advice)
	checkImmutable(c, "type", was.Type, next.Type, advice)
	if was.Type == next.Type {
		checkImmutable(c, "destination", was.Destination, next.Destination, advice)
	}
	if next.Sources["start"] == sourceExplicit && c.Start("start", next.Start).String() != was.Start {
		warnings = append(warnings, "start has no effect on a subscription that exists; seek moves it")
	}
	next.Start = was.Start
	next.Sources["start"] = was.Sources["start"]
	return warnings
}

// GetSubscription returns a subscription with its status.
func (s *Subscriptions) GetSubscription(
	ctx context.Context, m *sealanev1.GetSubscriptionRequest,
) (*sealanev1.GetSubscriptionResponse, error) {
	ctx = read.Whole(ctx, auth.NamespaceOf(ctx), m)
	d, err := s.find(ctx, catalog.Subscriptions, m.GetName())
	if err != nil {
		return nil, err
	}
	return &sealanev1.GetSubscriptionResponse{Subscription: Describe(ctx, s.reader, (*Survey).Subscription, d)[0]}, nil
}

// DeleteSubscription deletes a subscription by a control operation.
func (s *Subscriptions) DeleteSubscription(
	ctx context.Context, m *sealanev1.DeleteSubscriptionRequest,
) (*sealanev1.DeleteSubscriptionResponse, error) {
	op, err := s.delete(ctx, m,
		&sealanev1.CreateOperationRequest{Parameters: &sealanev1.CreateOperationRequest_DeleteSubscription{
			DeleteSubscription: &sealanev1.DeleteSubscription{Subscription: m.GetName(), Force: m.GetForce()},
		}})
	return &sealanev1.DeleteSubscriptionResponse{Operation: op}, err
}

// ListProfiles lists the built-in profiles.
func (*Subscriptions) ListProfiles(
	context.Context, *sealanev1.ListProfilesRequest,
) (*sealanev1.ListProfilesResponse, error) {
	return &sealanev1.ListProfilesResponse{Profiles: profiles}, nil
}
