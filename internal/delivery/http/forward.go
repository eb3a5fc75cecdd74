package webhook

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

const maxPatternBytes = 128

// A message may not set these headers, in addition to the ones in reservedHeader. They describe the submitter's own
// HTTP request, or change how the receiver routes and parses the webhook.
var (
	protectedNames = []string{
		"content-type", "content-encoding", "content-range", "accept-encoding", "tracestate", "user-agent", "via",
		"forwarded", "http2-settings", "proxy", "x-real-ip", "x-http-method", "x-http-method-override",
		"x-method-override", "x-original-url", "x-rewrite-url",
	}
	protectedPrefixes = []string{"proxy-", "x-forwarded-", "webhook-", "grpc-"}
)

// A header counts as a credential if a hyphen-separated word of its name is in credentialWords or ends in one of
// credentialEndings.
var (
	credentialWords   = []string{"key", "auth", "oauth", "oidc", "bearer", "dpop", "cert", "otp", "cookie2"}
	credentialEndings = []string{
		"authorization", "authentication", "cookie", "apikey", "accesskey", "secretkey", "token", "secret", "password",
		"passwd", "credential", "credentials", "jwt", "session", "sessionid", "assertion",
	}
)

var separators = strings.NewReplacer("_", "-", ".", "-")

// normalizeName lower-cases a header name and replaces underscores and dots with hyphens, because CGI-style servers
// treat all these spellings as one header.
func normalizeName(name string) string { return separators.Replace(strings.ToLower(name)) }

func isCredentialName(normal string) bool {
	if strings.HasPrefix(normal, "ce-") {
		return false // an attribute of a CloudEvent, which belongs to the event and not to the submitter's request
	}
	for word := range strings.SplitSeq(normal, "-") {
		if slices.Contains(credentialWords, word) ||
			slices.ContainsFunc(credentialEndings, func(end string) bool { return strings.HasSuffix(word, end) }) {
			return true
		}
	}
	return false
}

// hasHeader reports whether the destination itself sets the header with this normalized name.
func (s *Spec) hasHeader(normal string) bool {
	return slices.ContainsFunc(s.Headers, func(h Header) bool { return normalizeName(h.Name) == normal }) ||
		slices.ContainsFunc(s.SecretHeaders, func(h SecretHeader) bool { return normalizeName(h.Name) == normal }) ||
		s.SetsSignatureHeader(normal)
}

// protected reports whether a message is forbidden to set the header, even if ForwardHeaders matches its name.
func (s *Spec) protected(name string) bool {
	name = normalizeName(name)
	return reservedHeader(http.CanonicalHeaderKey(name)) || isCredentialName(name) || s.hasHeader(name) ||
		slices.Contains(protectedNames, name) ||
		slices.ContainsFunc(protectedPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// Forwards reports whether a header of this name that was submitted with a message is sent to the receiver.
func (s *Spec) Forwards(name string) bool {
	matches := func(pattern string) bool {
		if prefix, wild := strings.CutSuffix(pattern, "*"); wild {
			return len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix)
		}
		return strings.EqualFold(name, pattern)
	}
	return slices.ContainsFunc(s.ForwardHeaders, matches) && httpguts.ValidHeaderFieldName(name) && !s.protected(name)
}

func (p *problems) forwarding(s *Spec) {
	if !p.list("forward_headers", len(s.ForwardHeaders)) {
		return
	}
	// Patterns are checked against an empty Spec, so that naming one of the destination's own headers is not an error.
	// An older version of a destination sends with the credentials of a newer version, and these may add a header that
	// the older version's list already names.
	var bare Spec
	for i, pattern := range s.ForwardHeaders {
		field := fmt.Sprintf("forward_headers[%d]", i)
		p.check(len(pattern) <= maxPatternBytes && httpguts.ValidHeaderFieldName(pattern) &&
			!strings.Contains(strings.TrimSuffix(pattern, "*"), "*"),
			field, "must be a header name, or a prefix followed by *, of at most %d bytes", maxPatternBytes)
		p.check(!bare.protected(pattern), field,
			"is never forwarded: it looks like a credential, describes the connection or is set by Sealane")
	}
}
