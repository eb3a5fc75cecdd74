package streams

import (
	"context"
	"errors"
	"fmt"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/phrase/warning"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// Endpoints plans how an endpoint's own push subscription is created, changed or deleted when the endpoint changes.
type Endpoints struct{ *service }

// Endpoints returns the part of the service that destinations use.
func (s *Subscriptions) Endpoints() Endpoints { return Endpoints{s.service} }

// Plan adds to an ApplyDestination command the subscription that the definition's subscribe field asks for. Without
// force, it refuses to move the endpoint off its stream if entries would be lost.
func (s Endpoints) Plan(ctx context.Context, cmd *catalog.ApplyDestination, force bool) (_ warning.List, err error) {
	var warnings []string
	to, name := cmd.Spec.Subscribe, cmd.Spec.Name
	if to == nil {
		cmd.Accepted, err = s.Leave(ctx, cmd.Namespace, name, force)
		return nil, err
	}
	t, err := s.targetOf(group.WithoutCatchUp(ctx), catalog.Subscriptions, name, "") // the caller has caught up
	if err != nil {
		return nil, err
	}
	of, err := s.definitions.Definition(ctx, catalog.Streams, cmd.Namespace, to.Stream)
	if _, missing := errors.AsType[*record.Rejection](err); missing {
		return nil, apierr.FieldError("subscribe.stream", err)
	} else if err != nil {
		return nil, err
	}
	if err := mayOwn(t, of.Spec.Name); err != nil {
		return nil, err
	}
	// Resolve with an empty configuration. The node's default subscription profile must not apply to endpoints, because
	// it would turn on retention for the whole stream.
	var c request.Checker
	o := resolve(&c, optionsOf(name, to), &config.Config{})
	o.OwnedByDestination = true
	o.SwitchedOff = cmd.Spec.SwitchedOff
	switch {
	// An earlier subscription with this name was deleted. It must have stopped before the destination exists again.
	case t.last == nil && t.named.Key != "":
		err = s.installer.InstallDeletion(ctx, cmd.Namespace, t.named.Key)
	case t.last == nil:
	case stream.Of(t.named.Key) == of.Spec.Name:
		o.Start = t.last.Options.Start
		warnings = droppedFilters(t.last.Options, o, "subscribe.")
	default:
		t.named.Live = false
		warnings = []string{fmt.Sprintf("subscribe.stream has changed: entries of the stream %q are no longer sent, "+
			"nor those that %q already has", t.last.Options.GetStream(), to.Stream)}
		cmd.Accepted, err = s.Leave(ctx, cmd.Namespace, name, force)
	}
	if err != nil {
		return nil, err
	}
	versions, err := s.endpointVersions(ctx, &cmd.Spec, t.last)
	if err != nil {
		return nil, err
	}
	spec, err := subscriptionSpec(&c, o, of.Spec.Lane.Spread, versions)
	spec.Name = t.named.NextKey(of.Spec.Name, name)
	cmd.Subscription = &spec
	filter := c.Filter(o)
	warnings = append(warnings, of.AttributeWarnings("subscribe.attributes", filter.AttributeNames(), true)...)
	return append(warning.Uncoded(warnings...), of.FilterWarnings("subscribe.event_types", to.EventTypes, true)...), err
}

// mayOwn checks that an endpoint can own the subscription with its name. An existing subscription that already pushes
// the same stream to this destination is taken over with its position. Any other subscription with the name is a
// conflict.
func mayOwn(t target, streamKey string) error {
	if t.name == stream.DeadLetterView {
		return apierr.Invalid("name",
			"is reserved for a subscription, and an endpoint's has the name of its destination")
	}
	if t.last == nil || t.last.Subscription.Owned ||
		t.last.Subscription.Destination == t.name && stream.Of(t.named.Key) == streamKey {
		return nil
	}
	return apierr.Invalid("subscribe",
		"needs a subscription named %q, and another has that name; delete it, or name the destination otherwise",
		t.name)
}

func optionsOf(name string, to *catalog.Subscribe) *sealanev1.Subscription {
	o := &sealanev1.Subscription{
		Name:        name,
		Destination: name,
		Stream:      to.Stream,
		Start:       "end",
		EventTypes:  to.EventTypes,
	}
	o.AttributeValues = convert.SubscribeOf(to).GetAttributes()
	return o
}

// Leave prepares the deletion of the subscription that a destination owns, if there is one, and returns the retention
// limits under which the stream may then lose unread entries (a catalog.Exposure). Without force it refuses if entries
// would be lost.
func (s Endpoints) Leave(ctx context.Context, namespace, destination string, force bool) (catalog.Exposure, error) {
	v, has, err := catalog.OwnedSubscription(s.groups.ControlState(), namespace, destination)
	if err != nil || !has {
		return catalog.Exposure{}, err
	}
	if force || s.groups.OnlyRehearsed(&v) {
		return catalog.ExposureOfDelete(s.groups.ControlState(), namespace, v.Spec.Name)
	}
	deletions := Deletions{Groups: s.groups, Definitions: s.definitions, Reader: s.reader}
	e, err := deletions.Check(ctx, namespace, v.Spec.Name)
	if _, gone := errors.AsType[*record.Rejection](err); gone {
		err = fmt.Errorf("%w: %s was deleted meanwhile", catalog.ErrStale, catalog.Describe(v.Spec.Name))
	}
	return e, err
}

// droppedFilters warns about each filter condition that a change removes from a subscription, since the subscription
// then selects more entries.
func droppedFilters(was, next *sealanev1.Subscription, prefix string) (warnings []string) {
	dropped := func(field, what string) {
		warnings = append(warnings,
			fmt.Sprintf("%s%s was dropped: entries are now selected whatever their %s", prefix, field, what))
	}
	if len(was.EventTypes) > 0 && len(next.EventTypes) == 0 {
		dropped("event_types", "type")
	}
	if was.OriginStream != "" && next.OriginStream == "" {
		dropped("origin_stream", "origin")
	}
	var c request.Checker // ignored: both filters were already validated
	before := c.Filter(was)
	after := c.Filter(next)
	for _, name := range before.AttributeNames() {
		if !slices.Contains(after.AttributeNames(), name) {
			dropped("attributes."+name, name)
		}
	}
	return warnings
}
