package catalog

import (
	"encoding/base64"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/net/idna"

	"github.com/sealane/sealane/policy"
)

// Bounds of a definition.
const (
	MaxNameBytes         = 63
	MaxURLBytes          = 2048
	MaxHeaders           = 64
	MaxHeaderBytes       = 8 << 10
	MaxSigningSecrets    = 2
	MaxSecretHeaders     = 8
	MaxTimeout           = 10 * time.Minute
	MaxInFlight          = 10_000
	MaxRatePerSecond     = 1_000_000
	MaxRatePerMinute     = 60_000
	MaxSpread            = 64
	MaxPending           = 1_000_000_000
	MaxRetention         = 366 * 24 * time.Hour
	MinIdempotencyWindow = time.Minute
	MaxProbeStatuses     = 16

	minTimeout = 10 * time.Millisecond
	// webhookIDMark is the placeholder in a probe's URL that is replaced with the message's webhook ID.
	webhookIDMark = "{webhook_id}"
)

// reserved lists the header names that a definition may not set, because the HTTP adapter sets them itself or they
// change how the request is transmitted.
var reserved = []string{
	"webhook-id", "webhook-timestamp", "webhook-signature", "idempotency-key", "sealane-attempt", "host",
	"content-length", "content-type", "transfer-encoding", "connection", "traceparent", "te", "trailer", "upgrade",
	"expect", "keep-alive", "proxy-connection",
}

type validator struct{ problems []policy.Problem }

func (v *validator) check(ok bool, field, reason string) {
	if !ok {
		v.problems = append(v.problems, policy.Problem{Field: field, Reason: reason})
	}
}

func (v *validator) add(ps []policy.Problem) { v.problems = append(v.problems, ps...) }

func (v *validator) between(field string, d, low, high time.Duration) {
	v.check(d >= low && d <= high, field, fmt.Sprintf("must be from %s to %s", low, high))
}

func (v *validator) url(field, s string) {
	v.check(len(s) <= MaxURLBytes, field, fmt.Sprintf("must be at most %d bytes", MaxURLBytes))
	u, err := url.Parse(s)
	if err != nil {
		v.check(false, field, "is not a URL like https://example.com/webhooks")
		return
	}
	v.check(u.Scheme == "http" || u.Scheme == "https", field, "must begin with http:// or https://")
	v.check(validHost(u.Hostname()), field,
		"must name a host: an address, or a name of labels of 1 to 63 bytes, at most 253 together")
	v.check(validPort(u.Port()) && !strings.HasSuffix(u.Host, ":"), field, "must have a port from 1 to 65535, or none")
	v.check(u.User == nil, field, "must not hold user name or password: send them in the secret header Authorization")
	v.check(u.Fragment == "", field, "must not have a fragment")
	// A space would break the request line, in which spaces separate the fields.
	v.check(!strings.Contains(u.RawQuery, " "), field, "must not have a space in its query: write %20")
}

func (v *validator) http(h *HTTPTarget) {
	v.url("http.url", h.URL)
	v.between("http.timeout", h.Timeout, minTimeout, MaxTimeout)
	v.check(len(h.Headers) <= MaxHeaders, "http.headers", fmt.Sprintf("must be at most %d", MaxHeaders))
	total := 0
	seen := make([]string, 0, len(h.Headers))
	for _, kv := range h.Headers {
		total += len(kv.Name) + len(kv.Value)
		field := "http.headers." + printableName(kv.Name)
		v.check(validToken(kv.Name), field, "is not a header name")
		v.check(validHeaderValue(kv.Value), field, "must have a value of printable ASCII without space around it")
		v.check(!isReserved(kv.Name), field, "is set by Sealane and may not be overridden")
		low := strings.ToLower(kv.Name)
		v.check(!slices.Contains(seen, low), field, "is given twice: header names have no case")
		seen = append(seen, low)
		v.check(!IsCredentialHeader(kv.Name), field,
			"speaks of a credential, and headers are stored and shown: give it in http.secret_headers")
	}
	v.secretHeaders(h, seen)
	v.check(total <= MaxHeaderBytes, "http.headers", fmt.Sprintf("must be at most %d bytes together", MaxHeaderBytes))
	v.check(h.StatusVerdicts == VerdictsReceiver || h.StatusVerdicts == VerdictsStrict,
		"http.status_verdicts", "must be receiver or strict")
	v.check(h.TLSPin == "" || validPin(h.TLSPin), "http.tls.pin", "must be sha256/ and the base64 of 32 bytes")
	v.check(len(h.SigningSecrets) <= MaxSigningSecrets, "http.signing.standard_webhooks",
		fmt.Sprintf("must be at most %d secrets", MaxSigningSecrets))
	for _, s := range h.SigningSecrets {
		v.check(s.One(), "http.signing.standard_webhooks.secret", "must name exactly one of env, file and encrypted")
	}
}

// HeaderSecretPrefix is the prefix of the environment variables from which secret headers may be filled. Whoever
// defines a destination chooses where its headers are sent, so without the prefix that user could read any variable of
// a node.
const HeaderSecretPrefix = "SEALANE_SECRET_"

