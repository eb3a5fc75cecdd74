package node

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

const (
	reusedNamespace = "acme"
	groupOfJobs     = `{"stream": "jobs", "type": "stream"}`
	storeOfJobs     = `{"stream": "jobs", "type": "event_store"}`
)

// reuseBench gives the names of a namespace, its stream jobs and its subscription work to new objects.
type reuseBench struct {
	*streamer
	cluster *trio
	in      []string
}

func TestNameUsedAgain(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*reuseBench){
		"more partitions":  func(b *reuseBench) { b.otherPartitions(1, 4, `{"timeout_ms": 0}`) },
		"fewer partitions": func(b *reuseBench) { b.otherPartitions(4, 1, `{"timeout_ms": 0}`) },
		"lost read": func(b *reuseBench) {
			b.otherPartitions(1, 4, `{"timeout_ms": 0, "lost": ["an-earlier-request"]}`)
		},
		"limits":                        (*reuseBench).otherLimits,
		"consumers":                     (*reuseBench).otherConsumers,
		"owner token":                   (*reuseBench).oldOwnerToken,
		"node cut off":                  func(b *reuseBench) { b.nodeCutOff(true) },
		"cut off before its first read": func(b *reuseBench) { b.nodeCutOff(false) },
		"open stream":                   (*reuseBench).openStream,
		"push":                          (*reuseBench).otherEndpoint,
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				c := startCluster(t, 3, func(cfg *server.Config) {
					cfg.Shards = 3
					cfg.Seams.CleanupEvery = 200 * time.Millisecond
				})
				c.until(t.Context(), "n1", "all voters", replicated(3))
				s := newStreamer(t, slices.Collect(maps.Values(c.Nodes()))...)
				test(&reuseBench{streamer: s, cluster: c, in: inNamespace(reusedNamespace)})
			})
		})
	}
}

func (b *reuseBench) create(partitions int, subscription string) {
	b.customer(reusedNamespace, "")
	b.putIn(reusedNamespace, "streams/jobs", fmt.Sprintf(`{"partitions": %d}`, partitions))
	b.putIn(reusedNamespace, "subscriptions/work", subscription)
}

func (b *reuseBench) replace(partitions int, subscription string) {
	b.deleted(rest(b.streamer, &sealanev1.Operation{}, "DELETE namespaces/"+reusedNamespace+"?now=true", ""))
	b.create(partitions, subscription)
}

func (b *reuseBench) publishJobs(n int) {
	for i := range n {
		b.publish("jobs", "job", append(b.in, "Idempotency-Key", fmt.Sprint("job-", i))...)
	}
}

func (b *reuseBench) readWork(body string) *sealanev1.ReadResponse {
	b.t.Helper()
	return rest(b.streamer, &sealanev1.ReadResponse{}, "POST subscriptions/work:read", body, b.in...)
}

// readEverywhere reads once through each node.
func (b *reuseBench) readEverywhere(body string) (all []*sealanev1.Delivery) {
	b.t.Helper()
	for range b.nodes {
		pass(300 * time.Millisecond) // a replica that lags would make the read return less than it could
		all = append(all, b.readWork(body).Deliveries...)
	}
	return all
}

// wantJobs publishes entries, and expects an equal share of them from each node.
func (b *reuseBench) wantJobs() []*sealanev1.Delivery {
	b.t.Helper()
	const jobs = 12
	b.publishJobs(jobs)
	all := b.readEverywhere(fmt.Sprintf(`{"timeout_ms": 0, "count": %d}`, jobs/len(b.nodes)))
	b.equal("deliveries", len(all), jobs)
	return all
}

// poll starts a long read on each node. The function that it returns checks that the deletion has ended them.
func (b *reuseBench) poll() (ended func()) {
	var polls sync.WaitGroup
	for _, n := range b.nodes {
		polls.Go(func() {
			code, out := n.call(b.t, "POST", "/v1/subscriptions/work:read", `{"timeout_ms": 60000}`, b.in...)
			if code != http.StatusNotFound {
				b.t.Errorf("a read of the deleted subscription: %d %v", code, out)
			}
		})
	}
	pass(time.Second)
	return polls.Wait
}

func (b *reuseBench) otherPartitions(before, after int, firstRead string) {
	b.create(before, groupOfJobs)
	old := b.wantJobs()
	ended := b.poll()
	b.replace(after, groupOfJobs)
	ended()
	b.readEverywhere(firstRead)
	b.wantJobs()
	for i, d := range old {
		call := "POST subscriptions/work:" + []string{"ack", "nack", "extend"}[i%3]
		out := rest(b.streamer, &sealanev1.AckResponse{}, call, `{"receipts": ["`+d.Receipt+`"]}`, b.in...)
		b.equal(call, apierr.ReasonOf(status.FromProto(out.Results[0].Error)), "INVALID_RECEIPT")
	}
}

// otherLimits has two subscriptions that differ only in a limit. Both are at version 1.
func (b *reuseBench) otherLimits() {
	b.create(1, `{"stream": "jobs", "type": "stream", "max_in_flight": 1}`)
	b.readEverywhere(`{"timeout_ms": 0}`)
	b.replace(1, groupOfJobs)
	b.wantJobs()
}

