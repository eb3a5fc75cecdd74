// Package sealing encrypts the secrets that a request gives as values, and generates signing secrets.
//
// It works on the public message, before any adapter reads it, so nothing below the API ever sees a plain secret.
package sealing

import (
	"cmp"
	"crypto/subtle"
	"maps"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/mapping/request"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	webhook "github.com/sealane/sealane/internal/delivery/http"
)

// maxSecrets bounds the encryption work for a definition that has not been validated yet. No kind of destination
// accepts this many secrets.
const maxSecrets = 64

// placeholder matches the ways in which shells and templates refer to a variable: ${NAME}, $(NAME), {{ name }} and
// $NAME. Passwords contain dollar signs too, so the last form counts only as a whole word in capitals.
var placeholder = regexp.MustCompile(`\$\{\w[^{}]*\}|\$\(\w+\)|\{\{[^{}]+\}\}|(^|\s)\$[A-Z_][A-Z0-9_]*$`)

// refusePlaceholder refuses a secret that is meant to be replaced by a variable's value, which nothing does.
func refusePlaceholder(field, value string) error {
	if !placeholder.MatchString(trim(value)) {
		return nil
	}
	return apierr.Invalid(field, "has a placeholder such as ${NAME}, and nothing fills it in; to read a variable of "+
		"the nodes, write {env: NAME}; if this is the secret itself, give it as encrypted")
}

// Sealer encrypts for one namespace.
type Sealer struct {
	Ring      *secret.Ring
	Namespace string
}

// Sealed is a definition that has only references and encrypted secrets.
type Sealed struct {
	Destination *sealanev1.Destination
	// Generated is the signing secret, if a new one was generated.
	Generated string
}

// References returns every secret of a destination, of any kind, by the path of its field.
func References(d *sealanev1.Destination) map[string]*sealanev1.SecretReference {
	found := map[string]*sealanev1.SecretReference{}
	var visit func(string, protoreflect.Message)
	visit = func(path string, m protoreflect.Message) {
		if ref, ok := m.Interface().(*sealanev1.SecretReference); ok {
			found[path[1:]] = ref
			return
		}
		for f, v := range m.Range {
			switch path := path + "." + string(f.Name()); {
			case f.IsMap() && f.MapValue().Message() != nil:
				for name, entry := range v.Map().Range {
					visit(path+"."+name.String(), entry.Message())
				}
			case f.Message() != nil && f.Cardinality() != protoreflect.Repeated:
				visit(path, v.Message())
			}
		}
	}
	visit("", d.ProtoReflect())
	return found
}

func writeOnly(ref *sealanev1.SecretReference) bool {
	_, isValue := ref.GetSource().(*sealanev1.SecretReference_Value)
	return isValue || ref.GetGenerate()
}

// Needed reports whether a definition has a secret to encrypt: one that is given as a plain value, or is to be
// generated.
func Needed(d *sealanev1.Destination) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(References(d))), writeOnly)
}

// Signing returns the signing secrets of a destination, or nil.
func Signing(d *sealanev1.Destination) *sealanev1.StandardWebhooks {
	_, signing := signingOf(d)
	return signing.GetStandardWebhooks()
}

// Seal returns a copy of d with its secrets encrypted. current is the newest version, or nil. A secret that is
// unchanged from current keeps its ciphertext, so that applying the same file again creates no new version.
func (s Sealer) Seal(d, current *sealanev1.Destination) (Sealed, error) {
	if n := len(References(d)); n > maxSecrets {
		return Sealed{}, apierr.Invalid("destination", "has %d secrets, the limit is %d", n, maxSecrets)
	}
	for field, ref := range References(d) {
		if err := refusePlaceholder(field+".value", ref.GetValue()); err != nil {
			return Sealed{}, err
		}
	}
	out := Sealed{Destination: proto.CloneOf(d)}
	for _, given := range schemes(out.Destination, "") {
		var stored Secrets
		if list := SecretsOf(current, given.name); len(list) > 0 {
			stored = list[0]
		}
		s.resolveSigning(&out, given, stored)
	}
	var c request.Checker
	refs := References(out.Destination)
	stored := References(current)
	for _, field := range slices.Sorted(maps.Keys(refs)) {
		switch ref := refs[field]; {
		case ref.GetGenerate():
			c.Fail(field+".generate", "is only for a signing secret; give this secret as value")
		case writeOnly(ref):
			encrypted := s.encrypt(&c, field+".value", ref.GetValue(), needsStandardForm(field), stored[field])
			ref.Source = &sealanev1.SecretReference_Encrypted{Encrypted: encrypted}
		}
	}
	return out, c.Err()
}

// resolveSigning replaces generate in a signing secret by the stored secret, or by a new one if none is stored. It also
// keeps a rotation in progress that the definition does not mention. Two kinds of signature that generate a secret in
// one call get the same secret, since the response returns only one.
func (s Sealer) resolveSigning(out *Sealed, given scheme, stored Secrets) {
	if !writeOnly(*given.secret) {
		return
	}
	if (*given.secret).GetGenerate() {
		if stored.Secret.GetEncrypted() != "" {
			*given.secret = s.reopen(stored.Secret)
		} else {
			out.Generated = cmp.Or(out.Generated, webhook.NewSigningSecret())
			*given.secret = plain(out.Generated)
		}
	}
	mentionsRotation := *given.previous != nil || *given.previousUntil != nil
	if mentionsRotation || stored.PreviousUntil == nil || !s.Seals(stored.Secret, (*given.secret).GetValue()) {
		return
	}
	// Keep the previous secret only if it can still be decrypted. Without its cluster key it cannot sign, and the
	// definition would be refused for a field that the caller never set.
	if previous := s.reopen(stored.Previous); previous.GetEncrypted() == "" {
		*given.previous = previous
		*given.previousUntil = stored.PreviousUntil
	}
}

func plain(value string) *sealanev1.SecretReference {
	return &sealanev1.SecretReference{Source: &sealanev1.SecretReference_Value{Value: value}}
}

// reopen decrypts a stored secret into a plain value, so that it is encrypted again with the newest cluster key. If
// decryption fails, it returns the stored reference.
func (s Sealer) reopen(stored *sealanev1.SecretReference) *sealanev1.SecretReference {
	if value, err := s.Ring.Open(s.Namespace, stored.GetEncrypted()); err == nil {
		return plain(value)
	}
	return stored
}

// trim drops the line break that files and YAML blocks end with, as `sealane secret encrypt` does.
func trim(value string) string { return strings.TrimRight(value, "\r\n") }

// Seals reports whether a stored secret is the encryption of value.
func (s Sealer) Seals(stored *sealanev1.SecretReference, value string) bool {
	have, err := s.Ring.Open(s.Namespace, stored.GetEncrypted())
	return err == nil && subtle.ConstantTimeCompare([]byte(have), []byte(trim(value))) == 1
}

// encrypt validates and encrypts a secret value. If standard is set, the value must have the Standard Webhooks form,
// whsec_ and base64.
func (s Sealer) encrypt(
	c *request.Checker, field, value string, standard bool, stored *sealanev1.SecretReference,
) string {
	if s.Seals(stored, value) && s.Ring.IsCurrent(stored.GetEncrypted()) {
		return stored.GetEncrypted()
	}
	text, err := s.Ring.Seal(s.Namespace, trim(value))
	if err != nil {
		c.Fail(field, "must have 1 to %d bytes, or up to %d in PEM", secret.MaxBytes, secret.MaxPEMBytes)
	} else if standard && !webhook.IsSigningSecret(value) {
		c.Fail(field, "must be whsec_ and base64")
	}
	return text
}
