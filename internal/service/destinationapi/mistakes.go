package destinationapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/sealing"
	"github.com/sealane/sealane/internal/stream"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// The warnings in this file are about definitions that are valid, and are probably not what their author wanted. A
// warning whose data cannot be read is left out.

// maxTwinSearch bounds the subscriptions of a stream that twinWarning examines. Each adds two lookups to an apply.
const maxTwinSearch = 200

// twinWarning warns if another endpoint sends some of the same events to the same URL, as after a rename in a file.
func (s *Service) twinWarning(ctx context.Context, namespace string, spec *catalog.Destination) []string {
	if spec.Subscribe == nil || spec.SwitchedOff {
		return nil
	}
	control := s.groups.ControlState()
	of, err := catalog.Streams.Lookup(control, namespace, spec.Subscribe.Stream)
	if err != nil || of.Subscriptions > maxTwinSearch {
		return nil
	}
	url := storedURL(spec)
	if url == "" {
		return nil
	}
	keys, _ := catalog.SubscriptionsOf(control, namespace, of.Key)
	cached := s.definitions.NewLookup() // applying a file examines the same endpoints for each of its definitions
	for _, key := range keys {
		subscription, err := cached.Definition(ctx, catalog.Subscriptions, namespace, stream.Name(key))
		if err != nil || !subscription.Subscription.Owned || stream.Name(key) == spec.Name {
			continue
		}
		other, _ := cached.Destination(ctx, namespace, stream.Name(key))
		to := other.Spec.Subscribe
		if to != nil && !other.Spec.SwitchedOff && overlap(to, spec.Subscribe) && hasURL(&other.Spec, url) {
			return []string{fmt.Sprintf("endpoint %q has the same URL and selects some of the same events, which then "+
				"arrive twice; if this one replaces it, delete it", other.Spec.Name)}
		}
	}
	return nil
}

// hasURL searches the stored target, which is JSON or a proto, before it pays for decoding it.
func hasURL(spec *catalog.Destination, url string) bool {
	target, _ := spec.AdapterTarget()
	quoted, _ := json.Marshal(url)
	return (bytes.Contains(target.Spec, quoted) || bytes.Contains(target.Spec, []byte(url))) && storedURL(spec) == url
}

func storedURL(spec *catalog.Destination) string {
	d, _ := convert.DestinationOf(&catalog.Version{Spec: *spec})
	_, address := urlOf(d)
	return address
}

// overlap reports whether some event passes the filters of both endpoints.
func overlap(a, b *catalog.Subscribe) bool {
	for _, x := range a.Attributes {
		for _, y := range b.Attributes {
			shared := slices.ContainsFunc(x.Values, func(v string) bool { return slices.Contains(y.Values, v) })
			if x.Name == y.Name && !shared {
				return false
			}
		}
	}
	for _, x := range a.EventTypes {
		for _, y := range b.EventTypes {
			if stream.TypeMatches(x, y) || stream.TypeMatches(y, x) {
				return true
			}
		}
	}
	return len(a.EventTypes) == 0 || len(b.EventTypes) == 0
}

// strayWarning warns about a new unsigned webhook without subscribe in a customer's namespace that has streams.
func (s *Service) strayWarning(namespace string, d *sealanev1.Destination) []string {
	if namespace == catalog.DefaultNamespace || d.GetHttp() == nil || d.GetHttp().GetSigning() != nil ||
		d.GetSubscribe() != nil || d.GetProfile() != "" {
		return nil
	}
	if n, _ := catalog.Count(s.groups.ControlState(), namespace, catalog.ResourceStreams); n == 0 {
		return nil
	}
	return []string{"subscribe is not given, so this webhook gets no events from a stream, and its requests are not " +
		"signed; add subscribe, or `profile: none` if that is intended"}
}

// newSecretWarning warns that a destination which is created again has a new signing secret. It may have been deleted
// here, or its definition was read from a stored destination, perhaps in another cluster.
func newSecretWarning(name string, base *editBase, next *sealing.Sealed) []string {
	field := sealing.SigningField(next.Destination)
	wasRead := next.Destination.GetSavedSecrets().GetDestination() == name
	if next.Generated == "" || base.last.Version == 0 && !wasRead {
		return nil
	}
	const made = "a new signing secret was made, so a receiver that has the earlier one refuses the requests; "
	if base.last.Version == 0 {
		return []string{made + "saved_secrets works only with this namespace's namespace_creation_id, " +
			"and with the same cluster key; if the file is a former customer's, check its URL too"}
	}
	return []string{fmt.Sprintf(made+"to keep that one, copy %s from `sealane destination get %s --output json "+
		"--version %d` into the definition", field, name, base.last.Version-1)}
}
