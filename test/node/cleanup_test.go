package node

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// storedVersions counts the versions of all definitions in all replicas.
func storedVersions(s *streamer, names ...string) (control, shards int) {
	for _, b := range s.nodes {
		s.must(catalog.All(partsOf(b.n).Groups.ControlState(), func(catalog.Version) error { control++; return nil }))
		for r := range partsOf(b.n).Groups.Replicas() {
			s.must(query.EachNewestVersion(r.Reader(), func(string, string, uint64) error { shards++; return nil }))
			for _, name := range names {
				old, _, err := query.OldVersions(r.Reader(), "default", name)
				s.must(err)
				shards += len(old)
			}
		}
	}
	return control, shards
}

// The cluster has four nodes, so the leader of the control group reads some shards on other nodes.
func TestClusterCleansUp(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 4, func(cfg *server.Config) { cfg.Seams.CleanupEvery = 50 * time.Millisecond })
		c.until(t.Context(), "n1", "three voters", replicated(3))
		nodes := slices.Collect(maps.Values(c.Nodes()))
		s, r := newStreamer(t, nodes...), newReceiver(t)
		hook := func(path string) string { return fmt.Sprintf(`{"http":{"url":%q}}`, r.URL+path) }
		submit := func() string {
			id := s.node().submit(t, &sealanev1.SubmitRequest{Destination: "d", Payload: []byte("payload")}).GetMessageId()
			s.node().await(t, id, sealanev1.GenerationState_DELIVERED)
			return id
		}

		s.put("streams/orders", `{"partitions":2}`)
		for i := range 30 {
			name := "workers"
			if i%2 == 0 {
				name = fmt.Sprint("workers-", i)
			}
			s.put("subscriptions/"+name, `{"stream":"orders"}`)
			s.complete("DELETE subscriptions/"+name, "")
		}
		s.put("subscriptions/last", `{"stream":"orders"}`)
		s.publish("orders", "entry")
		s.complete("DELETE streams/orders?force=true", "")

		s.put("destinations/d", hook("/1"))
		id := submit()
		for i := range policy.KeptVersions + 5 {
			s.put("destinations/d", hook(fmt.Sprint("/", i+2)))
		}
		s.until("only the pinned version and the newest 100 are left", func() bool {
			control, shards := storedVersions(s, "d")
			return control == len(nodes)*(policy.KeptVersions+1) && shards == 3*2
		})
		s.refused("GET destinations/d?version=6", "", "DESTINATION_NOT_FOUND", "version 6 was removed")
		rest(s, &sealanev1.Destination{}, "GET destinations/d?version=1", "")

		s.operate(`"close_lane":{"destination":"d","delete_destination":true}`)
		s.equal("the version of a deleted destination's message", s.message(id).GetDestinationVersion(), 1)
		s.operate(fmt.Sprintf(`"purge":{"message_ids":[%q]}`, id))
		s.until("nothing is left", func() bool {
			control, shards := storedVersions(s)
			return control+shards == 0
		})

		s.put("destinations/d", hook("/new"))
		s.equal("the first version of a name that is used again", s.message(submit()).GetDestinationVersion(), 1)
		s.equal("its receiver", r.requests()[1].path, "/new")
		s.put("streams/orders", `{}`)
		s.put("subscriptions/workers", `{"stream":"orders"}`)
		s.equal("the lane", s.subscription("workers").GetLane(), "orders:workers")
		s.empty("workers")
		s.operate(`"verify_digests":{}`)
		checkShards(t, nodes...)
	})
}

func TestQuotationsGoWithThePayload(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		var requests atomic.Int32
		url := t.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader([]int{500, 422, 500, 200}[requests.Add(1)-1])
			_, _ = io.Copy(w, r.Body) // a failure would leave out the quotation, which the test expects first
		})).URL
		s := newStreamer(t, startNode(t).n)
		s.put("destinations/d", `{"http": {"url": "`+url+`", "status_rules": {"422": "dead_letter"}}, "payload_retention": "60s"}`)
		id := s.submitTo("d", "DE89370400440532013000").MessageId
		s.awaitState(id, "DEAD_LETTERED")
		s.operate(`"replay": {"message_ids": ["` + id + `"], "allow_duplicate": true}`)
		s.awaitState(id, "DELIVERED")
		quotations := func() (n int) {
			for _, path := range []string{"messages/" + id, "deadLetters", "deadLetterCounts?by_cause=true", "lanes"} {
				n += strings.Count(s.text("GET "+path), "DE89370400440532013000")
			}
			return n + len(s.deadLetters("error=DE8937"))
		}
		expect(s, "quoted at first", quotations() > 3, true)
		pass(time.Minute)
		s.until("the payload is removed", func() bool { return s.message(id).PayloadRemovedAt != nil })
		expect(s, "the quotations", quotations(), 0)
		s.contains("the ledger", s.text("GET messages/"+id), "HTTP_500")
	})
}

func TestPayloadRetention(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b, r := startNode(t), newReceiver(t)
		s := newStreamer(t, b.n)
		definition := `{"http":{"url":"` + r.URL + `"},"retention":"3600s","payload_retention":"%s"}`
		s.refused("PUT destinations/d", fmt.Sprintf(definition, "3601s"), "INVALID_REQUEST", "payload_retention")
		s.put("destinations/d", fmt.Sprintf(definition, "60s"))
		s.equal("the setting", rest(s, &sealanev1.Destination{}, "GET destinations/d", "").GetPayloadRetention().AsDuration(), time.Minute)
		submit := &sealanev1.SubmitRequest{Destination: "d", Payload: []byte(strings.Repeat("x", 2000)), IdempotencyKey: "key"}
		id := b.submit(t, submit).GetMessageId()
		b.await(t, id, sealanev1.GenerationState_DELIVERED)

		// The host's tests cover when it proposes this.
		sh := shardOf(t, partsOf(b.n).Groups, "d")
		d, _, err := record.NewestDestination(sh.Here().Reader(), "default", "d")
		s.must(err)
		s.equal("the setting in the shard", d.PayloadRetention, time.Minute)
		s.until("the payload is removed", func() bool {
			result, err := sh.Do(t.Context(), replication.Engine, &command.DropPayloads{Lane: 1, Before: policy.MaxTime, Max: 1})
			return err == nil && result.Removed == 1
		})

		m := s.message(id)
		if m.GetPayloadRemovedAt() == nil || len(m.GetPayload()) != 0 || m.GetPayloadSize() != 2000 {
			t.Errorf("the message: %v", m)
		}
		s.equal("a repeated submit", b.submit(t, submit).GetMessageId(), id)
		rest(s, &sealanev1.Operation{}, "POST operations",
			fmt.Sprintf(`{"operation_id":"again","reason":"test","replay":{"message_ids":[%q],"allow_duplicate":true}}`, id))
		if o := b.api(t).AwaitEnd("again"); o.GetState() != sealanev1.OperationState_REJECTED || !strings.Contains(o.String(), "PAYLOAD_REMOVED") {
			t.Errorf("the replay: %v", o)
		}
		checkShards(t, b.n)
	})
}