func (b *reuseBench) otherConsumers() {
	b.create(1, groupOfJobs)
	for range 2 { // the second calls are still to be recorded when the namespace is deleted
		b.readEverywhere(`{"timeout_ms": 200, "consumer": "leaves"}`)
		b.readEverywhere(`{"timeout_ms": 200, "consumer": "stays"}`)
	}
	b.replace(1, groupOfJobs)
	b.readEverywhere(`{"timeout_ms": 0, "consumer": "stays"}`)
	for _, pause := range []time.Duration{time.Second, 20 * time.Second} {
		pass(pause)
		var names []string
		for _, c := range rest(b.streamer, &sealanev1.Subscription{}, "GET subscriptions/work", "", b.in...).Consumers {
			names = append(names, c.Name)
		}
		b.equal(fmt.Sprint("the consumers after ", pause), names, []string{"stays"})
	}
}

func (b *reuseBench) oldOwnerToken() {
	b.create(4, storeOfJobs)
	b.publishJobs(8)
	old := b.readWork(`{"timeout_ms": 0}`)
	b.replace(1, storeOfJobs)
	token := `{"owner_token": "` + old.OwnerToken + `"`
	ids := `["` + strings.Join(old.ScannedThrough, `", "`) + `"]`
	for call, field := range map[string]string{"read": "after", "commit": "entry_ids"} {
		call = "POST subscriptions/work:" + call
		for range b.nodes {
			b.refused(call, token+`}`, "NOT_OWNER", "", b.in...)
			b.refused(call, token+`, "`+field+`": `+ids+`}`, "INVALID_REQUEST", "partitions 0 to 0", b.in...)
		}
	}
	b.publishJobs(8)
	b.equal("the new owner's entries", len(b.readWork(`{"timeout_ms": 0, "count": 10}`).Deliveries), 8)
}

// nodeCutOff has a node that learns of the deletion and of the new namespace together, while a read waits there.
func (b *reuseBench) nodeCutOff(readsBefore bool) {
	b.create(3, groupOfJobs)
	pass(time.Second)
	var ended func()
	if readsBefore {
		ended = b.poll()
	}
	for _, other := range []string{"n1", "n2"} {
		b.t.Network.Hold("n3", other)
		b.t.Network.Hold(other, "n3")
	}
	pass(5 * time.Second)
	if !readsBefore {
		ended = b.poll()
	}
	b.streamer = newStreamer(b.t, b.cluster.Node("n1"), b.cluster.Node("n2"))
	b.replace(4, groupOfJobs)
	b.publishJobs(12) // the old read must get none of them
	b.t.Network.Heal()
	healed := time.Now()
	ended()
	if waited := time.Since(healed); waited > 20*time.Second {
		b.t.Errorf("the read of the deleted subscription went on for %s", waited)
	}
	b.cluster.until(b.t.Context(), "n3", "all voters", replicated(3))
	b.streamer = newStreamer(b.t, b.cluster.Node("n3"))
	b.wantJobs()
}

// openStream keeps its namespace. Once cleanup has erased a stream, its successor gets the same internal names. A
// Consume call without credit does not look at its subscription, and so never sees that the name was free.
func (b *reuseBench) openStream() {
	b.in = nil
	b.put("streams/jobs", `{"partitions": 1}`)
	b.put("subscriptions/work", groupOfJobs)
	call, err := sealanev1.NewSubscriptionServiceClient(b.node().conn).Consume(b.t.Context())
	b.must(err)
	next := func() error {
		b.must(call.Send(&sealanev1.ConsumeRequest{Name: "work", Credit: 1}))
		_, err := call.Recv()
		return err
	}
	b.publishJobs(2)
	b.must(next())
	b.put("subscriptions/work", `{"stream": "jobs", "type": "stream", "max_in_flight": 50}`)
	pass(time.Second)
	b.must(next()) // a new version is still the same subscription

	b.operate(`"delete_stream": {"stream": "jobs", "force": true}`)
	var ids []string
	for _, m := range rest(b.streamer, &sealanev1.ListMessagesResponse{}, "GET messages", "").Messages {
		ids = append(ids, m.Id)
	}
	b.operate(`"purge": {"message_ids": ["` + strings.Join(ids, `", "`) + `"]}`)
	b.until("the stream is erased", func() bool {
		state := partsOf(b.cluster.Node("n1")).Groups.ControlState()
		named, err := catalog.Streams.Lookup(state, catalog.DefaultNamespace, "jobs")
		b.must(err)
		return named.Key == ""
	})
	b.put("streams/jobs", `{"partitions": 4}`)
	b.put("subscriptions/work", groupOfJobs)
	b.publishJobs(12)
	b.equal("the old call", apierr.ReasonOf(status.Convert(next())), "SUBSCRIPTION_NOT_FOUND")
	b.wantJobs()
}

func (b *reuseBench) otherEndpoint() {
	const endpoint = `{"profile": "none", "http": {"url": %q}, "lane": {"spread": %d}, "subscribe": {"stream": "jobs"}}`
	receiver := newReceiver(b.t)
	b.create(1, groupOfJobs)
	for round, lanes := range []int{3, 1, 2} {
		b.replace(4-lanes, groupOfJobs)
		path := fmt.Sprint("/round-", round)
		b.putIn(reusedNamespace, "destinations/hook", fmt.Sprintf(endpoint, receiver.URL+path, lanes))
		b.publishJobs(8)
		b.until("all entries reach "+path, func() bool {
			return len(slices.DeleteFunc(receiver.requests(), func(r received) bool { return r.path != path })) == 8
		})
	}
}
