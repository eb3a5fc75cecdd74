package queryapi

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Service implements the QueryService. It only reads, and keeps working even if every lane is blocked.
type Service struct {
	sealanev1.UnimplementedQueryServiceServer
	groups      *group.Set
	definitions *definitions.Cache
	reader      *read.Reader
	callers     *access.Callers
	now         func() policy.Time // the wall clock
	draining    <-chan struct{}    // closed when the node begins to stop

}

// New returns the service.
func New(
	groups *group.Set, defs *definitions.Cache, reader *read.Reader,
	callers *access.Callers, now func() policy.Time, draining <-chan struct{},
) *Service {
	s := &Service{
		groups: groups, definitions: defs, reader: reader,
		callers: callers, now: now, draining: draining,
	}
	read.Serve(reader, s.GetMessage)
	read.Serve(reader, s.GetDeadLetter)
	read.Serve(reader, s.GetLane)
	read.Serve(reader, s.GetOverview)
	read.Serve(reader, s.ListMessages)
	read.Serve(reader, s.ListDeadLetters)
	read.Serve(reader, s.ListUncertainAttempts)
	read.Serve(reader, s.ListLanes)
	read.Serve(reader, s.ListDestinationSummaries)
	read.Serve(reader, s.prefetchHistory)
	return s
}

// GetMessage reads one message with all that is known of it.
func (s *Service) GetMessage(
	ctx context.Context, m *sealanev1.GetMessageRequest,
) (*sealanev1.GetMessageResponse, error) {
	ctx = read.Whole(ctx, auth.NamespaceOf(ctx), m)
	out := &sealanev1.GetMessageResponse{}
	var err error
	out.Read, err = s.reader.ReadOne(ctx, "id", m.GetId(), func(r *group.Shard) (read.Freshness, error) {
		return s.reader.Single(r, m.GetConsistency(), m.GetPosition(), m.GetWait())
	}, func(v *read.View, id record.MessageID) (err error) {
		out.Message, err = readMessage(v, auth.NamespaceOf(ctx), id, m.GetIncludePayload())
		if err == nil {
			out.Message.Waiting, err = waitingOf(ctx, v, id, out.Message.GetState())
		}
		if err != nil || !m.GetIncludeRequestHeaders() {
			return err
		}
		return cmp.Or(addRequestHeaders(v, id, out.Message), s.addChatTexts(v, auth.NamespaceOf(ctx), id, out.Message))
	})
	return out, err
}

// readMessage returns a message of a namespace, or its tombstone if the message was removed. Another tenant's message
// gives the same error as an unknown message.
func readMessage(v *read.View, namespace string, id record.MessageID, withPayload bool) (*sealanev1.Message, error) {
	mv, err := query.GetMessage(v.State, id, withPayload)
	if err != nil {
		return nil, err
	}
	if mv != nil {
		if mv.Message.Namespace != namespace {
			return nil, apierr.MessageNotFound(id)
		}
		return messageOf(v, mv, withPayload)
	}
	t, err := query.GetTombstone(v.State, id)
	if err != nil {
		return nil, err
	}
	if t == nil || t.Namespace != namespace {
		return nil, apierr.MessageNotFound(id)
	}
	return convert.TombstoneMessage(t), nil
}

// GetDeadLetter reads one dead letter with its attempts.
func (s *Service) GetDeadLetter(
	ctx context.Context, m *sealanev1.GetDeadLetterRequest,
) (*sealanev1.GetDeadLetterResponse, error) {
	ctx = read.Whole(ctx, auth.NamespaceOf(ctx), m)
	out := &sealanev1.GetDeadLetterResponse{}
	var err error
	out.Read, err = s.reader.ReadOne(ctx, "message_id", m.GetMessageId(), func(r *group.Shard) (read.Freshness, error) {
		return s.reader.Single(r, m.GetConsistency(), m.GetPosition(), m.GetWait())
	}, func(v *read.View, id record.MessageID) (err error) {
		_, quoted := request.CutGeneration(m.GetMessageId())
		out.DeadLetter, err = readDeadLetter(v, auth.NamespaceOf(ctx), id, cmp.Or(m.GetGeneration(), quoted))
		return err
	})
	return out, err
}

