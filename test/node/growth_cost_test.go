package node

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestExportsKeepTheirRateAfterGrowth(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		archive, refusing := newReceiver(t), newReceiver(t)
		s := startCluster(t, 1).through()
		s.put("destinations/archive",
			fmt.Sprintf(`{"http": {"url": %q}, "lane": {"rate_per_second": 10}}`, archive.URL+"/ok"))
		exporting := fmt.Sprintf(`{"http": {"url": %q}, "retry": {"max_attempts": 1},
			"dead_letter": {"export": {"destination": "archive"}}}`, refusing.URL+"/refuse")
		wantFullRate := func(when string, exporters ...string) {
			t.Pause(2 * time.Second)
			began, before := time.Now(), len(archive.requests())
			for i := range 40 {
				rest(s, &sealanev1.SubmitResponse{}, "POST destinations/"+exporters[i%len(exporters)]+"/messages", "{}")
			}
			s.until("the exports arrive", func() bool { return len(archive.requests()) == before+40 })
			if took := time.Since(began); took < 3*time.Second || took > 5*time.Second { // of fake time
				t.Errorf("%s, 40 exports take %s at a limit of 10 a second", when, took)
			}
		}
		s.put("destinations/old", exporting)
		wantFullRate("with 4 shards", "old")

		s.operate(`"add_shards": {"to": 32}`)
		s.put("streams/unrelated", `{"partitions": 8}`)
		wantFullRate("with 32 shards", "old")

		s.put("destinations/new", exporting)
		wantFullRate("from two shards", "old", "new")
		var shares []uint32
		for _, l := range rest(s, &sealanev1.ListLanesResponse{}, "GET lanes?destination=archive", "").Lanes {
			if l.Exports {
				shares = append(shares, l.Limits.RatePerSecond)
			}
		}
		s.equal("the rates of the export lanes", shares, []uint32{5, 5})
	})
}

func TestRetentionKeepsItsPaceAfterGrowth(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		const lanes = 200
		c := startCluster(t, 1, func(cfg *server.Config) { cfg.Shards = 1 })
		s := c.through()
		brief := fmt.Sprintf(`{"http": {"url": %q}, "payload_retention": "1s"}`, newReceiver(t).URL+"/ok")
		for i := range lanes {
			s.put(fmt.Sprint("destinations/d", i), brief)
			rest(s, &sealanev1.SubmitResponse{}, fmt.Sprintf("POST destinations/d%d/messages", i), "{}")
		}
		s.operate(`"add_shards": {"to": 32}`)

		// The first removal marks a sweep, so the second takes the whole pause between two sweeps.
		var took time.Duration
		for range 2 {
			began := time.Now()
			id := rest(s, &sealanev1.SubmitResponse{}, "POST destinations/d0/messages", "{}").MessageId
			s.until("the payload is removed", func() bool {
				t.Pause(time.Second)
				found := rest(s, &sealanev1.GetMessageResponse{}, "GET messages/"+id+"?include_payload=true", "")
				return len(found.GetMessage().GetPayload()) == 0
			})
			took = time.Since(began)
		}
		if took > 20*time.Second { // of fake time
			t.Errorf("the pause between sweeps is %s, want 15 s and 4 ms for each of %d lanes", took, lanes)
		}
	})
}

func TestShardsAreVisitedSideBySide(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		const delay = 20 * time.Millisecond
		shards := testscale.Pick(64, 256)
		c := startCluster(t, 3)
		s := c.through("n1")
		s.operate(fmt.Sprintf(`"add_shards": {"to": %d}`, shards))
		const target = `"http": {"url": "http://127.0.0.1:1/"}`
		s.put("destinations/archive", `{`+target+`}`)
		s.put("destinations/unused", `{`+target+`}`)
		s.put("streams/wide", `{"partitions": 64}`)
		for from := range c.Nodes() {
			for to := range c.Nodes() {
				t.Network.Slow(from, to, delay, 0)
			}
		}
		defer t.Network.Heal()

		// A visit takes at least one round trip, or two delays, for most shards.
		most := time.Duration(shards) * delay * 3 / 2
		timed := func(what string, call func()) {
			began := time.Now()
			call()
			took := time.Since(began) // of fake time
			t.Logf("%s: %s", what, took)
			if took > most {
				t.Errorf("%s takes %s with %d shards, want at most %s", what, took, shards, most)
			}
		}
		for _, call := range [][2]string{
			{"PUT destinations/a", `{` + target + `, "dead_letter": {"export": {"destination": "archive"}}}`},
			{"GET lanes?destination=archive&consistency=linearizable"},
			{"GET messages?consistency=linearizable"},
			{"GET overview?all_namespaces=true"},
			{"DELETE destinations/unused"},
		} {
			timed(call[0], func() { rest(s, &emptypb.Empty{}, call[0], call[1]) })
		}
		timed("the start of a backup", func() {
			state, err := s.node().cluster.Backup(t.Context(), &sealanev1.BackupRequest{Shard: new(uint32(0))})
			t.Must(err)
			_, err = state.Recv()
			t.Must(err)
		})
	})
}
