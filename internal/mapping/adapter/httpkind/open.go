package httpkind

import (
	"cmp"
	"net/http"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/mapping/adapter"
	"github.com/sealane/sealane/policy"

	webhook "github.com/sealane/sealane/internal/delivery/http"
)

// NewAdapter returns the value of adapter.Node.HTTP.
func NewAdapter(n adapter.Node) *webhook.Adapter {
	proxy, _ := n.Proxy() // each opener reports the error
	return webhook.New(webhook.Options{
		AllowPrivate:  n.Config.AllowPrivateDestinations,
		AllowLoopback: n.Config.AllowLoopbackDestinations,
		MaxConns:      n.MaxConns,
		Proxy:         proxy,
		Log:           n.Log,
		Catalog:       n.Catalog,
		Network:       n.Config.Seams.Webhooks,
		Secret:        resolver(n.Secret),
	})
}

func resolver(secret adapter.SecretResolver) func(webhook.SecretRef) (string, error) {
	return func(r webhook.SecretRef) (string, error) {
		return secret(r.Namespace, catalog.SecretRef{Env: r.Env, File: r.File, Encrypted: r.Encrypted})
	}
}

// Sign returns the method and the signed headers of a request to a stored webhook, without sending it.
func Sign(
	stored []byte, namespace string, r *delivery.Request, secret adapter.SecretResolver,
) (method string, headers []string, err error) {
	d, err := decode(stored)
	if err != nil {
		return "", nil, err
	}
	spec := d.spec(namespace)
	signed, err := spec.SignedHeaders(r, resolver(secret), time.Now())
	return cmp.Or(spec.Method, http.MethodPost), linesOf(signed), err
}

func linesOf(headers []webhook.Header) (lines []string) {
	for _, h := range headers {
		lines = append(lines, h.Name+": "+h.Value)
	}
	return lines
}

// Opener returns the function that opens webhooks.
func (Kind) Opener(n adapter.Node) delivery.Opener {
	if _, err := n.Proxy(); err != nil {
		return func(delivery.Source) (delivery.Target, error) { return nil, err }
	}
	return func(s delivery.Source) (delivery.Target, error) {
		d, err := decode(s.Spec)
		if err != nil {
			return nil, err
		}
		if len(s.Credentials) > 0 {
			newer, err := decode(s.Credentials)
			if err != nil {
				return nil, err
			}
			d.takeCredentials(newer)
		}
		spec := d.spec(s.Namespace)
		spec.ShareConns = s.RetriesUnknown
		spec.Egress = n.Egress.For(s.Namespace)
		return n.HTTP.Open(spec)
	}
}

// takeCredentials replaces all credentials with those of a newer version that has the same URL. The trusted CAs are
// replaced too, so that a new credential is not sent to a server that is no longer trusted. So is the probe, which
// is often added or corrected when messages are already uncertain.
func (d *definition) takeCredentials(newer *definition) {
	if newer.URL != d.URL {
		return
	}
	d.SigningSecrets = newer.SigningSecrets
	d.PreviousUntil = newer.PreviousUntil
	d.SecretHeaders = newer.SecretHeaders
	d.HeadersAsTyped = newer.HeadersAsTyped // a receiver may find a credential only under one spelling
	d.BasicAuth = newer.BasicAuth
	d.OAuth2 = newer.OAuth2
	d.signatures = newer.signatures
	d.CA = newer.CA
	d.ClientCert = newer.ClientCert
	d.ClientKey = newer.ClientKey
	d.Probe = newer.Probe
}

// spec converts the definition to the HTTP adapter's Spec. It sets no limit on connections: the shard's Host enforces
// the lane's current limit, which can change while messages stay pinned to this version.
func (d *definition) spec(namespace string) webhook.Spec {
	spec := webhook.Spec{URL: d.URL, Strict: d.StatusVerdicts == catalog.VerdictsStrict, TLSPin: d.TLSPin}
	spec.HeadersAsTyped = d.HeadersAsTyped
	for _, kv := range d.Headers {
		spec.Headers = append(spec.Headers, webhook.Header{Name: kv.Name, Value: kv.Value})
	}
	for _, ref := range d.SigningSecrets {
		spec.Secrets = append(spec.Secrets, secretRef(namespace, ref))
	}
	for _, s := range d.SecretHeaders {
		spec.SecretHeaders = append(spec.SecretHeaders, webhook.SecretHeader{
			Name:  s.Name,
			Value: secretRef(namespace, s.Value),
		})
	}
	if p := d.Probe; p != nil {
		spec.Probe = &webhook.Probe{
			URL:    p.URL,
			Found:  statuses(p.Found),
			Absent: statuses(p.Absent),
			Rules:  policy.Probe{AbsentIsAuthoritative: p.AbsentIsAuthoritative, InFlightBound: p.InFlightBound},
		}
	}
	d.settings.fill(&spec, namespace)
	return spec
}

func secretRef(namespace string, r catalog.SecretRef) webhook.SecretRef {
	return webhook.SecretRef{Env: r.Env, File: r.File, Encrypted: r.Encrypted, Namespace: namespace}
}

func statuses(list []uint32) []int {
	out := make([]int, len(list))
	for i, s := range list {
		out[i] = int(s)
	}
	return out
}
