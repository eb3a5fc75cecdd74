package node

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// awaitOverview polls until a one-line form of the overview is as wanted.
func awaitOverview(t *testnode.T, query sealanev1.QueryServiceClient, want string) {
	t.Helper()
	testwait.NoError(t, "the overview "+want, func() error {
		o, err := query.GetOverview(t.Context(), &sealanev1.GetOverviewRequest{})
		if err != nil {
			return err
		}
		var created, published, refused, unknown uint64
		for _, s := range o.GetActivity() {
			created, published = created+s.Created, published+s.Published
			refused, unknown = refused+s.NotPublished, unknown+s.Unknown
		}
		n := o.GetTotals()
		got := fmt.Sprintf("pending=%d uncertain=%d delivered=%d dead=%d created=%d outcomes=%d/%d/%d",
			n.GetPending(), n.GetUncertain(), n.GetDelivered(), n.GetDeadLetters(), created, published, refused, unknown)
		for _, l := range o.GetTroubledLanes() {
			got += " troubled:" + l.Destination
		}
		for _, c := range o.GetMostDeadLetters() {
			got += fmt.Sprintf(" %s:%d", c.Destination, c.Count)
		}
		if got != want {
			return fmt.Errorf("it is %s", got)
		}
		return nil
	})
}

// Of five nodes, each lacks some shards and reads them from the others.
func TestOverviewThroughEveryNode(t *testing.T) {
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				recv, c, ctx := newReceiver(t), startCluster(t, size), t.Context()
				delivery := sealanev1.NewDeliveryServiceClient(c.conn("n2"))
				for name, count := range map[string]int{"ok": 3, "refuse": 2, "drop": 1, "blocked": 4} {
					d := definition(name, recv.URL+"/"+name)
					d.Destination.GetHttp().Timeout = nil
					if name == "blocked" {
						d.Destination.GetHttp().SecretHeaders = map[string]*sealanev1.SecretReference{
							"X-Token": {Source: &sealanev1.SecretReference_Env{Env: "SEALANE_SECRET_NOT_SET"}},
						}
					}
					if _, err := sealanev1.NewDestinationServiceClient(c.conn("n1")).ApplyDestination(ctx, d); err != nil {
						t.Fatal(err)
					}
					for range count {
						if _, err := delivery.Submit(ctx, &sealanev1.SubmitRequest{Destination: name}); err != nil {
							t.Fatal(err)
						}
					}
				}
				for id := range c.Nodes() {
					awaitOverview(t, sealanev1.NewQueryServiceClient(c.conn(id)),
						"pending=5 uncertain=1 delivered=3 dead=2 created=10 outcomes=3/2/1 troubled:blocked troubled:drop troubled:refuse refuse:2")
				}
			})
		})
	}
}

func TestOverviewNamesUnreadableShards(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 5)
		c.until(t.Context(), "n1", "all shards are replicated", replicated(3))
		c.through().put("streams/wide", `{"partitions": 4}`) // an overview reads only the shards of its namespace
		t.Pause(time.Second)
		for _, replica := range c.status(t.Context(), "n1").Shards[0].Replicas {
			c.Stop(replica.NodeId)
		}
		if len(c.Nodes()) != 2 {
			t.Fatalf("%d nodes are left", len(c.Nodes()))
		}
		for id := range c.Nodes() {
			o, err := sealanev1.NewQueryServiceClient(c.conn(id)).GetOverview(t.Context(), &sealanev1.GetOverviewRequest{})
			if lost := o.GetUnreadableShards(); !slices.Contains(lost, 0) || len(lost) == 4 {
				t.Errorf("%s cannot read the shards %v: %v", id, lost, err)
			}
		}
	})
}

