package node

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
)

// relayKeptFor is how long an idle partition keeps what it has loaded for relaying.
const relayKeptFor = 30 * time.Second

// quiet waits until no partition has a goroutine or a timer, which leaves only the log to wake one.
func quiet(c *trio, s *streamer) {
	s.t.Helper()
	pass(relayKeptFor)
	s.until("no partition has a goroutine or a timer", func() bool {
		return c.sum("sealane_partition_tasks_") == 0
	})
}

func (s *streamer) awaitLength(name string, want uint64) {
	s.t.Helper()
	s.until(fmt.Sprint("length ", want, " of ", name), func() bool { return s.stream(name).GetLength() == want })
}

func withoutKey(_ int, m *sealanev1.PublishRequest) { m.IdempotencyKey = "" }

// Each kind of event must start work in a partition that has gone idle, and the partition must go idle again.
func TestIdlePartitionsAreWokenByEvents(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 1)
		s, r := newStreamer(t, c.Node("n1")), newReceiver(t)
		s.put("streams/wide", `{"partitions":64}`)
		s.put("subscriptions/wide-group", `{"stream":"wide"}`)
		s.push("wide-push", r.URL, "", `"stream":"wide"`)
		s.put("streams/busy", `{"retention_maxlen":5}`)
		s.push("hook", r.URL, "", `"stream":"busy"`)
		s.put("subscriptions/slow", `{"stream":"busy","lease":"10m","payload_retention":"0s"}`) // or trimmed entries set a timer
		s.put("subscriptions/picky", `{"stream":"busy","event_types":["none"],"payload_retention":"0s"}`)
		quiet(c, s)

		s.fill("busy", 20, withoutKey)
		s.until("the entries are pushed", func() bool { return len(r.bodies("/hook")) == 20 })
		quiet(c, s) // although two groups hold a partition that is too long
		s.equal("held", s.stream("busy").GetLength(), 20)

		s.settle("slow:ack", "", s.take("slow", 20)...)
		quiet(c, s)
		s.empty("picky") // it only skips entries
		s.awaitLength("busy", 5)
		quiet(c, s)

		s.operate(`"seek":{"subscription":"hook","to":"0-19"}`)
		s.until("the seek is relayed", func() bool { return len(r.bodies("/hook")) == 22 })
		quiet(c, s)
		s.put("streams/busy", `{"retention_maxlen":2}`)
		s.awaitLength("busy", 2)
		quiet(c, s)

		s.complete("DELETE streams/wide?force=true", "")
		quiet(c, s)
		checkShards(t, c.Node("n1"))
	})
}

// A new leader finds the work that was left, and does not look at partitions that never had an entry.
func TestIdlePartitionsAfterLeaderChanges(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3)
		c.until(t.Context(), "n1", "three voters", replicated(3))
		s, r := newStreamer(t, slices.Collect(maps.Values(c.Nodes()))...), newReceiver(t)
		const empty = 64
		s.put("streams/wide", fmt.Sprintf(`{"partitions":%d}`, empty))
		s.push("hook", r.URL, "", `"stream":"wide"`)
		s.put("streams/keyed", `{"retention_maxlen":1,"idempotency_window":"1h"}`)
		s.fill("keyed", 2)
		s.awaitLength("keyed", 1)
		settled := func() bool {
			return c.sum("sealane_partition_tasks_running") == 0 &&
				c.sum("sealane_partition_tasks_scheduled") == 1 // for the key of the trimmed entry
		}
		pass(relayKeptFor)
		s.until("one timer", settled)

		for _, id := range []string{"n1", "n2", "n3"} {
			c.Restart(id)
		}
		s = newStreamer(t, slices.Collect(maps.Values(c.Nodes()))...)
		s.until("the new leader has the timer", settled)
		if steps := c.sum("sealane_partition_steps_total"); steps >= empty {
			t.Errorf("%v steps since the restarts, for one partition with entries", steps)
		}
		s.publish("wide", "first")
		s.until("the entry is pushed", func() bool { return len(r.bodies("/hook")) == 1 })
	})
}
