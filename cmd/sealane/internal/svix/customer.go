package svix

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/secrecy/credential"
)

// customer copies the endpoints of one application.
type customer struct {
	*importer
	app    *application
	client *client.Client
	before []*sealanev1.Destination // those that the namespace had before this import
}

func (c *customer) readDestinations(ctx context.Context) error {
	req := &sealanev1.ListDestinationsRequest{PageSize: 1000}
	for page, err := range c.a.Pages(ctx, c.client.Destinations().ListDestinations, req) {
		if err != nil {
			return err
		}
		c.before = append(c.before, page.GetDestinations()...)
	}
	return nil
}

// moveEndpoint copies an endpoint and reports the result. It returns only an error that ends the import.
func (c *customer) moveEndpoint(ctx context.Context, e *endpoint) error {
	var lost losses
	object := c.endpointTitle(cmp.Or(e.UID, e.ID))
	result, err := c.ensureEndpoint(ctx, e, &lost)
	_, unfit := errors.AsType[unfitError](err)
	switch {
	case unfit || isGone(err) || concernsOneObject(err):
		c.report.fail(endpoints, object, err)
	case err != nil:
		return err
	default:
		c.report.add(endpoints, result, object, lost)
	}
	return nil
}

// unfitError says why an endpoint cannot be one of Sealane.
type unfitError struct{ error }

func (c *customer) ensureEndpoint(ctx context.Context, e *endpoint, lost *losses) (outcome, error) {
	name := nameOf(e.ID, e.UID, lost)
	have := c.importedFrom(e)
	hasName := func(d *sealanev1.Destination) bool { return d.GetName() == name }
	switch {
	case have != nil && !hasName(have):
		lost.add("its uid has changed, and it keeps the name %q", have.GetName())
		name = have.GetName()
	case have == nil && slices.ContainsFunc(c.before, hasName):
		return 0, unfitError{errors.New("its name is taken by a destination that was not imported from it")}
	}
	parts, err := c.from.partsOf(ctx, c.app, e)
	if err != nil {
		return 0, err
	}
	d, err := c.convert(e, parts, have, lost)
	if err != nil {
		return 0, unfitError{err}
	}
	// A transformation may remove fields that the receiver must not see. Only a new endpoint is paused, because
	// somebody has decided about an existing one.
	paused := parts.transformed != "" && have == nil
	if paused {
		lost.add("%s, so it is paused; `sealane lane resume` sends it the payloads as they are published",
			parts.transformed)
	} else if parts.transformed != "" {
		lost.add("%s, so it gets the payloads as they are published, unless it is still paused", parts.transformed)
	}
	if have != nil && !c.overwrite {
		if have.GetLabels()[updatedLabel] != e.updated() {
			lost.add("it was changed in Svix after its import; --overwrite copies it again")
		}
		if have.GetVersion() == 1 && !c.dryRun { // an interruption may have come before its second step
			err = c.markHeaders(ctx, have, nil)
		}
		return present, err
	}
	if have != nil && have.GetSwitchedOff() != e.switchedOff() {
		lost.add("its switched_off changes to %t, as in Svix", e.switchedOff())
	}
	if c.dryRun {
		return moved, c.predictHTTPS(d.GetHttp().GetUrl(), have, lost)
	}
	ofPlatform := platformHeaders(have, parts.supplied)
	marks := have.GetLabels()[catalog.CustomerHeadersLabel]
	if marks != "" && len(d.GetHttp().GetSecretHeaders()) > len(ofPlatform) {
		// Keep the label that marks the customer's headers. It stays valid, because an unchanged header keeps its
		// ciphertext. Dropping the label and setting it again would add two versions to an unchanged endpoint.
		d.Labels[catalog.CustomerHeadersLabel] = marks
	}
	// A cancelled write may still take effect, so an aborted import finishes this endpoint, and counts it.
	ctx = context.WithoutCancel(ctx)
	req := &sealanev1.ApplyDestinationRequest{
		Name: name, Destination: d, IfVersion: new(have.GetVersion()), Paused: paused,
	}
	if err := c.apply(ctx, req, lost); err != nil || len(d.GetHttp().GetSecretHeaders()) == 0 {
		return moved, err
	}
	stored, err := c.read(ctx, name)
	if err != nil {
		return 0, err
	}
	return moved, c.markHeaders(ctx, stored, ofPlatform)
}

// predictHTTPS tells in a dry run what https_only will do to a URL. Only the nodes know which hosts are exempt.
func (c *customer) predictHTTPS(address string, have *sealanev1.Destination, lost *losses) error {
	switch {
	case !strings.HasPrefix(strings.ToLower(address), "http://") || address == have.GetHttp().GetUrl():
	case c.httpsOnly == nil:
		lost.add("its URL is not https, so it moves only with https_only: false or a permitted private host")
	case *c.httpsOnly:
		return unfitError{errors.New("its URL must begin with https://, since the platform has https_only")}
	}
	return nil
}

