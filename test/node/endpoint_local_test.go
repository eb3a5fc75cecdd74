package node

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing/synctest"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testnode"
)

// shardOf returns the shard of a destination's first lane.
func shardOf(t *testnode.T, groups *group.Set, destination string) *group.Shard {
	t.Helper()
	sh, err := groups.FindSlot(t.Context(), "default", destination, 0)
	t.Must(err)
	return sh
}

// nameAway returns a name that by itself would not place a destination in the shard of a stream.
func (s *streamer) nameAway(prefix, stream string) string {
	shards := partsOf(s.node().n).Groups.Cluster.Shards
	for i := range 100 {
		if name := fmt.Sprint(prefix, i); catalog.ShardOf("default", name, 0, shards) != catalog.ShardOf("default", stream+":", 0, shards) {
			return name
		}
	}
	s.t.Fatal("the cluster has only one shard")
	return ""
}

// storedMessage returns the record of the message that an endpoint got for an event.
func (s *streamer) storedMessage(endpoint string, event *sealanev1.PublishResponse) *record.Message {
	time.Sleep(time.Second) // every replica has it then, and the cursor is saved
	synctest.Wait()
	rows := s.listed("destination=" + endpoint + "&event_id=" + event.EventId)
	s.equal("messages of the event", len(rows), 1)
	id, err := record.ParseID(rows[0].Id)
	s.must(err)
	v, err := query.GetMessage(partsOf(s.node().n).Groups.Shards()[id.Shard()].Replica.Load().Reader(), id, false)
	s.must(err)
	return v.Message
}

func endpointPlacement(s *streamer, r *receiver) {
	s.put("streams/home", `{}`)
	s.put("streams/wide", `{"partitions": 2}`)
	fresh, old, spread, wide := s.nameAway("fresh", "home"), s.nameAway("old", "home"), s.nameAway("spread", "home"), s.nameAway("wide", "wide")
	s.putDestination(old, `{"http": {"url": "`+r.URL+`"}}`)
	s.putDestination(old, endpointBody(r.URL, `"stream": "home"`))
	s.putDestination(fresh, endpointBody(r.URL+"/fresh", `"stream": "home"`))
	s.putDestination(spread, endpointBody(r.URL, `"stream": "home"`, `, "lane": {"spread": 2}`))
	s.putDestination(wide, endpointBody(r.URL, `"stream": "wide"`))
	paused := s.nameAway("paused", "home")
	s.putDestination(paused+"?paused=true", endpointBody(r.URL, `"stream": "home"`))
	event := s.publish("home", "first")
	for name, want := range map[string]bool{fresh: true, paused: true, old: false, spread: false} {
		s.equal(name+" shares the payload", s.storedMessage(name, event).SharedIn != 0, want)
	}
	s.equal("an endpoint of two partitions shares", s.storedMessage(wide, s.publish("wide", "x")).SharedIn, 0)

	// The lane stays where it is when the endpoint changes its stream, and when its name is used again.
	home := s.storedMessage(fresh, event).ID.Shard()
	s.putDestination(fresh, endpointBody(r.URL+"/fresh", `"stream": "wide"`))
	s.equal("the shard after a move", s.storedMessage(fresh, s.publish("wide", "moved")).ID.Shard(), home)
	s.deleteDestination(fresh)
	s.putDestination(fresh, `{"http": {"url": "`+r.URL+`/fresh"}}`)
	s.enqueue(fresh, "submitted")
	s.arrives(r, "/fresh", "first", "moved", "submitted")
	s.until("all three are listed", func() bool { return len(s.listed("destination="+fresh)) == 3 })
	found, err := s.node().query.GetLane(s.t.Context(), &sealanev1.GetLaneRequest{Destination: fresh})
	s.must(err)
	s.equal("the lane's shard", found.Lane.Shard, home)
}

