package destinationapi

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/mapping/adapter/kinds"
	"github.com/sealane/sealane/internal/mapping/changes"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/sealing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// applied returns the definition of an ApplyDestination request, in which an omitted description, subscribe, profile,
// labels, switched_off, subscribe.opt_in or http.header_case is as it was given before. Package preview names these
// fields.
func applied(requested *sealanev1.Destination, base *editBase) *sealanev1.Destination {
	d := proto.CloneOf(requested)
	// Any uncertainty, even an empty one, replaces the policy of a stream. Only a setting can record that.
	if d.GetStream() != nil && d.Uncertainty != nil && proto.Size(d.Uncertainty) == 0 {
		d.Uncertainty.WhenExhausted = sealanev1.WhenExhausted_hold
	}
	if base.current == nil {
		return d
	}
	was := proto.CloneOf(base.given)
	d.Description = cmp.Or(d.Description, was.Description)
	d.Subscribe = cmp.Or(d.Subscribe, was.Subscribe)
	d.Profile = cmp.Or(d.Profile, was.Profile)
	d.SwitchedOff = cmp.Or(d.SwitchedOff, was.SwitchedOff)
	if h := d.GetHttp(); h != nil {
		h.HeaderCase = cmp.Or(h.HeaderCase, was.GetHttp().GetHeaderCase())
	}
	if to, own := d.Subscribe, was.GetSubscribe().GetOptIn(); to != nil && d.GetStream() == nil {
		// A response lists the endpoint's own choices together with those of other layers.
		asRead := len(own) > 0 && slices.Equal(to.OptIn, base.current.GetSubscribe().GetOptIn())
		if len(to.OptIn) == 0 || asRead || repeatsOlderChoice(to, &base.last.Spec) {
			to.OptIn = own
		}
	}
	if len(d.Labels) == 0 {
		d.Labels = was.Labels
	}
	return d
}

// updated returns the definition that an UpdateDestination request makes of the given one.
func updated(requested *sealanev1.Destination, paths []input.Path, base *editBase) *sealanev1.Destination {
	d := proto.CloneOf(base.given)
	// The receiver depends on the profile's signing secret, so that stays even if the profile is removed.
	d.SetByProfile = common([]string{sealing.SigningField(d)}, base.current.SetByProfile)
	copyFields(d, proto.CloneOf(base.current), d.SetByProfile...)
	values := proto.CloneOf(requested)
	for _, p := range paths {
		p.Copy(d.ProtoReflect(), values.ProtoReflect())
	}
	if proto.Size(d.Uncertainty) == 0 {
		d.Uncertainty = nil
	}
	return d
}

// given returns what the user has written in the definition that a change makes.
func (c *change) given(base *editBase, defaults *sealanev1.Destination) (*sealanev1.Destination, error) {
	d := c.next(base)
	changes.KeepOrder(d, base.current)
	tidy(d)
	if err := settleProfile(d); err != nil {
		return nil, err
	}
	d = withoutCarried(d, defaults, base, !c.update)
	r := resolve(d, defaults, base.current)
	if c.update {
		keepResends(d.Uncertainty, kinds.Uncertainty(r.Destination), base.current.Uncertainty)
	}
	// A receiver may depend on the spelling of header names. So a webhook keeps its spelling until a call or the
	// platform's defaults name another, and only a new webhook gets as_typed.
	if h := d.GetHttp(); h != nil && r.layers["http.header_case"] == bySealane {
		h.HeaderCase = cmp.Or(base.current.GetHttp().GetHeaderCase(), sealanev1.HeaderCase_as_typed)
	}
	return d, nil
}

// withoutCarried returns a request's definition without the values of other layers that it only carries over from a
// response. It carries those that it names in set_by_default or set_by_profile. If it replaces the current version,
// which may be nil, and spells out every default of that version, it needs to name none.
func withoutCarried(d, defaults *sealanev1.Destination, base *editBase, replaces bool) *sealanev1.Destination {
	current := base.current
	settings := settingsOf(d)
	named := d
	if len(d.SetByDefault) == 0 && replaces && current != nil && len(except(current.SetByDefault, settings)) == 0 {
		named = current
		// Earlier releases also printed a default retention of dead letters.
		printed := d.GetDeadLetter().GetRetention().AsDuration() == catalog.DefaultDeadLetterKeep
		if printed && current.GetDeadLetter().GetRetention() == nil {
			d = without(d, convert.DeadLetterRetention)
		}
	}
	carried := common(settings, named.SetByDefault)
	if d.Profile == catalog.ProfileCustomer {
		carried = append(carried, common(settings, named.SetByProfile)...)
	}
	if len(carried) == 0 {
		return d
	}
	given := without(d, carried...)
	r := resolve(given, defaults, current)
	_ = r.chooseVersions(given, defaults, base) // plan reports the error
	usual := r.values()
	// A default may depend on a field that the request changes, so a value is also compared with what was read.
	read := slices.Concat(current.GetSetByDefault(), current.GetSetByProfile())
	for _, p := range pathsOf(carried) {
		asRead := slices.Contains(read, p.String()) && sameAt(p, d, current)
		if !asRead && !sameAt(p, d, r.Destination) && !sameAt(p, d, usual) {
			p.Copy(given.ProtoReflect(), d.ProtoReflect())
		}
	}
	return given
}

// keepResends completes an update between accept_duplicates and a dedup window, if the resolved policy lacks a setting
// that was only a default of the former one. The caller sees no reason to name that setting.
func keepResends(given, resolved, former *sealanev1.UncertaintyPolicy) {
	switch {
	case given.GetAcceptDuplicates() && former.GetReceiverDedupWindow() != nil && resolved.GetOnUncertain() == 0:
		given.OnUncertain = former.OnUncertain
	case given.GetReceiverDedupWindow() != nil && former.GetAcceptDuplicates() && resolved.GetMaxRetries() == 0:
		given.MaxRetries = former.MaxRetries
	}
}

// tidy removes differences that have no meaning, where the resolved form has no spelling to go by.
func tidy(d *sealanev1.Destination) {
	trimAddresses(d.ProtoReflect())
	if h := d.GetHttp(); h != nil {
		h.Method = strings.ToUpper(h.Method)
	}
	if d.GetDescription() == "" {
		d.Description = nil
	}
	if !d.GetSwitchedOff() {
		d.SwitchedOff = nil
	}
}

// isInvisible reports whether r is white space or a format character, such as the zero-width space.
func isInvisible(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) }

// trimAddresses drops the invisible characters that a pasted URL or address brings with it.
func trimAddresses(m protoreflect.Message) {
	for fd, v := range m.Range {
		switch name := string(fd.Name()); {
		case name == "url" || name == "address" || strings.HasSuffix(name, "_url"):
			m.Set(fd, protoreflect.ValueOfString(strings.TrimFunc(v.String(), isInvisible)))
		case name == "brokers":
			for i := range v.List().Len() {
				v.List().Set(i, protoreflect.ValueOfString(strings.TrimFunc(v.List().Get(i).String(), isInvisible)))
			}
		case fd.Message() != nil && fd.Cardinality() != protoreflect.Repeated:
			trimAddresses(v.Message())
		}
	}
}
