package adapter

import (
	"path/filepath"
	"regexp"
	"strings"
	"unicode"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/secrecy/conceal"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Bounds of secret references (the catalog bounds the rest).
const (
	maxEnvBytes  = 255
	maxFileBytes = 1024
)

// Secret is a reference to a secret, with the path of the destination's field that holds the reference.
type Secret struct {
	Field string
	Ref   catalog.SecretRef
}

// ParseSecret reads a secret reference and checks its form.
func ParseSecret(c *request.Checker, field string, s *sealanev1.SecretReference) catalog.SecretRef {
	if text := s.GetEncrypted(); secret.IsSealedPEM(text) && !secret.IsSealed(text) {
		c.Fail(field+".encrypted", "must hold a secret of at most %d bytes", secret.MaxBytes)
	}
	return ParsePEMSecret(c, field, s)
}

// CheckSendable checks a secret that is sent to a receiver or authenticates the sender to it. The author of a
// destination chooses the receiver, and could otherwise have any of the node's files or variables sent there. Only
// encrypted secrets and variables meant for destinations are allowed.
func CheckSendable(c *request.Checker, s Secret) {
	if s.Ref.File != "" || s.Ref.Env != "" && !strings.HasPrefix(s.Ref.Env, catalog.HeaderSecretPrefix) {
		c.Fail(s.Field, "must be encrypted, or env with a variable that begins with %s", catalog.HeaderSecretPrefix)
	}
}

// ParsePEMSecret is ParseSecret for TLS certificates and private keys, which may be longer.
func ParsePEMSecret(c *request.Checker, field string, s *sealanev1.SecretReference) catalog.SecretRef {
	ref := SecretRefOf(s)
	switch {
	case conceal.IsSecret(ref.Env): // it would be stored in clear
		c.Fail(field+".env", input.SecretAsVariable)
	case ref.Env != "":
		if len(ref.Env) > maxEnvBytes || !envName.MatchString(ref.Env) {
			c.Fail(field+".env", "must have 1 to %d letters, digits or underscores, and no digit first", maxEnvBytes)
		}
	case ref.File != "":
		if len(ref.File) > maxFileBytes || !filepath.IsAbs(ref.File) ||
			strings.ContainsFunc(ref.File, unicode.IsControl) {
			c.Fail(field+".file", "must be an absolute path of at most %d bytes", maxFileBytes)
		}
	case ref.Encrypted != "":
		if !secret.IsSealedPEM(ref.Encrypted) {
			c.Fail(field+".encrypted", "is not what `sealane secret encrypt` prints")
		}
	default:
		c.Fail(field, "must name exactly one of env, file, encrypted and value")
	}
	return ref
}

// SecretRefOf converts a secret reference without checking it.
func SecretRefOf(s *sealanev1.SecretReference) catalog.SecretRef {
	return catalog.SecretRef{Env: s.GetEnv(), File: s.GetFile(), Encrypted: s.GetEncrypted()}
}

var envName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// ShowSecret is the inverse of ParseSecret. It returns nil for no reference.
func ShowSecret(s catalog.SecretRef) *sealanev1.SecretReference {
	switch {
	case s == catalog.SecretRef{}:
		return nil
	case s.Env != "":
		return &sealanev1.SecretReference{Source: &sealanev1.SecretReference_Env{Env: s.Env}}
	case s.Encrypted != "":
		return &sealanev1.SecretReference{Source: &sealanev1.SecretReference_Encrypted{Encrypted: s.Encrypted}}
	}
	return &sealanev1.SecretReference{Source: &sealanev1.SecretReference_File{File: s.File}}
}
