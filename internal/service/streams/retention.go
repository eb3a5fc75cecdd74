package streams

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/phrase/wording"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/stream"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// readRetention checks retention_max_age and when_full, and puts them into a stream's stored form.
func readRetention(c *request.Checker, m *sealanev1.Stream, s *stream.Stream) {
	s.MaxAge = c.MaxAge("retention_max_age", m.GetRetentionMaxAge())
	switch m.GetWhenFull() {
	case sealanev1.WhenFull_WHEN_FULL_UNSPECIFIED, sealanev1.WhenFull_refuse:
	case sealanev1.WhenFull_trim_settled:
		s.TrimSettled = true
		if s.MaxBytes == 0 {
			c.Fail("when_full", "is trim_settled, which needs max_bytes")
		}
	default:
		c.Fail("when_full", "is %d, want refuse or trim_settled", m.GetWhenFull())
	}
}

// maxAgeField is the only field of a stream that set_by_default can name.
const maxAgeField = "retention_max_age"

// chooseAge records who has chosen a stream's retention_max_age. The built-in age stays if the request leaves the field
// out, or only repeats it from a response. last is nil for a new stream.
func chooseAge(m *sealanev1.Stream, last *definitions.Definition, namespace string, def *stream.Stream) {
	repeated := def.MaxAge == stream.BuiltInAge && slices.Contains(m.GetSetByDefault(), maxAgeField)
	switch {
	case last != nil && last.Stream.HasDefaultAge(namespace) && (repeated || m.GetRetentionMaxAge() == nil):
		def.MaxAge = last.Stream.MaxAge
		def.AgeSource = last.Stream.AgeSource
	case repeated:
		def.AgeSource = stream.AgeBuiltIn
	case def.HasDefaultAge(namespace): // without a source, the written value would pass for an older default
		def.AgeSource = stream.AgeWritten
	}
}

// showRetention is the reverse of readRetention. It leaves out the defaults, apart from the built-in age.
func showRetention(s *stream.Stream, out *sealanev1.Stream) {
	if s.MaxAge > 0 {
		out.RetentionMaxAge = durationpb.New(s.MaxAge)
	}
	if s.HasDefaultAge(out.Namespace) {
		out.SetByDefault = []string{maxAgeField}
	}
	if s.TrimSettled {
		out.WhenFull = sealanev1.WhenFull_trim_settled
	}
}

// retentionWarnings returns warnings about the retention of a stream after the stream or one of its subscriptions was
// applied. subscription is empty if the stream itself was applied. A warning whose data cannot be read is skipped.
func (s *service) retentionWarnings(ctx context.Context, name, subscription string) []string {
	of, err := s.definitions.Definition(ctx, catalog.Streams, auth.NamespaceOf(ctx), name)
	if err != nil {
		return nil
	}
	n, err := catalog.Streams.Lookup(s.groups.ControlState(), of.Namespace, name)
	if err != nil {
		return nil
	}
	var warnings []string
	if n.Subscriptions <= 1 && n.Groups == n.Subscriptions {
		warnings = s.lossWarning(ctx, of)
	}
	if age := of.Stream.MaxAge; age > 0 && subscription != "" && of.Stream.AgeSource != stream.AgeBuiltIn {
		warnings = append(warnings,
			fmt.Sprintf("retention_max_age is %s: stream %q removes older entries even if they are unread", age, name))
	}
	if n.Groups > 0 {
		warnings = append(warnings, s.payloadWarning(ctx, of, subscription)...)
	}
	return warnings
}

// lossWarning warns that a written retention_maxlen removes unread entries, which it does in a stream with at most one
// consumer group. It takes the limit from the definitions, which in a dry run have not reached the shards.
func (s *service) lossWarning(ctx context.Context, of *definitions.Definition) []string {
	keys, _ := catalog.SubscriptionsOf(s.groups.ControlState(), of.Namespace, of.Spec.Name)
	var readers stream.Readers
	for _, key := range keys {
		d, err := s.definitions.Definition(ctx, catalog.Subscriptions, of.Namespace, stream.Name(key))
		if err != nil {
			return nil
		}
		readers.Add(d.Subscription.Type, d.Subscription.Maxlen)
		readers.DefaultCap = d.Subscription.HasDefaultCap()
	}
	rule, maxlen := readers.Retention(of.Stream)
	if rule != stream.KeepNewest {
		return nil
	}
	text := fmt.Sprintf("retention_maxlen is %d: with at most one consumer group, "+
		"stream %q keeps only that many entries per partition and removes older ones even if they are unread",
		maxlen, of.Stream.Name)
	if len(keys) == 1 {
		if lost, _ := Losses(ctx, s.reader, of, catalog.Exposure{Group: keys[0], Maxlen: maxlen}); lost != "" {
			text += "; as it stands, " + lost
		}
	}
	return []string{text}
}

// payloadWarning names the consumer groups that keep the payloads of acknowledged messages after the stream's retention
// limit has removed the entries. Such groups keep that limit from bounding disk use. A limit that nobody wrote gets no
// warning, because nobody relies on it for that.
func (s *service) payloadWarning(ctx context.Context, of *definitions.Definition, only string) []string {
	names := []string{only}
	aged := of.Stream.MaxAge > 0 && !of.Stream.HasDefaultAge(of.Namespace)
	capped := *cmp.Or(of.Stream.Maxlen, new(uint64)) > 0 || aged || of.Stream.MaxBytes > 0
	if only != "" && !capped && of.Stream.Maxlen == nil {
		d, err := s.definitions.Definition(ctx, catalog.Subscriptions, of.Namespace, only)
		capped = err == nil && d.Subscription.Maxlen > 0 && !d.Subscription.HasDefaultCap()
		only = "" // its Maxlen applies to the whole stream
	}
	if !capped {
		return nil
	}
	if only == "" {
		names, _ = catalog.SubscriptionsOf(s.groups.ControlState(), of.Namespace, of.Spec.Name)
		for i, key := range names {
			names[i] = stream.Name(key)
		}
	}
	var groups []string
	lookup := s.definitions.NewLookup()
	for _, name := range names {
		d, err := lookup.Definition(ctx, catalog.Subscriptions, of.Namespace, name)
		if err == nil && d.Subscription.Type == stream.Group && d.Subscription.PayloadRetention == nil {
			groups = append(groups, fmt.Sprintf("%q", name))
		}
	}
	if len(groups) == 0 {
		return nil
	}
	const format = "payload_retention is not set for %s, so the limit of stream %q frees no disk space until the " +
		"group's retention ends; set it to 0s"
	return []string{fmt.Sprintf(format, wording.List(groups, maxNamed), of.Stream.Name)}
}

// maxNamed bounds how many subscriptions one warning or error lists by name.
const maxNamed = 10
