package webhook

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strconv"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	"github.com/sealane/sealane/internal/delivery/exportbody"
)

// errUnbuildable means that the message's own content cannot be put into an HTTP request (rule HTTP_H2).
var errUnbuildable = errors.New("the request cannot be built")

const attributePrefix = "Sealane-Attr-"

// WebhookID is the id that the receiver sees. It is stable over the attempts of a generation.
func (s *Spec) WebhookID(r *delivery.Request) string {
	if s.IDPerEvent && r.EventID != "" {
		return r.EventID
	}
	// An export (exp_) always includes the generation. Each dead letter of a message is exported separately, and an
	// archive that deduplicates by ID would otherwise keep only the first.
	if (s.IDPerMessage || s.IDPerEvent || r.StableID) && !exportbody.IsExport(r.MessageID) {
		return r.MessageID
	}
	return endpoint.ID(r.MessageID, r.Generation)
}

// commonFields merges header sets into the list that every request of a target carries, sorted by name. If several sets
// have the same name, the last set wins.
func (s *Spec) commonFields(sets ...http.Header) []Header {
	all := http.Header{"User-Agent": {delivery.UserAgent}}
	for _, set := range sets {
		maps.Copy(all, set)
	}
	var out []Header
	for _, name := range slices.Sorted(maps.Keys(all)) {
		for _, value := range all[name] {
			out = append(out, Header{s.respell(name), value})
		}
	}
	return out
}

// fields appends the headers of an attempt to out, spelled for HTTP/1. HTTP/1 and HTTP/2 use the same list. Every
// value has been validated, so none can inject a line break. The error wraps errUnbuildable.
func (t *Target) fields(out []Header, r *delivery.Request, secrets *secrets, now time.Time) ([]Header, error) {
	if err := checkFields(r); err != nil {
		return out, err
	}
	common := t.common
	if secrets.common != nil {
		common = secrets.common
	}
	for _, f := range common {
		if r.ContentType == "" || !f.is("Content-Type") {
			out = append(out, f)
		}
	}
	id := t.spec.WebhookID(r)
	out = append(out,
		Header{t.standard.id, id},
		Header{"Idempotency-Key", id},
		Header{t.standard.timestamp, strconv.FormatInt(now.Unix(), 10)},
		Header{"Sealane-Attempt", strconv.FormatUint(uint64(r.Attempt), 10)},
	)
	// The webhook ID usually stays the same in a replay, so only this header tells a replay from a retry.
	if r.Generation > 1 && !hasField(common, "Sealane-Generation") {
		out = append(out, Header{"Sealane-Generation", strconv.FormatUint(uint64(r.Generation), 10)})
	}
	if r.ContentType != "" {
		out = append(out, Header{"Content-Type", r.ContentType})
	} else if !hasField(common, "Content-Type") {
		out = append(out, Header{"Content-Type", "application/octet-stream"})
	}
	if r.TraceParent != "" {
		out = append(out, Header{"Traceparent", r.TraceParent})
		// A tracestate that cannot be sent is dropped, as W3C Trace Context permits.
		if r.TraceState != "" && httpguts.ValidHeaderFieldValue(r.TraceState) && !hasField(common, "Tracestate") {
			out = append(out, Header{"Tracestate", r.TraceState})
		}
	}
	for i, h := range r.Headers {
		if !t.spec.Forwards(h.Name) {
			continue // the message may have been accepted under a version that forwarded this header
		}
		if !httpguts.ValidHeaderFieldValue(h.Value) {
			return out, fmt.Errorf("%w: header %d has a character that headers may not have", errUnbuildable, i)
		}
		out = append(out, Header{http.CanonicalHeaderKey(h.Name), h.Value})
	}
	// Attribute names that differ only in case become one header with several values, in the client's order.
	for i := range r.Attributes {
		name := http.CanonicalHeaderKey(attributePrefix + r.Attributes[i].Name)
		out = append(out, Header{name, r.Attributes[i].Value})
	}
	if signature := secrets.signature(id, now, r.Payload); signature != "" {
		out = append(out, Header{t.standard.signature, signature})
		if p := t.prefixed; p != nil {
			out = append(out,
				Header{p.id, id},
				Header{p.timestamp, strconv.FormatInt(now.Unix(), 10)},
				Header{p.signature, signature},
			)
		}
	}
	if t.spec.HMAC != nil {
		out = t.spec.HMAC.fields(out, t.spec.spell(t.spec.HMAC.Header), secrets.hmacKeys, now, r.Payload)
	}
	return out, nil
}

