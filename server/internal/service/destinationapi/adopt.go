package destinationapi

import (
	"bytes"
	"cmp"
	"context"
	"reflect"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/rules"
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
	Removed  uint64   // the stored messages that a shorter retention removes at once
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

// defaultedFields are the fields that a stored definition has even if the request did not set them.
var defaultedFields = pathsOf([]string{
	"retry", "uncertainty", "circuit", "lane", "dead_letter", "retention", "idempotency_window", "http.timeout",
	"http.status_verdicts", "http.header_case", "sqs.timeout",
})

// setByEndpoint returns the defaultedFields that an endpoint has set itself once d is applied. A value that only
// repeats the current version is not added, because a definition that was read and applied again spells out every
// default.
func (s *Service) setByEndpoint(d *sealanev1.Destination, base *editBase) (own []string) {
	if !s.upgrader.Available(rules.OwnSettings) {
		return nil
	}
	for _, p := range pathsOf(input.SetPaths(d.ProtoReflect())) {
		if p.String() == "http.header_case" {
			continue // every edit carries this field over, and a default must still be able to change it
		}
		is, _ := p.Get(d.ProtoReflect())
		was, had := p.Get(base.current.ProtoReflect())
		repeated := had && is.Equal(was) && !slices.Contains(base.last.Spec.SetByEndpoint, p.String())
		if !repeated && slices.ContainsFunc(defaultedFields, func(group input.Path) bool { return within(p, group) }) {
			own = append(own, p.String())
		}
	}
	slices.Sort(own)
	return own
}

// within reports whether p is the field group, or one of its parts.
func within(p, group input.Path) bool { return strings.HasPrefix(p.String()+".", group.String()+".") }

// ownSettings returns the settings that an endpoint sets itself, as opposed to inheriting them. A stored definition has
// every default filled in, and earlier apply versions did not record what the request set. So a value also counts as
// the endpoint's own if it took the place of a platform's default, or if the endpoint would be different without it.
// next holds the defaults that the endpoint is about to adopt.
func ownSettings(base *editBase, next []byte) (*sealanev1.Destination, error) {
	defaults, err := decodeDefaults(base.defaults)
	if err != nil {
		return nil, err
	}
	own := withoutProfileValues(base.current)
	whole := resolved(own, base.current, defaults)
	recorded := pathsOf(base.last.Spec.SetByEndpoint)
	for _, p := range pathsOf(input.SetPaths(defaults.ProtoReflect())) {
		is, set := p.Get(own.ProtoReflect())
		if byDefault, _ := p.Get(defaults.ProtoReflect()); set && is.Equal(byDefault) {
			recorded = append(recorded, p)
		}
	}
	drop := func(p input.Path) bool {
		if slices.ContainsFunc(recorded, func(field input.Path) bool { return within(field, p) }) {
			return false
		}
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
			if within(p, group) {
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
	setSigning(d, cmp.Or(current.GetHttp().GetSigning(), current.GetSqs().GetSigning()))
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
