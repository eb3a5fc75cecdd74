package destinationapi

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/mapping/sealing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// The platform's endpoint_defaults take precedence over the built-in values of the profile customer. An endpoint stores
// the defaults that it was created with, and every edit applies that stored copy again. A customer who corrects a URL
// therefore does not also get a signature format that the platform has changed since. Only AdoptDefaults replaces the
// stored copy.

const (
	hmacSecret = "http.signing.hmac.secret"
	// maxDefaultsBytes bounds the size of the endpoint defaults, because every version of every endpoint stores a copy.
	maxDefaultsBytes = 16 << 10
)

// exclusiveFields lists the pairs of fields that exclude each other. An endpoint that sets one field of a pair gets no
// default for the other.
var exclusiveFields = [][2]string{
	{"lane.rate_per_second", "lane.rate_per_minute"},
	{"retry.schedule", "retry.initial_backoff"},
	{"retry.schedule", "retry.multiplier"},
	{"uncertainty.accept_duplicates", "uncertainty.receiver_dedup_window"},
	{"dead_letter.export.destination", "dead_letter.export.stream"},
}

// presetFields are the retry defaults that are not applied to an endpoint with the standard retry preset, because they
// would change the preset's attempts and waits.
var presetFields = []string{"retry.schedule", "retry.initial_backoff", "retry.multiplier", "retry.max_attempts"}

// resendFields are the defaults that an endpoint which holds unknown outcomes has no use for.
var resendFields = []string{
	uncertainRetries, "uncertainty.accept_duplicates", "uncertainty.receiver_dedup_window",
	"uncertainty.when_exhausted",
}

// excludedBy returns the fields that cannot be set together with one of the given ones.
func excludedBy(fields []string) (excluded []string) {
	for _, pair := range exclusiveFields {
		for i, field := range pair {
			if slices.Contains(fields, field) {
				excluded = append(excluded, pair[1-i])
			}
		}
	}
	return excluded
}

// suitedDefaults returns the platform's defaults without those that endpoint d contradicts or cannot have.
func suitedDefaults(d, defaults *sealanev1.Destination) *sealanev1.Destination {
	unsuited := slices.Concat(excludedBy(settingsOf(d)), unsuitedForChat(d, defaults))
	if d.GetHttp() == nil {
		unsuited = append(unsuited, "http", "uncertainty.probe")
	}
	if d.Subscribe == nil {
		unsuited = append(unsuited, "subscribe")
	}
	if holdsUncertain(d) {
		unsuited = append(unsuited, resendFields...)
	}
	if d.GetRetry().GetPreset() == sealanev1.RetryPreset_standard {
		unsuited = append(unsuited, presetFields...)
	}
	for name := range defaults.GetHttp().GetHeaders() {
		if hasHeader(d.GetHttp(), name) {
			unsuited = append(unsuited, "http.headers."+name)
		}
	}
	return without(defaults, unsuited...)
}

// signHMAC fills in the secret of an HMAC signature that the platform's defaults ask for, and reports whether it did.
// An existing HMAC secret is kept. Otherwise the Standard Webhooks secret is used, which the receiver already has or
// gets from this call's response.
func signHMAC(d, current, defaults *sealanev1.Destination) bool {
	signing := d.GetHttp().GetSigning()
	switch h := signing.GetHmac(); {
	case h == nil || h.Secret != nil:
		return false
	case defaults.GetHttp().GetSigning().GetHmac() == nil:
		if h.Header == "" && slices.Contains(current.GetSetByProfile(), hmacSecret) {
			signing.Hmac = nil // the HMAC came from earlier defaults and is no longer wanted
		}
		return false
	}
	secret := sealing.Signing(d).GetSecret()
	if secret.GetGenerate() {
		secret = cmp.Or(sealing.Signing(current).GetSecret(), secret)
	}
	if kept := current.GetHttp().GetSigning().GetHmac().GetSecret(); kept != nil {
		secret = keptSecret(kept)
	}
	signing.Hmac.Secret = proto.CloneOf(secret)
	return true
}

// CheckDefaults validates the platform's endpoint_defaults and returns warnings about them. It clears the fields that
// have no effect in defaults, such as output-only fields.
func (s *Service) CheckDefaults(ctx context.Context, defaults *sealanev1.Destination) (warnings []string, err error) {
	const prefix = "endpoint_defaults."
	var c request.Checker
	checkDefaultFields(&c, defaults)
	if c.Err() == nil {
		warnings, err = s.checkSampleEndpoint(ctx, defaults)
		c.Violations = apierr.ViolationsOf(err)
	}
	for i := range c.Violations {
		c.Violations[i].Field = prefix + c.Violations[i].Field
	}
	for i := range warnings {
		warnings[i] = prefix + warnings[i]
	}
	if n := proto.Size(defaults); n > maxDefaultsBytes {
		c.Fail("endpoint_defaults", "has %d bytes, the limit is %d", n, maxDefaultsBytes)
	}
	return warnings, cmp.Or(c.Err(), err)
}

func checkDefaultFields(c *request.Checker, d *sealanev1.Destination) {
	m := d.ProtoReflect()
	for fd := range m.Range {
		switch name := string(fd.Name()); {
		case input.IsOutputOnly(fd):
			m.Clear(fd)
		case name == "name" || name == "profile" || name == "switched_off" || name == "saved_secrets":
			c.Fail(name, "is each endpoint's own")
		case name == "subscribe" && !proto.Equal(d.Subscribe, &sealanev1.Subscribe{OptIn: d.Subscribe.OptIn}):
			c.Fail(name, "is each endpoint's own, apart from opt_in")
		case fd.ContainingOneof() == m.Descriptor().Oneofs().ByName("adapter") && name != "http":
			c.Fail(name, "cannot be set: only http has defaults for its target")
		}
	}
	if d.GetHttp().GetUrl() != "" {
		c.Fail("http.url", "is each endpoint's own")
	}
	secrets := sealing.References(d)
	for _, field := range slices.Sorted(maps.Keys(secrets)) {
		if secrets[field].GetGenerate() && (field == signingSecret || field == hmacSecret) {
			pathsOf([]string{field})[0].Clear(m) // signing secrets are generated in any case
		} else {
			c.Fail(field, "is a secret, which is each endpoint's own")
		}
	}
}

// checkSampleEndpoint validates the defaults by applying them to a sample endpoint that sets only a URL and a signing
// secret.
func (s *Service) checkSampleEndpoint(ctx context.Context, defaults *sealanev1.Destination) ([]string, error) {
	if err := s.RequireNewFields(ctx, &sealanev1.ApplyDestinationRequest{Destination: defaults}); err != nil {
		return nil, err
	}
	secret := &sealanev1.SecretReference{Source: &sealanev1.SecretReference_Env{Env: "SEALANE_SECRET_SAMPLE"}}
	d := &sealanev1.Destination{
		Name:    "sample",
		Profile: catalog.ProfileCustomer,
		Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{
			Url:     "https://example.com/",
			Signing: signedWith(secret),
		}},
	}
	spec, err := s.spec("", resolve(d, defaults, nil).Destination)
	if err != nil {
		return nil, err
	}
	return s.warnings(catalog.DefaultNamespace, &spec)
}
