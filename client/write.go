package client

import (
	"cmp"
	"context"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Submits and publishes share their retries, routing and pipelining. This file holds all that differs between them.

// writeRequest is a *SubmitRequest or a *PublishRequest.
type writeRequest interface {
	proto.Message
	GetPayload() []byte
	GetIdempotencyKey() string
	GetLostId() string
	GetNamespace() string
	GetOrderingKey() string
	GetContentType() string
	GetEventType() string
	GetAttributes() map[string]string
	GetTraceparent() string
	GetTracestate() string
	GetSubmitBy() *timestamppb.Timestamp
}

// writeResponse is a *SubmitResponse or a *PublishResponse.
type writeResponse interface{ GetPosition() string }

// streamTarget returns the cache key of a stream, which differs from that of a destination with the same name.
func streamTarget(name string) string { return "stream/" + name }

// targetOf is the key under which the shard and the idempotency window of a request's target are remembered.
func targetOf(req writeRequest) string {
	if r, ok := req.(*sealanev1.PublishRequest); ok {
		return namedTarget(r.Namespace, streamTarget(r.GetStream()))
	}
	r := req.(*sealanev1.SubmitRequest)
	return namedTarget(r.Namespace, r.GetDestination())
}

// namedTarget adds the namespace that a request names, if any, to the key of its target.
func namedTarget(namespace *string, target string) string {
	if namespace == nil {
		return target
	}
	return *namespace + ":" + target
}

// payloadBytes returns the size of a request's payload in all its versions.
func payloadBytes(req writeRequest) int {
	n := len(req.GetPayload())
	publish, _ := req.(*sealanev1.PublishRequest)
	for _, payload := range publish.GetVersions() {
		n += len(payload)
	}
	return n
}

// withSubmitBy returns a copy of req with a new submit_by. A call may still be reading the original.
func withSubmitBy(req writeRequest, by time.Time) writeRequest {
	req = proto.CloneOf(req)
	setSubmitBy(req, timestamppb.New(by))
	return req
}

func setSubmitBy(req writeRequest, by *timestamppb.Timestamp) {
	switch r := req.(type) {
	case *sealanev1.PublishRequest:
		r.SubmitBy = by
	case *sealanev1.SubmitRequest:
		r.SubmitBy = by
	}
}

// unsendable refuses a request that gRPC cannot encode. It would otherwise be retried as if its response had been
// lost, and break the call of every request that is packed with it.
func unsendable(req writeRequest) (refusal *Error) {
	if proto.Size(req) > maxMessageBytes {
		return tooLarge(payloadBytes(req))
	}
	text := func(field, value string) {
		if !utf8.ValidString(value) {
			refusal = &Error{
				Code:       codes.InvalidArgument,
				Reason:     "INVALID_REQUEST",
				Field:      field,
				Message:    field + " is not valid UTF-8",
				Acceptance: sealanev1.Acceptance_NOT_ACCEPTED,
			}
		}
	}
	pairs := func(field string, m map[string]string) {
		for name, value := range m {
			text(field, name)
			text(field, value)
		}
	}
	text("content_type", req.GetContentType())
	text("event_type", req.GetEventType())
	text("idempotency_key", req.GetIdempotencyKey())
	text("lost_id", req.GetLostId())
	text("namespace", req.GetNamespace())
	text("ordering_key", req.GetOrderingKey())
	text("traceparent", req.GetTraceparent())
	text("tracestate", req.GetTracestate())
	pairs("attributes", req.GetAttributes())
	switch r := req.(type) {
	case *sealanev1.PublishRequest:
		text("stream", r.GetStream())
		text("origin_stream", r.GetOriginStream())
		for eventType := range r.GetVersions() {
			text("versions", eventType)
		}
	case *sealanev1.SubmitRequest:
		text("destination", r.GetDestination())
		pairs("headers", r.GetHeaders())
	}
	return refusal
}

func writeOnce(ctx context.Context, l link, req writeRequest) (resp writeResponse, err error) {
	if r, ok := req.(*sealanev1.PublishRequest); ok {
		resp, err = sealanev1.NewStreamServiceClient(l).Publish(ctx, r)
	} else {
		resp, err = sealanev1.NewDeliveryServiceClient(l).Submit(ctx, req.(*sealanev1.SubmitRequest))
	}
	if err = checkResponse(req, resp, err); err != nil {
		return nil, err
	}
	return resp, nil
}

// wire hides from a Stream whether it carries submits or publishes, which use different gRPC methods and messages.
type wire interface {
	open(context.Context, link) (grpc.ClientStream, error)
	pack([]*item) any
	receive(grpc.ClientStream) ([]writeResult, error)
	// call sends items as one unary batch call instead of on the streaming call.
	call(context.Context, link, []*item) ([]writeResult, error)
}

// writeResult is the result of one item of a streaming call: a response or a refusal.
type writeResult struct {
	sequence uint64
	response writeResponse
	refusal  error
}

func resultOf(sequence uint64, response writeResponse, refusal error) writeResult {
	if checkResponse(nil, response, refusal) == nil {
		return writeResult{sequence: sequence, response: response}
	}
	return writeResult{sequence: sequence, refusal: cmp.Or(refusal, errResponseMismatch)}
}

type submitWire struct{}

func (submitWire) open(ctx context.Context, l link) (grpc.ClientStream, error) {
	return sealanev1.NewDeliveryServiceClient(l).SubmitStream(ctx)
}

func (submitWire) pack(items []*item) any {
	packed := make([]*sealanev1.SubmitStreamItem, len(items))
	for i, it := range items {
		packed[i] = &sealanev1.SubmitStreamItem{Sequence: it.number, Message: it.req.(*sealanev1.SubmitRequest)}
	}
	return &sealanev1.SubmitStreamRequest{Items: packed}
}

func (submitWire) receive(rpc grpc.ClientStream) ([]writeResult, error) {
	var resp sealanev1.SubmitStreamResponse
	err := rpc.RecvMsg(&resp)
	results := make([]writeResult, len(resp.GetResults()))
	for i, r := range resp.GetResults() {
		results[i] = resultOf(r.GetSequence(), r.GetSubmitted(), status.ErrorProto(r.GetError()))
	}
	return results, err
}

type publishWire struct{}

func (publishWire) open(ctx context.Context, l link) (grpc.ClientStream, error) {
	return sealanev1.NewStreamServiceClient(l).PublishStream(ctx)
}

func (publishWire) pack(items []*item) any {
	packed := make([]*sealanev1.PublishStreamItem, len(items))
	for i, it := range items {
		packed[i] = &sealanev1.PublishStreamItem{Sequence: it.number, Entry: it.req.(*sealanev1.PublishRequest)}
	}
	return &sealanev1.PublishStreamRequest{Items: packed}
}

func (publishWire) receive(rpc grpc.ClientStream) ([]writeResult, error) {
	var resp sealanev1.PublishStreamResponse
	err := rpc.RecvMsg(&resp)
	results := make([]writeResult, len(resp.GetResults()))
	for i, r := range resp.GetResults() {
		results[i] = resultOf(r.GetSequence(), r.GetPublished(), status.ErrorProto(r.GetError()))
	}
	return results, err
}