func TestOverviewCallsStayInTheNamespace(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s, recv := startSecured(t), newReceiver(t)
		own, foreign, reader := s.as(t, "all"), s.as(t, "foreign"), s.as(t, "reader")
		own.apply(t, "hook", recv.URL+"/ok")
		foreign.apply(t, "hook", recv.URL+"/refuse")
		foreign.apply(t, "hook-2", recv.URL+"/ok")
		for _, b := range []*bench{own, foreign, foreign} {
			b.submit(t, &sealanev1.SubmitRequest{Destination: "hook"})
		}
		awaitOverview(t, foreign.query, "pending=0 uncertain=0 delivered=0 dead=2 created=2 outcomes=0/2/0 troubled:hook hook:2")
		awaitOverview(t, reader.query, "pending=0 uncertain=0 delivered=1 dead=0 created=1 outcomes=1/0/0")

		page, err := reader.query.ListDestinationSummaries(t.Context(), &sealanev1.ListDestinationSummariesRequest{})
		if d := page.GetDestinations(); len(d) != 1 || d[0].Totals.Delivered != 1 || d[0].Lane.GetNamespace() != "default" {
			t.Errorf("summaries: %v, %v", page, err)
		}
		for path, want := range map[string]string{
			"/v1/names?prefix=h": "map[destinations:[hook] streams:[] subscriptions:[]]",
			"/v1/caller":         "map[all_namespaces:false hide_payloads:false name:reader namespace:default operations:[] roles:[reader] runs_platform:false]",
		} {
			_, got := reader.call(t, "GET", path, "")
			delete(got, "calls")
			if fmt.Sprint(got) != want {
				t.Errorf("%s: got %v, want %s", path, got, want)
			}
		}
		caller, err := s.as(t, "operator").query.GetCaller(t.Context(), &sealanev1.GetCallerRequest{})
		if kinds := caller.GetOperations(); !slices.Contains(kinds, "replay") || slices.Contains(kinds, "purge") {
			t.Errorf("an operator may create %v, %v", kinds, err)
		}
		if calls := caller.GetCalls(); !slices.Contains(calls, "Cancel") || slices.Contains(calls, "ApplyDestination") {
			t.Errorf("an operator may call %v", calls)
		}
	})
}

func TestNamePrefixes(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b, recv := startNode(t), newReceiver(t)
		for _, name := range []string{"a", "aaz", "ab", "ab-1", "abz", "ac"} {
			b.apply(t, name, recv.URL)
		}
		b.call(t, "PUT", "/v1/streams/ab", "{}")
		b.call(t, "PUT", "/v1/streams/b", "{}")
		b.call(t, "PUT", "/v1/subscriptions/abc", `{"stream":"b"}`)
		for prefix, want := range map[string]string{
			"ab":     "map[destinations:[ab ab-1 abz] streams:[ab] subscriptions:[abc]]",
			"%C3%A9": "map[destinations:[] streams:[] subscriptions:[]]",
		} {
			if _, got := b.call(t, "GET", "/v1/names?prefix="+prefix, ""); fmt.Sprint(got) != want {
				t.Errorf("%s: got %v, want %s", prefix, got, want)
			}
		}
		var names []string
		req := &sealanev1.ListDestinationSummariesRequest{NamePrefix: "ab", PageSize: 2}
		for range 2 {
			page, err := b.query.ListDestinationSummaries(t.Context(), req)
			t.Must(err)
			for _, d := range page.Destinations {
				names = append(names, d.Name)
			}
			req.PageToken = page.NextPageToken
		}
		if fmt.Sprint(names) != "[ab ab-1 abz]" || req.PageToken != "" {
			t.Errorf("two pages gave %v and the token %q", names, req.PageToken)
		}
		for _, call := range []string{"names?prefix=%00", "destinationSummaries?name_prefix=%00", "overview?max_troubled_lanes=501"} {
			if code, _ := b.call(t, "GET", "/v1/"+call, ""); code != http.StatusBadRequest {
				t.Errorf("%s: status %d", call, code)
			}
		}
	})
}
