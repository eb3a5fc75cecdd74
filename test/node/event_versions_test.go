package node

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	plainCatalog     = `"event_types":[{"name":"task.created"},{"name":"task.done"}]`
	versionedCatalog = `"event_types":[{"name":"task.created"},{"name":"task.done"},
		{"name":"task.created.v2","replaces":"task.created"},{"name":"job.created","replaces":"task.created.v2"}]`
)

func withClusterKey(t *testing.T) func(*server.Config) {
	key, err := secret.EnsureKeyFile(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return func(cfg *server.Config) { cfg.ClusterKey = key }
}

func TestEventVersions(t *testing.T) {
	t.Parallel()
	scenarios := map[string]func(*streamer){}
	for name, scenario := range map[string]func(*streamer, *receiver){
		"one version each": oneVersionEach,
		"seek and recover": versionsInASeekAndARecover,
		"change":           changeOfVersionInABacklog,
		"defaults":         defaultVersions,
		"mistakes":         mistakesWithVersions,
		"attributes":       declaredAttributes,
	} {
		scenarios[name] = func(s *streamer) {
			s.put("streams/events", `{}`)
			scenario(s, newReceiver(s.t))
		}
	}
	runScenarios(t, 3, scenarios, withClusterKey(t))
}

// versioned makes an endpoint at the path of its name. fields are further fields of the destination and of subscribe.
func (s *streamer) versioned(r *receiver, name, fields, subscribe string) {
	s.t.Helper()
	s.put("destinations/"+name,
		fmt.Sprintf(`{"http":{"url":"%s/%s"}%s,"subscribe":{"stream":"events"%s}}`, r.URL, name, fields, subscribe))
}

// publishTypes publishes an event of each type, in order. The payload is the type.
func (s *streamer) publishTypes(types ...string) (ids []string) {
	s.t.Helper()
	for _, name := range types {
		ids = append(ids, s.publishEntry(&sealanev1.PublishRequest{
			Stream: "events", EventType: name, Payload: []byte(name), OrderingKey: "k",
		}).EventId)
	}
	return ids
}

func (s *streamer) receiversOf(eventType string) string {
	var names []string
	for _, d := range rest(s, &sealanev1.ListDestinationsResponse{}, "GET destinations?event_type="+eventType, "").Destinations {
		names = append(names, d.Name)
	}
	return strings.Join(names, " ")
}

func oneVersionEach(s *streamer, r *receiver) {
	s.put("platform", `{`+versionedCatalog+`}`)
	s.put("subscriptions/workers", `{"stream":"events"}`)
	s.versioned(r, "all", ``, ``)
	s.versioned(r, "archive", `,"profile":"none"`, ``)
	s.versioned(r, "done", ``, `,"event_types":["task.done"],"opt_in":["task.created.v2"]`)
	s.versioned(r, "named", ``, `,"event_types":["task.created","task.created.v2"]`)
	s.versioned(r, "prefix", ``, `,"event_types":["task.*"]`)
	s.versioned(r, "third", `,"lane":{"spread":2}`, `,"event_types":["task.*"],"opt_in":["job.created"]`)
	ids := s.publishTypes("task.created", "task.created.v2", "job.created", "task.done")
	s.arrives(r, "/all", "task.created", "task.done")
	s.arrives(r, "/archive", "task.created", "task.created.v2", "job.created", "task.done")
	s.arrives(r, "/done", "task.done")
	s.arrives(r, "/named", "task.created.v2")
	s.arrives(r, "/prefix", "task.created", "task.done")
	s.arrives(r, "/third", "job.created", "task.done")
	expect(s, "the group's lag", s.subscription("workers").GetLag(), 4)
	s.fatesAre(ids[1], "all:OTHER_VERSION archive:DELIVERED done:FILTERED_OUT named:DELIVERED prefix:OTHER_VERSION "+
		"third:OTHER_VERSION workers:WAITING")
	expect(s, "who still gets the oldest version", s.receiversOf("task.created"), "all archive prefix")

	for _, name := range []string{"task.created", "job.created"} {
		s.publishEntry(&sealanev1.PublishRequest{
			Stream: "events", EventType: name, Payload: []byte("later " + name), DeliverAt: after(time.Second),
		})
	}
	s.arrives(r, "/all", "task.created", "task.done", "later task.created")
	s.arrives(r, "/third", "job.created", "task.done", "later job.created")

	restored := s.backUpAndRestore()
	expect(restored, "the restored choice", restored.getDestination("third").Subscribe.OptIn, []string{"job.created"})
	expect(restored, "the restored versions", restored.browsed("events", "")[0].Versions,
		[]string{"task.created", "task.created.v2", "job.created"})
}

func versionsInASeekAndARecover(s *streamer, r *receiver) {
	s.put("platform", `{`+plainCatalog+`}`)
	s.publishTypes("task.created")
	s.put("platform", `{`+versionedCatalog+`}`)
	s.publishTypes("task.created", "task.created.v2")
	s.versioned(r, "late", ``, `,"opt_in":["task.created.v2"]`)
	s.operate(`"seek":{"subscription":"late","to":"beginning"}`)
	s.arrives(r, "/late", "task.created", "task.created.v2") // the first event has no other version

	s.put("destinations/hook", fmt.Sprintf(`{"http":{"url":"%s/refuse"},"subscribe":{"stream":"events"}}`, r.URL))
	failed := s.publishTypes("task.created", "task.created.v2")[0]
	s.fatesAre(failed, "hook:WAITING late:OTHER_VERSION")
	s.versioned(r, "hook", ``, `,"opt_in":["task.created.v2"]`)
	s.operate(`"recover":{"destination":"hook"}`)
	s.publishTypes("task.done")
	s.arrives(r, "/hook", "task.created", "task.done")
}

// The relay stops between the two versions of an event, because the endpoint's lane is full.
func changeOfVersionInABacklog(s *streamer, r *receiver) {
	const small = `,"lane":{"max_pending":1}`
	s.put("platform", `{`+versionedCatalog+`}`)
	s.versioned(r, "hook", small, `,"event_types":["task.created"]`)
	s.operate(`"pause_lane":{"destination":"hook"}`)
	waiting := s.publishTypes("task.created.v2", "task.created", "task.created.v2", "task.created")[2:]
	pass(time.Second)
	s.versioned(r, "hook", small, `,"event_types":["task.created.v2"]`)
	s.fatesAre(waiting[0], "hook:OTHER_VERSION")
	s.fatesAre(waiting[1], "hook:WAITING")
	s.operate(`"resume_lane":{"destination":"hook"}`)
	s.publishTypes("task.created", "task.created.v2")
	s.arrives(r, "/hook", "task.created", "task.created", "task.created.v2")
}

func defaultVersions(s *streamer, r *receiver) {
	chosen := func(name string) string { return strings.Join(s.getDestination(name).Subscribe.OptIn, " ") }
	s.versioned(r, "old", ``, ``)
	s.put("platform", `{`+versionedCatalog+`,"endpoint_defaults":{"subscribe":{"opt_in":["task.created.v2"]}}}`)
	for range 2 { // the same file again changes nothing
		s.versioned(r, "old", ``, ``)
		s.versioned(r, "new", ``, ``)
		s.versioned(r, "pinned", ``, `,"opt_in":["task.created"]`)
		expect(s, "an existing endpoint", chosen("old"), "")
		expect(s, "a new endpoint", chosen("new"), "task.created.v2")
		expect(s, "its version", s.getDestination("new").Version, 1)
		expect(s, "one that chooses the oldest", chosen("pinned"), "task.created")
	}
	s.operate(`"apply_endpoint_defaults":{}`)
	expect(s, "with the new defaults", chosen("old"), "task.created.v2")
	expect(s, "its own choice with them", chosen("pinned"), "task.created")
	s.patchDestination("pinned", `{"subscribe":{"opt_in":[]}}`)
	expect(s, "without its own choice", chosen("pinned"), "task.created.v2")

	s.versioned(r, "new", ``, `,"event_types":["job.created"]`)
	expect(s, "the version that a filter names", chosen("new"), "job.created")
	s.versioned(r, "new", ``, ``)
	expect(s, "after the file is reverted", chosen("new"), "task.created.v2")

	before := s.getDestination("new").Version
	s.put("platform?force=true", `{}`)
	s.versioned(r, "new", ``, ``)
	expect(s, "the same file after the version has left the catalog", s.getDestination("new").Version, before)
}

func mistakesWithVersions(s *streamer, r *receiver) {
	const invalid = "INVALID_REQUEST"
	for types, words := range map[string]string{
		`{"name":"b","replaces":"a"}`:                                          `"a", which is not in the catalog`,
		`{"name":"a","replaces":"a"}`:                                          "do not lead back",
		`{"name":"a","replaces":"b"},{"name":"b","replaces":"a"}`:              "do not lead back",
		`{"name":"a"},{"name":"b","replaces":"a"},{"name":"c","replaces":"a"}`: `which "b" replaces already`,
	} {
		s.refused("PUT platform", `{"event_types":[`+types+`]}`, invalid, words)
	}
	s.refused("PUT platform", `{`+plainCatalog+`,"endpoint_defaults":{"subscribe":{"opt_in":["task.done"]}}}`,
		invalid, "has no other versions")
	s.put("platform", `{"event_types":[{"name":"task.created"},{"name":"task.created.v2"}]}`)
	s.refused("PUT platform", `{`+versionedCatalog+`}`, invalid, `adds replaces to the existing type "task.created.v2"`)
	s.put("platform?force=true", `{`+versionedCatalog+`}`)
	s.refused("PUT platform", `{`+plainCatalog+`}`, invalid, `no longer says that "task.created.v2" replaces`)
	s.refused("DELETE platform", ``, invalid, "has event types with replaces")
	endpoint := `{"http":{"url":"` + r.URL + `"}%s,"subscribe":{"stream":"events","opt_in":[%s]}}`
	s.refused("PUT destinations/a", fmt.Sprintf(endpoint, ``, `"task.created.v3"`), invalid, "has no other versions")
	s.refused("PUT destinations/a", fmt.Sprintf(endpoint, ``, `"task.created","job.created"`), invalid, "list only one")
	s.refused("PUT destinations/a", fmt.Sprintf(endpoint, `,"profile":"none"`, `"job.created"`), invalid,
		"only for the profile customer")
}

func declaredAttributes(s *streamer, r *receiver) {
	s.refused("PUT platform", `{"attributes":[{"name":"Project"}]}`, "INVALID_REQUEST", "must have a name of")
	s.refused("PUT platform", `{"attributes":[{"name":"a"},{"name":"a"}]}`, "INVALID_REQUEST", "declared twice")
	s.put("platform", `{"attributes":[{"name":"project","description":"The project's ID"},{"name":"user"}]}`)
	const advice = `attributes.project_id is not in the catalog; the nearest is "project"`
	endpoint := `{"http":{"url":"` + r.URL + `"},"subscribe":{"stream":"events","attributes":{%q:"7"}}}`
	s.contains("the warning", s.put("destinations/a", fmt.Sprintf(endpoint, "project_id")), "subscribe."+advice)
	expect(s, "a warning for a declared name",
		strings.Contains(s.put("destinations/b", fmt.Sprintf(endpoint, "project")), "catalog"), false)
	s.contains("the warning", s.put("subscriptions/c", `{"stream":"events","attributes":{"project_id":"7"}}`), advice)
	attributes := map[string]string{"project_id": "7", "user": "42", "ce-id": "1"}
	s.warns(s.publishEntry(&sealanev1.PublishRequest{Stream: "events", Attributes: attributes}).Warnings, advice)
	erasure := rest(s, &sealanev1.Operation{}, "POST operations", operationBody(`"erase":{"attribute":"usr=42"}`))
	s.warns(erasure.Warnings, `attribute.usr is not in the catalog; the nearest is "user"`)
}

// The subscriptions from before apply version 14 do not say whose endpoint they serve.
func TestVersionsForOlderEndpoints(t *testing.T) {
	key := withClusterKey(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 1, key)
		s, r := c.through(c.IDs()...), newReceiver(t)
		s.put("streams/events", `{}`)
		s.versioned(r, "customer", ``, ``)
		s.versioned(r, "archive", `,"profile":"none"`, ``)
		s.forgetVersions("archive")
		s.put("platform", `{`+versionedCatalog+`}`)
		s.publishTypes("task.created", "task.created.v2", "task.done")
		s.arrives(r, "/customer", "task.created", "task.done")
		s.arrives(r, "/archive", "task.created", "task.created.v2", "task.done")
		expect(s, "the version of the destination", s.getDestination("archive").Version, 1)
	})
}

