package request

import (
	"cmp"
	"fmt"
	"maps"
	"mime"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/net/http/httpguts"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/secrecy/conceal"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Limits of what clients send, beside those of package shard.
const (
	// MaxBatch bounds the items of one batch, and of one request of a streaming call.
	MaxBatch = 1000
	// MaxBatchBytes bounds the payloads of one batch together, unless the batch has only one item.
	MaxBatchBytes = 16 << 20
	// MaxReasonBytes bounds the reason of an operation.
	MaxReasonBytes = 256
	// maxAttributeName bounds one attribute's name.
	maxAttributeName = 63
	// maxViolations bounds the problems that one error lists.
	maxViolations = 16
	// maxTimestamp is the last second that a time in nanoseconds can represent: 2262-04-11.
	maxTimestamp = 1<<63/1_000_000_000 - 1
)

// Checker collects the problems of a request, up to maxViolations, in the order in which they are found. The zero value
// is ready; without problems it allocates nothing.
type Checker struct {
	Kind       error
	Violations []apierr.Violation
}

// Fail records a problem with a field. Problems beyond maxViolations are dropped.
func (c *Checker) Fail(field, format string, args ...any) {
	if len(c.Violations) >= maxViolations {
		return
	}
	if strings.Contains(field, "headers.") { // users may put a whole header line, with its secret, in the name
		field = conceal.Key(field)
	}
	reason := conceal.Text(fmt.Sprintf(format, args...))
	c.Violations = append(c.Violations, apierr.Violation{Field: field, Reason: reason})
}

// Err returns an error that lists the recorded problems, or nil if there are none.
func (c *Checker) Err() error {
	if len(c.Violations) == 0 {
		return nil
	}
	kind := cmp.Or(c.Kind, apierr.ErrInvalidRequest)
	return &apierr.InvalidRequest{Kind: kind, Violations: c.Violations}
}

// Key validates an opaque key, such as an idempotency key. Control characters are refused, because the key may appear
// in a header or a log line.
func (c *Checker) Key(field, s string) {
	if len(s) > record.MaxKeyBytes {
		c.Fail(field, "has %d bytes, the limit is %d", len(s), record.MaxKeyBytes)
		return
	}
	if !utf8.ValidString(s) {
		c.Fail(field, "is not UTF-8")
		return
	}
	if i := strings.IndexFunc(s, unicode.IsControl); i >= 0 {
		c.Fail(field, "has a control character at byte %d", i)
	}
}

// Payload checks a payload's size against the node's limit. If this is the request's first problem, the error is
// ErrTooLarge instead of ErrInvalidRequest.
func (c *Checker) Payload(field string, n, limit int) {
	if n > limit {
		if len(c.Violations) == 0 {
			c.Kind = apierr.ErrTooLarge
		}
		c.Fail(field, "has %d bytes, the limit of this node is %d", n, limit)
	}
}

func (c *Checker) contentType(field, s string) {
	if s == "" {
		return
	}
	if len(s) > record.MaxContentTypeBytes {
		c.Fail(field, "has %d bytes, the limit is %d", len(s), record.MaxContentTypeBytes)
		return
	}
	if !printable(s) {
		c.Fail(field, "must be printable ASCII")
		return
	}
	kind, _, parameters := strings.Cut(s, ";")
	major, minor, ok := strings.Cut(strings.TrimRight(kind, " "), "/")
	if !ok || !httpguts.ValidHeaderFieldName(major) || !httpguts.ValidHeaderFieldName(minor) {
		c.Fail(field, "is not a media type such as application/json")
		return
	}
	if parameters {
		if _, _, err := mime.ParseMediaType(s); err != nil {
			c.Fail(field, "has parameters that do not parse: %v", err)
		}
	}
}

func printable(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// reservedAttributes are names that the engine or its adapters use themselves. An attribute travels as
// sealane-attr-<name>, so none could overwrite a header; refusing them keeps receivers that strip the prefix from being
// fooled.
var reservedAttributes = map[string]bool{
	"idempotency-key":     true,
	"traceparent":         true,
	"tracestate":          true,
	"host":                true,
	"content-type":        true,
	"content-length":      true,
	"content-encoding":    true,
	"transfer-encoding":   true,
	"connection":          true,
	"keep-alive":          true,
	"te":                  true,
	"trailer":             true,
	"upgrade":             true,
	"expect":              true,
	"user-agent":          true,
	"authorization":       true,
	"proxy-authorization": true,
	"proxy-connection":    true,
	"cookie":              true,
}

// attributes validates the attributes of a message, entry or filter, and returns them sorted by name.
func (c *Checker) attributes(field string, m map[string]string) []record.Attribute {
	if len(m) == 0 {
		return nil
	}
	if len(m) > record.MaxAttributes {
		c.Fail(field, "has %d entries, the limit is %d", len(m), record.MaxAttributes)
		return nil
	}
	out := make([]record.Attribute, 0, len(m))
	total := 0
	for _, name := range slices.Sorted(maps.Keys(m)) {
		value := m[name]
		total += len(name) + len(value)
		at := field + "." + Clipped(name)
		folded := strings.ReplaceAll(name, "_", "-") // CGI-style servers read both spellings as one header
		switch {
		case !attributeName(name):
			c.Fail(at, "must have a name of 1 to 63 lower-case letters, digits, underscores or dashes, and no dash first")
		case reservedAttributes[folded] || strings.HasPrefix(folded, "sealane-") ||
			strings.HasPrefix(folded, "webhook-"):
			c.Fail(at, "is a reserved name")
		case !printable(value):
			c.Fail(at, "must have a value of printable ASCII")
		}
		out = append(out, record.Attribute{Name: name, Value: value})
	}
	if total > record.MaxAttributeBytes {
		c.Fail(field, "has %d bytes of names and values together, the limit is %d", total, record.MaxAttributeBytes)
	}
	return out
}

// Attribute reads a filter that is written name=value, and returns the zero Attribute for an empty text. No error
// quotes the value, which may identify a person.
func (c *Checker) Attribute(field, text string) record.Attribute {
	name, value, ok := strings.Cut(text, "=")
	if ok {
		c.attributes(field, map[string]string{name: value})
	} else if text != "" {
		c.Fail(field, "must be written name=value, such as user=42")
	}
	return record.Attribute{Name: name, Value: value}
}

func attributeName(s string) bool {
	if s == "" || len(s) > maxAttributeName || s[0] == '-' {
		return false
	}
	for i := range len(s) {
		if c := s[i]; (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' && c != '_' {
			return false
		}
	}
	return true
}

// traceparent checks the W3C form: version, 16 bytes of trace, 8 of parent, flags, in lower-case hexadecimal. Neither
// the trace nor the parent may be all zero.
func (c *Checker) traceparent(field, s string) {
	if s != "" && !ValidTraceparent(s) {
		c.Fail(field, "is not a W3C traceparent, 00-<32 hex>-<16 hex>-<2 hex>")
	}
}

func ValidTraceparent(s string) bool {
	const length = 2 + 1 + 32 + 1 + 16 + 1 + 2
	if len(s) < length || len(s) > record.MaxTraceParentBytes || s[2] != '-' || s[35] != '-' || s[52] != '-' {
		return false
	}
	version := s[:2]
	trace := s[3:35]
	parent := s[36:52]
	flags := s[53:55]
	if !lowerHex(version) || !lowerHex(trace) || !lowerHex(parent) || !lowerHex(flags) || version == "ff" {
		return false
	}
	if strings.Count(trace, "0") == len(trace) || strings.Count(parent, "0") == len(parent) {
		return false
	}
	if len(s) == length {
		return true
	}
	return version != "00" && s[length] == '-' && printable(s)
}

func lowerHex(s string) bool {
	for i := range len(s) {
		if c := s[i]; (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return true
}

// Time reads an optional timestamp, and returns 0 if it is absent. With needed set, the Unix epoch itself is refused,
// because it would be taken for "not set". A lower bound before the epoch, such as Go's zero time, counts as absent.
func (c *Checker) Time(field string, ts *timestamppb.Timestamp, needed bool) policy.Time {
	if ts == nil || ts.Seconds < 0 && isLowerBound(field) {
		return 0
	}
	if err := ts.CheckValid(); err != nil {
		c.Fail(field, "is not a valid timestamp")
		return 0
	}
	if ts.Seconds < 0 || ts.Seconds >= maxTimestamp {
		c.Fail(field, "must be from 1970-01-01T00:00:00Z to 2262-04-11T00:00:00Z")
		return 0
	}
	t := policy.Time(ts.Seconds*1_000_000_000 + int64(ts.Nanos))
	if t == 0 && needed {
		c.Fail(field, "is 1970-01-01T00:00:00Z, which has passed; leave it out for no limit")
	}
	return t
}

// isLowerBound reports whether a field of the API holds the earliest time of something.
func isLowerBound(field string) bool {
	return field == "deliver_at" || field == "since" || strings.HasSuffix(field, "_after")
}

// Clipped shortens a caller's text to 64 bytes of valid UTF-8, so that an error can quote it.
func Clipped(s string) string {
	s = strings.ToValidUTF8(s, "?")
	if len(s) > 64 {
		return strings.ToValidUTF8(s[:64], "") + "…" // a split character would make protobuf refuse the whole response
	}
	return s
}

// Submit checks the shape of one message and makes the command of it, without the message ID, the slot and the
// payload's hash.
func (c *Checker) Submit(m *sealanev1.SubmitRequest, limit int) *command.Submit {
	cmd := &command.Submit{
		Destination:    m.GetDestination(),
		OrderingKey:    m.GetOrderingKey(),
		IdempotencyKey: m.GetIdempotencyKey(),
		ContentType:    m.GetContentType(),
		TraceParent:    m.GetTraceparent(),
		Payload:        m.GetPayload(),
	}
	c.Object("destination", cmd.Destination)
	c.Payload("payload", len(cmd.Payload), limit)
	c.contentType("content_type", cmd.ContentType)
	c.Key("idempotency_key", cmd.IdempotencyKey)
	c.Key("ordering_key", cmd.OrderingKey)
	cmd.DeliverAt = c.Time("deliver_at", m.GetDeliverAt(), false)
	cmd.ExpireAt = c.Time("expire_at", m.GetExpireAt(), true)
	cmd.SubmitBy = c.Time("submit_by", m.GetSubmitBy(), true)
	cmd.Attributes = c.attributes("attributes", c.withEventType(m.GetAttributes(), m.GetEventType()))
	c.traceparent("traceparent", cmd.TraceParent)
	cmd.Headers = c.Headers(m.GetHeaders())
	cmd.TraceState = m.GetTracestate()
	c.tracestate(cmd.TraceState)
	return cmd
}

func (c *Checker) tracestate(s string) {
	if len(s) > record.MaxTraceStateBytes || !printable(s) {
		c.Fail("tracestate", "must be at most %d bytes of printable ASCII", record.MaxTraceStateBytes)
	}
}

// Text checks free text that is recorded for the audit. The shard truncates long texts, as the API documents.
func (c *Checker) Text(field, s string) {
	if !utf8.ValidString(s) {
		c.Fail(field, "is not UTF-8")
	}
}

// KindOf returns the kind of operation that a request asks for: the name of the field that is set in its parameters.
func KindOf(m *sealanev1.CreateOperationRequest) string {
	r := m.ProtoReflect()
	if f := r.WhichOneof(r.Descriptor().Oneofs().ByName("parameters")); f != nil {
		return string(f.Name())
	}
	return ""
}