// A publish makes the messages itself, leaves them to the relay while a lane is full or a burst lasts, and then begins
// again. Neither change may lose, repeat or reorder an event.
func publishRelaysForItself(s *streamer, r *receiver) {
	s.put("streams/direct", `{}`)
	s.putDestination("roomy", endpointBody(r.URL+"/roomy", `"stream": "direct"`))
	s.putDestination("narrow", endpointBody(r.URL+"/narrow", `"stream": "direct"`, `, "lane": {"max_pending": 3}`))
	var want []string
	inOwnEntry := func() bool {
		want = append(want, fmt.Sprint("single ", len(want)))
		event := s.publish("direct", want[len(want)-1], "Sealane-Ordering-Key", "k")
		return strings.HasSuffix(event.Position, fmt.Sprint(":", s.storedMessage("roomy", event).AcceptedIndex))
	}
	inOwnEntry()
	s.equal("the second event is relayed by its publish", inOwnEntry(), true)

	s.operate(`"pause_lane": {"destination": "narrow"}`)
	for range 5 {
		inOwnEntry()
	}
	s.equal("so is one beside a full lane", inOwnEntry(), false)
	s.patchDestination("narrow", `{"lane": {"max_pending": 1000}}`)
	s.operate(`"resume_lane": {"destination": "narrow"}`)
	s.caughtUp("narrow")
	s.equal("and one after that", inOwnEntry(), true)

	// The attributes make a round of the relay larger than one log entry takes.
	s.fill("direct", 300, func(i int, m *sealanev1.PublishRequest) {
		m.OrderingKey = "k"
		m.Attributes = map[string]string{"large": strings.Repeat("x", 8000)}
		want = append(want, strconv.Itoa(i))
	})
	s.caughtUp("narrow", "roomy")
	s.equal("and one after a burst", inOwnEntry(), true)
	for _, path := range []string{"/roomy", "/narrow"} {
		s.until("all events", func() bool { return len(r.bodies(path)) >= len(want) })
		s.equal("each arrived once and in order", slices.Equal(r.bodies(path), want), true)
	}
}

func eventIsAdmittedWithItsPublish(s *streamer, r *receiver) {
	s.put("streams/idle", `{}`)
	s.putDestination("hook", endpointBody(r.URL+"/hook", `"stream": "idle"`))
	s.storedMessage("hook", s.publish("idle", "first")) // the relay has caught up after that
	time.Sleep(200 * time.Millisecond)                  // a follower applies the log entry of that linearizable read a little later
	log := shardOf(s.t, partsOf(s.node().n).Groups, "hook").Replica.Load().Group
	deliver := func(through *bench) (event *sealanev1.PublishResponse, entries uint64) {
		before := log.Applied()
		event = newStreamer(s.t, through.n).publish("idle", "x")
		time.Sleep(200 * time.Millisecond)
		return event, log.Applied() - before
	}
	_, entries := deliver(s.node())
	s.equal("entries without a connection that may be reused", entries, 3)
	for _, node := range s.nodes { // the leader and both followers
		deliver(node)
		event, entries := deliver(node)
		s.equal("entries with one", entries, 2)
		m := s.message(s.storedMessage("hook", event).ID.String())
		s.equal("the state", m.State, sealanev1.GenerationState_DELIVERED)
		s.equal("the position of the admission", m.Generations[0].Attempts[0].AdmittedPosition, event.Position)
		sent := r.requests()
		s.equal("the event ID that was sent", sent[len(sent)-1].id, event.EventId)
	}
}

// A customer at its quota gets its space back as soon as the endpoint no longer keeps the payloads.
func sharedPayloadsReturnTheirSpace(s *streamer, r *receiver) {
	for name, shorter := range map[string]string{"dropped": `{"payload_retention": "1s"}`, "removed": `{"retention": "60s"}`} {
		s.put("streams/"+name, `{"retention_max_age": "5s"}`)
		s.putDestination(name, endpointBody(r.URL, `"stream": "`+name+`"`))
		s.publish(name, strings.Repeat("x", 70_000))
		stored := func() bool {
			time.Sleep(90 * time.Second)
			objects := rest(s, &sealanev1.GetDiskUsageResponse{}, "GET cluster/disk-usage", "").Objects
			for _, o := range objects {
				if o.Name == name && o.Bytes >= 70_000 {
					return true
				}
			}
			return false
		}
		s.equal("the trimmed entry is kept", stored(), true)
		s.patchDestination(name, shorter)
		s.equal("it is kept with "+shorter, stored(), false)
	}
}
