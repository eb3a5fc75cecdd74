package streams

import (
	"context"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// CheckOptIn checks a list of chosen versions. Those that were chosen before may have left the catalog since.
func CheckOptIn(c *request.Checker, field string, chosen, before []string, versionsOf func(string) []string) {
	if len(chosen) > stream.MaxEventTypes && len(chosen) > len(before) {
		c.Fail(field, "has %d entries, the limit is %d", len(chosen), stream.MaxEventTypes)
		return
	}
	for i, name := range chosen {
		at := fmt.Sprintf("%s[%d]", field, i)
		versions := versionsOf(name)
		other := slices.IndexFunc(chosen[:i], func(earlier string) bool { return slices.Contains(versions, earlier) })
		switch {
		case slices.Contains(before, name) && other < 0:
		case len(versions) == 0:
			c.Fail(at, "is %q, which has no other versions in the platform's catalog", request.Clipped(name))
		case other >= 0:
			c.Fail(at, "is %q, and %q is a version of the same type; list only one", name, chosen[other])
		}
	}
}

// versionsOf returns the stored choice of versions of a subscription that is no endpoint's. to is its destination, and
// is empty for a consumer group. last is nil for a new subscription.
func (s *service) versionsOf(
	ctx context.Context, o *sealanev1.Subscription, to *catalog.Destination, last *definitions.Definition,
) (v stream.Versions, err error) {
	platform, err := s.definitions.Platform()
	if err != nil {
		return v, err
	}
	if err := s.mayOptIn(ctx, "opt_in", o.OptIn, to); err != nil {
		return v, err
	}
	var before []string
	if last != nil {
		before = last.Options.OptIn
	}
	var c request.Checker
	CheckOptIn(&c, "opt_in", o.OptIn, before, platform.VersionsOf)
	return s.withLines(stream.Versions{OptIn: o.OptIn}, o.EventTypes, platform, last), c.Err()
}

// endpointVersions is versionsOf for the subscription of an endpoint, whose opt_in has been checked.
func (s *service) endpointVersions(
	ctx context.Context, endpoint *catalog.Destination, last *definitions.Definition,
) (v stream.Versions, err error) {
	platform, err := s.definitions.Platform()
	if err != nil {
		return v, err
	}
	to := endpoint.Subscribe
	v = stream.Versions{OptIn: to.OptIn, All: endpoint.Profile != catalog.ProfileCustomer}
	if v.All {
		return s.withLines(v, to.EventTypes, platform, last), s.mayOptIn(ctx, "subscribe.opt_in", to.OptIn, endpoint)
	}
	// Only OptIn chooses between the entries of a pair, so it must also have the versions that the filter names.
	filter := stream.Filter{EventTypes: to.EventTypes, Versions: v}
	for _, name := range to.EventTypes {
		versions := platform.VersionsOf(name)
		if wanted := filter.Wanted(versions); wanted > 0 && !slices.Contains(v.OptIn, versions[wanted]) {
			v.OptIn = append(slices.Clip(v.OptIn), versions[wanted])
		}
	}
	return s.withLines(v, to.EventTypes, platform, last), nil
}

// mayOptIn refuses a choice of versions that would have no effect.
func (s *service) mayOptIn(ctx context.Context, field string, chosen []string, to *catalog.Destination) error {
	switch {
	case len(chosen) == 0:
		return nil
	case definitions.PublishesToStream(to):
		return apierr.Invalid(field, "cannot be set: the destination publishes to a stream, which gets all versions")
	}
	return s.upgrader.Require(ctx, rules.WholeEvents, field)
}

// withLines returns v with its Lines. A choice that was stored without them stays so while it is the same, because
// applying an unchanged definition after the upgrade must change nothing.
func (s *service) withLines(
	v stream.Versions, eventTypes []string, platform *definitions.Platform, last *definitions.Definition,
) stream.Versions {
	if !s.upgrader.Available(rules.WholeEvents) {
		return v
	}
	if last != nil {
		was := &last.Subscription.Filter
		if was.Versions.Lines == nil && slices.Equal(was.Versions.OptIn, v.OptIn) &&
			slices.Equal(was.EventTypes, eventTypes) {
			return v
		}
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(v.OptIn, eventTypes)))) {
		versions := platform.VersionsOf(name)
		if at := slices.Index(versions, name); at > 0 {
			v.Lines = append(v.Lines, versions[:at+1])
		}
	}
	return v
}
