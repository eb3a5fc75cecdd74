package destinationapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/contract/newfields"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/mapping/adapter/sqskind"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/mapping/sealing"
	"github.com/sealane/sealane/internal/phrase/warning"
	"github.com/sealane/sealane/internal/rules"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// change is an ApplyDestination or UpdateDestination request, in the form that both calls share.
type change struct {
	name         string
	requestID    string
	ifVersion    *uint32
	force, repin bool
	update       bool
	setsSwitch   bool // the update's mask names switched_off
	paused       bool // create the destination paused; ignored if it exists
	unattended   bool // nobody reads the warnings
	// next returns the complete new definition as a copy, which the caller modifies.
	next func(*editBase) *sealanev1.Destination
}

// ApplyDestination creates a destination or its next version. By the time it returns, every shard that can hold the
// destination's lanes knows the version.
func (s *Service) ApplyDestination(
	ctx context.Context, m *sealanev1.ApplyDestinationRequest,
) (*sealanev1.ApplyDestinationResponse, error) {
	given := m.GetDestination()
	if given == nil {
		return nil, apierr.Invalid("destination", "is required")
	}
	var c request.Checker
	c.Key("request_id", m.GetRequestId())
	if err := c.Err(); err != nil {
		return nil, err
	}
	if err := s.RequireNewFields(ctx, m); err != nil {
		return nil, err
	}
	return s.applyChange(ctx, change{
		name:      cmp.Or(m.GetName(), given.GetName()),
		requestID: m.GetRequestId(),
		ifVersion: m.IfVersion,
		force:     m.GetForce(),
		repin:     m.GetRepin(),
		paused:    m.GetPaused(),
		next:      func(base *editBase) *sealanev1.Destination { return applied(given, base) },
	})
}

// RequireNewFields refuses, by their names, the fields that need a newer apply version than the cluster has.
func (s *Service) RequireNewFields(ctx context.Context, m proto.Message) error {
	if fields := newfields.In(m); len(fields) > 0 {
		return s.upgrader.Require(ctx, rules.Rule(rules.Newest), strings.Join(fields, " with "))
	}
	return nil
}

// UpdateDestination changes some fields of a destination.
func (s *Service) UpdateDestination(
	ctx context.Context, m *sealanev1.UpdateDestinationRequest,
) (*sealanev1.UpdateDestinationResponse, error) {
	given := cmp.Or(m.GetDestination(), &sealanev1.Destination{})
	name := cmp.Or(m.GetName(), given.GetName())
	var c request.Checker
	c.Object("name", name)
	paths := maskOf(&c, m.GetUpdateMask(), given)
	if err := c.Err(); err != nil {
		return nil, err
	}
	if err := s.RequireNewFields(ctx, &sealanev1.ApplyDestinationRequest{Destination: given}); err != nil {
		return nil, err
	}
	out, err := s.applyChange(ctx, change{
		name:       name,
		ifVersion:  m.IfVersion,
		force:      m.GetForce(),
		repin:      m.GetRepin(),
		update:     true,
		setsSwitch: slices.ContainsFunc(paths, isSwitch),
		next:       func(base *editBase) *sealanev1.Destination { return updated(given, paths, base) },
	})
	return &sealanev1.UpdateDestinationResponse{
		Name:            out.GetName(),
		Version:         out.GetVersion(),
		Unchanged:       out.GetUnchanged(),
		CreatedAt:       out.GetCreatedAt(),
		Warnings:        out.GetWarnings(),
		CodedWarnings:   out.GetCodedWarnings(),
		RetrySpan:       out.GetRetrySpan(),
		GeneratedSecret: out.GetGeneratedSecret(),
		Repin:           out.GetRepin(),
	}, err
}

func isSwitch(p input.Path) bool { return p.String() == "switched_off" }

func maskOf(c *request.Checker, mask []string, given *sealanev1.Destination) (paths []input.Path) {
	if len(mask) == 0 {
		mask = input.SetPaths(given.ProtoReflect())
	}
	if len(mask) > input.MaxEntries {
		c.Fail("update_mask", "has %d entries, the limit is %d", len(mask), input.MaxEntries)
		return nil
	}
	for _, text := range mask {
		p, err := input.ParsePath(given.ProtoReflect().Descriptor(), text)
		if err != nil {
			c.Fail("update_mask", "is refused: %v", err)
		}
		paths = append(paths, p)
	}
	return paths
}

