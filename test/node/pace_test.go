package node

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// These tests take the pace of retries through the API and a customer's endpoint. Package shard/host has its days.

func withEndpoint(t *testing.T, test func(*streamer, *server.Node)) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		node := startNode(t, t.WithClusterKey(), func(cfg *server.Config) { cfg.Shards = 1 }).n
		s := newStreamer(t, node)
		s.put("streams/events", `{"partitions": 1}`)
		test(s, node)
		checkShards(t, node)
	})
}

func TestGoodEventPassesRefusedOnes(t *testing.T) {
	withEndpoint(t, func(s *streamer, _ *server.Node) {
		statuses := []int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusInternalServerError}
		var receivers []*testreceiver.Receiver
		for _, status := range statuses {
			r := testreceiver.Start(s.t, testreceiver.ByBody(map[string]int{"bad": status}))
			s.putDestination(fmt.Sprint("hook-", status), endpointBody(r.URL, `"stream": "events"`))
			receivers = append(receivers, r)
		}
		for range 5 {
			s.publish("events", "bad")
			pass(3 * time.Minute)
		}
		for round := 1; round <= 4; round++ {
			s.publish("events", "good")
			pass(time.Second)
			for i, r := range receivers {
				s.equal(fmt.Sprint("good events after ", statuses[i]), len(r.Matching(testreceiver.Carrying("good"))), round)
			}
			pass(time.Duration(round) * 4 * time.Minute)
		}
	})
}

func TestRepairedEndpointGetsWhatWaits(t *testing.T) {
	withEndpoint(t, func(s *streamer, node *server.Node) {
		r := testreceiver.Start(s.t, testreceiver.Always(http.StatusUnauthorized))
		s.putDestination("hook", endpointBody(r.URL, `"stream": "events"`))
		s.contains("the pace", s.getDestination("hook").RetryPace, "12 attempts")
		id := s.submitTo("hook", "waits").MessageId
		pass(20 * time.Minute)
		s.equal("requests in 20 minutes", r.Count(), 6)

		onDisk := rest(s, &sealanev1.GetDiskUsageResponse{}, "GET cluster/disk-usage", "").GetNamespaces()[0].GetBytes()
		forQuota, err := partsOf(node).Meter.StoredBytes(s.t.Context(), "default")
		s.must(err)
		if each := (onDisk - forQuota) / 5; each < 150 || each > 1000 {
			s.t.Errorf("%d bytes on disk and %d for the quota, with five earlier attempts", onDisk, forQuota)
		}

		r.SetScript(nil)
		s.publish("events", "new")
		pass(time.Second)
		g := s.message(id).Generations[0]
		s.equal("the state", g.State, sealanev1.GenerationState_DELIVERED)
		s.equal("the last attempt", g.Attempts[6].Extra, sealanev1.NextAttemptReason_WAKE)
	})
}

func TestLaneShowsItsLoweredLimit(t *testing.T) {
	withEndpoint(t, func(s *streamer, _ *server.Node) {
		var mu sync.Mutex
		var free time.Time
		oneWorker := s.t.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			mu.Lock()
			wait := max(time.Until(free), 0) + 600*time.Millisecond
			free = time.Now().Add(wait)
			mu.Unlock()
			pass(wait)
		}))
		s.putDestination("hook", endpointBody(oneWorker.URL, `"stream": "events"`))
		for range 150 {
			s.publish("events", "x")
		}
		pass(time.Minute)
		s.laneBecomes("hook", "limited", func(l *sealanev1.Lane) bool {
			c := l.Targets[0].Circuit
			return c.RampReason == "TIMEOUTS" && c.RampLimit < 16 && strings.Contains(l.HoldExplanation, "timed out")
		})
		pass(time.Minute)
		s.laneBecomes("hook", "empty", func(l *sealanev1.Lane) bool { return l.Pending == 0 })
	})
}
