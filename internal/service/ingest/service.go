package ingest

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/metrics"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/quota"
	"github.com/sealane/sealane/internal/base/tracing"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/phrase/frozen"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/replica/upgrade"
	"github.com/sealane/sealane/internal/service/sendstatus"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Service validates what clients submit, assigns ids, and proposes.
type Service struct {
	sealanev1.UnimplementedDeliveryServiceServer
	cfg         *config.Config
	planted     bug.Planted
	metrics     *metrics.Metrics
	tracer      *tracing.Tracer
	groups      *group.Set
	definitions *definitions.Cache
	reader      *read.Reader
	draining    <-chan struct{} // closed when the node begins to stop
	random      *process.Random
	intake      *quota.Intake
	security    *auth.Security
	upgrader    *upgrade.Upgrader
}

// New returns the service.
func New(
	proc *process.Process, m *metrics.Metrics, tracer *tracing.Tracer, groups *group.Set, defs *definitions.Cache,
	reader *read.Reader, security *auth.Security, intake *quota.Intake, upgrader *upgrade.Upgrader,
	draining <-chan struct{},
) *Service {
	return &Service{
		cfg:         proc.Config,
		planted:     proc.Planted,
		random:      &proc.Random,
		metrics:     m,
		tracer:      tracer,
		groups:      groups,
		definitions: defs,
		reader:      reader,
		draining:    draining,
		intake:      intake,
		security:    security,
		upgrader:    upgrader,
	}
}

// prepare turns a submit request into a command for the shard that will hold the message. After an error the message
// was certainly not accepted, because nothing was proposed.
func (s *Service) prepare(
	ctx context.Context, lookup *definitions.Lookup, e *envelope, m *sealanev1.SubmitRequest,
) (*command.Submit, *group.Shard, error) {
	now := time.Now()
	if wait.IsClosed(s.draining) {
		return nil, nil, apierr.ErrDraining
	}
	var c request.Checker
	cmd := c.Submit(m, s.cfg.MaxPayloadBytes)
	if err := c.Err(); err != nil {
		return nil, nil, err
	}
	namespace, err := s.enter(ctx, lookup, e, m.Namespace, m.CreatedAt)
	if err != nil {
		return nil, nil, err
	}
	cmd.Namespace = namespace
	cmd.EpochLimit = e.epochLimit
	d, err := lookup.Destination(ctx, cmd.Namespace, cmd.Destination)
	if err != nil {
		stopped := s.stoppedLost(ctx, namespace, cmd.Destination, m.LostId, m.CreatedAt)
		return nil, nil, cmp.Or(stopped, apierr.FieldError("destination", err))
	}
	if err := checkSubmitBy(cmd.SubmitBy, cmd.IdempotencyKey, d.Spec.IdempotencyWindow, now); err != nil {
		return nil, nil, err
	}
	if err := setHeaders(cmd, &d.Spec, e.rawHeaders); err != nil {
		return nil, nil, err
	}
	if err := s.admit(ctx, e, cmd.Namespace, cmd.Payload, m.GetAttributes()); err != nil {
		return nil, nil, err
	}
	cmd.TraceParent, cmd.TraceState = traceOf(cmd.TraceParent, cmd.TraceState, e)
	var random [10]byte
	s.random.Fill(random[:])
	cmd.Slot = catalog.SlotOf(cmd.OrderingKey, cmd.IdempotencyKey, random[:], d.Spec.Lane.Spread)
	r := s.groups.ShardOfSlot(&d, cmd.Slot)
	cmd.ID = record.NewMessageID(s.groups.Cluster.Incarnation, r.Number, now.UnixMilli(), random)
	cmd.PayloadHash = sha256.Sum256(cmd.Payload)
	if m.LostId != nil {
		err = s.submitLost(ctx, m, cmd)
	}
	return cmd, r, err
}

// checkSubmitBy refuses a submit_by later than the end of the idempotency window. A retry after the idempotency key has
// expired but before submit_by would create a second message.
func checkSubmitBy(submitBy policy.Time, key string, window time.Duration, now time.Time) error {
	if submitBy == 0 || key == "" {
		return nil
	}
	if time.Duration(int64(submitBy)-now.UnixNano()) > window {
		return apierr.WithMetadata(apierr.Invalid("submit_by", "is more than the idempotency_window, %s, from now",
			window), "idempotency_window", window.String())
	}
	return nil
}

// Submit submits one message.
func (s *Service) Submit(ctx context.Context, m *sealanev1.SubmitRequest) (*sealanev1.SubmitResponse, error) {
	lookup := s.definitions.NewLookup()
	e := envelopeOf(ctx)
	cmd, r, err := s.prepare(ctx, &lookup, &e, m)
	if err != nil {
		s.metrics.InvalidSubmits(1)
		return nil, apierr.SubmitStatus(err, true).Err()
	}
	span := s.startSubmit(cmd)
	res, err := r.Do(ctx, replication.Client, cmd)
	s.endSubmit(span, res, err)
	s.planted.Panic(bug.CallPanic, m.GetPayload())
	out, st := submitResponse(r, res, err)
	if st != nil {
		return nil, apierr.WithStatus(cmp.Or(err, res.Err()), st)
	}
	return out, nil
}

