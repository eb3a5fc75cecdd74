package access

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/secrecy/conceal"
)

// ErrFile is wrapped by every problem of a file of principals; the text names the principal and the field.
var ErrFile = errors.New("access: invalid file of principals")

// Limits of a file of principals.
const (
	MaxPrincipals   = 10_000
	MaxKeys         = 8 // per principal: enough for an old key, its replacement, and spares
	MaxCertificates = 8

	maxFileItems = 80 * MaxPrincipals // allows every principal to have every role, key and certificate
	maxProblems  = 100
)

// file is the schema of the principals file.
type file struct {
	Principals []struct {
		Name          string     `yaml:"name"`
		Namespace     string     `yaml:"namespace"`
		Roles         []string   `yaml:"roles"`
		AllNamespaces bool       `yaml:"all_namespaces"`
		HidePayloads  bool       `yaml:"hide_payloads"`
		Keys          []keyEntry `yaml:"keys"`
		Certificates  []string   `yaml:"certificates"`
	} `yaml:"principals"`
	Issuers []issuerEntry `yaml:"issuers"`
}

type keyEntry struct {
	ID      string    `yaml:"id"`
	SHA256  string    `yaml:"sha256"`
	Expires time.Time `yaml:"expires"`
}

// table is a parsed file, indexed for lookups.
type table struct {
	keys         map[string]*key
	certificates map[string]*Principal // by a name in the certificate
	principals   map[string]*Principal // by their own names
	namespaces   map[string]bool       // the namespaces that have a credential
	issuers      []*trustedIssuer
	digest       string // short hash of the file's credentials and rights
	verified     tokenCache
}

type key struct {
	sum     [32]byte
	expires time.Time // zero: never
	who     *Principal
}

var principalName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,127}$`)

// parse reads a file and reports every problem at once. Relative paths in the file begin at dir.
func parse(b []byte, dir string) (*table, error) {
	var f file
	doc, err := input.Document(bytes.NewReader(b), maxFileItems)
	if err == nil {
		err = input.Struct(doc, &f)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrFile, err)
	}
	if n := len(f.Principals); n > MaxPrincipals {
		return nil, fmt.Errorf("%w: principals: there are %d, the limit is %d", ErrFile, n, MaxPrincipals)
	}
	p := parser{dir: dir, table: &table{
		keys:         map[string]*key{},
		certificates: map[string]*Principal{},
		namespaces:   map[string]bool{},
	}}
	p.check(len(f.Principals)+len(f.Issuers) > 0, "principals: there is none, so that nobody could call")
	p.principals = map[string]*Principal{}
	for i := range f.Principals {
		e := &f.Principals[i]
		at := fmt.Sprintf("principal %q", e.Name)
		p.check(principalName.MatchString(e.Name) && e.Name != LocalName,
			"principal %d: name must be 1 to 128 of letters, digits, '.', '_', '@' and '-', "+
				"beginning with a letter or digit, and not %s", i+1, LocalName)
		p.check(p.principals[e.Name] == nil, "%s: stands twice", at)
		who := p.rights(at, e.Namespace, e.Roles, e.AllNamespaces, e.HidePayloads)
		who.Name = e.Name
		p.principals[e.Name] = who
		p.check(len(e.Keys) <= MaxKeys, "%s: keys: there are %d, the limit is %d", at, len(e.Keys), MaxKeys)
		p.keys(at, who, e.Keys)
		p.certificates(at, who, e.Certificates)
		if len(e.Keys)+len(e.Certificates) > 0 {
			p.namespaces[who.Namespace] = true
		}
	}
	p.trust(f.Issuers)
	p.digest = p.computeDigest()
	return p.table, errors.Join(p.problems...)
}

type parser struct {
	*table
	dir      string
	problems []error
}

func (p *parser) check(ok bool, format string, args ...any) {
	if !ok && len(p.problems) < maxProblems {
		p.problems = append(p.problems, fmt.Errorf("%w: %s", ErrFile, conceal.Text(fmt.Sprintf(format, args...))))
	}
}

// rights checks the namespace and roles of a principal or an issuer's rule, and returns them as a nameless Principal.
func (p *parser) rights(at, namespace string, roles []string, allNamespaces, hidePayloads bool) *Principal {
	who := &Principal{Namespace: cmp.Or(namespace, catalog.DefaultNamespace)}
	p.check(catalog.ValidObjectName(who.Namespace), "%s: namespace must have %s", at, catalog.ObjectNameRule)
	if len(roles) == 1 {
		roles = strings.Split(roles[0], ",")
	}
	p.check(len(roles) > 0, "%s: roles: at least one of %s", at, strings.Join(roleNames[:], ", "))
	for _, name := range roles {
		role := RoleNamed(input.Word(name, roleNames[:]...))
		p.check(role != 0, "%s: roles: %.32q is none of %s", at, name, strings.Join(roleNames[:], ", "))
		who.Roles |= role
	}
	if hidePayloads {
		p.check(who.Roles&^blindRoles == 0,
			"%s: hide_payloads goes only with %s, because %s has other ways to a payload",
			at, blindRoles, who.Roles&^blindRoles)
		who.Roles |= HidePayloads
	}
	if allNamespaces {
		who.Roles |= AllNamespaces
	}
	return who
}

// keys adds the keys of a principal. Errors never quote an invalid hash, because it could be the key itself.
func (p *parser) keys(at string, who *Principal, entries []keyEntry) {
	for i, e := range entries {
		if !IsKeyID(e.ID) {
			p.check(false, "%s: keys[%d].id must be the %d hex digits between slk_ and the second _ of the key", at,
				i, 2*keyIDBytes)
			continue
		}
		sum, err := hex.DecodeString(e.SHA256)
		p.check(err == nil && len(sum) == 32,
			"%s: key %s: sha256 must be 64 hex digits: the SHA-256 of the whole key, never the key", at, e.ID)
		p.check(p.table.keys[e.ID] == nil, "%s: key %s stands twice", at, e.ID)
		k := &key{expires: e.Expires, who: who}
		copy(k.sum[:], sum)
		p.table.keys[e.ID] = k
	}
}

func (p *parser) certificates(at string, who *Principal, names []string) {
	p.check(len(names) <= MaxCertificates, "%s: certificates: there are %d, the limit is %d", at, len(names),
		MaxCertificates)
	for _, name := range names {
		p.check(name != "" && name != commonName, "%s: certificates: a name is empty", at)
		p.check(p.table.certificates[name] == nil, "%s: certificate name %.32q stands twice", at, name)
		p.table.certificates[name] = who
	}
}
