package svix

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// importer copies one account. It keeps no state of its own: it asks the cluster what exists, so an import that was
// interrupted at any point is finished by the next.
type importer struct {
	options
	from   *account
	to     *client.Client
	a      *cli.App
	report *report

	typeNames []string
	httpsOnly *bool // of the platform
	// The namespaces that imports have made, and those that this one is making. A uid can change in Svix, so an
	// application is known by its ID.
	namespaceOfApp, appOfNamespace map[string]string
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
	if err := im.findImported(ctx); err != nil {
		return err
	}
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(im.parallel)
	for app, err := range im.from.applications(ctx, im.apps) {
		if isGone(err) && app != nil {
			im.report.fail(applications, "application "+app.ID, err)
			continue
		}
		if err != nil {
			return cmp.Or(workers.Wait(), err)
		}
		var lost losses
		create := namespaceOf(app, im.stream, &lost)
		if err := im.claimName(app, create, &lost); err != nil {
			im.report.fail(applications, app.title(), err)
			continue
		}
		workers.Go(func() error { return im.moveApplication(ctx, app, create, lost) })
	}
	return workers.Wait()
}

func (app *application) title() string { return "application " + cmp.Or(app.UID, app.ID) }

// findImported reads which namespaces earlier imports have made.
func (im *importer) findImported(ctx context.Context) error {
	im.namespaceOfApp = map[string]string{}
	im.appOfNamespace = map[string]string{}
	req := &sealanev1.ListNamespacesRequest{Label: []string{idLabel}, PageSize: 1000}
	for page, err := range im.a.Pages(ctx, im.to.Access().ListNamespaces, req) {
		if err != nil {
			return err
		}
		for _, n := range page.GetNamespaces() {
			im.namespaceOfApp[n.GetLabels()[idLabel]] = n.GetName()
			im.appOfNamespace[n.GetName()] = n.GetLabels()[idLabel]
		}
	}
	return nil
}

// claimName settles the name of an application's namespace. It runs for one application at a time, so that no two get
// the same.
func (im *importer) claimName(app *application, create *sealanev1.CreateNamespaceRequest, lost *losses) error {
	if name := im.namespaceOfApp[app.ID]; name != "" && name != create.Name {
		lost.add("its uid has changed, and its namespace keeps the name %q", name)
		create.Name = name
	}
	if owner := im.appOfNamespace[create.Name]; owner != "" && owner != app.ID {
		return fmt.Errorf("%w by the namespace of the application %.80q", errNameTaken, owner)
	}
	im.appOfNamespace[create.Name] = app.ID
	return nil
}

// moveEventTypes adds the event types that the platform's catalog lacks. It also gives the platform the defaults that
// it does not have yet, so that later customers and endpoints are like the imported ones.
func (im *importer) moveEventTypes(ctx context.Context) error {
	found, err := im.a.Invoke(ctx, im.to.Platform().GetPlatform, &sealanev1.GetPlatformRequest{})
	if err != nil && !hasCode(err, codes.NotFound) {
		return err
	}
	before := cmp.Or(found.GetPlatform(), &sealanev1.Platform{})
	im.httpsOnly = before.HttpsOnly
	next := proto.CloneOf(before)
	for t, err := range im.from.eventTypes(ctx) {
		if err != nil {
			return err
		}
		im.addEventType(next, t)
	}
	if len(next.GetNamespaceDefaults().GetStreams()) == 0 {
		defaults := &sealanev1.NamespaceDefaults{Streams: []string{im.stream}}
		proto.Merge(next, &sealanev1.Platform{NamespaceDefaults: defaults})
	}
	if next.GetEndpointDefaults().GetHttp().GetSigning() == nil {
		target := &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Signing: signingOf("")}}
		proto.Merge(next, &sealanev1.Platform{EndpointDefaults: &sealanev1.Destination{Adapter: target}})
	}
	if im.dryRun || proto.Equal(next, before) {
		return nil
	}
	_, err = im.a.Invoke(ctx, im.to.Platform().ApplyPlatform,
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
	case !validTypeName.MatchString(t.Name):
		im.report.fail(eventTypes, object,
			errors.New("a name has up to 255 bytes of printable ASCII, without spaces or '*'"))
	case len(p.EventTypes) >= maxEventTypes:
		im.report.fail(eventTypes, object,
			fmt.Errorf("the catalog holds %d types; it can still be published", maxEventTypes))
	default:
		var lost losses
		added := catalogTypeOf(t, &lost)
		if added.Schema != "" && proto.Size(p)+proto.Size(added) > maxCatalogSize {
			lost.add("its schema is left out, because the catalog is full")
			added.Schema = ""
			added.Example = ""
		}
		p.EventTypes = append(p.EventTypes, added)
		im.report.add(eventTypes, moved, object, lost)
	}
}

func (im *importer) moveApplication(
	ctx context.Context, app *application, create *sealanev1.CreateNamespaceRequest, lost losses,
) error {
	object := app.title()
	result, err := im.ensureNamespace(ctx, app, create)
	if errors.Is(err, errNameTaken) || concernsOneObject(err) {
		im.report.fail(applications, object, err)
		return nil
	}
	if err != nil {
		return err
	}
	im.report.add(applications, result, object, lost)
	into := &customer{importer: im, app: app, client: im.to.In(create.GetName())}
	if result == present {
		if err := into.readDestinations(ctx); err != nil {
			return err
		}
	}
	listed := map[string]bool{}
	for e, err := range im.from.endpoints(ctx, app) {
		if isGone(err) {
			im.report.fail(endpoints, "the endpoints of "+object, err)
			return nil
		}
		if err == nil {
			listed[e.ID] = true
			err = into.moveEndpoint(ctx, e)
		}
		if err != nil {
			return err
		}
	}
	into.reportDeleted(listed)
	return into.reportOtherDestinations(ctx)
}

var errNameTaken = errors.New("its name is taken")

// ensureNamespace creates an application's namespace unless it exists. Creating an existing one again adds a stream
// that an interruption has left out.
func (im *importer) ensureNamespace(
	ctx context.Context, app *application, create *sealanev1.CreateNamespaceRequest,
) (outcome, error) {
	found, err := im.a.Invoke(ctx, im.to.Access().GetNamespace, &sealanev1.GetNamespaceRequest{Name: create.GetName()})
	result := present
	switch owner := found.GetNamespace().GetLabels()[idLabel]; {
	case hasCode(err, codes.NotFound):
		result = moved
	case err != nil:
		return 0, err
	case owner == "" && !im.intoExisting:
		return 0, fmt.Errorf("%w by a namespace that no import has made; "+
			"if that is this customer's, give --into-existing", errNameTaken)
	case owner != "" && owner != app.ID:
		return 0, fmt.Errorf("%w by the namespace of the application %.80q", errNameTaken, owner)
	}
	if im.dryRun {
		return result, nil
	}
	// A cancelled write may still take effect, so an aborted import waits for the answer, and counts the application.
	_, err = im.a.Invoke(context.WithoutCancel(ctx), im.to.Access().CreateNamespace, create)
	return result, err
}
