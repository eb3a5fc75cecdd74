// Package httpkind implements webhooks as a kind of destination. It connects the public API to the HTTP adapter.
package httpkind

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/mapping/adapter"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	webhook "github.com/sealane/sealane/internal/delivery/http"
)

// Kind implements adapter.Kind.
type Kind struct{}

// definition is the stored specification of a webhook.
type definition struct {
	catalog.HTTPTarget
	Probe *catalog.Probe `json:"probe,omitempty"`
	settings
}

// Name returns "http".
func (Kind) Name() string { return webhook.Kind }

// Decode reads a stored specification.
func (Kind) Decode(spec []byte) (adapter.Definition, error) { return decode(spec) }

func decode(spec []byte) (*definition, error) {
	d := &definition{}
	if err := json.Unmarshal(spec, d); err != nil {
		return nil, fmt.Errorf("%w: %w", delivery.ErrSpec, err)
	}
	return d, nil
}

// Describe returns the URL in a target's key without its user, query and fragment, which may hold a credential.
func (k Kind) Describe(key string) string {
	address, _, _ := strings.Cut(key, " ")
	u, err := url.Parse(address)
	if err != nil {
		return k.Name()
	}
	u.User = nil
	u.RawQuery = ""
	u.Fragment = ""
	return u.String()
}

// Host returns only the host and port of the URL in a target's key.
func (k Kind) Host(key string) string {
	u, err := url.Parse(k.Describe(key))
	if err != nil {
		return k.Name()
	}
	return u.Host
}

func (d *definition) Key() string { return d.URL + " " + d.TLSPin }

func (d *definition) Secrets() (list []adapter.Secret) {
	for _, ref := range d.SigningSecrets {
		list = append(list, adapter.Secret{Field: "http.signing.standard_webhooks", Ref: ref})
	}
	for _, h := range d.SecretHeaders {
		list = append(list, adapter.Secret{Field: "http.secret_headers." + h.Name, Ref: h.Value})
	}
	if d.CA.One() {
		list = append(list, adapter.Secret{Field: "http.tls.ca", Ref: d.CA})
	}
	return append(list, d.credentials()...)
}

func (d *definition) ReceiverKey(r *delivery.Request) *sealanev1.ReceiverKey {
	spec := d.spec("")
	return &sealanev1.ReceiverKey{Name: "webhook-id", Value: spec.WebhookID(r)}
}

func (d *definition) RequestHeaders(r *delivery.Request) []string {
	spec := d.spec("")
	return linesOf(spec.RequestHeaders(r))
}

func (d *definition) Forwards(header string) bool {
	if len(d.ForwardHeaders) == 0 {
		return false
	}
	spec := d.spec("")
	return spec.Forwards(header)
}
