package streams

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/stream"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Where the value of an option came from, strongest first.
const (
	sourceExplicit   = "explicit"
	sourceProfile    = "profile"
	sourceConfigured = "configured"
	sourceBuiltIn    = "built-in"
)

// firstOutputField is the protobuf field number at which the output-only fields of a Subscription begin.
const firstOutputField = 40

// commonOptions lists the options of every type of subscription. typeOptions lists the further options of each type.
var (
	commonOptions = strings.Fields(
		"name stream type profile start event_types origin_stream attributes attribute_values")
	typeOptions = map[stream.Type][]string{
		stream.Group: strings.Fields(`messages_per_tick blocking_timeout_ms max_retries retry_delay_seconds enable_dlq
			retention_maxlen lease max_in_flight max_pending on_uncertain when_exhausted lifetime circuit
			dead_letter retention retry_backoff max_retry_delay_seconds payload_retention rate_per_second
			rate_per_minute opt_in`),
		stream.EventStore: strings.Fields("messages_per_tick lease tick_interval position_update_interval"),
		stream.Push:       strings.Fields("destination retention_maxlen opt_in"),
	}
)

func builtIn(kind stream.Type) *sealanev1.Subscription {
	s := groupProfile("", tuning{
		messagesPerTick: 10, tickInterval: 1, blockingTimeoutMs: 5000, maxRetries: 3,
		retryDelaySeconds: 1, enableDLQ: true, positionUpdateInterval: 10,
	})
	s.Type = string(kind)
	s.Start = "beginning"
	s.RetentionMaxlen = nil
	s.Lease = durationpb.New(30 * time.Second)
	s.Retention = durationpb.New(catalog.DefaultRetention)
	s.MaxInFlight = proto.Uint32(1000)
	s.MaxPending = proto.Uint64(100_000)
	s.OnUncertain = sealanev1.OnUncertain_retry
	s.WhenExhausted = sealanev1.WhenExhausted_dead_letter
	if kind == stream.EventStore {
		s.Lease = durationpb.New(10 * time.Second) // a restarted worker waits this long for its crashed predecessor
	}
	return s
}

var profiles = []*sealanev1.Subscription{
	groupProfile("production", tuning{
		messagesPerTick: 100, tickInterval: 0, blockingTimeoutMs: 5000, maxRetries: 3,
		retryDelaySeconds: 1, enableDLQ: true, positionUpdateInterval: 10, retentionMaxlen: 100_000,
	}),
	groupProfile("fast", tuning{
		messagesPerTick: 10, tickInterval: 0, blockingTimeoutMs: 100, maxRetries: 2,
		retryDelaySeconds: 0, enableDLQ: true, positionUpdateInterval: 5, retentionMaxlen: 100_000,
	}),
	groupProfile("batch", tuning{
		messagesPerTick: 500, tickInterval: 0, blockingTimeoutMs: 10_000, maxRetries: 5,
		retryDelaySeconds: 2, enableDLQ: true, positionUpdateInterval: 50, retentionMaxlen: 500_000,
	}),
	withoutCircuit(groupProfile("debug", tuning{
		messagesPerTick: 1, tickInterval: 1, blockingTimeoutMs: 1000, maxRetries: 1,
		retryDelaySeconds: 0, enableDLQ: false, positionUpdateInterval: 1, retentionMaxlen: 1000,
	})),
	{
		Profile:                "projection",
		Type:                   string(stream.EventStore),
		MessagesPerTick:        proto.Uint32(100),
		TickInterval:           proto.Float64(0),
		PositionUpdateInterval: proto.Uint32(10),
	},
}

// tuning holds the options that every profile of a consumer group sets.
type tuning struct {
	messagesPerTick        uint32
	tickInterval           float64
	blockingTimeoutMs      uint32
	maxRetries             uint32
	retryDelaySeconds      float64
	enableDLQ              bool
	positionUpdateInterval uint32
	retentionMaxlen        uint64
}

func groupProfile(name string, t tuning) *sealanev1.Subscription {
	return &sealanev1.Subscription{
		Profile:                name,
		Type:                   string(stream.Group),
		MessagesPerTick:        &t.messagesPerTick,
		TickInterval:           &t.tickInterval,
		BlockingTimeoutMs:      &t.blockingTimeoutMs,
		MaxRetries:             &t.maxRetries,
		RetryDelaySeconds:      &t.retryDelaySeconds,
		EnableDlq:              &t.enableDLQ,
		PositionUpdateInterval: &t.positionUpdateInterval,
		RetentionMaxlen:        &t.retentionMaxlen,
	}
}

