package destinationapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/destinations"
	"github.com/sealane/sealane/internal/mapping/adapter/kinds"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/replica/upgrade"
	"github.com/sealane/sealane/internal/service/sendstatus"
	"github.com/sealane/sealane/internal/service/streams"
	"github.com/sealane/sealane/policy"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Service defines, reads and deletes destinations.
type Service struct {
	sealanev1.UnimplementedDestinationServiceServer
	// Inspector is optional. It must be set before the service handles its first call.
	Inspector Inspector

	cfg         *config.Config
	groups      *group.Set
	definitions *definitions.Cache
	reader      *read.Reader
	installer   *destinations.Installer
	upgrader    *upgrade.Upgrader
	endpoints   streams.Endpoints
	control     sealanev1.ControlServiceServer
}

// New returns the service. control carries out repins and forced deletions.
func New(
	cfg *config.Config, groups *group.Set, defs *definitions.Cache, reader *read.Reader,
	installer *destinations.Installer, upgrader *upgrade.Upgrader, endpoints streams.Endpoints,
	control sealanev1.ControlServiceServer,
) *Service {
	return &Service{
		cfg:         cfg,
		groups:      groups,
		definitions: defs,
		reader:      reader,
		installer:   installer,
		upgrader:    upgrader,
		endpoints:   endpoints,
		control:     control,
	}
}

// spec converts a request's definition to its stored form, fills in defaults and validates it. The error lists every
// problem by field.
func (s *Service) spec(name string, d *sealanev1.Destination) (catalog.Destination, error) {
	spec, err := convert.CompleteSpec(d)
	if err != nil {
		return spec, err
	}
	switch {
	case spec.Name == "":
		spec.Name = name
	case name != "" && name != spec.Name:
		return spec, apierr.Invalid("name", "is %q in the path and %q in the definition", request.Clipped(name),
			request.Clipped(spec.Name))
	}
	var c request.Checker
	for _, p := range spec.Validate(s.groups.Count()) {
		c.Fail(p.Field, "%s", p.Reason)
	}
	if share := spec.Lane.MaxBytesInFlight / uint64(max(spec.Lane.Spread, 1)); share < uint64(s.cfg.MaxPayloadBytes) {
		c.Fail("lane.max_bytes_in_flight", "gives each slot %d bytes, must be at least the payload limit of %d", share,
			s.cfg.MaxPayloadBytes)
	}
	return spec, c.Err()
}

// warnings lists the settings of a destination that are valid but probably unintended. It examines only encrypted
// secrets, which the caller supplied, and never reads the node's variables or files.
func (s *Service) warnings(namespace string, d *catalog.Destination) ([]string, error) {
	target, err := kinds.TargetOf(d)
	if err != nil {
		return nil, err
	}
	open := func(ref catalog.SecretRef) (string, bool) {
		if ref.Encrypted == "" {
			return "", false
		}
		value, err := s.decrypt(namespace, ref)
		return value, err == nil
	}
	list := target.Warnings(open)
	for _, one := range target.Secrets() {
		list = append(list, one.Warnings()...)
	}
	return append(list, d.Warnings()...), nil
}

func (s *Service) decrypt(namespace string, ref catalog.SecretRef) (string, error) {
	ring, err := s.installer.Keys()
	if err != nil {
		return "", err
	}
	return ring.Open(namespace, ref.Encrypted)
}

// secretOwnershipHint explains which secrets a namespace may refer to.
func secretOwnershipHint(namespace string) string {
	if own := catalog.SecretVariables(namespace); own != "" {
		return "must be encrypted, or in namespace " + namespace + " a variable that begins with " + own
	}
	return "must be encrypted: namespace " + namespace + " has no variables"
}

