package node

import (
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// failingEndpoint is the endpoint "billing" of the stream "events". Its receiver refuses events until it is repaired.
type failingEndpoint struct {
	testapi.Caller
	t        *testnode.T
	cluster  *testnode.Cluster
	repaired atomic.Bool
	accepted atomic.Int32
}

func startFailingEndpoint(t *testnode.T, cluster *testnode.Cluster) *failingEndpoint {
	e := &failingEndpoint{Caller: cluster.API(), t: t, cluster: cluster}
	receiver := t.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !e.repaired.Load() {
			w.WriteHeader(http.StatusUnprocessableEntity)
			return
		}
		e.accepted.Add(1)
	}))
	_, err := e.cluster.Client().Streams().ApplyStream(t.Context(),
		testapi.Parse(&sealanev1.ApplyStreamRequest{}, `{"stream": {"name": "events"}}`))
	testcheck.NoError(t, err)
	e.Apply(testapi.Parse(&sealanev1.Destination{}, `{"name": "billing", "subscribe": {"stream": "events"},
		"http": {"url": %q, "status_rules": {"422": "dead_letter"}}}`, receiver.URL))
	return e
}

func (e *failingEndpoint) awaitTotals(want string) {
	e.t.Helper()
	totals := testapi.Parse(&sealanev1.MessageTotals{}, "%s", want)
	testwait.Until(e.t, "the totals are "+want, func() bool {
		overview, err := e.Query().GetOverview(e.t.Context(), &sealanev1.GetOverviewRequest{})
		return err == nil && proto.Equal(overview.GetTotals(), totals)
	})
}

// failAndSeek has three events fail, and then delivers them by a seek.
func (e *failingEndpoint) failAndSeek() {
	for range 3 {
		_, err := e.cluster.Client().Publish(e.t.Context(), client.Entry{Stream: "events", Payload: []byte("{}")})
		testcheck.NoError(e.t, err)
	}
	e.awaitTotals(`{"dead_letters": 3}`)
	e.repaired.Store(true)
	e.Operate(`"seek": {"subscription": "billing", "to": "beginning"}`)
}

func (e *failingEndpoint) wantApplied(want uint64, parameters string) {
	e.t.Helper()
	if got := e.Operate("%s", parameters).GetProgress().GetApplied(); got != want {
		e.t.Errorf("%s: applied to %d, want %d", parameters, got, want)
	}
}

func TestEventsThatASeekHasDeliveredAreNotMissed(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		e := startFailingEndpoint(t, t.StartCluster(1, testnode.Persistent, t.WithClusterKey()))
		e.failAndSeek()
		e.awaitTotals(`{"delivered": 3}`)

		failed, err := e.Query().ListMessages(t.Context(),
			&sealanev1.ListMessagesRequest{State: sealanev1.GenerationState_DEAD_LETTERED})
		testcheck.NoError(t, err)
		if len(failed.Messages) > 0 {
			t.Errorf("listed as failed: %v", failed.Messages)
		}
		kept, err := e.Query().ListDeadLetters(t.Context(), &sealanev1.ListDeadLettersRequest{})
		testcheck.NoError(t, err)
		if len(kept.DeadLetters) != 3 {
			t.Fatalf("%d dead letters are kept, want 3", len(kept.DeadLetters))
		}
		for _, d := range kept.DeadLetters {
			if cover := e.Message(d.CoveredBy); cover.EventId != d.EventId || cover.Id == d.MessageId {
				t.Errorf("%s is covered by %v", d.MessageId, cover)
			}
		}
		e.wantApplied(0, `"recover": {"destination": "billing", "dry_run": true}`)
		e.wantApplied(0, `"recover": {"destination": "billing"}`)
		e.wantApplied(0, `"replay": {"filter": {"destination": "billing"}, "allow_duplicate": true}`)
		e.wantApplied(3, `"recover": {"destination": "billing", "include_delivered": true}`)
		e.awaitTotals(`{"delivered": 6}`)
		if got := e.accepted.Load(); got != 6 {
			t.Errorf("the receiver has accepted %d requests, want 6", got)
		}
	})
}