// convert returns the destination for an endpoint, or why there can be none. have is the result of an earlier import,
// or nil.
func (c *customer) convert(
	e *endpoint, parts *endpointParts, have *sealanev1.Destination, lost *losses,
) (*sealanev1.Destination, error) {
	kept := have
	if c.overwrite {
		kept = nil
	}
	if err := checkSettings(parts.settings, kept); err != nil {
		return nil, err
	}
	parts.supplied = suppliedHeaders(have, parts.Headers.Sensitive)
	// The customer can change the URL in Svix, and a secret that was set for one server must not follow it to another.
	if c.overwrite && !credential.SameOrigin(have.GetHttp().GetUrl(), e.URL) {
		for _, name := range slices.Sorted(maps.Keys(parts.supplied)) {
			lost.add("its header %.80q is dropped, because it was set for another scheme, host or port", name)
		}
		parts.supplied = nil
	}
	return destinationOf(e, parts, c.stream, c.typeNames, lost)
}

// suppliedHeaders returns the secret headers of an imported endpoint whose values Svix hides. Somebody has set them
// after the import, and an overwrite could not bring them back.
func suppliedHeaders(have *sealanev1.Destination, hidden []string) map[string]*sealanev1.SecretReference {
	supplied := maps.Clone(have.GetHttp().GetSecretHeaders())
	maps.DeleteFunc(supplied, func(name string, _ *sealanev1.SecretReference) bool { return !hasHeader(hidden, name) })
	return supplied
}

// platformHeaders returns the names of the supplied headers that the customer has not set.
func platformHeaders(have *sealanev1.Destination, supplied map[string]*sealanev1.SecretReference) (names []string) {
	for name, value := range supplied {
		if !credential.IsCustomers(have, value) {
			names = append(names, name)
		}
	}
	return names
}

// reportDeleted lists the imported endpoints that Svix no longer has. listed holds the IDs of those that it has.
func (c *customer) reportDeleted(listed map[string]bool) {
	for _, d := range c.before {
		if id := d.GetLabels()[idLabel]; id != "" && !listed[id] {
			c.report.add(endpoints, present, c.endpointTitle(d.GetName()),
				losses{"it was deleted in Svix after its import, and stays until you delete it"})
		}
	}
}

func (c *customer) endpointTitle(name string) string {
	return "endpoint " + cmp.Or(c.app.UID, c.app.ID) + "/" + name
}

// importedFrom returns the destination that an earlier import has made of an endpoint, or nil.
func (c *customer) importedFrom(e *endpoint) *sealanev1.Destination {
	for _, d := range c.before {
		if d.GetLabels()[idLabel] == e.ID {
			return d
		}
	}
	return nil
}

func (c *customer) read(ctx context.Context, name string) (*sealanev1.Destination, error) {
	req := &sealanev1.GetDestinationRequest{Name: name}
	found, err := c.a.Invoke(ctx, c.client.Destinations().GetDestination, req)
	return found.GetDestination(), err
}

// apply stores an endpoint. It leaves out the headers that the cluster refuses, such as those that Sealane sets itself.
func (c *customer) apply(ctx context.Context, req *sealanev1.ApplyDestinationRequest, lost *losses) error {
	for {
		applied, err := c.a.Invoke(ctx, c.client.Destinations().ApplyDestination, req)
		*lost = append(*lost, applied.GetWarnings()...)
		e, refused := client.AsError(err)
		if !refused || !dropRefusedHeaders(req.Destination.GetHttp(), e.Violations, lost) {
			return err
		}
	}
}

func dropRefusedHeaders(target *sealanev1.HttpTarget, violations []client.Violation, lost *losses) (dropped bool) {
	names := slices.Concat(slices.Sorted(maps.Keys(target.Headers)), slices.Sorted(maps.Keys(target.SecretHeaders)))
	for _, name := range names {
		i := slices.IndexFunc(violations, func(v client.Violation) bool {
			field := strings.TrimSuffix(strings.Replace(v.Field, "secret_headers", "headers", 1), ".value")
			return strings.EqualFold(field, "http.headers."+name)
		})
		if i >= 0 {
			delete(target.Headers, name)
			delete(target.SecretHeaders, name)
			lost.add("its header %.80q is left out: it %s", name, violations[i].Description)
			dropped = true
		}
	}
	return dropped
}

// markHeaders records that an endpoint's secret headers are the customer's, who could otherwise neither change them nor
// move the endpoint to another host. The marks are of the encrypted values, so this is a step of its own.
func (c *customer) markHeaders(ctx context.Context, d *sealanev1.Destination, except []string) error {
	var marks []string
	headers := d.GetHttp().GetSecretHeaders()
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		if !hasHeader(except, name) {
			marks = append(marks, catalog.SecretMark(headers[name].GetEncrypted()))
		}
	}
	if len(marks) == 0 {
		return nil
	}
	labels := maps.Clone(d.GetLabels())
	labels[catalog.CustomerHeadersLabel] = strings.Join(marks, " ")
	_, err := c.a.Invoke(ctx, c.client.Destinations().UpdateDestination, &sealanev1.UpdateDestinationRequest{
		Name:        d.GetName(),
		Destination: &sealanev1.Destination{Labels: labels},
		UpdateMask:  []string{"labels"},
		IfVersion:   &d.Version,
	})
	return err
}
