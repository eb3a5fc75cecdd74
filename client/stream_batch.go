package client

import (
	"context"
	"slices"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// A proxy's limit on the size of a request applies to a streaming call as a whole. When the proxy cuts such a call, all
// unanswered items are in doubt, and sending them again would hit the limit again. So a client that has seen that sends
// each batch as a call of its own from then on. A refusal then covers exactly one batch, which is halved. Large items
// always travel that way, so that one over the limit gets a definite answer.

const (
	batchCalls = 4 // limit on concurrent batch calls to one node
	largeItem  = maxPackedBytes / 2
	// itemOverhead is an upper bound on the bytes of protobuf framing around one item in a request.
	itemOverhead = 16
)

// limitBatches lowers the client's limit on the bytes of a batch. Once there is a limit, every batch is sent as a unary
// call instead of on a streaming call.
func (c *Client) limitBatches(bytes int) {
	for {
		old := c.batchBytes.Load()
		if old != 0 && old <= int64(bytes) || c.batchBytes.CompareAndSwap(old, int64(bytes)) {
			return
		}
	}
}

// batchLimit returns the size limit of one batch, and the function that measures an item. Unless a proxy imposes a
// limit, the payload size is a good enough estimate.
func (c *Client) batchLimit() (bytes int, sizeOf func(*item) int) {
	if limit := c.batchBytes.Load(); limit != 0 {
		return int(limit), encodedSize
	}
	return maxPackedBytes, payloadSize
}

func payloadSize(it *item) int { return payloadBytes(it.req) }
func encodedSize(it *item) int { return proto.Size(it.req) + itemOverhead }

func (c *Client) needsOwnCall(batch []*item) bool {
	return c.batchBytes.Load() != 0 || slices.ContainsFunc(batch, func(it *item) bool {
		return payloadSize(it) >= largeItem
	})
}

// sendInOwnCall sends a batch as a unary call in the background. It first waits until fewer than batchCalls such calls
// are in progress.
func (k *streamCall) sendInOwnCall(batch []*item) error {
	select {
	case k.slots <- struct{}{}:
	case <-k.ctx.Done():
		return k.ctx.Err()
	}
	k.otherCalls = true
	k.ownCalls.Go(func() {
		defer func() { <-k.slots }()
		results, err := k.s.wire.call(k.s.client.scope.outgoing(k.ctx), k.e.link, batch)
		switch {
		case k.ctx.Err() != nil: // the call to this node has ended, and endedLocked sends the items again
		case len(batch) > 1 && tooLargeForProxy(err):
			k.halve(batch)
		case err != nil:
			k.answer(allRefused(batch, err))
		default:
			k.answer(results)
		}
	})
	return nil
}

func allRefused(batch []*item, err error) []writeResult {
	results := make([]writeResult, len(batch))
	for i, it := range batch {
		results[i] = writeResult{sequence: it.number, refusal: err}
	}
	return results
}

// halve handles a batch that a proxy refused as too large. It lowers the batch limit to half of the batch's size, and
// queues the items again.
func (k *streamCall) halve(batch []*item) {
	s := k.s
	s.mu.Lock()
	defer s.mu.Unlock()
	bytes := 0
	for _, it := range batch {
		bytes += encodedSize(it)
	}
	s.client.limitBatches(min(bytes/2, maxPackedBytes))
	batch = slices.DeleteFunc(batch, func(it *item) bool { return it.call != k }) // drop items that were given up
	for _, it := range batch {
		it.sent = false
		it.call = nil
		k.unanswered--
	}
	s.dispatchLocked(batch)
}

func (submitWire) call(ctx context.Context, l link, batch []*item) ([]writeResult, error) {
	req := &sealanev1.SubmitBatchRequest{}
	for _, it := range batch {
		req.Messages = append(req.Messages, it.req.(*sealanev1.SubmitRequest))
	}
	resp, err := sealanev1.NewDeliveryServiceClient(l).SubmitBatch(ctx, req)
	if err = checkResponse(req, resp, err); err != nil {
		return nil, err
	}
	results := make([]writeResult, len(batch))
	for i, r := range resp.GetResults() {
		results[i] = resultOf(batch[i].number, r.GetSubmitted(), status.ErrorProto(r.GetError()))
	}
	return results, nil
}

func (publishWire) call(ctx context.Context, l link, batch []*item) ([]writeResult, error) {
	req := &sealanev1.PublishBatchRequest{}
	for _, it := range batch {
		req.Entries = append(req.Entries, it.req.(*sealanev1.PublishRequest))
	}
	resp, err := sealanev1.NewStreamServiceClient(l).PublishBatch(ctx, req)
	if err = checkResponse(req, resp, err); err != nil {
		return nil, err
	}
	results := make([]writeResult, len(batch))
	for i, r := range resp.GetResults() {
		results[i] = resultOf(batch[i].number, r.GetPublished(), status.ErrorProto(r.GetError()))
	}
	return results, nil
}
