package destinationapi

import (
	"slices"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/service/streams"
	"github.com/sealane/sealane/internal/stream"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const optInField = "subscribe.opt_in"

// chooseVersions checks the given subscribe.opt_in of an endpoint, and sets the resolved one. That also has the
// platform's default for each type of which the endpoint neither lists nor names a version.
func (r resolution) chooseVersions(given, defaults *sealanev1.Destination, base *editBase) error {
	to := r.Subscribe
	if to == nil || base.platform == nil {
		return nil
	}
	to.OptIn = given.Subscribe.GetOptIn()
	var c request.Checker
	before := base.current.GetSubscribe().GetOptIn()
	streams.CheckOptIn(&c, optInField, to.OptIn, before, base.platform.VersionsOf)
	if given.Profile != catalog.ProfileCustomer {
		return c.Err()
	}
	for _, name := range defaults.GetSubscribe().GetOptIn() {
		versions := base.platform.VersionsOf(name)
		newer := len(versions) > 0 && name != versions[0]
		open := len(common(versions, slices.Concat(to.OptIn, to.EventTypes))) == 0
		leftCatalog := len(versions) == 0 && slices.Contains(before, name) && !slices.Contains(to.OptIn, name)
		if newer && open || leftCatalog {
			to.OptIn = append(slices.Clip(to.OptIn), name)
		}
	}
	if len(to.OptIn) == 0 {
		delete(r.layers, optInField)
	}
	return c.Err()
}

// receives reports whether a destination is an endpoint that is sent the events of a type, if it is switched on.
func receives(d *catalog.Destination, eventType string, platform *definitions.Platform) bool {
	if d.Subscribe == nil {
		return false
	}
	filter := stream.Filter{EventTypes: d.Subscribe.EventTypes, Versions: stream.Versions{OptIn: d.Subscribe.OptIn}}
	versions := platform.VersionsOf(eventType)
	if len(versions) > 0 && !definitions.PublishesToStream(d) && versions[filter.Wanted(versions)] != eventType {
		return false
	}
	return filter.MatchesType(stream.Labels{EventType: eventType, Versions: versions, Whole: true}, 0)
}
