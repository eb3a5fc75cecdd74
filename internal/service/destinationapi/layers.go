package destinationapi

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// layer says who gave a setting its value. A higher layer wins.
type layer int

const (
	bySealane layer = iota
	byProfile
	byPlatform
	byUser
)

// resolution is a definition with the values of the user, the platform and the profile. All other settings are
// bySealane. Their values depend on the kind of target, and convert.CompleteSpec fills them in.
type resolution struct {
	*sealanev1.Destination
	layers map[string]layer // by the path of the setting
}

// resolve puts a definition together from its layers: what the user has given, the platform's defaults and the profile.
// The newest version, which may be nil, supplies only the signing secrets that the receiver already has.
func resolve(given, defaults, current *sealanev1.Destination) resolution {
	r := resolution{Destination: proto.CloneOf(given), layers: map[string]layer{}}
	r.add(byUser, given)
	if r.Profile != catalog.ProfileCustomer || !takesProfile(given) {
		signHMAC(r.Destination, current, nil)
		return r
	}
	r.add(byPlatform, suitedDefaults(given, defaults))
	// An endpoint with few attempts must not be refused for a limit that it has not written.
	if attempts := r.GetRetry().GetMaxAttempts(); attempts > 0 && r.layers[uncertainRetries] == byPlatform {
		r.Uncertainty.MaxRetries = min(r.Uncertainty.MaxRetries, max(attempts-1, 1))
	}
	r.add(byProfile, customerValues(r.Destination, current))
	if signHMAC(r.Destination, current, defaults) {
		r.layers[hmacSecret] = byProfile
	}
	if derivesRetries(r.Destination) {
		r.layers[uncertainRetries] = byProfile
	}
	return r
}

// add takes those of a layer's values that no higher layer has set.
func (r resolution) add(l layer, values *sealanev1.Destination) {
	for _, p := range pathsOf(settingsOf(values)) {
		if r.layers[p.String()] < l {
			p.Copy(r.ProtoReflect(), values.ProtoReflect())
			r.layers[p.String()] = l
		}
	}
}

// from returns the sorted paths of the settings that some layers have given.
func (r resolution) from(layers ...layer) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.layers)), func(field string) bool {
		return !slices.Contains(layers, r.layers[field])
	})
}

// values returns the settings as they would be stored, with Sealane's own defaults. It validates nothing, and returns
// nil for a definition that is too incomplete to be converted.
func (r resolution) values() *sealanev1.Destination {
	spec, _ := convert.CompleteSpec(r.Destination) // a secret that is not encrypted yet is an error there
	d, _ := convert.DestinationOf(&catalog.Version{Spec: spec})
	return d
}

// showLayers completes the values d of a stored version by the settings that its stored form cannot express, such as
// `method: POST`, and lists the layer of each setting. r is the version's resolution.
func showLayers(d *sealanev1.Destination, r resolution) {
	// What the profile of a later release adds is not part of the version.
	chosen := slices.Concat(r.from(byUser), d.SetByProfile)
	for _, p := range pathsOf(chosen) {
		if _, shown := p.Get(d.ProtoReflect()); !shown && p.String() != optInField {
			p.Copy(d.ProtoReflect(), r.ProtoReflect())
		}
	}
	if hasZeroBackoff(r.GetRetry()) {
		d.Retry.Schedule = nil
	}
	d.SetByPlatform = common(d.SetByProfile, r.from(byPlatform))
	d.SetByDefault = except(settingsOf(d), chosen)
}

// hasZeroBackoff reports whether a policy has an initial_backoff of zero in effect, which is stored as a schedule.
func hasZeroBackoff(p *sealanev1.RetryPolicy) bool {
	return p.GetInitialBackoff() != nil && p.InitialBackoff.AsDuration() == 0 && len(p.Schedule) == 0
}