func portalVersions(c *portalCase) {
	c.with(c.t, "all").put("platform",
		`{`+versionedCatalog+`,"endpoint_defaults":{"subscribe":{"opt_in":["task.created.v2"]}}}`)
	s := c.customer
	page := rest(s, &sealanev1.GetPortalResponse{}, "GET portal", "")
	expect(s, "the default", page.OptIn, []string{"task.created.v2"})
	expect(s, "what the third type replaces", page.EventTypes[2].Replaces, "task.created")
	s.put("destinations/main", c.endpoint("events", "/main", ""))
	expect(s, "a new endpoint", s.getDestination("main").Subscribe.OptIn, []string{"task.created.v2"})
	s.patchDestination("main", `{"subscribe":{"opt_in":["job.created"]}}`)
	s.put("destinations/main", c.endpoint("events", "/moved", ""))
	expect(s, "after an update and an apply", s.getDestination("main").Subscribe.OptIn, []string{"job.created"})
}

// forgetVersions stores an endpoint's subscription without its choice of versions, as releases up to 0.13 did.
func (s *streamer) forgetVersions(endpoint string) {
	node := partsOf(s.node().n)
	last, _, err := catalog.Newest(node.Groups.ControlState(), catalog.DefaultNamespace, endpoint)
	s.t.Must(err)
	owned, _, err := catalog.OwnedSubscription(node.Groups.ControlState(), catalog.DefaultNamespace, endpoint)
	s.t.Must(err)
	subscription, err := stream.Decode[stream.Subscription](owned.Spec.Target.Spec)
	s.t.Must(err)
	expect(s, "the subscription takes all versions", subscription.Filter.Versions.All, true)
	subscription.Filter.Versions = stream.Versions{}
	owned.Spec.Target.Spec, err = json.Marshal(subscription)
	s.t.Must(err)
	apply := &catalog.ApplyDestination{Namespace: last.Namespace, Spec: last.Spec, Subscription: &owned.Spec}
	apply.Edit.Version = last.Version + 1
	applyUnchecked(s.t, node, apply)
}
