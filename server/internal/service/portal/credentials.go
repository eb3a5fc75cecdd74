package portal

import (
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/credential"
	"github.com/sealane/sealane/server/internal/base/apierr"
	"github.com/sealane/sealane/server/internal/mapping/request"
	"github.com/sealane/sealane/server/secret"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// secretHeaders returns the secret headers and labels to store for an endpoint. The platform's headers stay unchanged,
// and the customer's are replaced by the requested ones. A customer's header that is requested without a value keeps
// its stored value.
func (c *call) secretHeaders(
	current *sealanev1.Destination, want *sealanev1.HttpTarget,
) (headers map[string]*sealanev1.SecretReference, labels map[string]string, err error) {
	// The catalog checks this limit too, but only after the values have been encrypted.
	if n := len(want.GetSecretHeaders()); n > catalog.MaxSecretHeaders {
		return nil, nil, apierr.Invalid("http.secret_headers", "has %d headers, the limit is %d",
			n, catalog.MaxSecretHeaders)
	}
	headers, stored := map[string]*sealanev1.SecretReference{}, map[string]*sealanev1.SecretReference{}
	for name, ref := range current.GetHttp().GetSecretHeaders() {
		stored[strings.ToLower(name)] = ref
		if !credential.IsCustomers(current, ref) {
			headers[name] = ref
		}
	}
	var marks []string
	for _, name := range slices.Sorted(maps.Keys(want.GetSecretHeaders())) {
		field := "http.secret_headers." + request.Clipped(name)
		ref := stored[strings.ToLower(name)]
		if ref != nil && !credential.IsCustomers(current, ref) {
			return nil, nil, apierr.Violated(apierr.ErrNotForPortal, field, "is set by the provider")
		}
		if value := want.GetSecretHeaders()[name].GetValue(); value != "" || ref == nil {
			if ref, err = c.encrypt(field, value); err != nil {
				return nil, nil, err
			}
		}
		headers[name] = ref
		marks = append(marks, catalog.SecretMark(ref.GetEncrypted()))
	}
	labels = map[string]string{}
	maps.Copy(labels, current.GetLabels())
	delete(labels, catalog.CustomerHeadersLabel)
	if len(marks) > 0 {
		labels[catalog.CustomerHeadersLabel] = strings.Join(marks, " ")
	}
	return headers, labels, nil
}

func (c *call) encrypt(field, value string) (*sealanev1.SecretReference, error) {
	value = strings.TrimSpace(value)
	if value == "" || len(value) > secret.MaxBytes || strings.ContainsFunc(value, request.IsControl) {
		return nil, apierr.Invalid(field, "needs a value of 1 to %d bytes on one line", secret.MaxBytes)
	}
	ring, err := c.inner.Ring(c.ctx, "a secret header")
	if err != nil {
		return nil, err
	}
	sealed, err := ring.Seal(c.link.Namespace, value)
	return &sealanev1.SecretReference{Source: &sealanev1.SecretReference_Encrypted{Encrypted: sealed}}, err
}

// hasPlatformCredentials reports whether requests to the endpoint carry a secret that the customer did not supply.
// Signing secrets are ignored, since a signature does not reveal its secret. The whole definition is searched, so that
// secret fields added later are covered too.
func hasPlatformCredentials(d *sealanev1.Destination) bool {
	if d == nil {
		return false
	}
	rest := proto.CloneOf(d)
	rest.GetHttp().Signing = nil
	var holds func(protoreflect.Message) bool
	holds = func(m protoreflect.Message) bool {
		if ref, ok := m.Interface().(*sealanev1.SecretReference); ok {
			return !credential.IsCustomers(d, ref)
		}
		for field, value := range m.Range {
			if slices.ContainsFunc(children(field, value), holds) {
				return true
			}
		}
		return false
	}
	return holds(rest.ProtoReflect())
}
