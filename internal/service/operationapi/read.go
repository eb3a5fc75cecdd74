package operationapi

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/hide"
	"github.com/sealane/sealane/internal/mapping/request"
)

// GetOperation reads one registered operation.
func (s *Service) GetOperation(
	ctx context.Context, m *sealanev1.GetOperationRequest,
) (*sealanev1.GetOperationResponse, error) {
	var c request.Checker
	checkOperationID(&c, "id", m.GetId())
	if err := c.Err(); err != nil {
		return nil, err
	}
	s.groups.Control.CatchUp(ctx)
	o, err := s.operation(ctx, m.GetId(), true)
	if err != nil {
		return nil, err
	}
	return &sealanev1.GetOperationResponse{Operation: o}, nil
}

// operation returns an operation of the caller's namespace or of the cluster. If live is set, it also asks the
// operation's shards for their current progress.
func (s *Service) operation(ctx context.Context, id string, live bool) (*sealanev1.Operation, error) {
	o, ok, err := s.findOperation(ctx, id)
	if err == nil && !ok {
		err = fmt.Errorf("%w: %s", catalog.ErrOperationNotFound, id)
	}
	if err != nil {
		return nil, err
	}
	out := s.show(&o)
	refusal, err := catalog.CheckCancel(s.groups.ControlState(), o.ID)
	if err != nil {
		return nil, err
	}
	out.Cancellable = refusal == nil && checkCanceller(ctx, &o) == nil
	if o.Work == nil {
		return out, nil
	}
	w, err := catalog.GetWork(s.groups.ControlState(), o.ID)
	if err != nil {
		return nil, err
	}
	if w != nil { // the operation may have been removed between the two reads
		setWorkParameters(out, w)
	}
	if w != nil && w.Kind == controlops.Erase {
		if out.Erasure, err = s.erasureResult(&o, w); err != nil {
			return nil, err
		}
	}
	if live {
		s.AddShardProgress(ctx, &o, out)
	}
	return out, nil
}

// show converts an operation to its API form. It also notes the log positions that the operation has reached, so that
// the caller's next reads through this node include the operation's effects.
func (s *Service) show(o *catalog.Operation) *sealanev1.Operation {
	for i := range o.Targets {
		if ref, err := s.groups.Ref(o.Targets[i].Group); err == nil {
			ref.NoteReported(o.Targets[i].LastIndex)
		}
	}
	out := OperationOf(o)
	out.Confirmable = confirmable(o)
	if (o.ChangesPause || o.Kind == controlops.ResumeCluster) && !o.State.Done() {
		if cluster, _, err := catalog.GetCluster(s.groups.ControlState()); err == nil {
			out.Targets[0].Note = cmp.Or(cluster.Pauses.Waiting, out.Targets[0].Note)
		}
	}
	if o.Kind == controlops.RemoveNode && o.State == catalog.OperationCompleted && len(out.Targets) > 0 {
		out.Targets[0].Note = cmp.Or(s.removalAdvice(o.Params.Node), out.Targets[0].Note)
	}
	return out
}

// removalAdvice returns a note that names the secrets still held by the machine of a removed node, and the command that
// makes them useless. It returns "" if the cluster's configuration calls for no such note.
func (s *Service) removalAdvice(node string) string {
	has := "The host of " + node + " still has the cluster key, "
	remedy := ". Unless its disk was wiped, run `sealane cluster lock-out " + node + " --new-key FILE --reason TEXT`."
	if s.cfg.AuthConfig == "" {
		remedy = ". Unless its disk was wiped, add a key with `sealane secret new-key`, and run " +
			"`sealane cluster rotate-keys --reason TEXT`."
	}
	switch {
	case s.cfg.CredentialsDir != "":
		return has + "the authority's key, and any API key that was saved there" + remedy
	case s.cfg.ClusterKey != "" && s.cfg.TLSCert != "":
		return has + "which admits new nodes" + remedy
	}
	return ""
}

// visible reports whether the caller may see an operation. A cancellation is visible wherever the cancelled operation
// is.
func visible(ctx context.Context, o *catalog.Operation) bool {
	switch {
	case o.Kind.Sweeps() && o.Params.Namespace != "":
		return seesOperation(ctx, o.Params.Namespace)
	case o.DeletesNamespace(), o.Kind == controlops.ApplyEndpointDefaults, o.Kind.Sweeps(),
		o.ChangesPause && o.Params.Namespace != "":
		return access.From(ctx).May(access.Anywhere|access.Monitor|access.Cluster) == nil
	case o.Work != nil:
		return seesOperation(ctx, o.Work.Namespace)
	case o.Kind == controlops.CancelOperation:
		return seesOperation(ctx, registeredFor(o.Params.Operation))
	}
	return seesOperation(ctx, onCluster)
}

// listBatchSize is how many operations a listing reads at a time.
const listBatchSize = 100

