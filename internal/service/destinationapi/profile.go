package destinationapi

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/mapping/adapter/kinds"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/mapping/sealing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	signingSecret = "http.signing.standard_webhooks.secret"
	// uncertainRetries is the path of the limit on retries after UNKNOWN outcomes. The profile customer has no fixed
	// value for it: the value is derived from the retry policy, and must change with that policy.
	uncertainRetries = "uncertainty.max_retries"
)

// customerValues returns the default values that the profile customer gives to definition d, apart from the signing
// secret.
func customerValues(d *sealanev1.Destination) *sealanev1.Destination {
	values := &sealanev1.Destination{
		Uncertainty:  atLeastOnce(d),
		FollowNewest: new(true),
		Circuit: &sealanev1.CircuitPolicy{
			DisableAfter:     durationpb.New(5 * 24 * time.Hour),
			DisableAfterGone: durationpb.New(time.Hour),
		},
	}
	if d.GetSqs() != nil {
		values.Adapter = &sealanev1.Destination_Sqs{Sqs: &sealanev1.SqsTarget{WebhookId: sealanev1.WebhookId_event}}
		return values
	}
	values.Adapter = &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{
		WebhookId:   sealanev1.WebhookId_event,
		StatusRules: map[string]sealanev1.StatusRule_Value{"400": sealanev1.StatusRule_lane_or_message},
	}}
	return values
}

// takesProfile reports whether d is of a kind that can have the profile customer.
func takesProfile(d *sealanev1.Destination) bool { return d.GetHttp() != nil || d.GetSqs() != nil }

// setSigning replaces the signatures of a destination that takes the profile.
func setSigning(d *sealanev1.Destination, signing *sealanev1.HttpSigning) {
	if queue := d.GetSqs(); queue != nil {
		queue.Signing = signing
		return
	}
	d.GetHttp().Signing = signing
}

// atLeastOnce returns the profile's uncertainty policy, which retries UNKNOWN attempts. It omits values that would
// contradict the settings of definition d.
func atLeastOnce(d *sealanev1.Destination) *sealanev1.UncertaintyPolicy {
	if holdsUncertain(d) {
		return &sealanev1.UncertaintyPolicy{OnUncertain: sealanev1.OnUncertain_hold}
	}
	window := kinds.Uncertainty(d).GetReceiverDedupWindow() // a FIFO queue has one by default
	return &sealanev1.UncertaintyPolicy{
		OnUncertain:         sealanev1.OnUncertain_retry,
		AcceptDuplicates:    window == nil,
		ReceiverDedupWindow: window,
		WhenExhausted:       sealanev1.WhenExhausted_dead_letter,
	}
}

func holdsUncertain(d *sealanev1.Destination) bool {
	return d.GetUncertainty().GetOnUncertain() == sealanev1.OnUncertain_hold
}

// applyProfile determines the profile of definition d, fills in the platform's defaults and then the profile's values,
// and returns the paths of the fields that it set. A value that merely repeats what the profile set in the current
// version still counts as the profile's, so that reading a definition and applying it again does not turn defaults into
// overrides.
func applyProfile(d, current, defaults *sealanev1.Destination) (set []string, err error) {
	d.Profile = strings.ToLower(d.Profile)
	if d.Profile == "" && d.Subscribe != nil && takesProfile(d) {
		d.Profile = catalog.ProfileCustomer
	}
	switch {
	case d.Profile == "" || d.Profile == catalog.ProfileNone || d.Adapter == nil:
		signHMAC(d, current, nil)
		return nil, nil
	case d.Profile != catalog.ProfileCustomer:
		return nil, apierr.Invalid("profile", "is %q, want customer or none", request.Clipped(d.Profile))
	case !takesProfile(d):
		return nil, apierr.Invalid("profile", "is customer, which is only for http and sqs")
	}
	m := d.ProtoReflect()
	for _, p := range inherited(current) {
		was, _ := p.Get(current.ProtoReflect())
		if is, given := p.Get(m); given && is.Equal(was) {
			p.Clear(m)
		}
	}
	set = applyDefaults(d, defaultsFor(d, defaults))
	values := customerValues(d)
	setSigning(values, signedWith(keptSecret(sealing.Signing(current).GetSecret())))
	secretField := sealing.SigningField(d)
	for _, p := range pathsOf(append(input.SetPaths(values.ProtoReflect()), secretField)) {
		if _, given := p.Get(m); !given && !strings.HasPrefix(p.String(), secretField+".") {
			p.Copy(m, values.ProtoReflect())
			set = append(set, p.String())
		}
	}
	if signHMAC(d, current, defaults) {
		set = append(set, hmacSecret)
	}
	u := d.Uncertainty
	hasDerivedRetries := u.GetAcceptDuplicates() || kinds.Uncertainty(d).GetMaxRetries() > 0
	if hasDerivedRetries && u.GetMaxRetries() == 0 {
		set = append(set, uncertainRetries)
	}
	slices.Sort(set)
	return set, nil
}