func hasField(fields []Header, name string) bool {
	return slices.ContainsFunc(fields, func(f Header) bool { return f.is(name) })
}

// checkFields returns an error if a field of the message contains a character that is not valid in an HTTP header.
func checkFields(r *delivery.Request) error {
	if !httpguts.ValidHeaderFieldValue(r.ContentType) || !httpguts.ValidHeaderFieldValue(r.TraceParent) {
		return fmt.Errorf("%w: content type or traceparent has a character that headers may not have", errUnbuildable)
	}
	if !httpguts.ValidHeaderFieldValue(r.MessageID) || !httpguts.ValidHeaderFieldValue(r.EventID) {
		return fmt.Errorf("%w: the message id has a character that headers may not have", errUnbuildable)
	}
	for i := range r.Attributes {
		if a := &r.Attributes[i]; !httpguts.ValidHeaderFieldName(a.Name) || !httpguts.ValidHeaderFieldValue(a.Value) {
			return fmt.Errorf("%w: attribute %d has a character that headers may not have", errUnbuildable, i)
		}
	}
	return nil
}

// firstLines returns the request line and the Host header for HTTP/1 requests to a URL, as net/http writes them. It
// returns false if the URL's host cannot be written into a request.
func firstLines(method string, u *url.URL) ([]byte, bool) {
	var b bytes.Buffer
	bare := &http.Request{Method: method, URL: u, Host: u.Host, Header: http.Header{"User-Agent": {""}}}
	if err := bare.Write(&b); err != nil {
		return nil, false
	}
	return bytes.CutSuffix(b.Bytes(), []byte("Content-Length: 0\r\n\r\n"))
}

// suppressed reports whether f is an empty User-Agent, by which a destination asks that the header be left out.
func (f Header) suppressed() bool { return f.Value == "" && f.is("User-Agent") }

// appendHead appends the request line and headers of an HTTP/1 request to b. Content-Length is always set, so a payload
// is never chunked.
func (t *Target) appendHead(b []byte, fields []Header, length int) []byte {
	b = append(b, t.first...)
	b = append(b, "Content-Length: "...)
	b = strconv.AppendInt(b, int64(length), 10)
	b = append(b, "\r\n"...)
	for _, f := range fields {
		if f.suppressed() {
			continue
		}
		b = append(b, f.Name...)
		b = append(b, ": "...)
		b = append(b, textproto.TrimString(f.Value)...)
		b = append(b, "\r\n"...)
	}
	return append(b, "\r\n"...)
}

// RequestHash covers what is the same in every attempt of a generation: method, URL, fixed headers, webhook ID, content
// type, traceparent, attributes, payload, tracestate, forwarded headers, format. Every part is preceded by its length.
func (t *Target) RequestHash(r *delivery.Request) [32]byte {
	b := make([]byte, 0, 512)
	text := func(s string) {
		b = binary.BigEndian.AppendUint32(b, uint32(len(s)))
		b = append(b, s...)
	}
	count := func(n int) { b = binary.BigEndian.AppendUint32(b, uint32(n)) }
	text(t.spec.Method)
	text(t.spec.URL)
	count(len(t.spec.Headers))
	for _, kv := range t.spec.Headers {
		text(kv.Name)
		text(kv.Value)
	}
	// Hash a secret's reference and not its value, which may be rotated between two attempts.
	for _, h := range t.spec.SecretHeaders {
		text(h.Name)
		text(h.Value.String())
	}
	text(t.spec.WebhookID(r))
	text(r.ContentType)
	text(r.TraceParent)
	count(len(r.Attributes))
	for _, a := range r.Attributes {
		text(a.Name)
		text(a.Value)
	}
	payload := r.PayloadSum()
	b = append(b, payload[:]...)
	// These parts come last and only if present, so that hashes stored for requests without them stay valid.
	if r.TraceState != "" || len(r.Headers) > 0 {
		text(r.TraceState)
		for _, h := range r.Headers {
			if t.spec.Forwards(h.Name) {
				text(h.Name)
				text(h.Value)
			}
		}
	}
	// The text for a chat is not hashed, because it follows the catalog from one attempt to the next.
	if t.spec.Format != "" {
		text(string(t.spec.Format))
	}
	return sha256.Sum256(b)
}
