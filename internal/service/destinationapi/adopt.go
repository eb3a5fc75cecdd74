package destinationapi

import (
	"bytes"
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/changes"
	"github.com/sealane/sealane/internal/mapping/convert"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Adoption describes the effect of the platform's new endpoint defaults on one destination.
type Adoption struct {
	Endpoint bool     // the destination has the profile customer; if false, no other field is set
	Insecure bool     // https_only would refuse its URL as a new one
	Changed  bool     // the destination had different defaults before
	Fields   []string // the settings whose values change
	Removed  uint64   // the stored messages that a shorter retention removes at once
}

// AdoptDefaults replaces the defaults of a destination in the caller's namespace.
func (s *Service) AdoptDefaults(
	ctx context.Context, name string, defaults []byte, dryRun, force bool,
) (a Adoption, err error) {
	if defaults, err = s.storableDefaults(defaults); err != nil {
		return a, err
	}
	err = s.edit(ctx, name, false, func(base *editBase) error {
		a = (Adoption{})
		if base.current.GetProfile() != catalog.ProfileCustomer {
			return nil
		}
		a.Endpoint = true
		_, address := urlOf(base.current)
		a.Insecure = s.lacksHTTPS(ctx, base, address)
		a.Changed = !bytes.Equal(base.last.Spec.Defaults, defaults)
		if !a.Changed {
			return nil
		}
		own, err := adoptingSettings(base, defaults)
		if err != nil {
			return err
		}
		base.defaults = defaults
		next := func(*editBase) *sealanev1.Destination { return own }
		p, err := s.plan(ctx, &change{name: name, update: true, force: force, unattended: true, next: next}, base)
		if err != nil {
			return err
		}
		a.Removed = p.removed
		a.Fields, err = changedFields(&base.last.Spec, &p.cmd.Spec)
		if err != nil || dryRun {
			return err
		}
		_, _, err = s.installer.ApplyCommand(ctx, p.cmd)
		return err
	})
	return a, err
}

// adoptingSettings returns what an endpoint keeps when it adopts the defaults next.
func adoptingSettings(base *editBase, next []byte) (*sealanev1.Destination, error) {
	own := proto.CloneOf(base.given)
	defaults, err := decode(base.defaults)
	if err != nil {
		return nil, err
	}
	// Every edit carries the header case over, so it is the endpoint's own only if it took the place of a default.
	h := own.GetHttp()
	if h != nil && defaults.GetHttp().GetHeaderCase() == sealanev1.HeaderCase_HEADER_CASE_UNSPECIFIED {
		h.HeaderCase = sealanev1.HeaderCase_HEADER_CASE_UNSPECIFIED
	}
	defaults, err = decode(next)
	// A destination's first version fixes its spread, so the new defaults must not change it.
	if base.current.GetLane().GetSpread() != max(defaults.GetLane().GetSpread(), 1) {
		copyFields(own, base.current, "lane.spread")
	}
	return own, err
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
