package webhook

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/url"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/internal/secrecy/redact"
)

// secrets are a target's resolved secrets.
type secrets struct {
	signers []*signer   // in the order of Spec.Secrets
	headers http.Header // the secret headers, by canonical name
	common  []Header    // the headers of every request, including the secret ones
	until   time.Time   // when the secrets must be read again

	previousUntil time.Time // from then on, only the first signer signs; zero: all keep signing

	hmacKeys      [][]byte // the current HMAC secret, then the previous one if still valid
	clientSecret  string
	apiSecret     string
	certificates  []tls.Certificate     // the client certificate, if any
	roots         *x509.CertPool        // the destination's own CAs, or nil
	combinedRoots func() *x509.CertPool // the destination's CAs together with the node's
	hidden        redact.Patterns
}

var noSecrets = &secrets{}

// resolve returns the target's secrets, which it caches for SecretTime. The error is a *delivery.ConnectError that
// blocks the lane. It names the secret's reference, but not the underlying cause, which could contain the secret.
func (t *Target) resolve(now time.Time) (*secrets, error) {
	if len(t.spec.Secrets) == 0 && t.spec.HMAC == nil && !t.spec.sendsSecrets() && !t.spec.CA.isSet() &&
		!t.spec.ClientCert.isSet() {
		return noSecrets, nil
	}
	if s := t.secrets.Load(); s != nil && now.Before(s.until) {
		return s, nil
	}
	s := &secrets{until: now.Add(SecretTime), headers: make(http.Header, len(t.spec.SecretHeaders))}
	s.previousUntil = t.spec.PreviousUntil
	for _, step := range []func(*secrets) error{
		func(s *secrets) error { return t.resolveSigners(s, now) },
		func(s *secrets) error { return t.resolveHMAC(s, now) },
		t.resolveHeaders, t.resolveLogin, t.resolveCA, t.resolveClientCert,
	} {
		if err := step(s); err != nil {
			return nil, err
		}
	}
	s.common = t.spec.commonFields(t.fixed, s.headers)
	t.secrets.Store(s)
	return s, nil
}

func (t *Target) resolveHeaders(s *secrets) error {
	for _, h := range t.spec.SecretHeaders {
		value, err := t.secret(h.Value)
		if err != nil {
			return err
		}
		if !httpguts.ValidHeaderFieldValue(value) {
			return egress.Blocked(egress.ClassSecret,
				"secret ("+h.Value.String()+") has a character that headers may not have")
		}
		s.headers.Set(h.Name, value)
		s.hidden.AddHeader(value)
	}
	return nil
}

func (t *Target) resolveLogin(s *secrets) (err error) {
	if b := t.spec.BasicAuth; b != nil {
		password, err := t.secret(b.Password)
		if err != nil {
			return err
		}
		s.headers.Set("Authorization", egress.BasicHeader(b.Username, password))
		s.hidden.Add(password)
		s.hidden.Add(b.Username + ":" + password)
	}
	if t.spec.APISecret.isSet() {
		s.apiSecret, err = t.secret(t.spec.APISecret)
		s.hidden.Add(s.apiSecret)
		return err
	}
	if o := t.spec.OAuth2; o != nil {
		s.clientSecret, err = t.secret(o.ClientSecret)
		s.hidden.Add(s.clientSecret)
		s.hidden.Add(url.QueryEscape(s.clientSecret)) // the form used in the token request's Basic header
	}
	return err
}

func (t *Target) secret(ref SecretRef) (string, error) {
	if t.a.opt.Secret == nil {
		return "", egress.Blocked(egress.ClassSecret, "secret ("+ref.String()+") cannot be resolved on this node")
	}
	value, err := t.a.opt.Secret(ref)
	if err != nil && ref.Encrypted != "" {
		return "", egress.Blocked(egress.ClassSecret,
			"secret (encrypted) is not available: the cluster key of this node does not decrypt it")
	}
	if err != nil {
		return "", egress.Blocked(egress.ClassSecret, "secret ("+ref.String()+") is not available")
	}
	return value, nil
}
