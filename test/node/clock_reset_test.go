package node

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/host/stamp"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// misdated is a cluster whose nodes all started with their clocks ahead, and that has taken work since.
type misdated struct {
	*streamer
	cluster  *trio
	receiver *receiver
	timerAt  time.Time
	event    string
}

func startMisdated(t *testnode.T, size int, ahead time.Duration, backlog int) *misdated {
	c := &trio{t.NewCluster(size, testnode.Persistent).Crashable(), t}
	for _, m := range c.Machines {
		m.Clock.Step(ahead, 0)
	}
	c.StartAll()
	s := &misdated{cluster: c, receiver: newReceiver(t), timerAt: time.Now().Add(20 * time.Minute)}
	s.connectTo(slices.Collect(maps.Values(c.Nodes()))...)
	s.put("destinations/hook", `{"http":{"url":"`+s.receiver.URL+`/hook"}}`)
	s.operate(`"pause_lane":{"destination":"hook"}`)
	s.submit("timer", "Sealane-Deliver-At", s.timerAt.Format(time.RFC3339Nano))
	for i := range backlog {
		s.submit(fmt.Sprint(i), "Sealane-Ordering-Key", "k")
	}
	s.put("streams/orders", `{}`)
	s.put("subscriptions/workers", `{"stream":"orders"}`)
	s.event = s.publish("orders", "leased").EventId
	s.take("workers", 1)
	s.refused("POST destinations/hook/messages", "x", "SUBMIT_BY_PASSED", "", s.submitBy()...)
	for _, m := range c.Machines {
		m.Clock.Correct()
	}
	return s
}

func (s *misdated) connectTo(nodes ...*server.Node) { s.streamer = newStreamer(s.cluster.t, nodes...) }

func (s *misdated) submitBy() []string {
	return []string{"Idempotency-Key", "late", "Sealane-Submit-By", time.Now().Add(time.Minute).Format(time.RFC3339)}
}

func (s *misdated) submit(payload string, header ...string) {
	s.t.Helper()
	if !slices.Contains(header, "Idempotency-Key") {
		header = append(header, "Idempotency-Key", payload)
	}
	rest(s.streamer, &sealanev1.SubmitResponse{}, "POST destinations/hook/messages", payload, header...)
}

func (s *misdated) order(id string) {
	rest(s.streamer, &sealanev1.Operation{}, "POST operations", `{"operation_id":"`+id+`","reason":"test","reset_clock":{}}`)
}

// await returns the notes of a reset's targets, without their numbers.
func (s *misdated) await(id string) (notes []string) {
	op := &sealanev1.Operation{}
	for i := 0; i < 200 && op.CompletedAt == nil; i++ {
		time.Sleep(time.Second)
		rest(s.streamer, op, "GET operations/"+id, "")
	}
	s.equal(fmt.Sprint(op), op.State, sealanev1.OperationState_COMPLETED)
	for _, target := range op.Targets {
		notes = append(notes, strings.TrimRight(target.Note, " 0123456789hms"))
	}
	return slices.Compact(notes)
}

// wantTrueTime checks the log and the stamps of every replica.
func (s *misdated) wantTrueTime(nodes ...*server.Node) {
	s.t.Helper()
	time.Sleep(5 * time.Second)
	synctest.Wait()
	limit := policy.Time(time.Now().Add(time.Second).UnixNano())
	for _, n := range nodes {
		control := partsOf(n).Groups.Control
		clock, err := catalog.Clock(control.Local)
		s.must(err)
		s.equal("the control group is ahead", max(clock, control.Stamper.Stamp()) > limit, false)
		for r := range partsOf(n).Groups.Replicas() {
			meta, err := record.ReadMeta(r.Reader())
			s.must(err)
			s.equal(fmt.Sprint("shard ", r.Shard, " is ahead"), max(meta.Clock, r.Stamper.Stamp()) > limit, false)
		}
	}
	checkShards(s.t, nodes...)
}

func (s *misdated) wantRepaired(backlog int) {
	s.t.Helper()
	s.submit(fmt.Sprint(backlog), append(s.submitBy(), "Sealane-Ordering-Key", "k")...)
	s.operate(`"resume_lane":{"destination":"hook"}`)
	var want []string
	for i := range backlog + 1 {
		want = append(want, fmt.Sprint(i))
	}
	s.until("the backlog", func() bool { return len(s.receiver.requests()) >= len(want) })
	time.Sleep(time.Until(s.timerAt) - time.Second)
	s.equal("sent before the timer's time", s.receiver.bodies("/hook"), want)
	time.Sleep(2 * time.Second)
	s.equal("sent after it", s.receiver.bodies("/hook"), append(want, "timer"))
	s.equal("the event whose lease has ended", s.take("workers", 1)[0].EventId, s.event)
}

