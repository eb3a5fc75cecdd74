package brokerkind

import (
	"cmp"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	"github.com/sealane/sealane/internal/mapping/adapter"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/secrecy/conceal"
)

// field is a field of a target that refers to a secret. Its name has no kind prefix.
type field struct {
	name string
	ref  *sealanev1.SecretReference
	long bool // it may be as long as a certificate chain
}

const fieldCA = "tls.ca"

func (d *definition) secret(f field) adapter.Secret {
	return adapter.Secret{Field: d.kind.Name() + "." + f.name, Ref: adapter.SecretRefOf(f.ref)}
}

// fields lists the secrets that are set.
func (d *definition) fields() []field {
	tls := d.GetTls()
	all := append(d.logins(),
		field{name: fieldCA, ref: tls.GetCa(), long: true},
		field{name: "tls.client_cert", ref: tls.GetClientCert(), long: true},
		field{name: "tls.client_key", ref: tls.GetClientKey(), long: true},
	)
	return slices.DeleteFunc(all, func(f field) bool { return f.ref == nil })
}

func (d *definition) Secrets() (list []adapter.Secret) {
	for _, f := range d.fields() {
		list = append(list, d.secret(f))
	}
	return list
}

func (d *definition) checkSecrets(c *request.Checker) {
	for _, f := range d.fields() {
		s := d.secret(f)
		parse := adapter.ParseSecret
		if f.long {
			parse = adapter.ParsePEMSecret
		}
		parse(c, s.Field, f.ref)
		if f.name != fieldCA {
			adapter.CheckSendable(c, s)
		}
	}
	if tls := d.GetTls(); (tls.GetClientCert() == nil) != (tls.GetClientKey() == nil) {
		c.Fail(d.kind.Name()+".tls", "must have both client_cert and client_key, or neither")
	}
}

func (d *definition) Warnings(secret func(catalog.SecretRef) (string, bool)) (list []string) {
	for _, f := range d.logins() {
		if f.ref != nil && !d.usesTLS() {
			list = append(list, d.secret(f).Field+": is used without requiring TLS; `tls: {}` turns it on")
		}
	}
	tls := d.GetTls()
	return append(list, adapter.TLSWarnings(d.kind.Name(), secret, adapter.SecretRefOf(tls.GetCa()),
		adapter.SecretRefOf(tls.GetClientCert()), adapter.SecretRefOf(tls.GetClientKey()))...)
}

// opening holds what is needed to open a target on a node: the node, the namespace and the target's definition.
type opening struct {
	adapter.Node
	namespace  string
	definition *definition
}

// secret returns a named reader for one of the definition's secret references. For nil it returns the zero Secret.
func (o *opening) secret(ref *sealanev1.SecretReference) endpoint.Secret {
	for _, f := range o.definition.fields() {
		if s := o.definition.secret(f); f.ref == ref {
			source := cmp.Or(conceal.Variable(s.Ref.Env), conceal.Text(s.Ref.File), "encrypted")
			return endpoint.Secret{
				Name: s.Field + " (" + source + ")",
				Read: func() (string, error) { return o.Secret(o.namespace, s.Ref) },
			}
		}
	}
	return endpoint.Secret{}
}

func (o *opening) tls() *endpoint.TLS {
	if !o.definition.usesTLS() {
		return nil
	}
	t := o.definition.GetTls()
	return &endpoint.TLS{
		CA:         o.secret(t.GetCa()),
		ClientCert: o.secret(t.GetClientCert()),
		ClientKey:  o.secret(t.GetClientKey()),
	}
}
