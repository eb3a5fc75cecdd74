package ingest

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Publisher is the part of the StreamService that appends entries.
type Publisher struct{ s *Service }

// Publisher returns the part of the service that publishes to streams.
func (s *Service) Publisher() Publisher { return Publisher{s} }

// Publish appends one entry.
func (p Publisher) Publish(ctx context.Context, m *sealanev1.PublishRequest) (*sealanev1.PublishResponse, error) {
	results, err := runBatch(ctx, p.s.definitions, []*sealanev1.PublishRequest{m}, p.start)
	if err != nil {
		return nil, err
	}
	return results[0].GetPublished(), status.ErrorProto(results[0].GetError())
}

// PublishBatch appends several entries, each with its own result.
func (p Publisher) PublishBatch(
	ctx context.Context, b *sealanev1.PublishBatchRequest,
) (*sealanev1.PublishBatchResponse, error) {
	if err := checkBatch("entries", b.GetEntries()); err != nil {
		return nil, apierr.SubmitStatus(err, true).Err()
	}
	results, err := runBatch(ctx, p.s.definitions, b.GetEntries(), p.start)
	return &sealanev1.PublishBatchResponse{Results: results}, err
}

// PublishStream publishes continuously.
func (p Publisher) PublishStream(call sealanev1.StreamService_PublishStreamServer) error {
	type result = sealanev1.PublishStreamResult
	pipe := &pipeline[*sealanev1.PublishStreamItem, *result]{
		s: p.s,
		read: func() ([]*sealanev1.PublishStreamItem, error) {
			m, err := call.Recv()
			return m.GetItems(), err
		},
		write: func(results []*result) error { return call.Send(&sealanev1.PublishStreamResponse{Results: results}) },
		start: func(ctx context.Context, lookup *definitions.Lookup, e *envelope,
			item *sealanev1.PublishStreamItem, done func(*result),
		) {
			out := &result{Sequence: item.GetSequence()}
			p.start(ctx, lookup, e, item.GetEntry(), func(r *sealanev1.PublishResult) {
				out.Result = &sealanev1.PublishStreamResult_Published{Published: r.GetPublished()}
				if r.GetError() != nil {
					out.Result = &sealanev1.PublishStreamResult_Error{Error: r.GetError()}
				}
				done(out)
			})
		},
	}
	return pipe.run(call.Context())
}

func (p Publisher) start(
	ctx context.Context, lookup *definitions.Lookup, e *envelope, m *sealanev1.PublishRequest,
	done func(*sealanev1.PublishResult),
) {
	fail := func(err error, certain bool) {
		done(&sealanev1.PublishResult{
			Result: &sealanev1.PublishResult_Error{Error: apierr.SubmitStatus(err, certain).Proto()},
		})
	}
	cmd, d, err := p.prepare(ctx, lookup, e, m)
	if err != nil {
		fail(err, true)
		return
	}
	if err := p.s.admit(ctx, e, d.Namespace, cmd.Entry.Payload, m.GetAttributes()); err != nil {
		fail(err, true)
		return
	}
	sh := p.route(d, cmd)
	if m.LostId != nil {
		if err := p.s.publishLost(ctx, m, cmd, sh.Number); err != nil {
			fail(err, true)
			return
		}
	}
	warnings := d.PublishWarnings(&cmd.Entry.Labels)
	e.sequence.Add(sh.Shard, cmd, func(results []command.Result, err error) {
		if err == nil {
			err = results[0].Err()
		}
		if err != nil {
			fail(err, false)
			return
		}
		out := publishResponse(cmd.Part, sh, &results[0])
		out.Warnings = append(out.Warnings, warnings...)
		done(&sealanev1.PublishResult{Result: &sealanev1.PublishResult_Published{Published: out}})
	})
}

