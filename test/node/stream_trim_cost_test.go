package node

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
)

func TestTrimsAreGathered(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 1)
		s := newStreamer(t, c.Node("n1"))
		for name, kept := range map[string]struct {
			definition string
			atRest     uint64
		}{
			"aged":   {`{"retention_max_age":"1s"}`, 0},
			"capped": {`{"retention_maxlen":5}`, 5},
		} {
			const events = 80
			s.put("streams/"+name, kept.definition)
			before := c.sum("sealane_shard_applied_index")
			for range events {
				s.publish(name, "x")
				pass(125 * time.Millisecond)
			}
			if entries := c.sum("sealane_shard_applied_index") - before; entries < events || entries > 1.3*events {
				t.Errorf("%s: %v log entries for %d events", name, entries, events)
			}
			pass(2 * time.Second)
			s.equal("the length of "+name, s.stream(name).GetLength(), kept.atRest)
		}
	})
}

func TestNewLeaderSpreadsItsTrimPlans(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 1)
		s := newStreamer(t, c.Node("n1"))
		const streams, partitions = 4, 64
		for i := range streams {
			name := fmt.Sprint("s", i)
			s.put("streams/"+name, fmt.Sprintf(`{"partitions":%d,"retention_max_age":"1h"}`, partitions))
			s.fill(name, 2*partitions, func(i int, m *sealanev1.PublishRequest) { m.OrderingKey = strconv.Itoa(i) })
		}
		s.put("streams/the-full-one", `{"retention_max_age":"60s","max_bytes":1}`)
		s.publish("the-full-one", "x")
		pass(relayKeptFor + time.Second)
		timers := c.sum("sealane_partition_tasks_scheduled")

		c.Stop("n1")
		pass(time.Minute)
		c.Start("n1")
		s = newStreamer(t, c.Node("n1"))
		s.awaitLength("the-full-one", 0)
		pass(time.Second)
		if steps := c.sum("sealane_partition_steps_total"); steps > timers/2 {
			t.Errorf("%v steps at once for %v partitions", steps, timers)
		}
		pass(time.Minute)
		s.equal("partitions that were planned", c.sum("sealane_partition_tasks_scheduled"), timers)
	})
}
