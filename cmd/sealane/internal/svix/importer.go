package svix

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/client"
)

// importer copies one account. It keeps no state of its own: it asks the cluster what exists, so an import that was
// interrupted at any point is finished by the next.
type importer struct {
	options
	from    *account
	to      *client.Client
	timeout time.Duration // of one call to the cluster
	report  *report

	typeNames []string
}

// call makes one call to the cluster, within the timeout.
func call[Request, Response, Option any](
	ctx context.Context, im *importer, method func(context.Context, Request, ...Option) (Response, error), req Request,
) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, im.timeout)
	defer cancel()
	return method(ctx, req)
}

func hasCode(err error, wanted ...codes.Code) bool {
	e, ok := client.AsError(err)
	return ok && slices.Contains(wanted, e.Code)
}

// concernsOneObject reports whether the cluster has refused an object, and would take others.
func concernsOneObject(err error) bool {
	e, ok := client.AsError(err)
	if !ok || e.Reason == "UPGRADE_REQUIRED" {
		return false
	}
	return e.Reason == "QUOTA_EXCEEDED" ||
		hasCode(err, codes.InvalidArgument, codes.FailedPrecondition, codes.AlreadyExists, codes.Aborted)
}

func (im *importer) run(ctx context.Context) error {
	if err := im.moveEventTypes(ctx); err != nil {
		return err
	}
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(im.parallel)
	for app, err := range im.from.applications(ctx, im.apps) {
		if err != nil {
			return cmp.Or(workers.Wait(), err)
		}
		workers.Go(func() error { return im.moveApplication(ctx, app) })
	}
	return workers.Wait()
}

// moveEventTypes adds the event types that the platform's catalog lacks. It also gives the platform the defaults that
// it does not have yet, so that later customers and endpoints are like the imported ones.
func (im *importer) moveEventTypes(ctx context.Context) error {
	found, err := call(ctx, im, im.to.Platform().GetPlatform, &sealanev1.GetPlatformRequest{})
	if err != nil && !hasCode(err, codes.NotFound) {
		return err
	}
	before := cmp.Or(found.GetPlatform(), &sealanev1.Platform{})
	next := proto.CloneOf(before)
	for t, err := range im.from.eventTypes(ctx) {
		if err != nil {
			return err
		}
		im.addEventType(next, t)
	}
	if len(next.GetNamespaceDefaults().GetStreams()) == 0 {
		proto.Merge(next, &sealanev1.Platform{NamespaceDefaults: &sealanev1.NamespaceDefaults{Streams: []string{im.stream}}})
	}
	if next.GetEndpointDefaults().GetHttp().GetSigning() == nil {
		target := &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Signing: signingOf("")}}
		proto.Merge(next, &sealanev1.Platform{EndpointDefaults: &sealanev1.Destination{Adapter: target}})
	}
	if im.dryRun || proto.Equal(next, before) {
		return nil
	}
	_, err = call(ctx, im, im.to.Platform().ApplyPlatform,
		&sealanev1.ApplyPlatformRequest{Platform: next, IfVersion: &before.Version})
	return err
}

func (im *importer) addEventType(p *sealanev1.Platform, t *eventType) {
	if !t.Archived {
		im.typeNames = append(im.typeNames, t.Name)
	}
	object := "event type " + t.Name
	switch {
	case slices.ContainsFunc(p.EventTypes, func(have *sealanev1.CatalogEventType) bool { return have.Name == t.Name }):
		im.report.add(eventTypes, present, object, nil)
	case len(p.EventTypes) >= maxEventTypes:
		im.report.fail(eventTypes, object, fmt.Errorf("the catalog holds %d types; it can still be published", maxEventTypes))
	default:
		var lost losses
		p.EventTypes = append(p.EventTypes, catalogTypeOf(t, &lost))
		im.report.add(eventTypes, moved, object, lost)
	}
}