func TestResetClockOfOneNode(t *testing.T) {
	testscale.Check(t)
	for _, ahead := range []time.Duration{2 * time.Hour, 40 * 24 * time.Hour} {
		t.Run(ahead.String(), func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				s := startMisdated(t, 1, ahead, 3)
				s.order("first")
				time.Sleep(stamp.WallStable / 2)
				note := rest(s.streamer, &sealanev1.Operation{}, "GET operations/first", "").Targets[0].Note
				s.equal("it waits for a steady clock: "+note, strings.HasPrefix(note, "waiting"), true)
				s.equal("notes", s.await("first"), []string{"set back by"})
				s.wantTrueTime(s.cluster.Node("n1"))
				s.order("second")
				s.equal("notes of a second reset", s.await("second"), []string{"not ahead"})
				s.operate(`"snapshot":{}`) // its time limit goes by the controller's clock
				s.wantRepaired(3)
			})
		})
	}
}

// The leader of the shard with the backlog is killed right after the reset has begun there, so another finishes it.
// One node's clock is wrong until then.
func TestResetClockOfThreeNodes(t *testing.T) {
	testscale.Nightly(t)
	const backlog = 2 * record.MaxControlPage
	testnode.Simulate(t, func(t *testnode.T) {
		s := startMisdated(t, 3, 40*24*time.Hour, backlog)
		c := s.cluster
		c.Machines["n3"].Clock.Step(-time.Hour, 0)
		time.Sleep(2 * stamp.WallStable)
		s.connectTo(c.Node(c.follower()))
		number := shardOf(t, partsOf(c.Node("n1")).Groups, "hook").Number
		s.operate(fmt.Sprintf(`"transfer_leadership":{"shard":%d,"to_node_id":"n1"}`, number))
		for _, to := range []string{"n2", "n3"} {
			t.Network.Slow("n1", to, 10*time.Millisecond, 0) // so that a page takes time
		}
		s.order("reset")
		last := s.awaitBegin(c.Node("n1"), number)
		s.equal("pages are left", last.UnderWay(), true)
		s.equal("it took the wrong clock's time", time.Since(time.Unix(0, int64(last.To))) > time.Minute, false)
		c.Machines["n1"].Kill()
		c.Machines["n3"].Clock.Correct()
		s.connectTo(c.Node("n2"))
		s.equal("notes", s.await("reset"), []string{"set back by"})
		c.Start("n1")
		time.Sleep(2 * stamp.WallStable)
		for _, to := range []string{"n3", "n1"} {
			s.operate(fmt.Sprintf(`"transfer_leadership":{"shard":%d,"to_node_id":%q}`, number, to))
			s.operate(`"reset_circuit":{"destination":"hook"}`) // an entry with the new leader's stamp
			s.wantTrueTime(slices.Collect(maps.Values(c.Nodes()))...)
		}
		s.wantRepaired(backlog)
	})
}

// awaitBegin returns as soon as a node's replica of a shard has applied a reset.
func (s *misdated) awaitBegin(n *server.Node, number uint16) record.ClockReset {
	for range 20_000 {
		last, err := record.LastClockReset(partsOf(n).Groups.Shards()[number].Replica.Load().Reader())
		s.must(err)
		if last.Index != 0 {
			return last
		}
		time.Sleep(time.Millisecond)
	}
	s.t.Fatal("no reset has begun")
	return record.ClockReset{}
}

// The reset works while a restored cluster is paused, so that its timers do not fire when it is resumed.
func TestResetClockAfterARestore(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		s := startMisdated(t, 1, 2*time.Hour, 3)
		dir := t.Backup(s.node().cluster)
		s.cluster.StopAll()
		m, _ := t.Restore(dir, "new")
		n := m.Start()
		s.connectTo(n)
		s.order("reset")
		s.equal("notes", s.await("reset"), []string{"set back by"})
		s.wantTrueTime(n)
		s.operate(`"resume_cluster":{}`)
		s.wantRepaired(3)
	})
}
