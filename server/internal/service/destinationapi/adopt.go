package destinationapi

import (
	"bytes"
	"context"
	"reflect"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/server/internal/mapping/changes"
	"github.com/sealane/sealane/server/internal/mapping/convert"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Adoption describes the effect of the platform's new endpoint defaults on one destination.
type Adoption struct {
	Endpoint bool     // the destination has the profile customer; if false, no other field is set
	Insecure bool     // its URL is not https
	Changed  bool     // the destination had different defaults before
	Fields   []string // the settings whose values change
}

// AdoptDefaults replaces the defaults of a destination in the caller's namespace.
func (s *Service) AdoptDefaults(
	ctx context.Context, name string, defaults []byte, dryRun bool,
) (a Adoption, err error) {
	err = s.edit(ctx, name, false, func(base *editBase) error {
		a = (Adoption{})
		if base.current.GetProfile() != catalog.ProfileCustomer {
			return nil
		}
		a.Endpoint = true
		a.Insecure = isPlainHTTP(base.current)
		a.Changed = !bytes.Equal(base.last.Spec.Defaults, defaults)
		if !a.Changed {
			return nil
		}
		own, err := ownSettings(base, defaults)
		if err != nil {
			return err
		}
		base.defaults = defaults
		p, err := s.plan(ctx, &change{name: name, update: true}, base, own)
		if err != nil {
			return err
		}
		a.Fields, err = changedFields(&base.last.Spec, &p.cmd.Spec)
		if err != nil || dryRun {
			return err
		}
		_, _, err = s.installer.ApplyCommand(ctx, p.cmd)
		return err
	})
	return a, err
}

// defaultedFields are the fields that a stored definition has even if the request did not set them.
var defaultedFields = pathsOf([]string{
	"retry", "uncertainty", "circuit", "lane", "dead_letter", "retention", "idempotency_window", "http.timeout",
	"http.status_verdicts", "http.header_case",
})

// ownSettings returns the settings that an endpoint sets itself, as opposed to inheriting them. A stored definition
// does not record which values the request set, so a value counts as the endpoint's own if the endpoint would be
// different without it. next holds the defaults that the endpoint is about to adopt.
func ownSettings(base *editBase, next []byte) (*sealanev1.Destination, error) {
	defaults, err := decodeDefaults(base.defaults)
	if err != nil {
		return nil, err
	}
	own := withoutProfileValues(base.current)
	whole := resolved(own, base.current, defaults)
	drop := func(p input.Path) bool {
		less := proto.CloneOf(own)
		p.Prune(less.ProtoReflect())
		same := whole != nil && reflect.DeepEqual(whole, resolved(less, base.current, defaults))
		if same {
			own = less
		}
		return same
	}
	for _, group := range defaultedFields {
		if drop(group) {
			continue
		}
		for _, p := range pathsOf(input.SetPaths(own.ProtoReflect())) {
			if strings.HasPrefix(p.String(), group.String()+".") {
				drop(p)
			}
		}
	}
	defaults, err = decodeDefaults(next)
	// A destination's first version fixes its spread, so the new defaults must not change it.
	if base.current.GetLane().GetSpread() != max(defaults.GetLane().GetSpread(), 1) {
		pathsOf([]string{"lane.spread"})[0].Copy(own.ProtoReflect(), base.current.ProtoReflect())
	}
	return own, err
}

// resolved returns the definition that would be stored for the settings own under the given defaults, with the signing
// settings of current. It returns nil if that definition is invalid.
func resolved(own, current, defaults *sealanev1.Destination) *catalog.Destination {
	d := proto.CloneOf(own)
	if _, err := applyProfile(d, nil, defaults); err != nil {
		return nil
	}
	keepHeaderCase(d, current)
	d.GetHttp().Signing = current.GetHttp().GetSigning()
	spec, err := convert.DestinationSpec(d)
	if err != nil {
		return nil
	}
	return new(spec.WithOutageDefaults(convert.GivenIn(d)))
}

// changedFields names the settings in which two definitions differ.
func changedFields(a, b *catalog.Destination) ([]string, error) {
	before, err := convert.DestinationOf(&catalog.Version{Spec: *a})
	if err != nil {
		return nil, err
	}
	after, err := convert.DestinationOf(&catalog.Version{Spec: *b})
	if err != nil {
		return nil, err
	}
	return changes.Change{Before: before, After: after}.Settings(), nil
}
