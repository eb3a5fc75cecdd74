package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/sealane/sealane/internal/catalog"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
)

func (r *receiver) bodies(path string) (out []string) {
	for _, one := range r.requests() {
		if one.path == path {
			out = append(out, string(one.body))
		}
	}
	return out
}

func (s *streamer) push(name, url, destination, subscription string) {
	s.t.Helper()
	s.put("destinations/"+name, fmt.Sprintf(`{%s"http":{"url":"%s/%s"}}`, destination, url, name))
	s.put("subscriptions/"+name, fmt.Sprintf(`{%s,"destination":%q}`, subscription, name))
}

func (s *streamer) caughtUp(names ...string) {
	s.t.Helper()
	for _, name := range names {
		s.until("no lag of "+name, func() bool { now := s.subscription(name); return now.Status == "ok" && now.Blocked == "" })
	}
}

// accepted counts the messages of a destination.
func (s *streamer) accepted(name string) (n uint64) {
	for _, l := range rest(s, &sealanev1.ListLanesResponse{}, "GET lanes?consistency=linearizable&destination="+name, "").Lanes {
		n += l.Pending + l.Kept.Delivered
	}
	return n
}

func fanOut(s *streamer) {
	r := newReceiver(s.t)
	s.put("streams/fan", `{}`)
	s.push("all", r.URL, `"lane":{"spread":3},`, `"stream":"fan"`)
	s.operate(`"pause_lane":{"destination":"all"}`)
	s.fill("fan", 3000, func(i int, m *sealanev1.PublishRequest) { // more than one scan, and than one queue
		if i%1000 == 999 {
			m.EventType, m.OrderingKey = "order.paid", "k"
		}
	})
	s.push("paid", r.URL, "", `"stream":"fan","start":"beginning","event_types":["order.*"]`)
	s.push("late", r.URL, "", `"stream":"fan","start":"end"`)
	s.caughtUp("all", "paid", "late")
	s.equal("messages", []uint64{s.accepted("all"), s.accepted("paid"), s.accepted("late")}, "[3000 3 0]")
	s.until("deliveries", func() bool { return len(r.requests()) == 3 })
	s.equal("in order", r.bodies("/paid"), "[999 1999 2999]")
	s.equal("event type", r.requests()[0].header.Get("Sealane-Attr-Event-Type"), "order.paid")
	s.refused("DELETE destinations/late", "", "DESTINATION_IN_USE", `subscription "late"`)

	s.operate(`"seek":{"subscription":"paid","to":"0-3000"}`)
	var listed []*sealanev1.EntryMessage
	s.until("the entry lists its messages", func() bool {
		listed = rest(s, &sealanev1.GetEntryResponse{}, "GET streams/fan/entries/0-3000", "").Messages
		return len(listed) == 3
	})
	var made []string
	for _, one := range listed {
		m := s.message(one.MessageId)
		made = append(made, fmt.Sprintf("%s %s %v", m.Subscription, m.EntryId, m.PossibleDuplicate))
	}
	slices.Sort(made)
	s.equal("messages of the entry", made, "[all 0-3000 false paid 0-3000 false paid 0-3000 true]")
}

func fullLane(s *streamer) {
	r := newReceiver(s.t)
	s.put("streams/tight", `{"retention_maxlen":1}`)
	s.push("narrow", r.URL, `"lane":{"max_pending":4},`, `"stream":"tight"`)
	s.push("broad", r.URL, "", `"stream":"tight"`)
	s.operate(`"pause_lane":{"destination":"narrow"}`)
	s.fill("tight", 10, func(_ int, m *sealanev1.PublishRequest) { m.OrderingKey = "k" })
	s.caughtUp("broad")
	s.until("it is blocked visibly, and holds its entries", func() bool {
		now := s.subscription("narrow")
		return strings.Contains(now.Blocked, "maximum of 4") && now.GetLag() == 6 && s.stream("tight").GetLength() == 6
	})
	s.refused("DELETE subscriptions/narrow", "", "SUBSCRIPTION_IN_USE", "6 entries")
	s.operate(`"resume_lane":{"destination":"narrow"}`)
	s.caughtUp("narrow")
	s.until("deliveries", func() bool { return len(r.requests()) == 20 })
	s.equal("each once, in order", r.bodies("/narrow"), "[0 1 2 3 4 5 6 7 8 9]")
}

func streamDestination(s *streamer) {
	for _, name := range []string{"left", "right"} {
		s.put("streams/"+name, `{}`)
		s.put("destinations/to-"+name, `{"stream":{"name":"`+name+`"}}`)
	}
	s.put("subscriptions/across", `{"stream":"left","destination":"to-right"}`)
	s.put("subscriptions/right", `{"stream":"right"}`)
	s.refused("PUT subscriptions/back", `{"stream":"right","destination":"to-left"}`, "CYCLE", "to-left")
	s.refused("PUT destinations/to-right", `{"stream":{"name":"left"}}`, "CYCLE", "left")
	s.refused("PUT destinations/to-none", `{"stream":{"name":"none"}}`, "STREAM_NOT_FOUND", `"none"`)
	s.refused("DELETE streams/right?force=true", "", "STREAM_IN_USE", "to-right")
	due := time.Now().Add(300 * time.Millisecond)
	id := rest(s, &sealanev1.SubmitResponse{}, "POST destinations/to-left/messages", "later",
		"Sealane-Deliver-At", due.Format(time.RFC3339Nano), "Sealane-Attr-Event-Type", "reminder").MessageId
	d := s.take("right", 1)[0]
	s.equal("entry", []any{string(d.Payload), d.EventType, d.PublishedAt.AsTime().After(due.Add(-50 * time.Millisecond))}, "[later reminder true]")
	s.until("delivered", func() bool { return s.message(id).State == sealanev1.GenerationState_DELIVERED })
	s.equal("evidence", s.message(id).Generations[0].Attempts[0].Outcome.Evidence.Details["entry_id"], "0-1")
}

