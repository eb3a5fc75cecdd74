package destinationapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/mapping/sealing"
	"github.com/sealane/sealane/internal/replica/definitions"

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

// inherited returns the fields of a stored definition that came from the profile or the platform's defaults instead of
// the request. It includes the fields that those defaults exclude. For example, a default schedule is stored with a
// multiplier, which would replace the schedule if an edit took it for the endpoint's own setting.
func inherited(current *sealanev1.Destination) []input.Path {
	fields := slices.Clone(current.GetSetByProfile())
	for _, pair := range exclusiveFields {
		for i, field := range pair {
			if slices.Contains(current.GetSetByPlatform(), field) {
				fields = append(fields, pair[1-i])
			}
		}
	}
	return pathsOf(fields)
}

func decodeDefaults(stored []byte) (*sealanev1.Destination, error) {
	d := &sealanev1.Destination{}
	if err := proto.Unmarshal(stored, d); err != nil {
		return nil, fmt.Errorf("%w: the defaults of an endpoint: %w", catalog.ErrCorrupt, err)
	}
	return d, nil
}

// defaultPaths returns the fields that the defaults set and that d can have. Those below http are for webhooks only,
// and so is a probe.
func defaultPaths(d, defaults *sealanev1.Destination) []input.Path {
	return pathsOf(slices.DeleteFunc(input.SetPaths(defaults.ProtoReflect()), func(field string) bool {
		forWebhooks := strings.HasPrefix(field, "http.") || strings.HasPrefix(field, "uncertainty.probe.")
		return forWebhooks && d.GetHttp() == nil
	}))
}

// applyDefaults fills in the defaults that d neither sets nor contradicts, and returns their paths.
func applyDefaults(d, defaults *sealanev1.Destination) (set []string) {
	own := input.SetPaths(d.ProtoReflect())
	holds := holdsUncertain(d)
	contradicted := func(field string) bool {
		if header, ok := strings.CutPrefix(field, "http.headers."); ok {
			return hasHeader(d.GetHttp(), header)
		}
		if holds && strings.HasPrefix(field, "uncertainty.") && !strings.HasPrefix(field, "uncertainty.probe.") {
			return true
		}
		if d.GetRetry().GetPreset() == sealanev1.RetryPreset_standard && slices.Contains(presetFields, field) {
			return true
		}
		return slices.ContainsFunc(exclusiveFields, func(pair [2]string) bool {
			i := slices.Index(pair[:], field)
			return i >= 0 && slices.Contains(own, pair[1-i])
		})
	}
	for _, p := range defaultPaths(d, defaults) {
		if field := p.String(); !slices.Contains(own, field) && !contradicted(field) {
			p.Copy(d.ProtoReflect(), defaults.ProtoReflect())
			set = append(set, field)
		}
	}
	// An endpoint with few attempts must not be refused for a limit that it has not written.
	if attempts := d.GetRetry().GetMaxAttempts(); attempts > 0 && slices.Contains(set, uncertainRetries) {
		d.Uncertainty.MaxRetries = min(d.Uncertainty.MaxRetries, max(attempts-1, 1))
	}
	return set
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

// setByPlatform returns the fields in a definition's set_by_profile whose values came from the platform's defaults.
func setByPlatform(d, defaults *sealanev1.Destination) (set []string) {
	for _, field := range input.SetPaths(defaults.ProtoReflect()) {
		if slices.Contains(d.GetSetByProfile(), field) {
			set = append(set, field)
		}
	}
	return set
}

// CheckDefaults validates the platform's endpoint_defaults and returns warnings about them. It clears the fields that
// have no effect in defaults, such as output-only fields.
func (s *Service) CheckDefaults(ctx context.Context, defaults *sealanev1.Destination) (warnings []string, err error) {
	const prefix = "endpoint_defaults."
	var c request.Checker
	checkDefaultFields(&c, defaults)
	if c.Err() == nil {
		warnings, err = s.checkSampleEndpoint(ctx, definitions.StoredDefaults(defaults))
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
	if _, err := applyProfile(d, nil, defaults); err != nil {
		return nil, err
	}
	spec, err := s.spec("", d)
	if err != nil {
		return nil, err
	}
	return s.warnings(catalog.DefaultNamespace, &spec)
}