// applyChange computes a change from the destination's newest version and proposes it. It starts again if a concurrent
// call creates a version first.
func (s *Service) applyChange(ctx context.Context, c change) (out *sealanev1.ApplyDestinationResponse, err error) {
	err = s.edit(ctx, c.name, c.update || c.ifVersion != nil || c.requestID != "", func(base *editBase) (err error) {
		earlier := s.generatedEarlier(ctx, &c, base)
		if err := c.check(base.current); err != nil && earlier == "" {
			return err
		}
		if out, err = s.applyOnce(ctx, &c, base); err == nil {
			out.GeneratedSecret = cmp.Or(out.GeneratedSecret, earlier)
		}
		return err
	})
	if err == nil && c.repin && !s.groups.Rehearsing() {
		s.startRepin(ctx, out)
	}
	return out, err
}

// check tests a change's preconditions: that an updated destination exists, and that if_version matches. The control
// group later refuses the change if current is no longer the newest version.
func (c *change) check(current *sealanev1.Destination) error {
	switch {
	case current == nil && c.update:
		return fmt.Errorf("%w: %q", apierr.ErrDestinationNotFound, c.name)
	case c.ifVersion == nil || *c.ifVersion == current.GetVersion():
		return nil
	case current == nil:
		return apierr.Violated(apierr.ErrVersionMismatch, "if_version",
			fmt.Sprintf("is %d, and there is no destination %q", *c.ifVersion, request.Clipped(c.name)))
	}
	return apierr.Violated(apierr.ErrVersionMismatch, "if_version",
		fmt.Sprintf("is %d, and %q is at version %d", *c.ifVersion, c.name, current.GetVersion()))
}

func (s *Service) applyOnce(
	ctx context.Context, c *change, base *editBase,
) (out *sealanev1.ApplyDestinationResponse, err error) {
	p, err := s.plan(ctx, c, base)
	if err != nil {
		return nil, err
	}
	if c.paused && base.current == nil {
		out, err = s.createPaused(ctx, p.cmd, base.last.Version+1)
	} else {
		out, err = s.propose(ctx, p.cmd)
	}
	if err != nil {
		return nil, err
	}
	out.GeneratedSecret = p.generated
	out.Warnings, out.CodedWarnings = append(warning.Uncoded(out.Warnings...), p.warnings...).Split()
	return out, nil
}

// planned is a change that has been checked, and is ready to be proposed.
type planned struct {
	cmd       *catalog.ApplyDestination
	generated string // the signing secret, if there is a new one
	warnings  warning.List
	removed   uint64 // the stored messages that a shorter retention removes at once
}

// plan resolves the definition that a change makes, encrypts its secrets and validates it, and returns the command that
// makes it the version after base.
func (s *Service) plan(ctx context.Context, c *change, base *editBase) (*planned, error) {
	defaults, err := decode(base.defaults)
	if err != nil {
		return nil, err
	}
	given, err := c.given(base, defaults)
	if err != nil {
		return nil, err
	}
	r := resolve(given, defaults, base.current)
	d := r.Destination
	if err := r.chooseVersions(given, defaults, base); err != nil {
		return nil, err
	}
	if err := s.checkHTTPS(ctx, base, d, r.from(byPlatform)); err != nil {
		return nil, err
	}
	if err := sqskind.CheckMove(base.current, d); err != nil {
		return nil, err
	}
	if err := sqskind.BindIdentity(d, s.groups.ControlState(), base.Namespace); err != nil {
		return nil, err
	}
	if err := s.useSavedSecrets(c.name, base, d); err != nil {
		return nil, err
	}
	sealed := sealing.Sealed{Destination: d}
	if sealing.Needed(d) {
		if sealed, err = s.seal(ctx, c.name, d, base); err != nil {
			return nil, err
		}
	}
	cmd := &catalog.ApplyDestination{Namespace: base.Namespace}
	if cmd.Spec, err = s.validatedSpec(ctx, c.name, sealed.Destination); err != nil {
		return nil, err
	}
	if err := refuseFormerReceiver(base, d, &cmd.Spec); err != nil {
		return nil, err
	}
	if cmd.Spec.OffByPlatform, err = s.offByPlatform(ctx, c, base, cmd.Spec.SwitchedOff); err != nil {
		return nil, err
	}
	if err := s.recordGiven(&cmd.Spec, c, base, given, r); err != nil {
		return nil, err
	}
	if err := s.refuseRetired(base, sealed.Destination, c.force); err != nil {
		return nil, err
	}
	// Secrets, defaults, partial updates, if_version and kept fields all depend on the version that was read.
	// Edit.Version makes the control group refuse the change if another version is created first.
	cmd.Edit.Version = base.last.Version + 1
	cmd.Edit.Request = c.fingerprint(ctx, sealed.Generated)
	warnings, err := s.endpoints.Plan(ctx, cmd, c.force)
	if err != nil {
		return nil, err
	}
	if !c.unattended {
		warnings = append(warnings, warning.Uncoded(s.changeWarnings(ctx, c, base, &sealed, &cmd.Spec)...)...)
		warnings = append(warnings, workflowWarning(base.current.GetHttp(), sealed.Destination.GetHttp())...)
	}
	p := &planned{cmd: cmd, generated: sealed.Generated, warnings: warnings}
	if base.current != nil {
		warnings, p.removed, err = s.installer.ShorterLives(ctx, &base.last, &cmd.Spec, c.force)
		p.warnings = append(p.warnings, warnings...)
	}
	return p, err
}