// ListOperations lists registered operations, newest first.
func (s *Service) ListOperations(
	ctx context.Context, m *sealanev1.ListOperationsRequest,
) (*sealanev1.ListOperationsResponse, error) {
	limit, err := request.PageSize(m.GetPageSize())
	if err != nil {
		return nil, err
	}
	token, err := request.ParsePageToken(request.ListOperations, request.FiltersOf(m), m.GetPageToken())
	if err != nil {
		return nil, err
	}
	before := uint64(0)
	if len(token) > 0 {
		if len(token) != 8 {
			return nil, request.ErrDamagedToken
		}
		before = binary.BigEndian.Uint64(token)
	}
	s.groups.Control.CatchUp(ctx)
	control, release := s.groups.ControlView()
	defer release()
	out := &sealanev1.ListOperationsResponse{}
	for {
		some, err := operationsBefore(control, auth.NamespaceOf(ctx), before)
		if err != nil {
			return nil, err
		}
		for i := range some {
			o := &some[i]
			if visible(ctx, o) && matches(access.From(ctx), m, o) {
				if len(out.Operations) == limit {
					out.NextPageToken = request.PageToken(request.ListOperations, request.FiltersOf(m),
						binary.BigEndian.AppendUint64(nil, before))
					return out, nil
				}
				one, err := s.row(control, o)
				if err != nil {
					return nil, err
				}
				out.Operations = append(out.Operations, one)
			}
			before = o.Sequence
		}
		if len(some) < listBatchSize {
			return out, nil
		}
	}
}

// operationsBefore returns up to listBatchSize operations with sequence numbers below before, newest first. Queued
// operations are included only for the given namespace.
func operationsBefore(r catalog.Reader, namespace string, before uint64) ([]catalog.Operation, error) {
	all, err := catalog.Operations(r, before, listBatchSize)
	if err != nil {
		return nil, err
	}
	queued, err := catalog.QueuedOperationsOf(r, namespace, before, listBatchSize)
	all = append(all, queued...)
	slices.SortFunc(all, func(a, b catalog.Operation) int { return cmp.Compare(b.Sequence, a.Sequence) })
	return all[:min(len(all), listBatchSize)], err
}

// row converts an operation for a listing. It leaves out the targets, and the message ids unless there is only one.
func (s *Service) row(control catalog.Reader, o *catalog.Operation) (*sealanev1.Operation, error) {
	out := s.show(o)
	out.Targets = nil
	if o.Work == nil || o.Work.Named != 1 || o.Work.ErasesMany() {
		return out, nil
	}
	w, err := catalog.GetWork(control, o.ID)
	if w != nil {
		setWorkParameters(out, w)
	}
	return out, err
}

func matches(caller *access.Caller, m *sealanev1.ListOperationsRequest, o *catalog.Operation) bool {
	if m.GetActor() == o.Actor && hide.HidesActor(caller, o.Actor) {
		return false // the filter would confirm a guess
	}
	if m.GetState() != 0 && int32(m.GetState()) != int32(o.State) {
		return false
	}
	return (m.GetKind() == "" || m.GetKind() == o.Kind.String()) && (m.GetActor() == "" || m.GetActor() == o.Actor)
}

const (
	// watchOperationEvery is how often a watched operation is polled.
	watchOperationEvery = 200 * time.Millisecond
	// shardPollEvery is the number of polls after which WatchOperation asks the operation's shards for progress, even
	// if the operation's record has not changed.
	shardPollEvery = 5
)

// WatchOperation sends an operation now and after each change, until it is done.
func (s *Service) WatchOperation(
	m *sealanev1.WatchOperationRequest, stream sealanev1.ControlService_WatchOperationServer,
) error {
	ctx := stream.Context()
	s.groups.Control.CatchUp(ctx)
	version := uint64(0)
	last := ""
	for look := 0; ; look++ {
		stored, _, err := s.findOperation(ctx, m.GetId())
		if err != nil {
			return apierr.Response(err)
		}
		if look%shardPollEvery == 0 || stored.Version != version {
			o, err := s.operation(ctx, m.GetId(), true)
			if err != nil {
				return apierr.Response(err)
			}
			if now := o.String(); now != last {
				if err := stream.Send(&sealanev1.WatchOperationResponse{Operation: o}); err != nil {
					return err
				}
				last = now
			}
			if catalog.OperationState(o.GetState()).Done() {
				return nil
			}
			version = stored.Version
		}
		if ctx.Err() != nil {
			return apierr.Response(ctx.Err())
		}
		select {
		case <-s.proc.Running.Done():
			return apierr.Response(apierr.ErrDraining)
		case <-ctx.Done():
			return apierr.Response(ctx.Err())
		case <-time.After(watchOperationEvery):
		}
		if s.proc.Draining.Load() {
			return apierr.Response(apierr.ErrDraining)
		}
	}
}
