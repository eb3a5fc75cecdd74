package destinationapi

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/changes"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// A version from before apply version 15 has no given form, so this file infers one. It describes what releases have
// stored, and does not change when a field is added.

// defaultedFields are the settings whose built-in defaults those releases told from written values.
var defaultedFields = []string{
	"retry", "uncertainty", "circuit", "lane", "dead_letter", "retention", "idempotency_window", "follow_newest",
	"http.timeout", "http.status_verdicts", "http.webhook_id", "sqs.timeout", "sqs.webhook_id", "kafka.timeout",
	"nats.timeout", "redis.timeout", "redis.receipt_ttl", "grpc.timeout", "grpc.status.in_flight_bound",
}

// within returns the fields that are one of the groups, or a part of one.
func within(fields []string, groups ...string) []string {
	return slices.DeleteFunc(slices.Clone(fields), func(field string) bool {
		return !slices.ContainsFunc(groups, func(group string) bool { return strings.HasPrefix(field+".", group+".") })
	})
}

// writtenIn returns catalog.Destination.Written for a given form.
func writtenIn(given *sealanev1.Destination) []string {
	fields := within(settingsOf(given), defaultedFields...)
	if hasZeroBackoff(given.Retry) {
		fields[slices.Index(fields, "retry.initial_backoff")] = "retry.schedule"
	}
	return slices.Sorted(slices.Values(fields))
}

