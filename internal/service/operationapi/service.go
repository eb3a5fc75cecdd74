package operationapi

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/controller"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/replica/upgrade"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/service/preflight"
	"github.com/sealane/sealane/internal/service/sendstatus"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// Service registers control operations in the control group and reports their progress. The control group's leader
// carries them out: package membership runs cluster operations, and package coordinator runs operations on lanes and
// messages. Package runner runs the others, such as the operations on all destinations, whose step is Sweep.
type Service struct {
	sealanev1.UnimplementedControlServiceServer
	cfg         *config.Config
	proc        *process.Process
	peers       *peers.Peers
	groups      *group.Set
	definitions *definitions.Cache
	reader      *read.Reader
	controller  *controller.Controller
	upgrader    *upgrade.Upgrader

	// OutboxOwner returns the ID of another cluster whose relays are running on this node's outbox, or "".
	OutboxOwner func(context.Context) string
}

// New returns the service.
func New(
	proc *process.Process, others *peers.Peers, groups *group.Set, defs *definitions.Cache, reader *read.Reader,
	ctl *controller.Controller, upgrader *upgrade.Upgrader,
) *Service {
	s := &Service{
		cfg:         proc.Config,
		proc:        proc,
		peers:       others,
		groups:      groups,
		definitions: defs,
		reader:      reader,
		controller:  ctl,
		upgrader:    upgrader,
	}
	read.Serve(reader, s.searchPage)
	return s
}

// CreateOperation registers an operation and returns it with its current state. A quick operation has already finished
// when the call returns.
func (s *Service) CreateOperation(
	ctx context.Context, m *sealanev1.CreateOperationRequest,
) (*sealanev1.CreateOperationResponse, error) {
	warnings := s.warnOfResend(ctx, m) // before the replay changes the messages
	out, err := s.create(ctx, m)
	if err != nil {
		return nil, err
	}
	out.Warnings = slices.Concat(out.Warnings, warnings, s.warnOfAttribute(m.GetErase()))
	return &sealanev1.CreateOperationResponse{Operation: out}, nil
}

func (s *Service) create(ctx context.Context, m *sealanev1.CreateOperationRequest) (*sealanev1.Operation, error) {
	if err := checkOperation(m); err != nil {
		return nil, err
	}
	switch kind, _ := parametersOf(m); {
	case !kind.Known():
		return nil, fmt.Errorf("%w: this release has no %s operations", apierr.ErrUnimplemented, request.KindOf(m))
	case kind == controlops.DeleteNamespace:
		return s.deleteNamespace(ctx, m)
	case !kind.HasWork():
		return s.registerCluster(ctx, m)
	}
	w, err := s.workOf(ctx, m)
	if err != nil {
		return nil, err
	}
	if w.Party, err = auth.PartyOf(ctx, s.groups.ControlState()); err != nil {
		return nil, err
	}
	if w.Filter.EventType != "" && s.upgrader.Available(rules.WholeEvents) {
		s.groups.Control.CatchUp(ctx)
		patterns := strings.ReplaceAll(w.Filter.EventType, " ", ",")
		if w.OtherVersions, err = s.definitions.OtherVersions(patterns); err != nil {
			return nil, err
		}
	}
	stops := sendstatus.For(ctx, s.groups)
	if w.Kind == controlops.ResumeLane || w.Kind == controlops.CloseLane || w.RemovesDestination() {
		if err := stops.CheckHold(ctx, s.reader, w.Destination, w.RemovesDestination()); err != nil {
			return nil, err
		}
	}
	if err := stops.CheckOperations(ctx, w); err != nil {
		return nil, err
	}
	if err := s.selectAsShown(ctx, m, w); err != nil {
		return nil, err
	}
	if p := sweepOf(m); p != nil {
		return s.registerSweep(ctx, m, w, p.GetAllNamespaces())
	}
	preview, err := s.findPreview(ctx, m, w)
	if err != nil {
		return nil, err
	}
	if err := s.findUnrelayed(ctx, w, preview); err != nil {
		return nil, err
	}
	switch {
	case w.Kind == controlops.DeleteSubscription && !w.Force:
		return s.deleteSubscription(ctx, m, w)
	case w.Kind == controlops.DeleteStream && !w.Force:
		return s.deleteStream(ctx, m, w)
	}
	return s.registerWork(ctx, m, w, catalog.Exposure{})
}

