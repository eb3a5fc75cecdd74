package portal

import (
	"cmp"
	"crypto/tls"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/secrecy/credential"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// webhook returns the settable fields of a webhook as they are to be stored.
func (d *draft) webhook(want *sealanev1.HttpTarget) (out *sealanev1.HttpTarget, err error) {
	stored := d.current.GetHttp().GetUrl()
	// Otherwise a customer could point the endpoint at its own server and read the platform's credentials.
	if d.locked && !credential.SameOrigin(stored, want.GetUrl()) {
		return nil, forbidden("http.url",
			"must keep its scheme, host and port, because the provider has given this endpoint credentials")
	}
	if err := d.checkPublic("http.url", want.GetUrl(), stored); err != nil {
		return nil, err
	}
	if err := d.checkFormat(want.GetFormat()); err != nil {
		return nil, err
	}
	out = &sealanev1.HttpTarget{Url: want.GetUrl(), Headers: want.GetHeaders(), Format: want.GetFormat()}
	if out.SecretHeaders, err = d.secretHeaders(want.GetSecretHeaders()); err != nil {
		return nil, err
	}
	if out.Oauth2, err = d.oauth2(want.GetOauth2()); err != nil {
		return nil, err
	}
	out.Tls, err = d.certificate(want.GetTls())
	return out, err
}

// secretHeaders returns the secret headers to store. The platform's headers stay unchanged, and the customer's are
// replaced by the requested ones.
func (d *draft) secretHeaders(
	want map[string]*sealanev1.SecretReference,
) (map[string]*sealanev1.SecretReference, error) {
	// The catalog checks this limit too, but only after the values have been encrypted.
	if n := len(want); n > catalog.MaxSecretHeaders {
		return nil, apierr.Invalid("http.secret_headers", "has %d headers, the limit is %d",
			n, catalog.MaxSecretHeaders)
	}
	headers, stored := map[string]*sealanev1.SecretReference{}, map[string]*sealanev1.SecretReference{}
	for name, ref := range d.current.GetHttp().GetSecretHeaders() {
		stored[strings.ToLower(name)] = ref
		if !credential.IsCustomers(d.current, ref) {
			headers[name] = ref
		}
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		field := "http.secret_headers." + request.Clipped(name)
		have := stored[strings.ToLower(name)]
		if have != nil && !credential.IsCustomers(d.current, have) {
			return nil, forbidden(field, setByProvider)
		}
		ref, err := d.ownSecret(field, want[name], have)
		if err != nil {
			return nil, err
		}
		headers[name] = ref
	}
	return headers, nil
}

// oauth2 returns the OAuth2 settings to store. Those of the platform stay unchanged.
func (d *draft) oauth2(want *sealanev1.HttpOAuth2) (out *sealanev1.HttpOAuth2, err error) {
	const field = "http.oauth2"
	stored := d.current.GetHttp().GetOauth2()
	ofPlatform := stored != nil && !credential.IsCustomers(d.current, stored.GetClientSecret())
	switch newURL := want.GetTokenUrl() != stored.GetTokenUrl(); {
	case want == nil && ofPlatform:
		return stored, nil
	case want == nil:
		return nil, nil
	case ofPlatform:
		return nil, forbidden(field, setByProvider)
	case newURL && d.locked: // the platform's client certificate would be presented to the new URL
		return nil, forbidden(field+".token_url", lockedField)
	}
	out = proto.CloneOf(want)
	err = d.needOffer(credential.OfferOAuth2, field, stored != nil)
	if err := cmp.Or(err, d.checkPublic(field+".token_url", want.GetTokenUrl(), stored.GetTokenUrl())); err != nil {
		return nil, err
	}
	out.ClientSecret, err = d.ownSecret(field+".client_secret", want.GetClientSecret(), stored.GetClientSecret())
	return out, err
}

const (
	certField = "http.tls.client_cert"
	keyField  = "http.tls.client_key"
)

// hasOwnCertificate reports whether an endpoint has a client certificate that the customer has set.
func hasOwnCertificate(d *sealanev1.Destination) bool {
	t := d.GetHttp().GetTls()
	return credential.IsCustomers(d, t.GetClientCert()) && credential.IsCustomers(d, t.GetClientKey())
}

// certificate returns the client certificate to store. That of the platform stays unchanged.
func (d *draft) certificate(want *sealanev1.HttpTls) (out *sealanev1.HttpTls, err error) {
	stored := d.current.GetHttp().GetTls()
	ofPlatform := stored.GetClientCert() != nil && !hasOwnCertificate(d.current)
	omitted := want.GetClientCert() == nil && want.GetClientKey() == nil
	chain := strings.TrimSpace(want.GetClientCert().GetValue())
	key := strings.TrimSpace(want.GetClientKey().GetValue())
	switch {
	case omitted && ofPlatform:
		return stored, nil
	case omitted:
		return nil, nil
	case ofPlatform:
		return nil, forbidden(certField, setByProvider)
	case chain == "" && key == "" && stored.GetClientCert() != nil:
		d.markOwn(stored.GetClientCert().GetEncrypted(), stored.GetClientKey().GetEncrypted())
		return stored, nil
	}
	err = d.needOffer(credential.OfferCertificate, certField, stored.GetClientCert() != nil)
	if err := cmp.Or(err, checkKeyPair(chain, key)); err != nil {
		return nil, err
	}
	out = &sealanev1.HttpTls{}
	if out.ClientCert, err = d.encrypt(chain); err != nil {
		return nil, err
	}
	out.ClientKey, err = d.encrypt(key)
	return out, err
}

// checkKeyPair refuses an unusable certificate or key. A warning would not do, because portal links get no warnings.
func checkKeyPair(chain, key string) error {
	pair, err := tls.X509KeyPair([]byte(chain), []byte(key))
	switch {
	case len(chain) > secret.MaxPEMBytes || !strings.Contains(chain, "-----BEGIN CERTIFICATE-----"):
		return apierr.Invalid(certField, "must be a certificate in PEM, of at most %d bytes", secret.MaxPEMBytes)
	case len(key) > secret.MaxPEMBytes || err != nil:
		return apierr.Invalid(keyField, "must belong to the certificate, and be in PEM without a passphrase")
	case time.Now().After(pair.Leaf.NotAfter):
		return apierr.Invalid(certField, "expired on %s", pair.Leaf.NotAfter.Format(time.RFC3339))
	case time.Now().Before(pair.Leaf.NotBefore):
		return apierr.Invalid(certField, "is not valid until %s", pair.Leaf.NotBefore.Format(time.RFC3339))
	}
	return nil
}
