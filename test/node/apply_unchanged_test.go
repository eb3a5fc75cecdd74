package node

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
)

func findBody(requests ...string) string {
	return strings.Replace(previewBody(requests...), "{", `{"find_unchanged": true, `, 1)
}

// needless tells for each request whether its apply call can be left out.
func (s *streamer) needless(requests ...string) (list []bool) {
	s.t.Helper()
	for _, d := range rest(s, &sealanev1.PreviewApplyResponse{}, previewCall, findBody(requests...)).Definitions {
		list = append(list, d.Response != nil)
	}
	return list
}

// entriesDuring counts the log entries of the control group and of all shards. It does not use the metrics, because a
// scrape adds entries.
func (c *trio) entriesDuring(do func()) (control, shards uint64) {
	count := func() (control, shards uint64) {
		pass(time.Second)
		for _, n := range c.Nodes() {
			groups := partsOf(n).Groups
			control = max(control, groups.Control.Group.Applied())
			for _, sh := range groups.Shards() {
				if sh.Ref.Leads() {
					shards += sh.Replica.Load().Group.Applied()
				}
			}
		}
		return control, shards
	}
	controlBefore, shardsBefore := count()
	do()
	control, shards = count()
	return control - controlBefore, shards - shardsBefore
}

func hookWithSecret(url, value string) string {
	return fmt.Sprintf(`{"http": {"url": %q, "secret_headers": {"X-Key": {"value": %q}}},
		"subscribe": {"stream": "events"}}`, url, value)
}

func TestUnchangedAppliesCanBeLeftOut(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 5, t.WithClusterKey()) // two nodes have no replica of each shard
		pass(10 * time.Second)                      // leaders move to their preferred nodes, which adds entries
		url := newReceiver(t).URL
		hook, other := hookWithSecret(url, "one"), hookWithSecret(url, "two")
		const events = `{"apply_stream": {"name": "events"}}`
		const workers = `{"apply_subscription": {"name": "workers", "subscription": {"stream": "events"}}}`
		s := c.through()
		expect(s, "new definitions", s.needless(events, workers, applyHook(hook)), []bool{false, false, false})
		s.put("streams/events", "{}")
		s.put("subscriptions/workers", `{"stream": "events"}`)
		s.put("destinations/hook", hook)

		for _, id := range c.IDs() {
			s := c.through(id)
			found, applied := &sealanev1.PreviewApplyResponse{}, &sealanev1.ApplyDestinationResponse{}
			control, shards := c.entriesDuring(func() {
				rest(s, found, previewCall, findBody(events, workers, applyHook(hook)))
			})
			expect(s, "the control group's entries for a search", control, 1)
			expect(s, "the shards' entries for a search", shards, 0)
			_, shards = c.entriesDuring(func() { rest(s, applied, "PUT destinations/hook", hook) })
			expect(s, "the shards' entries for an unchanged apply", shards, 0)
			expect(s, "the stream's version", found.Definitions[0].GetApplyStream().GetVersion(), 1)
			expect(s, "the subscription's version", found.Definitions[1].GetApplySubscription().GetVersion(), 1)
			if got := found.Definitions[2].GetApplyDestination(); !proto.Equal(got, applied) {
				t.Errorf("the search has %v, and the apply %v", got, applied)
			}
		}

		expect(s, "another secret, twice", s.needless(applyHook(other), applyHook(other)), []bool{false, false})
		expect(s, "a change that is undone", s.needless(applyHook(other), applyHook(hook)), []bool{false, false})
		repin := strings.Replace(applyHook(hook), `"name"`, `"repin": true, "name"`, 1)
		expect(s, "with and without repin", s.needless(repin, applyHook(hook)), []bool{false, true})
		expect(s, "a dry run has a response", s.previewHook(hook).Response != nil, false)
	})
}

func TestCutOffNodeFindsNothingUnchanged(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3)
		c.until(t.Context(), "n1", "three voters", replicated(3))
		c.through().put("streams/events", "{}")
		for _, cut := range c.IDs() {
			for _, id := range c.IDs() {
				if id != cut {
					t.Network.Hold(id, cut)
					t.Network.Hold(cut, id)
				}
			}
			body := strings.NewReader(findBody(`{"apply_stream": {"name": "events"}}`))
			code, raw := c.through(cut).node().raw(t, "POST", "/v1/definitions:preview", body)
			if code == http.StatusOK {
				t.Errorf("%s has answered alone: %s", cut, raw)
			}
			t.Network.Heal()
			pass(10 * time.Second)
		}
	})
}

func TestRepeatedApplyFinishesItsInstall(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 5)
		url := newReceiver(t).URL
		c.apply(t.Context(), "n1", "hook", url)
		pass(time.Minute)

		// Only the links between the shard's replicas fail, so the control group keeps its majority.
		var holders []string
		for _, id := range c.IDs() {
			if shardOf(t, partsOf(c.Node(id)).Groups, "hook").Replica.Load() != nil {
				holders = append(holders, id)
			}
		}
		outside := slices.DeleteFunc(c.IDs(), func(id string) bool { return slices.Contains(holders, id) })[0]
		for _, from := range holders {
			for _, to := range holders {
				if from != to {
					t.Network.Hold(from, to)
				}
			}
		}
		pass(10 * time.Second)
		request := &sealanev1.ApplyDestinationRequest{Destination: testapi.Webhook("hook", url+"/next")}
		apply := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			_, err := sealanev1.NewDestinationServiceClient(c.conn(outside)).ApplyDestination(ctx, request)
			return err
		}
		s := c.through(outside)
		next := applyHook(protojson.Format(request.Destination))
		expect(s, "the first apply fails", apply() != nil, true)
		recorded, _, err := catalog.Newest(partsOf(c.Node(outside)).Groups.ControlState(), "default", "hook")
		t.Must(err)
		expect(s, "the recorded version", recorded.Version, 2)
		found := rest(s, &sealanev1.PreviewApplyResponse{}, previewCall, findBody(next))
		expect(s, "unchanged", found.Unchanged, true)
		expect(s, "the call can be left out", found.Definitions[0].Response != nil, false)
		expect(s, "the second apply fails", apply() != nil, true)

		t.Network.Heal()
		s.until("the third apply", func() bool { return apply() == nil })
		s.until("the call can be left out", func() bool { return s.needless(next)[0] })
	})
}

func TestChangedEndpointInstallsOnlyItself(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 1, t.WithClusterKey())
		s, url := c.through(), newReceiver(t).URL
		s.put("streams/events", "{}")
		s.put("destinations/hook", hookWithSecret(url, "one"))
		_, shards := c.entriesDuring(func() { s.put("destinations/hook", hookWithSecret(url, "two")) })
		expect(s, "the shards' entries", shards, 1)
	})
}