// secrets refuses references to another namespace's secrets, and encrypted secrets that this node cannot decrypt for
// the namespace, which would block the lanes. It does not read variables or files, so that a caller cannot learn which
// ones a node has.
func (s *Service) secrets(namespace string, d *catalog.Destination) error {
	var c request.Checker
	target, err := kinds.TargetOf(d)
	if err != nil {
		return err
	}
	for _, one := range target.Secrets() {
		field, ref := one.Field, one.Ref
		if !ref.BelongsTo(namespace) {
			c.Fail(field, "%s", secretOwnershipHint(namespace))
		}
		if ref.Encrypted == "" {
			continue
		}
		_, err := s.decrypt(namespace, ref)
		if errors.Is(err, secret.ErrSealed) {
			c.Fail(field,
				"cannot be opened: it is damaged, its key is not among the node's cluster keys, "+
					"or it was made for another namespace; "+
					"give the secret as value, or run `sealane secret encrypt` with the current key file")
		} else if err != nil {
			c.Fail(field,
				"cannot be opened: this node has no usable cluster-key; "+
					"start it with --cluster-key and the file that encrypted the secret")
		}
	}
	return c.Err()
}

// GetDestination reads one version, the newest unless a number is given.
func (s *Service) GetDestination(
	ctx context.Context, m *sealanev1.GetDestinationRequest,
) (*sealanev1.GetDestinationResponse, error) {
	var c request.Checker
	c.Object("name", m.GetName())
	if err := c.Err(); err != nil {
		return nil, err
	}
	v, err := s.read(ctx, auth.NamespaceOf(ctx), m.GetName(), uint64(m.GetVersion()))
	if err != nil {
		return nil, err
	}
	d, err := s.show(&v)
	if err != nil {
		return nil, err
	}
	return &sealanev1.GetDestinationResponse{Destination: d}, nil
}

// show converts a stored version for the API.
func (s *Service) show(v *catalog.Version) (*sealanev1.Destination, error) {
	d, _, err := s.describe(v)
	return d, err
}

// describe returns a stored version as the API shows it, and as its user has given it.
func (s *Service) describe(v *catalog.Version) (d, given *sealanev1.Destination, err error) {
	if d, err = valuesOf(v); err != nil {
		return nil, nil, err
	}
	if err := s.showState(v, d); err != nil {
		return nil, nil, err
	}
	given, err = layered(&v.Spec, d)
	return d, given, err
}

// layered adds to the resolved form d of a definition where its values came from, and returns the given form.
func layered(spec *catalog.Destination, d *sealanev1.Destination) (given *sealanev1.Destination, err error) {
	defaults, err := decode(spec.Defaults)
	if err != nil {
		return nil, err
	}
	if h := d.GetHttp(); h != nil && defaults.GetHttp().GetMethod() != "" {
		h.Method = cmp.Or(h.Method, "POST") // an empty one would be taken for the platform's
	}
	if given, err = givenOf(spec, d, defaults); err != nil {
		return nil, err
	}
	showLayers(d, resolve(given, defaults, d))
	return given, nil
}

// showState adds to d what the catalog stores outside version v. It removes subscribe from the newest version if the
// endpoint's subscription was deleted together with its stream.
func (s *Service) showState(v *catalog.Version, d *sealanev1.Destination) error {
	state := s.groups.ControlState()
	first, err := catalog.FirstAppliedAt(state, *v)
	if err != nil {
		return err
	}
	d.FirstAppliedAt = convert.Timestamp(first)
	owner, _, err := catalog.GetNamespace(state, v.Namespace)
	if err != nil {
		return err
	}
	d.NamespaceCreationId = owner.CreationID()
	if d.Subscribe == nil {
		return nil
	}
	_, owns, errOwned := catalog.OwnedSubscription(state, v.Namespace, v.Spec.Name)
	newest, err := catalog.NewestNumber(state, catalog.Name{Namespace: v.Namespace, Name: v.Spec.Name})
	if !owns && newest == v.Version {
		d.Subscribe = nil
	}
	return cmp.Or(errOwned, err)
}

