package destinationapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/sealing"
	"github.com/sealane/sealane/internal/rules"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// A version stores the definition as its user gave it, beside the resolved one. Every edit starts from the given form
// and resolves it again, so that a changed default reaches the definition while a written value holds.
//
// The stored given form says only where a secret was written. The secret itself is in the resolved form alone, so a
// rotation of secrets or of cluster keys leaves the given form as it is.

// valuesOf returns the resolved form of a version.
func valuesOf(v *catalog.Version) (*sealanev1.Destination, error) {
	d, err := convert.DestinationOf(v)
	if err != nil {
		return nil, err
	}
	convert.HideKeptRetention(v, d)
	if h := d.GetHttp(); h != nil { // a copy of the definition must send the same headers
		h.HeaderCase = cmp.Or(h.HeaderCase, sealanev1.HeaderCase_canonical)
	}
	return d, nil
}

// givenOf returns the given form of a version, with the secrets of its resolved form.
func givenOf(spec *catalog.Destination, values, defaults *sealanev1.Destination) (*sealanev1.Destination, error) {
	if len(spec.Given) == 0 {
		return inferGiven(spec, values, defaults), nil
	}
	given, err := decode(spec.Given)
	if err != nil {
		return nil, err
	}
	if values.Subscribe == nil { // its stream was deleted, or a paused creation has not finished
		given.Subscribe = nil
	}
	return canonical(given, values), nil
}

// canonical returns the given settings in their one spelling, which is that of the resolved values. It adds the state
// of a secret's rotation, which an edit keeps unless it names it.
func canonical(given, values *sealanev1.Destination) *sealanev1.Destination {
	fields := slices.DeleteFunc(settingsOf(given), isRotation)
	resolved := settingsOf(values)
	// The resolved opt_in has the choices of other layers too.
	spelled := except(common(fields, resolved), []string{optInField})
	d := &sealanev1.Destination{}
	// A region that only repeats the URL's is not kept, so that an update can move the queue to another region.
	copyFields(d, given, except(fields, []string{"sqs.region"})...)
	copyFields(d, values, slices.Concat(spelled, rotationIn(resolved))...)
	return proto.CloneOf(d)
}

func isRotation(field string) bool {
	return isSigning(field) && strings.Contains(field, ".previous_secret")
}

func rotationIn(settings []string) []string {
	return slices.DeleteFunc(slices.Clone(settings), func(field string) bool { return !isRotation(field) })
}

// recordGiven adds to the next version's spec what it was resolved from.
func (s *Service) recordGiven(
	spec *catalog.Destination, c *change, base *editBase, given *sealanev1.Destination, r resolution,
) error {
	spec.SetByProfile = r.from(byPlatform, byProfile)
	spec.Written = writtenIn(given)
	spec.RecordsWritten = true
	if r.Profile == catalog.ProfileCustomer && len(base.defaults) > 0 {
		spec.Defaults = base.defaults
	}
	values, err := valuesOf(&catalog.Version{Namespace: base.Namespace, Spec: *spec})
	if err != nil {
		return err
	}
	given = canonical(given, values)
	switch {
	case repeatsOlder(spec, c, base, given):
		spec.SetByProfile = base.last.Spec.SetByProfile
		spec.Written = base.last.Spec.Written
		spec.RecordsWritten = base.last.Spec.RecordsWritten
	case s.upgrader.Available(rules.GivenDefinitions):
		spec.Given, err = encodeGiven(given)
	default:
		spec.SetByProfile = except(spec.SetByProfile, []string{optInField})
		spec.Defaults, err = s.storableDefaults(spec.Defaults)
	}
	return err
}

// encodeGiven returns the stored bytes of a canonical given form. They have nothing that a rotation changes.
func encodeGiven(given *sealanev1.Destination) ([]byte, error) {
	d := without(given, rotationIn(settingsOf(given))...)
	for _, ref := range sealing.References(d) {
		ref.Source = &sealanev1.SecretReference_Generate{Generate: true}
	}
	if _, has := d.Labels[catalog.CustomerHeadersLabel]; has { // its value has hashes of ciphertexts
		d.Labels[catalog.CustomerHeadersLabel] = ""
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(d)
}

// decode reads a stored layer of a definition: the given form, or the platform's defaults.
func decode(stored []byte) (*sealanev1.Destination, error) {
	d := &sealanev1.Destination{}
	if err := proto.Unmarshal(stored, d); err != nil {
		return nil, fmt.Errorf("%w: a layer of a destination: %w", catalog.ErrCorrupt, err)
	}
	return d, nil
}