// storableDefaults removes subscribe.opt_in from the platform's defaults while the cluster is at apply version 14.
// There, the platform's choice of versions is written into a new endpoint.
func (s *Service) storableDefaults(stored []byte) ([]byte, error) {
	defaults, err := decode(stored)
	if defaults.GetSubscribe() == nil || s.upgrader.Available(rules.GivenDefinitions) {
		return stored, err
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(without(defaults, "subscribe"))
}

// inferGiven returns the given form of an older version with the resolved form values.
func inferGiven(spec *catalog.Destination, values, defaults *sealanev1.Destination) *sealanev1.Destination {
	values = withOverrides(values, defaults)
	unwritten := except(within(settingsOf(values), defaultedFields...), spec.Written)
	if !spec.RecordsWritten {
		unwritten = guessDefaults(spec, values, defaults)
	}
	given := without(values, slices.Concat(unwritten, spec.SetByProfile)...)
	inherited := within(spec.SetByProfile, "retry.schedule", "retry.initial_backoff")
	if slices.Equal(spec.Retry.Schedule, []time.Duration{0}) && len(inherited) == 0 {
		given.Retry = cmp.Or(given.Retry, &sealanev1.RetryPolicy{})
		given.Retry.InitialBackoff = durationpb.New(0)
		given.Retry.Schedule = nil
	}
	return canonical(given, values)
}

// withOverrides returns a copy of an endpoint's values with the settings that the stored form leaves empty, such as
// `follow_newest: false`, wherever the profile or the platform has another value.
func withOverrides(d, defaults *sealanev1.Destination) *sealanev1.Destination {
	d = proto.CloneOf(d)
	if d.Profile != catalog.ProfileCustomer {
		return d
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
	if slices.Contains(settingsOf(defaults), "circuit.on_server_errors") {
		plain.Circuit.OnServerErrors = new(false)
	}
	copyFields(d, plain, except(settingsOf(plain), settingsOf(d))...)
	return d
}

// guessDefaults returns the built-in defaults in a version from before apply version 14, which does not say what was
// written. A value counts as written if the definition would be different without it, or if it took the place of a
// platform's default.
func guessDefaults(spec *catalog.Destination, values, defaults *sealanev1.Destination) []string {
	written := slices.Concat(spec.Written, settingsOf(defaults))
	// A shard reads the default lifetime of such a version as not written, whoever gave it.
	if spec.Retry.Lifetime == policy.DefaultRetry().Lifetime {
		written = except(written, []string{"retry.lifetime"})
	}
	stored := func(omitted []string) any {
		spec, err := convert.CompleteSpec(resolve(without(values, omitted...), defaults, values).Destination)
		return []any{spec, err}
	}
	unwritten := except(formerDefaults(spec, values), written)
	want := stored(unwritten)
	// A default schedule, for example, is stored with a multiplier that would replace it.
	unwritten = slices.Concat(unwritten, within(spec.SetByProfile, defaultedFields...), excludedBy(spec.SetByProfile))
	open := except(within(settingsOf(values), defaultedFields...), slices.Concat(written, unwritten))
	// Most groups have only defaults, so trying each as a whole saves most of the work. The preset goes before them,
	// because it keeps some of the platform's defaults from applying.
	tries := [][]string{defaultedFields}
	tries = slices.AppendSeq(tries, slices.Chunk(slices.Concat([]string{"retry.preset"}, defaultedFields, open), 1))
	for _, groups := range tries {
		fields := within(open, groups...)
		if more := slices.Concat(unwritten, fields); len(fields) > 0 && reflect.DeepEqual(want, stored(more)) {
			unwritten = more
			open = except(open, fields)
		}
	}
	return unwritten
}

// formerDefaults returns the fields of a retry policy without a preset that have the defaults of such a policy. Earlier
// releases stored one whenever a retry field was written.
func formerDefaults(spec *catalog.Destination, values *sealanev1.Destination) (fields []string) {
	if spec.Retry.Preset != policy.PresetNone {
		return nil
	}
	r := policy.DefaultRetry()
	former := &sealanev1.Destination{Retry: &sealanev1.RetryPolicy{
		MaxAttempts:    r.MaxAttempts,
		InitialBackoff: durationpb.New(min(r.InitialBackoff, spec.Retry.MaxBackoff)),
		Multiplier:     r.Multiplier,
		MaxBackoff:     durationpb.New(r.MaxBackoff),
	}}
	if spec.Uncertainty.AcceptDuplicates {
		former.Uncertainty = &sealanev1.UncertaintyPolicy{MaxRetries: spec.Retry.MaxAttempts - 1}
	}
	for _, p := range pathsOf(settingsOf(former)) {
		if sameAt(p, former, values) {
			fields = append(fields, p.String())
		}
	}
	return fields
}

// repeatsOlder reports whether the newest version has no given form, and the next one would differ from it only by
// having one. Applying an unchanged file must not make such a version.
func repeatsOlder(next *catalog.Destination, c *change, base *editBase, given *sealanev1.Destination) bool {
	last := &base.last.Spec
	if base.current == nil || len(last.Given) > 0 || !bytes.Equal(next.Defaults, last.Defaults) {
		return false
	}
	defaults, _ := decode(last.Defaults) // these have been read before, like the values
	was, _ := valuesOf(&base.last)
	is, _ := valuesOf(&catalog.Version{Namespace: base.Namespace, Spec: *next})
	if len(changes.Change{Before: withOverrides(was, defaults), After: withOverrides(is, defaults)}.Settings()) > 0 {
		return false
	}
	if c.update {
		return proto.Equal(given, base.given)
	}
	// A file may write more than the older version could record.
	written := common(next.Written, base.current.SetByDefault)
	omitted := except(next.SetByProfile, last.SetByProfile)
	if !slices.Contains(last.Written, "retry.schedule") && slices.Equal(last.Retry.Schedule, []time.Duration{0}) {
		omitted = except(omitted, []string{"retry.initial_backoff"}) // it does not say who has given a backoff of zero
	}
	if !last.RecordsWritten {
		return len(omitted) == 0 && !slices.Contains(written, "retry.lifetime")
	}
	return len(written)+len(omitted)+len(except(last.Written, next.Written)) == 0
}

// repeatsOlderChoice reports whether an older version's opt_in is the requested one, plus what the filter names.
// Release 0.14 added those names to the list.
func repeatsOlderChoice(to *sealanev1.Subscribe, last *catalog.Destination) bool {
	if len(last.Given) > 0 || last.Subscribe == nil {
		return false
	}
	stored := last.Subscribe.OptIn
	return len(except(to.OptIn, stored)) == 0 && len(except(except(stored, to.OptIn), to.EventTypes)) == 0
}