func (s *Service) read(ctx context.Context, namespace, name string, version uint64) (catalog.Version, error) {
	s.groups.Control.CatchUp(ctx)
	if version == 0 {
		return s.definitions.Destination(ctx, namespace, name)
	}
	v, ok, err := catalog.GetVersion(s.groups.Control.State, namespace, name, version)
	if err != nil || ok {
		return v, err
	}
	newest, _, err := catalog.Newest(s.groups.Control.State, namespace, name)
	if err != nil {
		return v, err
	}
	if old := policy.LastOldVersion(newest.Version); version <= old {
		return v, fmt.Errorf("%w: %q version %d was removed: no kept message needed it, "+
			"and only the newest %d versions, from %d on, are always kept",
			apierr.ErrDestinationNotFound, name, version, policy.KeptVersions, old+1)
	}
	return v, fmt.Errorf("%w: %q version %d", apierr.ErrDestinationNotFound, name, version)
}

// ListDestinations lists the newest versions by name.
func (s *Service) ListDestinations(
	ctx context.Context, m *sealanev1.ListDestinationsRequest,
) (*sealanev1.ListDestinationsResponse, error) {
	nameOf := func(v *catalog.Version) string { return v.Spec.Name }
	page, next, err := request.PageOf(request.ListDestinations, m, nameOf,
		func(after string, limit int) ([]catalog.Version, error) {
			s.groups.Control.CatchUp(ctx)
			control, release := s.groups.ControlView()
			defer release()
			platform, err := s.definitions.Platform()
			if err != nil {
				return nil, err
			}
			selected := func(d *catalog.Destination) bool {
				lacks := func(label string) bool { return !d.Labels.Has(label) }
				gets := m.GetEventType() == "" || receives(d, m.GetEventType(), platform)
				return gets && !slices.ContainsFunc(m.GetLabel(), lacks)
			}
			return catalog.ListSelected(control, auth.NamespaceOf(ctx), after, limit, selected)
		})
	if err != nil {
		return nil, err
	}
	out := &sealanev1.ListDestinationsResponse{NextPageToken: next}
	for i := range page {
		d, err := s.show(&page[i])
		if err != nil {
			return nil, err
		}
		out.Destinations = append(out.Destinations, d)
	}
	return out, nil
}

// DeleteDestination closes a destination to new messages. Without force, the call is refused while any message of the
// destination is pending.
func (s *Service) DeleteDestination(
	ctx context.Context, m *sealanev1.DeleteDestinationRequest,
) (*sealanev1.DeleteDestinationResponse, error) {
	var c request.Checker
	c.Object("name", m.GetName())
	if !m.GetForce() && m.GetOperationId()+m.GetReason() != "" {
		c.Fail("force", "is required with operation_id and reason")
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	if m.GetForce() {
		out, err := s.control.CreateOperation(ctx, &sealanev1.CreateOperationRequest{
			OperationId: cmp.Or(m.GetOperationId(), fmt.Sprintf("delete-%016x", process.RandomID())),
			Reason:      cmp.Or(m.GetReason(), "no reason was given"),
			Parameters: &sealanev1.CreateOperationRequest_CloseLane{CloseLane: &sealanev1.CloseLane{
				Destination:       m.GetName(),
				DeleteDestination: true,
			}},
		})
		return &sealanev1.DeleteDestinationResponse{Operation: out.GetOperation()}, err
	}
	if err := sendstatus.For(ctx, s.groups).CheckHold(ctx, s.reader, m.GetName(), true); err != nil {
		return nil, err
	}
	s.groups.Control.CatchUp(ctx)
	return streams.AgainIfStale(ctx, s.groups.Control,
		func() (*sealanev1.DeleteDestinationResponse, error) {
			accepted, err := s.endpoints.Leave(ctx, auth.NamespaceOf(ctx), m.GetName(), false)
			if err == nil {
				err = s.installer.Delete(ctx, auth.NamespaceOf(ctx), m.GetName(), accepted)
			}
			return &sealanev1.DeleteDestinationResponse{}, err
		})
}
