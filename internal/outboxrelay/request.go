package outboxrelay

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/client"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Cluster is how a relay reaches Sealane: through a client, or a node's own services.
type Cluster struct {
	GetCaller    func(context.Context, *sealanev1.GetCallerRequest) (*sealanev1.GetCallerResponse, error)
	SubmitBatch  func(context.Context, *sealanev1.SubmitBatchRequest) (*sealanev1.SubmitBatchResponse, error)
	PublishBatch func(context.Context, *sealanev1.PublishBatchRequest) (*sealanev1.PublishBatchResponse, error)
}

// Remote is the cluster that a client talks to.
func Remote(c *client.Client) Cluster {
	return Cluster{
		GetCaller: func(ctx context.Context, r *sealanev1.GetCallerRequest) (*sealanev1.GetCallerResponse, error) {
			return c.Query().GetCaller(ctx, r)
		},
		SubmitBatch: func(
			ctx context.Context, r *sealanev1.SubmitBatchRequest,
		) (*sealanev1.SubmitBatchResponse, error) {
			return c.Delivery().SubmitBatch(ctx, r)
		},
		PublishBatch: func(
			ctx context.Context, r *sealanev1.PublishBatchRequest,
		) (*sealanev1.PublishBatchResponse, error) {
			return c.Streams().PublishBatch(ctx, r)
		},
	}
}

const callTimeout = 15 * time.Second

// answer is Sealane's answer for one row: an entry, event or message ID, or an error.
type answer struct {
	id  string
	err error
}

// call sends rows that are all for streams or all for destinations, and returns an answer for each.
func (c Cluster) call(ctx context.Context, rows []*row) ([]answer, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	send := c.submit
	if rows[0].Stream != "" {
		send = c.publish
	}
	answers, err := send(ctx, rows)
	if err == nil && len(answers) != len(rows) {
		err = fmt.Errorf("got %d results for %d rows", len(answers), len(rows))
	}
	return answers, err
}

func (c Cluster) submit(ctx context.Context, rows []*row) (answers []answer, err error) {
	req := &sealanev1.SubmitBatchRequest{}
	for _, r := range rows {
		req.Messages = append(req.Messages, &sealanev1.SubmitRequest{
			Destination:    r.Destination,
			Namespace:      r.Namespace,
			CreatedAt:      timestamppb.New(r.CreatedAt),
			Payload:        r.Payload,
			ContentType:    r.ContentType,
			IdempotencyKey: r.ID,
			OrderingKey:    r.OrderingKey,
			Attributes:     r.attributes(),
			Traceparent:    r.Traceparent,
			Tracestate:     r.Tracestate,
			SubmitBy:       timestamp(r.submitBy),
			DeliverAt:      timestamp(r.DeliverAt),
			ExpireAt:       timestamp(r.ExpireAt),
			Headers:        r.Headers,
		})
	}
	resp, err := c.SubmitBatch(ctx, req)
	for _, r := range resp.GetResults() {
		answers = append(answers, answer{r.GetSubmitted().GetMessageId(), status.ErrorProto(r.GetError())})
	}
	return answers, err
}

func (c Cluster) publish(ctx context.Context, rows []*row) (answers []answer, err error) {
	req := &sealanev1.PublishBatchRequest{}
	for _, r := range rows {
		req.Entries = append(req.Entries, &sealanev1.PublishRequest{
			Stream:         r.Stream,
			Namespace:      r.Namespace,
			CreatedAt:      timestamppb.New(r.CreatedAt),
			Payload:        r.Payload,
			ContentType:    r.ContentType,
			IdempotencyKey: r.ID,
			OrderingKey:    r.OrderingKey,
			Attributes:     r.attributes(),
			Traceparent:    r.Traceparent,
			Tracestate:     r.Tracestate,
			SubmitBy:       timestamp(r.submitBy),
			DeliverAt:      timestamp(r.DeliverAt),
			ExpireAt:       timestamp(r.ExpireAt),
			EventType:      r.EventType,
			OriginStream:   r.OriginStream,
			Versions:       r.Versions,
		})
	}
	resp, err := c.PublishBatch(ctx, req)
	for _, r := range resp.GetResults() {
		p := r.GetPublished()
		id := cmp.Or(p.GetEntryId(), p.GetEventId(), p.GetMessageId())
		answers = append(answers, answer{id, status.ErrorProto(r.GetError())})
	}
	return answers, err
}

// attributes returns the row's attributes plus its outbox ID. A receiver needs that ID to recognize a duplicate,
// because a duplicate gets a new entry or message ID.
func (r *row) attributes() map[string]string {
	out := make(map[string]string, len(r.Attributes)+2)
	maps.Copy(out, r.Attributes)
	out["outbox-id"] = r.ID
	if r.PossibleDuplicate {
		out["outbox-possible-duplicate"] = "true"
	}
	return out
}

func timestamp(t *time.Time) *timestamppb.Timestamp {
	if t == nil {
		return nil
	}
	return timestamppb.New(*t)
}