// publishResponse converts the result of a publish that was accepted.
func publishResponse(p record.Part, sh *group.Shard, r *command.Result) *sealanev1.PublishResponse {
	out := &sealanev1.PublishResponse{Position: convert.PositionText(sh.Number, r.Index), Deduplicated: r.Deduplicated}
	if r.Ref.ID.IsZero() {
		out.EntryId = stream.EntryID{Partition: p.Partition, Offset: r.Stream.Offset}.String()
		out.EventId = eventID(p, r)
		return out
	}
	out.MessageId = r.Ref.ID.String()
	if id := r.Given(); !id.IsZero() {
		out.EventId = id.String()
	}
	if r.State.Terminal() && r.State != record.StateDelivered {
		const text = "idempotency_key belongs to a delayed publish that is %s, so nothing is appended; use a new key"
		out.Warnings = []string{fmt.Sprintf(text, r.State)}
	}
	return out
}

// eventID returns the event ID of a published entry. For a deduplicated publish the ID depends on when the entry was
// first published, and is empty if the shard does not know that time.
func eventID(p record.Part, r *command.Result) string {
	if id := r.Given(); !id.IsZero() {
		return id.String()
	}
	at := r.At
	if r.Deduplicated {
		at = r.Stream.FirstPublishedAt
	}
	if at == 0 {
		return ""
	}
	return p.EventID(&record.StreamEntry{Offset: r.Stream.Offset, At: at}).String()
}

// prepare validates a publish request and builds its command. After an error the entry was certainly not accepted,
// because nothing was proposed.
func (p Publisher) prepare(
	ctx context.Context, lookup *definitions.Lookup, e *envelope, m *sealanev1.PublishRequest,
) (*command.Publish, *definitions.Definition, error) {
	if wait.IsClosed(p.s.draining) {
		return nil, nil, apierr.ErrDraining
	}
	var c request.Checker
	cmd := c.Publish(m, p.s.cfg.MaxPayloadBytes)
	if err := c.Err(); err != nil {
		return nil, nil, err
	}
	namespace, err := p.s.enter(ctx, lookup, e, m.Namespace, m.CreatedAt)
	if err != nil {
		return nil, nil, err
	}
	cmd.EpochLimit = e.epochLimit
	d, err := lookup.Definition(ctx, catalog.Streams, namespace, m.GetStream())
	if err != nil {
		stopped := p.s.stoppedLost(ctx, namespace, stream.Key(m.GetStream(), 1), m.LostId, m.CreatedAt)
		return nil, nil, cmp.Or(stopped, err)
	}
	entry := &cmd.Entry
	if err := p.addVersions(ctx, e, d, m, entry); err != nil {
		return nil, nil, err
	}
	entry.TraceParent, entry.TraceState = traceOf(entry.TraceParent, entry.TraceState, e)
	return cmd, d, checkSubmitBy(cmd.SubmitBy, entry.IdempotencyKey, d.Spec.IdempotencyWindow, time.Now())
}

// route chooses the partition of an entry, sets it in the command, and returns the partition's shard.
func (p Publisher) route(d *definitions.Definition, cmd *command.Publish) *group.Shard {
	var random [4]byte
	p.s.random.Fill(random[:])
	partition := catalog.SlotOf(cmd.Entry.OrderingKey, cmd.Entry.IdempotencyKey, random[:], uint32(len(d.Shards)))
	cmd.Part = d.Part(partition)
	return d.Shards[partition]
}

// Append publishes an entry on behalf of a destination or a dead-letter export whose target is a stream. After any
// error other than replication.ErrMaybeAccepted, nothing was appended.
func (p Publisher) Append(
	ctx context.Context, namespace, name string, cmd *command.Publish,
) (entryID string, err error) {
	lookup := p.s.definitions.NewLookup()
	d, err := lookup.Definition(ctx, catalog.Streams, namespace, name)
	if err != nil {
		return "", err
	}
	d.Platform().Label(&cmd.Entry, len(cmd.Entry.Parts) > 0 || p.s.upgrader.Available(rules.TracedCopies))
	// The entry continues work that was already accepted, so it uses the Raft log's queue for internal commands, which
	// a lack of disk space refuses only once the reserve is exhausted.
	r, err := p.route(d, cmd).Do(ctx, replication.Engine, cmd)
	if err = cmp.Or(err, r.Err()); err == nil {
		return stream.EntryID{Partition: cmd.Partition, Offset: r.Stream.Offset}.String(), nil
	}
	if !apierr.NotAccepted(err) {
		err = fmt.Errorf("%w: %w", replication.ErrMaybeAccepted, err)
	}
	return "", err
}
