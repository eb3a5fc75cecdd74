package platformapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/service/streams"
	"github.com/sealane/sealane/internal/stream"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// checkVersionsAndAttributes checks that the versions of each event type form one line, and checks the declared
// attributes. The names of the event types must have been checked.
func checkVersionsAndAttributes(p *sealanev1.Platform) error {
	var c request.Checker
	c.DeclaredAttributes("attributes", p.Attributes)
	replaces := replacesOf(p)
	versions := definitions.VersionsIn(p.EventTypes)
	replacedBy := map[string]string{}
	for i, t := range p.EventTypes {
		field, older := fmt.Sprintf("event_types[%d].replaces", i), t.Replaces
		switch _, declared := replaces[older]; {
		case older == "":
			continue
		case !declared:
			c.Fail(field, "is %q, which is not in the catalog; a retired type stays there as deprecated",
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

// changeVersions prepares for the versions of the next catalog. Without force, it refuses to change what an existing
// type replaces, since endpoints would then lose events or get them twice.
func (s *Service) changeVersions(ctx context.Context, last, next *sealanev1.Platform, force bool) error {
	now := replacesOf(next)
	for _, t := range last.EventTypes {
		switch {
		case force || now[t.Name] == t.Replaces:
		case t.Replaces == "":
			return apierr.Invalid("event_types", "adds replaces to the existing type %q, which endpoints would then "+
				"get only if they opt in; force applies it all the same", t.Name)
		default:
			return apierr.Invalid("event_types", "no longer says that %q replaces %q, so endpoints could get both, or "+
				"neither; force applies it all the same", t.Name, t.Replaces)
		}
	}
	if hasVersions(next) && !hasVersions(last) {
		return s.upgrader.Require(ctx, rules.WholeEvents, "the first event type with replaces")
	}
	return nil
}