func (im *importer) moveApplication(ctx context.Context, app *application) error {
	var lost losses
	create := namespaceOf(app, im.stream, &lost)
	object := "application " + cmp.Or(app.UID, app.ID)
	result, err := im.ensureNamespace(ctx, app, create)
	if errors.Is(err, errNameTaken) || concernsOneObject(err) {
		im.report.fail(applications, object, err)
		return nil
	}
	if err != nil {
		return err
	}
	im.report.add(applications, result, object, lost)
	into := &customer{importer: im, app: app, client: im.to.In(create.GetName()), isNew: result == moved}
	for e, err := range im.from.endpoints(ctx, app) {
		if isGone(err) {
			return nil
		}
		if err == nil {
			err = into.moveEndpoint(ctx, e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var errNameTaken = errors.New("its name is taken")

// ensureNamespace creates an application's namespace unless it exists. Creating an existing one again adds a stream
// that an interruption has left out.
func (im *importer) ensureNamespace(
	ctx context.Context, app *application, create *sealanev1.CreateNamespaceRequest,
) (outcome, error) {
	found, err := call(ctx, im, im.to.Access().GetNamespace, &sealanev1.GetNamespaceRequest{Name: create.GetName()})
	result := present
	switch owner := found.GetNamespace().GetLabels()[idLabel]; {
	case hasCode(err, codes.NotFound):
		result = moved
	case err != nil:
		return 0, err
	case owner == "" && !im.intoExisting:
		return 0, fmt.Errorf("%w by a namespace that no import has made; if that is this customer's, give --into-existing",
			errNameTaken)
	case owner != "" && owner != app.ID:
		return 0, fmt.Errorf("%w by the namespace of the application %.80q", errNameTaken, owner)
	}
	if im.dryRun {
		return result, nil
	}
	_, err = call(ctx, im, im.to.Access().CreateNamespace, create)
	return result, err
}

// customer copies the endpoints of one application.
type customer struct {
	*importer
	app    *application
	client *client.Client
	isNew  bool // the namespace did not exist before this import
}

// moveEndpoint copies an endpoint and reports the result. It returns only an error that ends the import.
func (c *customer) moveEndpoint(ctx context.Context, e *endpoint) error {
	var lost losses
	object := "endpoint " + cmp.Or(c.app.UID, c.app.ID) + "/" + cmp.Or(e.UID, e.ID)
	result, err := c.ensureEndpoint(ctx, e, &lost)
	_, unfit := errors.AsType[unfitError](err)
	switch {
	case isGone(err):
	case unfit || concernsOneObject(err):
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
	have, err := c.existing(ctx, name)
	if err != nil {
		return 0, err
	}
	if have != nil && have.GetLabels()[idLabel] != e.ID {
		return 0, unfitError{errors.New("its name is taken by a destination that was not imported from it")}
	}
	parts, err := c.from.partsOf(ctx, c.app, e)
	if err != nil {
		return 0, err
	}
	d, err := destinationOf(e, parts, c.stream, c.typeNames, lost)
	if err != nil {
		return 0, unfitError{err}
	}
	if have != nil && !c.overwrite {
		if have.GetLabels()[updatedLabel] != e.updated() {
			lost.add("it was changed in Svix after its import; --overwrite copies it again")
		}
		if have.GetVersion() == 1 && !c.dryRun { // an interruption may have come before its second step
			err = c.markHeaders(ctx, have)
		}
		return present, err
	}
	if c.dryRun {
		return moved, nil
	}
	if err := c.apply(ctx, name, d, have.GetVersion(), lost); err != nil || len(d.GetHttp().GetSecretHeaders()) == 0 {
		return moved, err
	}
	if have, err = c.read(ctx, name); err != nil {
		return 0, err
	}
	return moved, c.markHeaders(ctx, have)
}

// existing returns the destination of a name, or nil.
func (c *customer) existing(ctx context.Context, name string) (*sealanev1.Destination, error) {
	if c.isNew {
		return nil, nil
	}
	have, err := c.read(ctx, name)
	if hasCode(err, codes.NotFound) {
		return nil, nil
	}
	return have, err
}

func (c *customer) read(ctx context.Context, name string) (*sealanev1.Destination, error) {
	found, err := call(ctx, c.importer, c.client.Destinations().GetDestination, &sealanev1.GetDestinationRequest{Name: name})
	return found.GetDestination(), err
}

// apply stores an endpoint in place of a version. It leaves out the headers that the cluster refuses, such as those
// that Sealane sets itself.
func (c *customer) apply(ctx context.Context, name string, d *sealanev1.Destination, version uint32, lost *losses) error {
	req := &sealanev1.ApplyDestinationRequest{Name: name, Destination: d, IfVersion: &version}
	for {
		_, err := call(ctx, c.importer, c.client.Destinations().ApplyDestination, req)
		e, refused := client.AsError(err)
		if !refused || !dropRefusedHeaders(d.GetHttp(), e.Violations, lost) {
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
func (c *customer) markHeaders(ctx context.Context, d *sealanev1.Destination) error {
	var marks []string
	headers := d.GetHttp().GetSecretHeaders()
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		marks = append(marks, catalog.SecretMark(headers[name].GetEncrypted()))
	}
	if len(marks) == 0 {
		return nil
	}
	labels := maps.Clone(d.GetLabels())
	labels[catalog.CustomerHeadersLabel] = strings.Join(marks, " ")
	_, err := call(ctx, c.importer, c.client.Destinations().UpdateDestination, &sealanev1.UpdateDestinationRequest{
		Name:        d.GetName(),
		Destination: &sealanev1.Destination{Labels: labels},
		UpdateMask:  []string{"labels"},
		IfVersion:   &d.Version,
	})
	return err
}
