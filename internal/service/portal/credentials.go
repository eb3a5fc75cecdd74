package portal

import (
	"crypto/tls"
	"slices"
	"strings"
	"time"
	"unicode"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/hide"
	"github.com/sealane/sealane/internal/mapping/sealing"
	"github.com/sealane/sealane/internal/secrecy/credential"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// ownSecret returns the reference to store for a secret of one line that the customer gives. A secret that is requested
// without a value keeps the stored one, which must be the customer's or nil.
func (d *draft) ownSecret(field string, want, stored *sealanev1.SecretReference) (*sealanev1.SecretReference, error) {
	if want.GetValue() == "" && stored != nil {
		d.markOwn(stored.GetEncrypted())
		return stored, nil
	}
	value := strings.TrimSpace(want.GetValue())
	if value == "" || len(value) > secret.MaxBytes || strings.ContainsFunc(value, unicode.IsControl) {
		return nil, apierr.Invalid(field, "needs a value of 1 to %d bytes on one line", secret.MaxBytes)
	}
	return d.encrypt(value)
}

// encrypt encrypts a secret of the customer, and marks it as such.
func (d *draft) encrypt(value string) (*sealanev1.SecretReference, error) {
	ring, err := d.inner.Ring(d.ctx, "a customer's secret")
	if err != nil {
		return nil, err
	}
	sealed, err := ring.Seal(d.link.Namespace, value)
	d.markOwn(sealed)
	return &sealanev1.SecretReference{Source: &sealanev1.SecretReference_Encrypted{Encrypted: sealed}}, err
}

// markOwn records that credentials are the customer's. Each is a ciphertext, or the ARN of a role.
func (d *draft) markOwn(credentials ...string) {
	for _, text := range credentials {
		d.marks = append(d.marks, catalog.SecretMark(text))
	}
}

// hasPlatformCredentials reports whether requests to the endpoint carry a secret that the customer did not supply.
// Signing secrets are ignored, since a signature does not reveal its secret. The whole definition is searched, so that
// secret fields added later are covered too.
func hasPlatformCredentials(d *sealanev1.Destination) bool {
	if d == nil {
		return false
	}
	if d.GetSqs() != nil {
		return !hasOwnQueueAccess(d)
	}
	rest := proto.CloneOf(d)
	rest.GetHttp().Signing = nil
	var holds func(protoreflect.Message) bool
	holds = func(m protoreflect.Message) bool {
		if ref, ok := m.Interface().(*sealanev1.SecretReference); ok {
			return !credential.IsCustomers(d, ref)
		}
		for field, value := range m.Range {
			if slices.ContainsFunc(hide.Parts(field, value), holds) {
				return true
			}
		}
		return false
	}
	return holds(rest.ProtoReflect())
}

// describeCredentials adds to a summary when the customer's credentials of the endpoint d end.
func (c *call) describeCredentials(d *sealanev1.Destination, summary *sealanev1.DestinationSummary) {
	for _, one := range sealing.SecretsOf(d, "") {
		if one.PreviousUntil.AsTime().After(time.Now()) {
			summary.PreviousSecretExpiresAt = one.PreviousUntil
		}
	}
	if !hasOwnCertificate(d) {
		return
	}
	ring, err := c.ring()
	if err != nil {
		return
	}
	// A pair that cannot be decrypted blocks the endpoint, whose status then says so.
	chain, _ := ring.Open(c.link.Namespace, d.GetHttp().GetTls().GetClientCert().GetEncrypted())
	key, _ := ring.Open(c.link.Namespace, d.GetHttp().GetTls().GetClientKey().GetEncrypted())
	if pair, err := tls.X509KeyPair([]byte(chain), []byte(key)); err == nil {
		summary.CertificateSubject = pair.Leaf.Subject.String()
		summary.CertificateExpiresAt = timestamppb.New(pair.Leaf.NotAfter)
	}
}