// submitResponse converts the result of one Submit command to either a response or an error status. Exactly one of the
// two is nil.
func submitResponse(r *group.Shard, res command.Result, err error) (*sealanev1.SubmitResponse, *status.Status) {
	if err = cmp.Or(err, res.Err()); err != nil {
		return nil, apierr.SubmitStatus(err, false)
	}
	out := &sealanev1.SubmitResponse{
		MessageId:    res.Ref.ID.String(),
		Generation:   res.Ref.Generation,
		Position:     convert.PositionText(r.Number, res.Index),
		Deduplicated: res.Deduplicated,
	}
	if res.Deduplicated {
		out.State = sealanev1.GenerationState_Value(res.State).Enum()
	}
	return out, nil
}

// SubmitBatch submits several messages at once; each has its own result, in the order of the request.
func (s *Service) SubmitBatch(
	ctx context.Context, b *sealanev1.SubmitBatchRequest,
) (*sealanev1.SubmitBatchResponse, error) {
	if err := checkBatch("messages", b.GetMessages()); err != nil {
		s.metrics.InvalidSubmits(max(len(b.GetMessages()), 1))
		return nil, apierr.SubmitStatus(err, true).Err()
	}
	results, err := runBatch(ctx, s.definitions, b.Messages, func(ctx context.Context, lookup *definitions.Lookup,
		e *envelope, m *sealanev1.SubmitRequest, done func(*sealanev1.SubmitResult),
	) {
		s.start(ctx, lookup, e, m, func(ok *sealanev1.SubmitResponse, st *status.Status) { done(submitResult(ok, st)) })
	})
	if err != nil {
		return nil, err
	}
	return &sealanev1.SubmitBatchResponse{Results: results}, nil
}

// start validates and proposes one message of a batch or stream, and calls done exactly once with the response or the
// error status.
func (s *Service) start(
	ctx context.Context, lookup *definitions.Lookup, e *envelope, m *sealanev1.SubmitRequest,
	done func(*sealanev1.SubmitResponse, *status.Status),
) {
	cmd, r, err := s.prepare(ctx, lookup, e, m)
	if err != nil {
		s.metrics.InvalidSubmits(1)
		done(nil, apierr.SubmitStatus(err, true))
		return
	}
	span := s.startSubmit(cmd)
	e.sequence.Add(r.Shard, cmd, func(results []command.Result, err error) {
		var res command.Result
		if err == nil {
			res = results[0]
		}
		s.endSubmit(span, res, err)
		done(submitResponse(r, res, err))
	})
	s.planted.Panic(bug.CallPanic, m.GetPayload())
}

func submitResult(ok *sealanev1.SubmitResponse, st *status.Status) *sealanev1.SubmitResult {
	if ok != nil {
		return &sealanev1.SubmitResult{Result: &sealanev1.SubmitResult_Submitted{Submitted: ok}}
	}
	return &sealanev1.SubmitResult{Result: &sealanev1.SubmitResult_Error{Error: st.Proto()}}
}

// Cancel cancels the current generation of a message.
func (s *Service) Cancel(ctx context.Context, m *sealanev1.CancelRequest) (*sealanev1.CancelResponse, error) {
	id, r, err := s.find(ctx, m)
	if err != nil {
		return nil, err
	}
	var c request.Checker
	c.Text("reason", m.GetReason())
	if err := c.Err(); err != nil {
		return nil, err
	}
	// The actor also decides whether a customer sees the reason.
	reason := strings.TrimSuffix(frozen.Signature(auth.ActorOf(ctx), m.GetReason()), ": ")
	cancel := &command.Cancel{ID: id, Generation: m.GetGeneration(), Reason: reason}
	if cancel.Party, err = auth.PartyOf(ctx, s.groups.ControlState()); err != nil {
		return nil, err
	}
	res, err := r.Do(ctx, replication.Client, cancel)
	if err = cmp.Or(err, res.Err()); errors.Is(err, record.ErrAlreadyTerminal) {
		err = apierr.WithMetadata(err, "state", res.State.String())
	}
	if err != nil {
		return nil, err
	}
	return &sealanev1.CancelResponse{
		MessageId:  id.String(),
		Generation: res.Ref.Generation,
		State:      sealanev1.GenerationState_Value(res.State),
		Position:   convert.PositionText(r.Number, res.Index),
	}, nil
}

// Reschedule gives an unsent message a new delivery time by replacing its current generation with a new one.
func (s *Service) Reschedule(
	ctx context.Context, m *sealanev1.RescheduleRequest,
) (*sealanev1.RescheduleResponse, error) {
	id, r, err := s.find(ctx, m)
	if err != nil {
		return nil, err
	}
	var c request.Checker
	cmd := &command.Reschedule{ID: id, Generation: m.GetGeneration(), RequestID: m.GetRequestId()}
	cmd.DeliverAt = c.Time("deliver_at", m.GetDeliverAt(), false)
	cmd.ExpireAt = c.Time("expire_at", m.GetExpireAt(), true)
	c.Key("request_id", cmd.RequestID)
	if err := c.Err(); err != nil {
		return nil, err
	}
	if err := sendstatus.For(ctx, s.groups).CheckReschedule(ctx); err != nil {
		return nil, err
	}
	res, err := r.Do(ctx, replication.Client, cmd)
	if err = cmp.Or(err, res.Err()); err != nil {
		return nil, err
	}
	return &sealanev1.RescheduleResponse{
		MessageId:    id.String(),
		Generation:   res.Ref.Generation,
		Position:     convert.PositionText(r.Number, res.Index),
		Deduplicated: res.Deduplicated,
	}, nil
}