func (v *validator) secretHeaders(h *HTTPTarget, seen []string) {
	v.check(len(h.SecretHeaders) <= MaxSecretHeaders, "http.secret_headers",
		fmt.Sprintf("must be at most %d", MaxSecretHeaders))
	for _, s := range h.SecretHeaders {
		field := "http.secret_headers." + printableName(s.Name)
		low := strings.ToLower(s.Name)
		v.check(validToken(s.Name), field, "is not a header name")
		v.check(!isReserved(s.Name), field, "is set by Sealane and may not be overridden")
		v.check(!slices.Contains(seen, low), field, "is given twice: header names have no case")
		seen = append(seen, low)
		allowedEnv := s.Value.Env == "" || strings.HasPrefix(s.Value.Env, HeaderSecretPrefix)
		v.check(s.Value.One() && s.Value.File == "" && allowedEnv, field,
			"must name exactly one of encrypted, and env with a variable that begins with "+HeaderSecretPrefix)
	}
}

// credentials are the final words of header names that indicate a credential.
var credentials = []string{
	"authorization", "cookie", "key", "apikey", "token", "secret", "password", "passwd", "auth", "credential",
	"credentials", "jwt", "session",
}

// IsCredentialHeader reports whether a header's name indicates that its value is a credential.
func IsCredentialHeader(name string) bool {
	last := strings.ToLower(name)
	last = last[strings.LastIndexAny(last, "-_.")+1:]
	return slices.Contains(credentials, last)
}

func (v *validator) probe(p *Probe) {
	v.url("uncertainty.probe.url", p.URL)
	v.check(strings.Contains(p.URL, webhookIDMark), "uncertainty.probe.url",
		"must have "+webhookIDMark+" in its path or query") // v.url refuses a placeholder in the host name
	v.check(len(p.Found) > 0, "uncertainty.probe.found", "needs at least one status")
	for field, statuses := range [2][]uint32{p.Found, p.Absent} {
		name := [2]string{"uncertainty.probe.found", "uncertainty.probe.absent"}[field]
		v.check(len(statuses) <= MaxProbeStatuses, name, fmt.Sprintf("must be at most %d statuses", MaxProbeStatuses))
		outOfRange := slices.ContainsFunc(statuses, func(s uint32) bool { return s < 200 || s > 599 })
		v.check(!outOfRange, name, "must be statuses from 200 to 599")
	}
	overlaps := slices.ContainsFunc(p.Absent, func(s uint32) bool { return slices.Contains(p.Found, s) })
	v.check(!overlaps, "uncertainty.probe.absent", "must not name a status that found names")
	v.check(!p.AbsentIsAuthoritative || len(p.Absent) > 0,
		"uncertainty.probe.absent_is_authoritative", "needs a status in absent")
	v.between("uncertainty.probe.in_flight_bound", p.InFlightBound, time.Millisecond, policy.MaxInFlightBound)
}

// NameRule is the rule of ValidName, for error messages.
const NameRule = "1 to 63 lower-case letters, digits, dots, dashes or underscores, starting with a letter or digit"

// ValidName reports whether s matches [a-z0-9][a-z0-9._-]{0,62}. That is the rule for the names of API keys, and for
// all names before apply version 9. See also ValidObjectName.
func ValidName(s string) bool {
	if s == "" || len(s) > MaxNameBytes {
		return false
	}
	for i := range len(s) {
		c := s[i]
		plain := c >= 'a' && c <= 'z' || c >= '0' && c <= '9'
		if !plain && (i == 0 || c != '.' && c != '_' && c != '-') {
			return false
		}
	}
	return true
}

func validToken(s string) bool {
	if s == "" {
		return false
	}
	for i := range len(s) {
		c := s[i]
		if c <= ' ' || c >= 0x7f || strings.IndexByte("()<>@,;:\\\"/[]?={}", c) >= 0 {
			return false
		}
	}
	return true
}

// validHeaderValue accepts only values that every receiver reads alike: printable ASCII, without whitespace that a
// transport would strip.
func validHeaderValue(s string) bool {
	for i := range len(s) {
		if c := s[i]; c < ' ' && c != '\t' || c >= 0x7f {
			return false
		}
	}
	return strings.TrimSpace(s) == s
}

// validHost accepts IP addresses and valid DNS names.
func validHost(s string) bool {
	if strings.Contains(s, ":") {
		return true // an IPv6 address: net/url has checked its brackets
	}
	if strings.IndexFunc(s, func(r rune) bool { return r >= utf8.RuneSelf }) >= 0 {
		ascii, err := idna.Lookup.ToASCII(s) // the form in which DNS is asked for the name
		if err != nil {
			return false
		}
		s = ascii
	}
	s = strings.TrimSuffix(s, ".")
	badLabel := func(label string) bool { return label == "" || len(label) > 63 }
	return len(s) <= 253 && !slices.ContainsFunc(strings.Split(s, "."), badLabel)
}

func validPort(s string) bool {
	if s == "" {
		return true
	}
	n, err := strconv.ParseUint(s, 10, 16)
	return err == nil && n > 0
}

func isReserved(name string) bool {
	low := strings.ToLower(name)
	return slices.Contains(reserved, low) || strings.HasPrefix(low, "sealane-")
}

func validPin(s string) bool {
	b64, ok := strings.CutPrefix(s, "sha256/")
	if !ok {
		return false
	}
	b, err := base64.StdEncoding.DecodeString(b64)
	return err == nil && len(b) == 32
}

func printableName(name string) string {
	if validToken(name) && len(name) <= 64 {
		return name
	}
	return fmt.Sprintf("%.64q", name)
}
