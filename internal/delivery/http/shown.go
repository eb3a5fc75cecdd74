package webhook

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/chat"
)

// notShown replaces the value of a header that is secret or depends on the time of sending.
const notShown = "(not shown)"

// RequestHeaders returns the headers that r would be sent with, sorted by name, for display. It reads no secret.
func (s *Spec) RequestHeaders(r *delivery.Request) []Header {
	fixed, _ := fixedHeaders(s.Headers) // a destination with an invalid header never sends a request
	unsigned := *s
	unsigned.HMAC = nil
	t := &Target{spec: unsigned, common: s.commonFields(fixed), standard: s.signatureNamesOf(standardPrefix)}
	sent := *r
	if s.Format != "" {
		sent.ContentType = chat.ContentType
	}
	if s.chatService() != "" {
		sent.Attributes = nil
	}
	out, err := t.fields(nil, &sent, noSecrets, time.Time{})
	if err != nil {
		return nil
	}
	hidden := []string{t.standard.timestamp}
	if len(s.Secrets) > 0 {
		hidden = append(hidden, t.standard.signature)
	}
	if s.HeaderPrefix != "" {
		p := s.signatureNamesOf(s.HeaderPrefix)
		out = append(out, Header{p.id, s.WebhookID(r)})
		hidden = append(hidden, p.timestamp, p.signature)
	}
	if s.HMAC != nil {
		hidden = append(hidden, s.spell(s.HMAC.Header))
	}
	if s.BasicAuth != nil || s.OAuth2 != nil {
		hidden = append(hidden, "Authorization")
	}
	for _, h := range s.SecretHeaders {
		hidden = append(hidden, s.spell(h.Name))
	}
	out = slices.DeleteFunc(out, func(h Header) bool { return h.suppressed() || slices.ContainsFunc(hidden, h.is) })
	for _, name := range hidden {
		out = append(out, Header{name, notShown})
	}
	slices.SortFunc(out, func(a, b Header) int {
		byName := strings.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name))
		return cmp.Or(byName, strings.Compare(a.Value, b.Value))
	})
	return out
}

// SignedHeaders returns the headers that Sealane itself gives r at a time, with their signatures. The destination's own
// headers and credentials are left out.
func (s *Spec) SignedHeaders(
	r *delivery.Request, secret func(SecretRef) (string, error), now time.Time,
) ([]Header, error) {
	t := &Target{a: &Adapter{opt: Options{Secret: secret}}, spec: *s, standard: s.signatureNamesOf(standardPrefix)}
	if s.HeaderPrefix != "" {
		t.prefixed = new(s.signatureNamesOf(s.HeaderPrefix))
	}
	keys := &secrets{previousUntil: s.PreviousUntil}
	if err := cmp.Or(t.resolveSigners(keys, now), t.resolveHMAC(keys, now)); err != nil {
		return nil, err
	}
	return t.fields(nil, r, keys, now)
}