func TestUpgradeCoversWhatASeekHasDelivered(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		cluster := t.StartCluster(1, testnode.Persistent, t.WithClusterKey(), func(cfg *server.Config) {
			cfg.HoldUpgrade = true
			cfg.Shards = 1
		})
		cluster.Stop("n1")
		cluster.Machines["n1"].LowerShardVersion(rules.Version(rules.CoveredFailures) - 1)
		cluster.Start("n1")
		e := startFailingEndpoint(t, cluster)
		e.failAndSeek()
		e.awaitTotals(`{"delivered": 3, "dead_letters": 3}`)
		e.Operate(`"upgrade_cluster": {}`)
		cluster.Restart("n1") // outside a test, a shard's Host starts only after the shard has been raised
		e.awaitTotals(`{"delivered": 3}`)
	})
}

func TestVerdictIsForTheMessage(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		api := t.StartCluster(1).API()
		var repaired atomic.Bool
		receiver := t.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			if !repaired.Load() {
				panic(http.ErrAbortHandler)
			}
		}))
		api.Apply(testapi.Parse(&sealanev1.Destination{}, `{"name": "hook", "http": {"url": %q},
			"circuit": {"failure_threshold": 1000}}`, receiver.URL))
		ids := []string{api.Send("hook", "1"), api.Send("hook", "2"), api.Send("hook", "3")}
		list := func(request string, args ...any) *sealanev1.ListUncertainAttemptsResponse {
			page, err := api.Query().ListUncertainAttempts(t.Context(),
				testapi.Parse(&sealanev1.ListUncertainAttemptsRequest{}, request, args...))
			testcheck.NoError(t, err)
			return page
		}
		testwait.Until(t, "each has an unknown attempt", func() bool { return len(list(`{}`).UncertainAttempts) == 3 })
		api.Operate(`"resolve": {"filter": {}, "verdict": "RETRY"}`)
		testwait.Until(t, "each has two", func() bool { return len(list(`{}`).UncertainAttempts) == 6 })

		var listed []string
		for token, more := "", true; more; more = token != "" {
			page := list(`{"by_message": true, "include_counts": true, "page_size": 2, "page_token": %q}`, token)
			for _, row := range page.UncertainAttempts {
				listed = append(listed, row.MessageId)
				if row.AttemptsUnknown != 2 {
					t.Errorf("%s has %d unknown attempts, want 2", row.MessageId, row.AttemptsUnknown)
				}
			}
			if got := page.Counts[0].Attempts; got != 3 {
				t.Errorf("%d are counted, want 3", got)
			}
			token = page.NextPageToken
		}
		if !slices.Equal(slices.Sorted(slices.Values(listed)), slices.Sorted(slices.Values(ids))) {
			t.Errorf("listed %v, want %v", listed, ids)
		}

		repaired.Store(true)
		named := api.Operate(`"resolve": {"message_id": %q, "verdict": "NOT_PUBLISHED"}`, ids[0])
		if got := named.GetResolve().GetMessageId(); got != ids[0] {
			t.Errorf("the operation names %q, want %s", got, ids[0])
		}
		if left := list(`{"message_id": %q}`, ids[0]).UncertainAttempts; len(left) > 0 {
			t.Errorf("still unknown: %v", left)
		}
		api.AwaitState(ids[0], sealanev1.GenerationState_DELIVERED)
		for _, dryRun := range []bool{true, false} {
			p := api.Operate(`"resolve": {"filter": {}, "verdict": "DEAD_LETTER", "dry_run": %t}`, dryRun).GetProgress()
			if p.GetMatched() != 2 || p.GetApplied() != 2 {
				t.Errorf("dry_run=%t: %v, want 2 messages", dryRun, p)
			}
		}
	})
}