func isEndpoint(d *sealanev1.Destination) bool {
	return d.GetSubscribe() != nil || d.GetProfile() == catalog.ProfileCustomer
}

// urlOf returns the URL of a webhook or a queue, and the path of its field.
func urlOf(d *sealanev1.Destination) (field, address string) {
	if queue := d.GetSqs(); queue != nil {
		return "sqs.queue_url", queue.GetQueueUrl()
	}
	return "http.url", d.GetHttp().GetUrl()
}

// validatedSpec converts a definition whose secrets are already encrypted to its stored form. It refuses a definition
// that is invalid or that the cluster cannot apply now.
func (s *Service) validatedSpec(
	ctx context.Context, name string, d *sealanev1.Destination,
) (catalog.Destination, error) {
	spec, err := s.spec(name, d)
	if err == nil {
		err = s.secrets(auth.NamespaceOf(ctx), &spec)
	}
	if err == nil {
		err = s.installer.NotClosed(ctx, auth.NamespaceOf(ctx), spec.Name)
	}
	return spec, err
}

func (s *Service) propose(
	ctx context.Context, cmd *catalog.ApplyDestination,
) (*sealanev1.ApplyDestinationResponse, error) {
	warnings, err := s.warnings(cmd.Namespace, &cmd.Spec)
	if err != nil {
		return nil, err
	}
	v, changed, err := s.store(ctx, cmd)
	if err != nil {
		return nil, err
	}
	return &sealanev1.ApplyDestinationResponse{
		Name:      v.Spec.Name,
		Version:   uint32(v.Version),
		Unchanged: !changed,
		CreatedAt: convert.Timestamp(v.CreatedAt),
		Warnings:  append(warnings, s.limitations(ctx, &cmd.Spec, changed)...),
		RetrySpan: convert.RetrySpan(&cmd.Spec),
	}, nil
}

// startRepin starts the operation that moves waiting messages to the new version. A failure becomes a warning instead
// of an error, because the version is already stored and the response may hold a secret that is shown only once.
func (s *Service) startRepin(ctx context.Context, out *sealanev1.ApplyDestinationResponse) {
	started, err := s.control.CreateOperation(ctx, &sealanev1.CreateOperationRequest{
		OperationId: fmt.Sprintf("repin-%016x", process.RandomID()),
		Reason:      fmt.Sprintf("applied with repin as version %d", out.Version),
		Parameters: &sealanev1.CreateOperationRequest_RepinMessages{
			RepinMessages: &sealanev1.RepinMessages{Destination: out.Name},
		},
	})
	out.Repin = started.GetOperation()
	if err != nil {
		out.Warnings = append(out.Warnings, fmt.Sprintf("repin: the operation may not have started (%s); run `%s`",
			apierr.StatusOf(err).Message(), repinCommand(out.Name)))
	}
}
