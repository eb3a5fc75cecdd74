package request

import (
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Object checks the name of a namespace, destination, stream or subscription.
func (c *Checker) Object(field, name string) {
	switch {
	case name == "":
		c.Fail(field, "is required")
	case !catalog.ValidObjectName(name):
		c.Fail(field, "is %q, want %s", Clipped(name), catalog.ObjectNameRule)
	}
}

// Lanes checks a name that selects lanes: that of a destination, or that of a consumer group's lanes.
func (c *Checker) Lanes(field, name string) {
	if !stream.IsSubscription(name) || !catalog.ValidKey(name) {
		c.Object(field, name)
	}
}

// LanesOrStream is Lanes for a filter on messages. It also takes the destination that delayed publishes are shown with.
func (c *Checker) LanesOrStream(field, name string) {
	if !stream.IsKey(name) || !catalog.ValidKey(name) {
		c.Object(field, name)
	}
}

// ValidLabel reports whether a text can be an event type or an origin_stream. Both may be sent as headers.
func ValidLabel(s string) bool {
	return len(s) <= record.MaxKeyBytes && printable(s) && !strings.ContainsAny(s, " *")
}

func (c *Checker) label(field, s string) {
	if !ValidLabel(s) {
		c.Fail(field, "is %q, want at most %d bytes of printable ASCII without spaces and '*'", Clipped(s),
			record.MaxKeyBytes)
	}
}

// Publish checks the shape of one entry and makes its command, without the partition and the payload's hash.
func (c *Checker) Publish(m *sealanev1.PublishRequest, limit int) *command.Publish {
	e := record.StreamEntry{
		Labels:         stream.Labels{EventType: m.GetEventType(), Origin: m.GetOriginStream()},
		OrderingKey:    m.GetOrderingKey(),
		IdempotencyKey: m.GetIdempotencyKey(),
		ContentType:    m.GetContentType(),
		TraceParent:    m.GetTraceparent(),
		TraceState:     m.GetTracestate(),
		Payload:        m.GetPayload(),
	}
	c.Object("stream", m.GetStream())
	c.Payload("payload", len(e.Payload), limit)
	c.versions(m, limit)
	c.contentType("content_type", e.ContentType)
	c.Key("idempotency_key", e.IdempotencyKey)
	c.Key("ordering_key", e.OrderingKey)
	c.label("event_type", e.EventType)
	c.label("origin_stream", e.Origin)
	e.Attributes = record.CastAttributes[stream.Attribute](c.attributes("attributes", m.GetAttributes()))
	c.traceparent("traceparent", e.TraceParent)
	c.tracestate(e.TraceState)
	e.ExpireAt = c.Time("expire_at", m.GetExpireAt(), true)
	return &command.Publish{
		Entry:     e,
		DeliverAt: c.Time("deliver_at", m.GetDeliverAt(), false),
		SubmitBy:  c.Time("submit_by", m.GetSubmitBy(), true),
	}
}

// versions checks the sizes of an event's newer versions.
func (c *Checker) versions(m *sealanev1.PublishRequest, limit int) {
	if n := len(m.GetVersions()); n == 0 {
		return
	} else if n >= stream.MaxVersions {
		c.Fail("versions", "has %d entries, the limit is %d", n, stream.MaxVersions-1)
		return
	}
	for _, name := range slices.Sorted(maps.Keys(m.GetVersions())) {
		c.Payload("versions."+Clipped(name), len(m.GetVersions()[name]), limit)
	}
	if n := PayloadBytes(m); n > record.MaxPayloadBytes && len(c.Violations) == 0 {
		c.Kind = apierr.ErrTooLarge
		c.Fail("versions", "and payload have %d bytes together, the limit is %d", n, record.MaxPayloadBytes)
	}
}

// PayloadBytes returns the size of a request's payload, in all its versions.
func PayloadBytes(m interface{ GetPayload() []byte }) int {
	n := len(m.GetPayload())
	if p, ok := m.(*sealanev1.PublishRequest); ok {
		for _, payload := range p.GetVersions() {
			n += len(payload)
		}
	}
	return n
}

// Filter checks what a subscription selects.
func (c *Checker) Filter(m *sealanev1.Subscription) stream.Filter {
	c.EventTypes("event_types", m.GetEventTypes())
	origin, wild := strings.CutSuffix(m.GetOriginStream(), "*")
	if !ValidLabel(origin) {
		c.Fail("origin_stream",
			"is %q, want an origin of at most %d bytes of printable ASCII without spaces, or a prefix such as user-*",
			Clipped(m.GetOriginStream()), record.MaxKeyBytes)
	}
	f := stream.Filter{
		EventTypes: m.GetEventTypes(),
		Attributes: record.CastAttributes[stream.Attribute](c.attributes("attributes", m.GetAttributes())),
		Choices:    c.Choices("attribute_values", m.GetAttributeValues()),
	}
	if wild {
		f.OriginPrefix = origin
	} else {
		f.Origin = origin
	}
	return f
}

// Start parses the position at which a subscription begins or to which it seeks. A time more than a minute in the
// future is refused, because it would silently mean the end of the stream.
func (c *Checker) Start(field, text string) stream.Start {
	start, ok := stream.ParseStart(text)
	if !ok {
		c.Fail(field,
			"is %q, want beginning, end, a time such as 2030-01-02T15:04:05Z, or for a seek an entry ID such as 0-17",
			Clipped(text))
	} else if start.At != policy.MaxTime && int64(start.At) > time.Now().Add(time.Minute).UnixNano() {
		c.Fail(field, "is %s, which is in the future", start)
	}
	return start
}

// EntryID parses an entry ID, and checks that its partition exists in a stream with the given number of partitions.
func (c *Checker) EntryID(field, text string, partitions int) stream.EntryID {
	id, ok := stream.ParseEntryID(text)
	if !ok {
		c.Fail(field, "is %q, want <partition>-<offset>, such as 0-17", Clipped(text))
	} else if int64(id.Partition) >= int64(partitions) {
		c.Fail(field, "is %s, and the stream has partitions 0 to %d", id, partitions-1)
	}
	return id
}

// Lease reads the length of a lease; 0 if it is absent.
func (c *Checker) Lease(d *durationpb.Duration) time.Duration {
	length := d.AsDuration()
	if d != nil && (!d.IsValid() || length < stream.MinLease || length > stream.MaxLease) {
		c.Fail("lease", "is %s, want %s to %s", length, stream.MinLease, stream.MaxLease)
	}
	return length
}

// MaxReadTimeout bounds how long a read blocks, in milliseconds.
const MaxReadTimeout = 60_000

// Between checks that *v is from low to high, inclusive. A nil v passes.
func Between[T uint32 | uint64 | float64](c *Checker, field string, v *T, low, high uint64) {
	if v != nil && !(*v >= T(low) && *v <= T(high)) { // NaN fails both
		c.Fail(field, "is %v, want %d to %d", *v, low, high)
	}
}
