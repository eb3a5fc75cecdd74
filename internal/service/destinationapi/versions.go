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

// chooseVersions checks the given subscribe.opt_in of an endpoint, and sets the resolved one in to. An event type has
// the endpoint's own choice, or else a newer version that its filter names, or else the platform's default.
func chooseVersions(to *sealanev1.Subscribe, given, defaults *sealanev1.Destination, base *editBase) error {
	if to == nil || base.platform == nil {
		return nil
	}
	to.OptIn = given.Subscribe.GetOptIn()
	if given.Profile != catalog.ProfileCustomer {
		if len(to.OptIn) > 0 {
			return apierr.Invalid(optInField, "is only for the profile customer; others get every version")
		}
		return nil
	}
	var c request.Checker
	before := base.current.GetSubscribe().GetOptIn()
	CheckOptIn(&c, optInField, to.OptIn, before, base.platform.VersionsOf)
	for _, name := range slices.Concat(to.EventTypes, defaults.GetSubscribe().GetOptIn()) {
		versions := base.platform.VersionsOf(name)
		newer := len(versions) > 0 && name != versions[0] && len(common(versions, to.OptIn)) == 0
		leftCatalog := len(versions) == 0 && slices.Contains(before, name) && !slices.Contains(to.OptIn, name)
		if newer || leftCatalog {
			to.OptIn = append(slices.Clip(to.OptIn), name)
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
	filter := stream.Filter{EventTypes: d.Subscribe.EventTypes, Versions: stream.Versions{OptIn: d.Subscribe.OptIn}}
	versions := platform.VersionsOf(eventType)
	if len(versions) > 0 && versions[filter.Wanted(versions)] != eventType {
		return false
	}
	return filter.MatchesType(stream.Labels{EventType: eventType, Versions: versions, Whole: true}, 0)
}
