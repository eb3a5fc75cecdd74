package destinationapi

import (
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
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

// settleProfile checks the profile of a definition, and gives a webhook or queue with subscribe the profile customer.
func settleProfile(d *sealanev1.Destination) error {
	d.Profile = strings.ToLower(d.Profile)
	if d.Profile == "" && d.Subscribe != nil && takesProfile(d) {
		d.Profile = catalog.ProfileCustomer
	}
	switch {
	case d.Profile == "" || d.Profile == catalog.ProfileNone || d.Adapter == nil:
	case d.Profile != catalog.ProfileCustomer:
		return apierr.Invalid("profile", "is %q, want customer or none", request.Clipped(d.Profile))
	case !takesProfile(d):
		return apierr.Invalid("profile", "is customer, which is only for http and sqs")
	}
	return nil
}

// customerValues returns the values that the profile customer gives to definition d. current may be nil.
func customerValues(d, current *sealanev1.Destination) *sealanev1.Destination {
	signing := signedWith(keptSecret(sealing.Signing(current).GetSecret()))
	values := &sealanev1.Destination{
		Uncertainty:  atLeastOnce(d),
		FollowNewest: new(true),
		Circuit: &sealanev1.CircuitPolicy{
			DisableAfter:     durationpb.New(5 * 24 * time.Hour),
			DisableAfterGone: durationpb.New(time.Hour),
		},
	}
	if d.GetSqs() != nil {
		values.Adapter = &sealanev1.Destination_Sqs{
			Sqs: &sealanev1.SqsTarget{Signing: signing, WebhookId: sealanev1.WebhookId_event},
		}
		return values
	}
	values.Adapter = &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{
		Signing:     signing,
		WebhookId:   sealanev1.WebhookId_event,
		StatusRules: map[string]sealanev1.StatusRule_Value{"400": sealanev1.StatusRule_lane_or_message},
	}}
	return values
}

// takesProfile reports whether d is of a kind that can have the profile customer.
func takesProfile(d *sealanev1.Destination) bool { return d.GetHttp() != nil || d.GetSqs() != nil }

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

// derivesRetries reports whether an endpoint resends after UNKNOWN outcomes, and nobody has said how often.
func derivesRetries(d *sealanev1.Destination) bool {
	resends := d.Uncertainty.GetAcceptDuplicates() || kinds.Uncertainty(d).GetMaxRetries() > 0
	return resends && d.Uncertainty.GetMaxRetries() == 0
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