func readDeadLetter(
	v *read.View, namespace string, id record.MessageID, generation uint32,
) (*sealanev1.DeadLetter, error) {
	mv, err := query.GetMessage(v.State, id, false)
	if err != nil {
		return nil, err
	}
	if mv == nil || mv.Message.Namespace != namespace {
		return nil, apierr.MessageNotFound(id)
	}
	for i := len(mv.Generations) - 1; i >= 0; i-- {
		g := &mv.Generations[i]
		if g.DeadLetter != nil && (generation == 0 || g.Generation.Number == generation) {
			out := convert.DeadLetterOf(mv.Message, g, g.DeadLetter, v.Shard.Number, true)
			out.ReceiverKey, err = ReceiverKey(v, mv.Message, g.Generation)
			return out, err
		}
	}
	return nil, fmt.Errorf("%w: message %s, generation %d", apierr.ErrDeadLetterNotFound, id, generation)
}

// GetLane reads one lane.
func (s *Service) GetLane(ctx context.Context, m *sealanev1.GetLaneRequest) (*sealanev1.GetLaneResponse, error) {
	ctx = read.Whole(ctx, auth.NamespaceOf(ctx), m)
	var c request.Checker
	c.Lanes("destination", m.GetDestination())
	if _, exports := record.ExportShard(m.GetSlot()); !exports && m.GetSlot() >= catalog.MaxSpread {
		c.Fail("slot", "is %d, want 0 to %d", m.GetSlot(), catalog.MaxSpread-1)
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	namespace := auth.NamespaceOf(ctx)
	r, err := s.groups.FindSlot(ctx, namespace, m.GetDestination(), m.GetSlot())
	if err != nil {
		return nil, err
	}
	f, err := s.reader.Single(r, m.GetConsistency(), m.GetPosition(), m.GetWait())
	if err != nil {
		return nil, err
	}
	v, pending, err := s.reader.View(ctx, r, f)
	if err != nil {
		return nil, err
	}
	defer v.Close()
	out := &sealanev1.GetLaneResponse{Read: v.Read}
	if pending {
		return out, nil
	}
	rec, ok, err := query.LaneByName(v.State, namespace, m.GetDestination(), m.GetSlot())
	if err == nil && !ok {
		err = &record.Rejection{
			Reason: record.ErrLaneNotFound.Reason,
			Field:  "destination",
			Detail: fmt.Sprintf("%q has no lane in slot %d; a lane exists once a message has arrived",
				m.GetDestination(), m.GetSlot()),
		}
	}
	if err == nil {
		out.Lane, err = LaneOf(ctx, v, &rec)
	}
	return out, err
}

// WaitPosition waits until this node can serve reads that include a given log position.
func (s *Service) WaitPosition(
	ctx context.Context, m *sealanev1.WaitPositionRequest,
) (*sealanev1.WaitPositionResponse, error) {
	f, err := s.reader.FreshnessOf(sealanev1.Consistency_position, "position", []string{m.GetPosition()}, m.GetWait())
	if err != nil {
		return nil, err
	}
	for number := range f.Positions {
		r, err := s.groups.ShardAt(number)
		if err != nil {
			return nil, apierr.FieldError("position", err)
		}
		v, _, err := s.reader.View(ctx, r, f)
		if err != nil {
			return nil, err
		}
		v.Close()
		return &sealanev1.WaitPositionResponse{Read: v.Read}, nil
	}
	return nil, apierr.Invalid("position", "is required")
}

// WatchMessage sends a message now and after each change, until its current generation is terminal.
func (s *Service) WatchMessage(
	m *sealanev1.WatchMessageRequest, stream sealanev1.QueryService_WatchMessageServer,
) error {
	if err := s.Watch(stream.Context(), m, stream.Send); err != nil {
		return apierr.Response(err)
	}
	return nil
}

// Watch is WatchMessage for any transport.
func (s *Service) Watch(
	ctx context.Context, m *sealanev1.WatchMessageRequest, send func(*sealanev1.WatchMessageResponse) error,
) error {
	id, err := request.MessageID("id", m.GetId())
	if err != nil {
		return err
	}
	r, err := s.groups.ShardFor(id)
	if err != nil {
		return apierr.FieldError("id", err)
	}
	f, err := s.reader.Single(r, sealanev1.Consistency_CONSISTENCY_UNSPECIFIED, m.GetPosition(), nil)
	if err != nil {
		return err
	}
	w, stop, err := s.reader.Subscribe(ctx, r, id)
	if err != nil {
		return err
	}
	defer func() { stop() }()
	var last *sealanev1.Message
	since := f.Positions[r.Number]
	payload := m.GetIncludePayload()
	for {
		// The watched replica has gone, or a local replica has appeared. Reads now go to a different replica, which may
		// be behind the one that reports changes, so subscribe again.
		if wait.IsClosed(w.Gone) || w.Remote() && r.Here() != nil {
			next, end, err := s.reader.Subscribe(ctx, r, id)
			if err != nil {
				return err
			}
			stop()
			w, stop = next, end
		}
		if !w.Seen() {
			return apierr.ErrWatcherSlow
		}
		now, err := s.watched(ctx, r, f, id, payload)
		if err != nil {
			return s.groups.Restored(id, err)
		}
		changed := now.msg != nil && now.changedAt > since && !sameMessage(now.msg, last)
		if changed {
			if err := send(&sealanev1.WatchMessageResponse{Message: now.msg, Read: now.read}); err != nil {
				return err
			}
			last = now.msg
			since = 0
			payload = false
		}
		if now.done {
			return nil
		}
		if err := r.Ref.Failure(); err != nil {
			return err
		}
		if now.msg == nil && !wait.IsClosed(s.draining) {
			continue // the position is not applied yet; the next read waits for it
		}
		select {
		case <-w.Changed:
		case <-w.Again():
		case <-w.Gone:
		case <-s.draining:
			return apierr.ErrDraining
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// sameMessage compares two states of a watched message, ignoring the payload, which only the first response of a watch
// carries.
func sameMessage(now, last *sealanev1.Message) bool {
	if last == nil {
		return false
	}
	payload, versions := last.Payload, last.Versions
	last.Payload = now.Payload
	last.Versions = now.Versions
	same := proto.Equal(now, last)
	last.Payload = payload
	last.Versions = versions
	return same
}

// watchedState is the result of one read by a watch.
type watchedState struct {
	msg       *sealanev1.Message // nil while the watch's position is not reached
	read      *sealanev1.ReadMetadata
	changedAt uint64 // log index of the message's last change
	done      bool   // its current generation is terminal, or it was removed
}

func (s *Service) watched(
	ctx context.Context, r *group.Shard, f read.Freshness, id record.MessageID, withPayload bool,
) (st watchedState, err error) {
	sameReads := &sealanev1.GetMessageRequest{Id: id.String(), IncludePayload: withPayload}
	ctx = read.Whole(ctx, auth.NamespaceOf(ctx), sameReads)
	st.read, err = s.reader.Look(ctx, r, f, func(v *read.View) error {
		mv, err := query.GetMessage(v.State, id, withPayload)
		if err != nil {
			return err
		}
		if mv == nil || mv.Message.Namespace != auth.NamespaceOf(ctx) {
			st.changedAt = ^uint64(0)
			st.done = true
			st.msg, err = readMessage(v, auth.NamespaceOf(ctx), id, false)
			return err
		}
		if st.msg, err = messageOf(v, mv, withPayload); err != nil {
			return err
		}
		st.changedAt = lastChange(mv)
		current := GenerationNumber(mv, mv.Message.Current)
		st.done = current != nil && current.Generation.State.Terminal()
		return nil
	})
	return st, err
}

// lastChange returns the log index of the newest recorded change to a message.
func lastChange(v *query.MessageView) uint64 {
	at := v.Message.AcceptedIndex
	for i := range v.Generations {
		g := v.Generations[i].Generation
		at = max(at, g.CreatedIndex, g.TerminalIndex)
		for _, a := range v.Generations[i].Attempts {
			at = max(at, a.AdmittedIndex, a.OutcomeIndex)
			for j := range a.Resolutions {
				at = max(at, a.Resolutions[j].Index)
			}
		}
	}
	return at
}