// checkOperation validates the fields that all kinds of operation share.
func checkOperation(m *sealanev1.CreateOperationRequest) error {
	var c request.Checker
	checkOperationID(&c, "operation_id", m.GetOperationId())
	c.Reason(m.GetReason())
	if m.GetParameters() == nil {
		c.Fail("parameters", "exactly one kind of operation is required, for example pause_lane")
	}
	checkConfirms(&c, m)
	return c.Err()
}

var operationID = regexp.MustCompile(`^[A-Za-z0-9._:-]+$`)

func validOperationID(id string) bool {
	return len(id) <= record.MaxKeyBytes && operationID.MatchString(id)
}

func checkOperationID(c *request.Checker, field, id string) {
	if !validOperationID(id) {
		c.Fail(field, "must be 1 to %d of A-Z, a-z, 0-9, '.', '_', ':' and '-'", record.MaxKeyBytes)
	}
}

// registerWork registers an operation on lanes or messages, and waits up to settleWait for it to finish.
func (s *Service) registerWork(
	ctx context.Context, m *sealanev1.CreateOperationRequest, w *controlops.Work, accepted catalog.Exposure,
) (*sealanev1.Operation, error) {
	stored := registeredID(w.Namespace, m.GetOperationId())
	if err := s.checkIDUnused(ctx, m.GetOperationId(), stored); err != nil {
		return nil, err
	}
	op := catalog.NewWorkOperation(stored, w, auth.ActorOf(ctx), m.GetReason())
	op.Accepted = accepted
	_, err := s.propose(ctx, op)
	switch {
	case errors.Is(err, catalog.ErrNotFound) && stream.IsKey(w.OnDestination()):
		return nil, record.Part{Key: w.OnDestination()}.NotFound()
	case errors.Is(err, catalog.ErrNotFound):
		err = fmt.Errorf("%w%s", err, s.definitions.Namesake(w.Namespace, w.OnDestination()))
		return nil, apierr.FieldError(w.Kind.String()+"."+destinationField(w), err)
	case errors.Is(err, catalog.ErrExportedTo):
		return nil, apierr.FieldError("dead_letter.export.destination", err)
	case errors.Is(err, catalog.ErrInvalid):
		return nil, s.outOfRangeError(ctx, w)
	case err != nil:
		return nil, err
	}
	s.settle(ctx, stored)
	return s.operation(ctx, m.GetOperationId(), true)
}

// propose has the control group register an operation, or find the one that the request repeats.
func (s *Service) propose(ctx context.Context, op *catalog.RegisterOperation) (catalog.Result, error) {
	r, err := s.groups.Control.Do(ctx, op)
	switch {
	case errors.Is(err, catalog.ErrOperationConflict):
		return r, apierr.FieldError("operation_id", fmt.Errorf("%w; a changed request needs a new ID", err))
	case err != nil:
		return r, err
	case r.Operation == nil:
		return r, fmt.Errorf("%w: no receipt", catalog.ErrCorrupt)
	}
	s.controller.Poke()
	return r, nil
}

// outOfRangeError explains why the control group refused an operation as invalid. The cause must be a slot or version
// that the destination does not have, because everything else was validated before the proposal.
func (s *Service) outOfRangeError(ctx context.Context, w *controlops.Work) error {
	d, err := s.definitions.Destination(ctx, w.Namespace, w.OnDestination())
	switch {
	case err != nil:
		return err
	case !w.AllSlots:
		return apierr.Invalid(w.Kind.String()+".slot", "is %d, the destination has slots 0 to %d", w.Slot,
			d.Spec.Lane.Spread-1)
	}
	return apierr.Invalid(w.Kind.String()+".version", "is %d, the newest is %d", w.Version, d.Version)
}

func destinationField(w *controlops.Work) string {
	if w.Destination == "" {
		return "filter.destination"
	}
	return "destination"
}

const (
	// settleWait is how long CreateOperation waits for a new operation to finish before it responds.
	settleWait = time.Second
	// settlePoll is how often the operation's state is checked during that wait.
	settlePoll = 5 * time.Millisecond
)

// settle waits until an operation is done, for at most settleWait. The caller reads its state afterwards.
func (s *Service) settle(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, settleWait)
	defer cancel()
	for {
		o, ok, err := catalog.GetOperation(s.groups.ControlState(), id)
		if err != nil || !ok || o.State.Done() || !wait.Idle(ctx, nil, settlePoll) {
			return
		}
	}
}

// Preflight reports what an action on a message would do now. It applies the real command to a copy of the shard's
// state, so it decides by the same rules as the shard.
func (s *Service) Preflight(ctx context.Context, m *sealanev1.PreflightRequest) (*sealanev1.PreflightResponse, error) {
	return preflight.Run(ctx, s.reader, m)
}
