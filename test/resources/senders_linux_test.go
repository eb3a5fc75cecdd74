package resources

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testapi"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// noise does not compress. Payloads are parts of it.
var noise = sync.OnceValue(func() []byte {
	b := make([]byte, 16*mib)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
})

// A sender returns when all its messages are accepted.
type sender func(c *cluster, messages []*sealanev1.SubmitRequest) error

func (c *cluster) parallel(callers int, call func() error) {
	c.t.Helper()
	var all errgroup.Group
	for range callers {
		all.Go(call)
	}
	must(c.t, all.Wait())
}

func messages(count, size int) (out []*sealanev1.SubmitRequest) {
	for i := range count {
		at := i % (len(noise()) / size) * size
		out = append(out, &sealanev1.SubmitRequest{Destination: name, IdempotencyKey: client.NewKey(), Payload: noise()[at : at+size]})
	}
	return out
}

var httpClient = &http.Client{Transport: &http.Transport{ExpectContinueTimeout: time.Minute}}

// rest makes a call, and repeats it after Retry-After while the node is unavailable.
func (c *cluster) rest(method, path, key string, body []byte, out proto.Message) error {
	for broken, again := 0, false; ; again = true {
		header := []string{"Content-Type", "application/json"}
		if key != "" {
			header = append(header, "Idempotency-Key", key)
		}
		if again && len(body) > 0 {
			header = append(header, "Expect", "100-continue") // spares the upload of a body that is refused again
		}
		resp, err := testapi.REST{URL: c.url, Client: c.http}.Do(c.ctx, method, path, bytes.NewReader(body), header...)
		if err != nil && resp.Status == 0 && broken < 3 { // a busy machine can make this a slow sender, which is cut off
			broken++
			continue
		}
		if err != nil {
			return err
		}
		if resp.Status == http.StatusOK {
			return protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(resp.Body, out)
		}
		var st spb.Status
		if err := protojson.Unmarshal(resp.Body, &st); err != nil || codes.Code(st.Code) != codes.Unavailable {
			return cmp.Or(err, status.ErrorProto(&st))
		}
		seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After"))
		<-time.After(time.Duration(max(seconds, 1)) * time.Second)
	}
}

func (c *cluster) post(path string, in, out proto.Message) error {
	body, err := protojson.Marshal(in)
	if err != nil {
		return err
	}
	return c.rest(http.MethodPost, path, "", body, out)
}

// batches returns a sender that resends the items of a batch that were temporarily refused.
func batches[R interface{ GetError() *spb.Status }](call func(*cluster, []*sealanev1.SubmitRequest) ([]R, error)) sender {
	return func(c *cluster, left []*sealanev1.SubmitRequest) error {
		for {
			results, err := call(c, left)
			if err != nil {
				return err
			}
			var again []*sealanev1.SubmitRequest
			for i, m := range left {
				if err := status.ErrorProto(results[i].GetError()); status.Code(err) == codes.Unavailable {
					again = append(again, m)
				} else if err != nil {
					return err
				}
			}
			if left = again; len(left) == 0 {
				return nil
			}
			<-time.After(100 * time.Millisecond)
		}
	}
}

func entries(ms []*sealanev1.SubmitRequest) *sealanev1.PublishBatchRequest {
	out := &sealanev1.PublishBatchRequest{}
	for _, m := range ms {
		out.Entries = append(out.Entries, &sealanev1.PublishRequest{Stream: name, IdempotencyKey: m.IdempotencyKey, Payload: m.Payload})
	}
	return out
}

var (
	grpcBatch = batches(func(c *cluster, ms []*sealanev1.SubmitRequest) ([]*sealanev1.SubmitResult, error) {
		out, err := c.client.Delivery().SubmitBatch(c.ctx, &sealanev1.SubmitBatchRequest{Messages: ms})
		return out.GetResults(), err
	})
	restBatch = batches(func(c *cluster, ms []*sealanev1.SubmitRequest) ([]*sealanev1.SubmitResult, error) {
		var out sealanev1.SubmitBatchResponse
		err := c.post("/v1/messages:batch", &sealanev1.SubmitBatchRequest{Messages: ms}, &out)
		return out.Results, err
	})
	grpcPublishBatch = batches(func(c *cluster, ms []*sealanev1.SubmitRequest) ([]*sealanev1.PublishResult, error) {
		out, err := c.client.Streams().PublishBatch(c.ctx, entries(ms))
		return out.GetResults(), err
	})
	restPublishBatch = batches(func(c *cluster, ms []*sealanev1.SubmitRequest) ([]*sealanev1.PublishResult, error) {
		var out sealanev1.PublishBatchResponse
		err := c.post("/v1/entries:batch", entries(ms), &out)
		return out.Results, err
	})
)

func grpcSubmit(c *cluster, ms []*sealanev1.SubmitRequest) error {
	_, err := c.client.Submit(c.ctx, client.Message{Destination: name, Payload: ms[0].Payload})
	return err
}

func grpcPublish(c *cluster, ms []*sealanev1.SubmitRequest) error {
	_, err := c.client.Publish(c.ctx, client.Entry{Stream: name, Payload: ms[0].Payload})
	return err
}

func restSubmit(c *cluster, ms []*sealanev1.SubmitRequest) error {
	return c.post("/v1/messages", ms[0], &sealanev1.SubmitResponse{})
}

func rawSubmit(c *cluster, ms []*sealanev1.SubmitRequest) error {
	path := fmt.Sprintf("/v1/destinations/%s/messages", name)
	return c.rest(http.MethodPost, path, ms[0].IdempotencyKey, ms[0].Payload, &sealanev1.SubmitResponse{})
}

func rawPublish(c *cluster, ms []*sealanev1.SubmitRequest) error {
	path := fmt.Sprintf("/v1/streams/%s/entries", name)
	return c.rest(http.MethodPost, path, ms[0].IdempotencyKey, ms[0].Payload, &sealanev1.PublishResponse{})
}

func submitStream(c *cluster, ms []*sealanev1.SubmitRequest) (err error) {
	var refused error
	s := c.client.Stream(c.ctx)
	for _, m := range ms {
		err = cmp.Or(err, s.Submit(client.Message{Destination: name, Payload: m.Payload},
			func(_ client.Accepted, err error) { refused = cmp.Or(refused, err) }))
	}
	s.Close()
	return cmp.Or(err, refused)
}

func publishStream(c *cluster, ms []*sealanev1.SubmitRequest) (err error) {
	var refused error
	p := c.client.Publisher(c.ctx)
	for _, m := range ms {
		err = cmp.Or(err, p.Publish(client.Entry{Stream: name, Payload: m.Payload},
			func(_ client.Published, err error) { refused = cmp.Or(refused, err) }))
	}
	p.Close()
	return cmp.Or(err, refused)
}
