package resources

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testscale"
)

const (
	limit     = 512 * mib
	allShards = 16
)

// burst is a set of callers that all send their items at the same moment.
type burst struct {
	name                 string
	send                 sender
	callers, items, size int // with 0 callers, the burst runs only at full scale
	publishes            bool
}

var bursts = []burst{
	{"grpc-batch", grpcBatch, testscale.Pick(10, 40), 16, mib, false},
	{"rest-batch", restBatch, testscale.Pick(3, 40), 16, mib, false},
	{"grpc-submit", grpcSubmit, testscale.Pick(150, 300), 1, mib, false},
	{"rest-submit", restSubmit, testscale.Pick(0, 300), 1, mib, false},
	{"raw-submit", rawSubmit, testscale.Pick(0, 300), 1, mib, false},
	{"submit-stream", submitStream, testscale.Pick(0, 40), 16, mib, false},
	{"grpc-batch-of-1000", grpcBatch, testscale.Pick(0, 40), 1000, 16 << 10, false},
	{"grpc-publish-batch", grpcPublishBatch, testscale.Pick(0, 40), 16, mib, true},
	{"rest-publish-batch", restPublishBatch, testscale.Pick(0, 40), 16, mib, true},
	{"grpc-publish", grpcPublish, testscale.Pick(0, 300), 1, mib, true},
	{"raw-publish", rawPublish, testscale.Pick(60, 300), 1, mib, true},
	{"publish-stream", publishStream, testscale.Pick(4, 40), 16, mib, true},
}

// run returns when everything is delivered or in the stream.
func (b burst) run(c *cluster) {
	c.parallel(b.callers, func() error { return b.send(c, messages(b.items, b.size)) })
	if !b.publishes {
		c.awaitDelivered(b.callers * b.items)
		return
	}
	out, err := c.client.Streams().GetStream(c.ctx, &sealanev1.GetStreamRequest{Name: name})
	if got := int(out.GetStream().GetLength()); err != nil || got != b.callers*b.items {
		c.t.Errorf("the stream has %d entries, want %d: %v", got, b.callers*b.items, err)
	}
}

func eachBurst(t *testing.T, list []burst, nodes, limit, bound int, prepare func(*cluster)) {
	for _, b := range list {
		if b.callers == 0 {
			continue
		}
		t.Run(b.name, func(t *testing.T) {
			c := startCluster(t, t.TempDir(), nodes, limit)
			prepare(c)
			b.run(c)
			c.checkPeak(bound)
		})
	}
}

func overAllShards(c *cluster) { c.define(allShards) }

func TestBurstsWithinLimit(t *testing.T) { eachBurst(t, bursts, 1, limit, limit, overAllShards) }

func TestBurstsWithDefaults(t *testing.T) {
	testscale.OnlyFull(t, "it sends gigabytes")
	eachBurst(t, bursts[:4], 1, 0, 1024*mib, overAllShards)
}

func TestBurstsThroughFollower(t *testing.T) {
	testscale.OnlyFull(t, "it sends gigabytes")
	eachBurst(t, bursts[:4], 3, limit, limit, func(c *cluster) {
		c.define(1)
		probe, err := c.client.Submit(c.ctx, client.Message{Destination: name, DeliverAt: time.Now().Add(time.Hour)})
		must(c.t, err)
		status, err := c.client.Cluster().GetCluster(c.ctx, &sealanev1.GetClusterRequest{})
		must(c.t, err)
		for _, s := range status.GetCluster().GetShards() {
			if strings.HasPrefix(probe.Position, fmt.Sprint(s.Number, ":")) && s.Leader == c.entry.ID {
				c.enterAt(c.nodes[1])
			}
		}
	})
}

// A node that was down is sent, and applies, the logs of all shards at once.
func TestCatchingUp(t *testing.T) {
	testscale.OnlyFull(t, "it sends gigabytes")
	c := startCluster(t, t.TempDir(), 3, limit)
	c.define(allShards)
	late := c.nodes[2]
	late.Stop()
	bursts[0].run(c)
	late.Start()
	c.until(func() error {
		status, err := c.client.Cluster().GetCluster(c.ctx, &sealanev1.GetClusterRequest{})
		for _, s := range status.GetCluster().GetShards() {
			for _, r := range s.Replicas {
				if r.Lag == nil || r.GetLag() > 0 {
					return fmt.Errorf("shard %d is behind on %s", s.Number, r.NodeId)
				}
			}
		}
		return err
	})
	c.checkPeak(limit)
}

func TestBatchOfEmptyItems(t *testing.T) {
	wire := &sealanev1.SubmitBatchRequest{}
	wire.ProtoReflect().SetUnknown(bytes.Repeat([]byte{1<<3 | 2, 0}, 8_000_000)) // field 1, of length 0
	text := []byte(`{"messages":[{}` + strings.Repeat(",{}", 8_000_000) + `]}`)
	c := startCluster(t, t.TempDir(), 1, limit)
	_, overGRPC := c.client.Delivery().SubmitBatch(c.ctx, wire)
	overREST := c.rest(http.MethodPost, "/v1/messages:batch", "", text, &sealanev1.SubmitBatchResponse{})
	for _, err := range []error{overGRPC, overREST} {
		e, ok := client.AsError(err)
		if !ok || e.Code != codes.InvalidArgument || e.Acceptance != sealanev1.Acceptance_NOT_ACCEPTED ||
			!strings.Contains(e.Message, "messages") || !strings.Contains(e.Message, "1000") {
			t.Errorf("got %v, want a refusal that names the field and its limit", err)
		}
	}
	c.checkPeak(limit)
}

func TestLargeReads(t *testing.T) {
	c := startCluster(t, t.TempDir(), 1, limit)
	c.define(1)
	readers := testscale.Pick(30, 300)
	_, err := c.client.Subscriptions().ApplySubscription(c.ctx, &sealanev1.ApplySubscriptionRequest{
		Name: name, Subscription: &sealanev1.Subscription{Stream: name, Type: "stream", MaxInFlight: proto.Uint32(1000)},
	})
	must(t, err)
	must(t, publishStream(c, messages(readers, mib)))
	some := func(count int, err error) error {
		if err == nil && count == 0 {
			return fmt.Errorf("a read returned nothing")
		}
		return err
	}
	c.parallel(300, func() error {
		out, err := c.client.Streams().ListEntries(c.ctx, &sealanev1.ListEntriesRequest{Name: name})
		return some(len(out.GetEntries()), err)
	})
	c.parallel(readers, func() error {
		var out sealanev1.ListEntriesResponse
		err := c.rest(http.MethodGet, "/v1/streams/"+name+"/entries", "", nil, &out)
		return some(len(out.Entries), err)
	})
	c.parallel(readers, func() error {
		for {
			out, err := c.client.Subscriptions().Read(c.ctx, &sealanev1.ReadRequest{Name: name, Count: 1})
			if err != nil || len(out.Deliveries) > 0 {
				return err
			}
		}
	})
	c.checkPeak(limit)
}