func withoutCircuit(s *sealanev1.Subscription) *sealanev1.Subscription {
	s.Circuit = &sealanev1.CircuitPolicy{Disabled: true}
	return s
}

func profileNamed(name string) *sealanev1.Subscription {
	if i := slices.IndexFunc(profiles, func(p *sealanev1.Subscription) bool { return p.Profile == name }); i >= 0 {
		return profiles[i]
	}
	return nil
}

// profileFitsType reports whether a profile can be used with a type of subscription. Only the profile projection is
// restricted, to the type event_store.
func profileFitsType(profile *sealanev1.Subscription, kind stream.Type) bool {
	return profile.GetType() != string(stream.EventStore) || kind == stream.EventStore
}

// resolve determines the value of each option of a subscription, and records its source: the request, the named
// profile, the node's configuration or the built-in default.
func resolve(c *request.Checker, given *sealanev1.Subscription, cfg *config.Config) *sealanev1.Subscription {
	given = proto.CloneOf(given)
	given.Type = strings.ReplaceAll(strings.ToLower(given.Type), "-", "_")
	given.Profile = strings.ToLower(given.Profile)
	if given.Type == "" && given.Destination != "" {
		given.Type = string(stream.Push)
	}
	profile := profileNamed(given.Profile)
	// A definition that was read and is applied again must not turn its profile's cap into one that removes unread
	// entries.
	if isDefault(given.Sources, "retention_maxlen") && given.GetRetentionMaxlen() == profile.GetRetentionMaxlen() {
		given.RetentionMaxlen = nil
	}
	configured := profileNamed(cfg.DefaultSubscriptionProfile)
	kind := stream.Type(cmp.Or(given.Type, profile.GetType(), cfg.DefaultSubscriptionType, configured.GetType(),
		string(stream.Group)))
	switch {
	case typeOptions[kind] == nil:
		c.Fail("type", "is %q, want stream, event_store or push", request.Clipped(string(kind)))
		return given
	case given.Profile != "" && profile == nil:
		c.Fail("profile", "is %q, want production, fast, batch, debug or projection", request.Clipped(given.Profile))
	case !profileFitsType(profile, kind):
		c.Fail("profile", "is %s, which needs type event_store and not %s", given.Profile, kind)
	}
	if profile != nil || !profileFitsType(configured, kind) {
		configured = nil
	}
	out := merge(c, kind, []layer{
		{sourceExplicit, given}, {sourceProfile, profile},
		{sourceConfigured, &sealanev1.Subscription{Type: cfg.DefaultSubscriptionType}}, {sourceConfigured, configured},
		{sourceBuiltIn, builtIn(kind)},
	})
	if kind == stream.Group {
		withFailureDefaults(out)
	}
	return out
}

// clearCarried removes the defaults that a request only carries over from a response, so that they do not become
// explicit. Such a request repeats their sources, or it spells out every default, as the files of earlier releases do.
func clearCarried(given, last *sealanev1.Subscription) {
	sources := given.Sources
	if len(sources) == 0 && spellsOutDefaults(given, last) {
		sources = last.Sources
	}
	m := given.ProtoReflect()
	for field, value := range m.Range {
		if isDefault(sources, field.Name()) && value.Equal(last.ProtoReflect().Get(field)) {
			m.Clear(field)
		}
	}
}

// spellsOutDefaults reports whether a request sets every option that is a default in the last version.
func spellsOutDefaults(given, last *sealanev1.Subscription) bool {
	for field := range last.ProtoReflect().Range {
		if isDefault(last.Sources, field.Name()) && !given.ProtoReflect().Has(field) {
			return false
		}
	}
	return true
}

func isDefault(sources map[string]string, option protoreflect.Name) bool {
	source := sources[string(option)]
	return source != "" && source != sourceExplicit
}

type layer struct {
	source  string
	options *sealanev1.Subscription // the options that this layer sets; nil sets none
}

// merge takes each option from the first layer that has it.
func merge(c *request.Checker, kind stream.Type, layers []layer) *sealanev1.Subscription {
	out := &sealanev1.Subscription{Sources: map[string]string{}}
	fields := out.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		name := string(field.Name())
		at := slices.IndexFunc(layers, func(l layer) bool { return l.options.ProtoReflect().Has(field) })
		switch {
		case at < 0 || field.Number() >= firstOutputField:
		case slices.Contains(commonOptions, name) || slices.Contains(typeOptions[kind], name):
			out.ProtoReflect().Set(field, layers[at].options.ProtoReflect().Get(field))
			out.Sources[name] = layers[at].source
		case layers[at].source == sourceExplicit:
			c.Fail(name, "is not an option of a subscription of type %s", kind)
		}
	}
	delete(out.Sources, "name")
	return out
}
