package destinationapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/stream"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const optInField = "subscribe.opt_in"

// chooseVersions checks an endpoint's subscribe.opt_in, and completes it for the types of which it lists no version.
func chooseVersions(d *sealanev1.Destination, base *editBase) error {
	to := d.GetSubscribe()
	if to == nil || base.platform == nil {
		return nil
	}
	if d.Profile != catalog.ProfileCustomer {
		if len(to.OptIn) > 0 {
			return apierr.Invalid(optInField, "is only for the profile customer; others get every version")
		}
		return nil
	}
	var c request.Checker
	CheckOptIn(&c, optInField, to.OptIn, base.current.GetSubscribe().GetOptIn(), base.platform.VersionsOf)
	choose := func(name string) {
		versions := base.platform.VersionsOf(name)
		listed := func(version string) bool { return slices.Contains(to.OptIn, version) }
		if len(versions) > 0 && name != versions[0] && !slices.ContainsFunc(versions, listed) {
			to.OptIn = append(slices.Clip(to.OptIn), name)
		}
	}
	// A filter that names a newer version would otherwise select nothing.
	for _, name := range to.EventTypes {
		choose(name)
	}
	if base.current == nil {
		for _, name := range base.platform.Settings.GetEndpointDefaults().GetSubscribe().GetOptIn() {
			choose(name)
		}
	}
	return c.Err()
}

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

// PrepareVersions must run before the platform's catalog first has versions. A subscription from before apply version
// 14 does not say whether its endpoint is a customer's, and the shards assume that it is. So the other endpoints are
// applied again, unchanged.
func (s *Service) PrepareVersions(ctx context.Context) error {
	const namesAtOnce = 256
	for names, err := range catalog.Names(s.groups.ControlState(), "", namesAtOnce) {
		if err != nil {
			return err
		}
		for _, n := range names {
			if err := s.keepAllVersions(ctx, n); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Service) keepAllVersions(ctx context.Context, n catalog.Name) error {
	v, _, err := catalog.Newest(s.groups.ControlState(), n.Namespace, n.Name)
	if err != nil || v.Spec.Subscribe == nil || v.Spec.Profile == catalog.ProfileCustomer {
		return err
	}
	who := access.Principal{Name: auth.ActorOf(ctx), Namespace: n.Namespace, Roles: access.Platform}
	ctx = access.With(ctx, &access.Caller{Principal: who})
	return s.edit(ctx, n.Name, false, func(base *editBase) error {
		_, owns, err := catalog.OwnedSubscription(s.groups.ControlState(), n.Namespace, n.Name)
		if err != nil || !owns {
			return err
		}
		cmd := &catalog.ApplyDestination{Namespace: n.Namespace, Spec: base.last.Spec}
		cmd.Edit.Version = base.last.Version + 1
		if _, err := s.endpoints.Plan(ctx, cmd, false); err != nil {
			return err
		}
		_, _, err = s.installer.ApplyCommand(ctx, cmd)
		return err
	})
}

// receives reports whether a destination is an endpoint that is sent the events of a type, if it is switched on.
func receives(d *catalog.Destination, eventType string, platform *definitions.Platform) bool {
	if d.Subscribe == nil {
		return false
	}
	versions := stream.Versions{OptIn: d.Subscribe.OptIn, All: d.Profile != catalog.ProfileCustomer}
	filter := stream.EndpointFilter(d.Subscribe.EventTypes, versions)
	return filter.MatchesType(stream.Labels{EventType: eventType, Versions: platform.VersionsOf(eventType)}, 0)
}
