package platformapi

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/service/streams"
	"github.com/sealane/sealane/internal/stream"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// checkVersionsAndAttributes checks that the versions of each event type form one line that is retired from its oldest
// end, and checks the declared attributes. The names of the event types must have been checked.
func checkVersionsAndAttributes(p *sealanev1.Platform) error {
	var c request.Checker
	c.DeclaredAttributes("attributes", p.Attributes)
	replaces := replacesOf(p)
	versions := definitions.VersionsIn(p.EventTypes)
	replacedBy := map[string]string{}
	retired := retiredIn(p)
	for i, t := range p.EventTypes {
		line, mark := versions[t.Name], fmt.Sprintf("event_types[%d].retired", i)
		switch {
		case !t.Retired:
		case line == nil || line[len(line)-1] == t.Name:
			c.Fail(mark, "is set, but no type replaces %q; mark it as deprecated instead", t.Name)
		case t.Replaces != "" && !retired[t.Replaces]:
			c.Fail(mark, "is set, but the older version %q is not retired", t.Replaces)
		}
		field, older := fmt.Sprintf("event_types[%d].replaces", i), t.Replaces
		switch _, declared := replaces[older]; {
		case older == "":
			continue
		case !declared:
			c.Fail(field, "is %q, which is not in the catalog; an old version stays there as retired",
				request.Clipped(older))
		case replacedBy[older] != "":
			c.Fail(field, "is %q, which %q replaces already; name the newest version", older, replacedBy[older])
		case versions[older] == nil:
			c.Fail(field, "is %q, whose versions do not lead back to a type without replaces", older)
		case slices.Index(versions[t.Name], t.Name) == stream.MaxVersions:
			c.Fail(field, "makes version %d of a type, and the limit is %d", stream.MaxVersions+1, stream.MaxVersions)
		}
		replacedBy[older] = t.Name
	}
	chosen := p.GetEndpointDefaults().GetSubscribe().GetOptIn()
	streams.CheckOptIn(&c, "endpoint_defaults.subscribe.opt_in", chosen, nil,
		func(name string) []string { return versions[name] })
	return c.Err()
}

// replacesOf maps each type of a catalog to the type that it replaces, or to "".
func replacesOf(p *sealanev1.Platform) map[string]string {
	replaces := map[string]string{}
	for _, t := range p.EventTypes {
		replaces[t.Name] = t.Replaces
	}
	return replaces
}

func hasVersions(p *sealanev1.Platform) bool { return len(definitions.VersionsIn(p.EventTypes)) > 0 }

func retiredIn(p *sealanev1.Platform) map[string]bool {
	retired := map[string]bool{}
	for _, t := range p.EventTypes {
		retired[t.Name] = t.Retired
	}
	return retired
}

// checkVersionChanges compares the versions of two catalogs. Without force, it refuses a change that breaks the
// publishers or the subscribers of an existing type.
func (s *Service) checkVersionChanges(ctx context.Context, last, next *sealanev1.Platform, force bool) error {
	if hasVersions(next) && !hasVersions(last) {
		if err := s.upgrader.Require(ctx, rules.WholeEvents, "the first event type with replaces"); err != nil {
			return err
		}
	}
	if force {
		return nil
	}
	now := replacesOf(next)
	for _, t := range last.EventTypes {
		switch {
		case now[t.Name] == t.Replaces:
		case t.Replaces == "":
			return apierr.Invalid("event_types", "adds replaces to the existing type %q, which could then no longer "+
				"be published by itself; force applies it all the same", t.Name)
		default:
			return apierr.Invalid("event_types", "no longer says that %q replaces %q, so a publish with both would "+
				"be refused; force applies it all the same", t.Name, t.Replaces)
		}
	}
	return s.refuseRetiringInUse(last, next)
}

// refuseRetiringInUse refuses to retire a version while subscriptions get it. They would be sent a newer version, which
// they have not asked for.
func (s *Service) refuseRetiringInUse(last, next *sealanev1.Platform) error {
	const maxNamed = 20
	retired, versions := retiredIn(last), definitions.VersionsIn(next.EventTypes)
	for i, t := range next.EventTypes {
		if !t.Retired || retired[t.Name] {
			continue
		}
		event := stream.Labels{EventType: t.Name, Versions: versions[t.Name], Whole: true}
		names, count, err := s.definitions.Subscribers(maxNamed, func(sub *stream.Subscription) bool {
			// One that asks for an older, retired version gets this one in its place.
			return sub.Filter.MatchesType(event, 0) &&
				sub.Filter.Wanted(event.Versions) <= slices.Index(event.Versions, t.Name)
		})
		if err != nil {
			return err
		}
		if count > len(names) {
			names = append(names, "and others")
		}
		if count > 0 {
			return apierr.Invalid(fmt.Sprintf("event_types[%d].retired", i), "is set, but subscriptions still get %q "+
				"(%d): %s; force applies it all the same", t.Name, count, strings.Join(names, ", "))
		}
	}
	return nil
}
