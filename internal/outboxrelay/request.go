package outboxrelay

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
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
	CheckOutbox  func(context.Context, *sealanev1.CheckOutboxRequest) (*sealanev1.CheckOutboxResponse, error)
	// These act in a namespace, or in that of the relay if the name is empty.
	Cancel     func(ctx context.Context, namespace string, r *sealanev1.CancelRequest) error
	Reschedule func(ctx context.Context, namespace string, r *sealanev1.RescheduleRequest) error
}

// Remote is the cluster that a client talks to.
func Remote(c *client.Client) Cluster {
	in := func(namespace string) sealanev1.DeliveryServiceClient {
		if namespace == "" {
			return c.Delivery()
		}
		return c.In(namespace).Delivery()
	}
	return Cluster{
		GetCaller:    plain(c.Query().GetCaller),
		SubmitBatch:  plain(c.Delivery().SubmitBatch),
		PublishBatch: plain(c.Streams().PublishBatch),
		CheckOutbox:  plain(c.Delivery().CheckOutbox),
		Cancel: func(ctx context.Context, namespace string, r *sealanev1.CancelRequest) error {
			_, err := in(namespace).Cancel(ctx, r)
			return err
		},
		Reschedule: func(ctx context.Context, namespace string, r *sealanev1.RescheduleRequest) error {
			_, err := in(namespace).Reschedule(ctx, r)
			return err
		},
	}
}

// plain gives a call of a gRPC client the signature that it has in a server.
func plain[Q, A any](call func(context.Context, Q, ...grpc.CallOption) (A, error)) func(context.Context, Q) (A, error) {
	return func(ctx context.Context, request Q) (A, error) { return call(ctx, request) }
}

const callTimeout = 15 * time.Second

// check calls CheckOutbox. A node of release 0.14 lacks that call, and gives an empty answer.
func (c Cluster) check(ctx context.Context, r *sealanev1.CheckOutboxRequest) (*clusterInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := c.CheckOutbox(ctx, r)
	if e, ok := client.AsError(err); ok && e.Code == codes.Unimplemented {
		return &clusterInfo{}, nil
	}
	return resp, err
}

// answer is Sealane's answer for one row: an entry, event or message ID and the ID that receivers get, or an error.
type answer struct {
	id, eventID string
	err         error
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
			LostId:         r.LostID,
		})
	}
	resp, err := c.SubmitBatch(ctx, req)
	for _, r := range resp.GetResults() {
		id := r.GetSubmitted().GetMessageId()
		answers = append(answers, answer{id, id, status.ErrorProto(r.GetError())})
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
			LostId:         r.LostID,
		})
	}
	resp, err := c.PublishBatch(ctx, req)
	for _, r := range resp.GetResults() {
		p := r.GetPublished()
		id := cmp.Or(p.GetEntryId(), p.GetEventId(), p.GetMessageId())
		answers = append(answers, answer{id, p.GetEventId(), status.ErrorProto(r.GetError())})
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