// busyCluster calls a hook before each shard is read for a backup.
type busyCluster struct {
	sealanev1.ClusterServiceClient
	before func()
}

func (c busyCluster) Backup(ctx context.Context, m *sealanev1.BackupRequest, o ...grpc.CallOption) (sealanev1.ClusterService_BackupClient, error) {
	if !m.HoldOnly {
		c.before()
	}
	return c.ClusterServiceClient.Backup(ctx, m, o...)
}

// nameIn returns a name that is placed in one of four shards.
func nameIn(number uint16, suffix string) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("n", i); catalog.ShardOf("default", name+suffix, 0, 4) == number {
			return name
		}
	}
}

// One lane is backed up before the partition and one after it, while entries arrive and retention is on.
func TestRestoreResumesRelaying(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		r, old := newReceiver(t), startNode(t)
		s, earlier, name, later := newStreamer(t, old.n), nameIn(0, ""), nameIn(2, ":"), nameIn(3, "")
		s.put("streams/"+name, `{"retention_maxlen":1}`)
		for _, to := range []string{earlier, later} {
			s.push(to, r.URL, "", `"stream":"`+name+`"`)
			s.operate(`"pause_lane":{"destination":"` + to + `"}`)
		}
		published := 0
		dir := t.Backup(busyCluster{old.cluster, func() {
			published++
			s.publish(name, fmt.Sprint(published))
			s.caughtUp(earlier, later)
		}})

		restored, _ := t.Restore(dir, "new")
		s = newStreamer(t, restored.Start())
		reused := s.publish(name, "new")
		s.equal("no offset is used again", reused.EntryId, "0-3153600000001")
		s.put("subscriptions/workers", `{"stream":"`+name+`"}`)
		s.empty("workers") // until the cluster is resumed
		s.operate(`"resume_cluster":{}`)
		s.caughtUp(earlier, later)
		for to, want := range map[string]string{earlier: "[1:true 2:true 3:true new:false]", later: "[1:true 2:true 3:true 4:true new:false]"} {
			var got []string
			for _, one := range rest(s, &sealanev1.ListMessagesResponse{}, "GET messages?destination="+to, "").Messages {
				m := s.message(one.Id)
				got = append(got, fmt.Sprintf("%s:%v", m.Payload, m.PossibleDuplicate))
			}
			slices.Sort(got)
			s.equal("payloads, and whether they may be duplicates", got, want)
		}
		s.equal("messages of the event, without that of the lost entry 0-4", len(s.listed("event_id="+reused.EventId)), 2)
		checkShards(t, restored.Node())
	})
}

func startOfAPushSubscription(s *streamer) {
	r := newReceiver(s.t)
	s.put("streams/sales", `{"partitions":3}`)
	s.push("first", r.URL, "", `"stream":"sales"`)
	s.publish("sales", "old")
	s.arrives(r, "/first", "old")

	const body = `{"stream":"sales","destination":"first"}`
	const refusal = `start is required, because stream "sales" already has entries (1): want beginning to send them, end`
	preview := previewBody(`{"apply_subscription":{"name":"renamed","subscription":` + body + `}}`)
	for range s.nodes {
		s.refused("PUT subscriptions/renamed", body, "INVALID_REQUEST", refusal)
	}
	for range s.nodes {
		s.refused(previewCall, preview, "INVALID_REQUEST", refusal)
	}
	for range s.nodes {
		again := rest(s, &sealanev1.ApplySubscriptionResponse{}, "PUT subscriptions/first", body)
		expect(s, "the creating call, repeated, is unchanged", again.Unchanged, true)
	}

	// A copy of what get shows must not turn the default into a choice.
	shown := s.subscription("first")
	shown.Name = "renamed"
	s.refused("PUT subscriptions/renamed", protojson.Format(shown), "INVALID_REQUEST", refusal)
	s.refused("GET subscriptions/renamed", "", "SUBSCRIPTION_NOT_FOUND", "renamed")

	s.push("late", r.URL, "", `"stream":"sales","start":"end"`)
	s.push("whole", r.URL, "", `"stream":"sales","start":"beginning"`)
	expect(s, "a start that was given", s.subscription("whole").Start, "beginning")
	s.putDestination("endpoint", `{"profile":"none","subscribe":{"stream":"sales"},"http":{"url":"`+r.URL+`/endpoint"}}`)
	s.put("subscriptions/group", `{"stream":"sales"}`)
	expect(s, "what a group reads", payloadsOf(s.take("group", 1)), []string{"old"})
	s.arrives(r, "/whole", "old")
	s.publish("sales", "new")
	s.arrives(r, "/late", "new")
	s.arrives(r, "/endpoint", "new")
	s.arrives(r, "/first", "old", "new")

	// A name that is used again is a new subscription, but a stream that is made again has no entries.
	s.complete("DELETE subscriptions/first?force=true", "")
	s.refused("PUT subscriptions/first", body, "INVALID_REQUEST", "start is required")
	s.deleteDestination("endpoint")
	s.complete("DELETE streams/sales?force=true", "")
	rest(s, &sealanev1.PreviewApplyResponse{}, previewCall,
		previewBody(`{"apply_stream":{"name":"sales"}}`, `{"apply_subscription":{"name":"first","subscription":`+body+`}}`))
	s.put("streams/sales", `{}`)
	s.put("subscriptions/first", body)
}