// keptSecret returns a reference to the signing secret that the receiver already has, or a request to generate one if
// stored is nil.
func keptSecret(stored *sealanev1.SecretReference) *sealanev1.SecretReference {
	if stored == nil || stored.GetEncrypted() != "" { // generate reuses a stored encrypted secret and its rotation
		return &sealanev1.SecretReference{Source: &sealanev1.SecretReference_Generate{Generate: true}}
	}
	return stored
}

func signedWith(secret *sealanev1.SecretReference) *sealanev1.HttpSigning {
	return &sealanev1.HttpSigning{
		Scheme: &sealanev1.HttpSigning_StandardWebhooks{StandardWebhooks: &sealanev1.StandardWebhooks{Secret: secret}},
	}
}

// withoutProfileValues returns a copy of a definition without the values that it inherited from the profile or the
// platform. The signing secret is kept, because the receiver depends on it even if the profile changes.
func withoutProfileValues(current *sealanev1.Destination) *sealanev1.Destination {
	d := proto.CloneOf(current)
	for _, p := range inherited(current) {
		if slices.Contains(current.GetSetByPlatform(), p.String()) {
			p.Prune(d.ProtoReflect()) // an empty health_check, for example, would be refused
		} else if p.String() != sealing.SigningField(current) {
			p.Clear(d.ProtoReflect())
		}
	}
	return d
}

// showOverrides sets fields explicitly that responses normally omit, such as follow_newest: false. In an endpoint, an
// omitted field would be read as the profile's value or the platform's default.
func showOverrides(d, defaults *sealanev1.Destination) {
	if d.Profile != catalog.ProfileCustomer {
		return
	}
	plain := &sealanev1.Destination{
		Adapter: &sealanev1.Destination_Http{
			Http: &sealanev1.HttpTarget{WebhookId: sealanev1.WebhookId_generation},
		},
		FollowNewest: new(false),
		Circuit:      &sealanev1.CircuitPolicy{DisableAfter: durationpb.New(0), DisableAfterGone: durationpb.New(0)},
	}
	if d.GetSqs() != nil {
		plain.Adapter = &sealanev1.Destination_Sqs{Sqs: &sealanev1.SqsTarget{WebhookId: sealanev1.WebhookId_generation}}
	}
	usual := &sealanev1.Destination{
		Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{
			Method: "POST",
			Signing: &sealanev1.HttpSigning{Hmac: &sealanev1.HmacSigning{
				Algorithm: "sha256",
				Encoding:  "hex",
				Signed:    "body",
			}},
		}},
		Circuit: &sealanev1.CircuitPolicy{OnServerErrors: new(false)},
	}
	for _, p := range defaultPaths(d, defaults) {
		if v, ok := p.Get(usual.ProtoReflect()); ok {
			p.Set(plain.ProtoReflect(), v)
		}
	}
	for _, p := range pathsOf(input.SetPaths(plain.ProtoReflect())) {
		if _, shown := p.Get(d.ProtoReflect()); !shown {
			p.Copy(d.ProtoReflect(), plain.ProtoReflect())
		}
	}
}

// pathsOf parses field paths of a Destination that this package produced. It skips unknown paths, which a later release
// may have stored.
func pathsOf(texts []string) (paths []input.Path) {
	for _, text := range texts {
		if p, err := input.ParsePath((*sealanev1.Destination)(nil).ProtoReflect().Descriptor(), text); err == nil {
			paths = append(paths, p)
		}
	}
	return paths
}
