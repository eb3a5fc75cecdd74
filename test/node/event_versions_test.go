package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/base/secret"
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
		"retirement":       retirementOfVersions,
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

func (s *streamer) receiversOf(eventType string) string {
	var names []string
	for _, d := range rest(s, &sealanev1.ListDestinationsResponse{}, "GET destinations?event_type="+eventType, "").Destinations {
		names = append(names, d.Name)
	}
	return strings.Join(names, " ")
}

// publishVersions publishes an event in its versions, oldest first. Each payload is its type.
func (s *streamer) publishVersions(oldest string, newer ...string) (id string) {
	s.t.Helper()
	versions := map[string][]byte{}
	for _, name := range newer {
		versions[name] = []byte(name)
	}
	return s.publishEntry(&sealanev1.PublishRequest{
		Stream: "events", EventType: oldest, Payload: []byte(oldest), Versions: versions, OrderingKey: "k",
	}).EventId
}

func oneVersionEach(s *streamer, r *receiver) {
	s.put("platform", `{`+versionedCatalog+`}`)
	groups := map[string][2]string{ // the options, and the version that the group gets
		"workers":   {``, "task.created"},
		"chosen":    {`,"event_types":["task.created"],"opt_in":["job.created"]`, "job.created"},
		"by-filter": {`,"event_types":["task.created.v2"]`, "task.created.v2"},
	}
	for name, group := range groups {
		s.put("subscriptions/"+name, `{"stream":"events"`+group[0]+`}`)
	}
	s.put("destinations/pushed", `{"http":{"url":"`+r.URL+`/pushed"}}`)
	s.put("subscriptions/push", `{"stream":"events","destination":"pushed","opt_in":["task.created.v2"]}`)
	s.versioned(r, "all", ``, ``)
	s.versioned(r, "archive", `,"profile":"none"`, `,"opt_in":["job.created"]`)
	s.versioned(r, "done", ``, `,"event_types":["task.done"],"opt_in":["task.created.v2"]`)
	s.versioned(r, "named", ``, `,"event_types":["task.created","task.created.v2"]`)
	s.versioned(r, "prefix", ``, `,"event_types":["task.*"]`)
	s.versioned(r, "third", `,"lane":{"spread":2}`, `,"event_types":["task.*"],"opt_in":["job.created"]`)
	s.publishVersions("task.created", "task.created.v2", "job.created")
	s.publishVersions("task.done")
	s.arrives(r, "/all", "task.created", "task.done")
	s.arrives(r, "/archive", "job.created", "task.done")
	s.arrives(r, "/done", "task.done")
	s.arrives(r, "/named", "task.created.v2")
	s.arrives(r, "/prefix", "task.created", "task.done")
	s.arrives(r, "/pushed", "task.created.v2", "task.done")
	s.arrives(r, "/third", "job.created", "task.done")
	for name, group := range groups {
		expect(s, "the version for "+name, string(s.take(name, 1)[0].Payload), group[1])
	}
	expect(s, "a group's choice", s.subscription("chosen").OptIn, []string{"job.created"})
	expect(s, "the choice of a group that names a version", len(s.subscription("by-filter").OptIn), 0)
	expect(s, "who still gets the oldest version", s.receiversOf("task.created"), "all prefix")

	restored := s.backUpAndRestore()
	expect(restored, "the restored choice", restored.getDestination("third").Subscribe.OptIn, []string{"job.created"})
	expect(restored, "the restored versions", restored.browsed("events", "")[0].Versions,
		[]string{"task.created", "task.created.v2", "job.created"})
}

func versionsInASeekAndARecover(s *streamer, r *receiver) {
	s.put("platform", `{`+plainCatalog+`}`)
	s.publishVersions("task.created")
	s.put("platform", `{`+versionedCatalog+`}`)
	s.publishVersions("task.created", "task.created.v2")
	s.versioned(r, "late", ``, `,"event_types":["task.created.v2"]`)
	s.operate(`"seek":{"subscription":"late","to":"beginning"}`)
	s.arrives(r, "/late", "task.created", "task.created.v2") // the first event has no other version
	s.put("subscriptions/workers", `{"stream":"events","event_types":["job.created"]}`)
	expect(s, "what a group gets of the first event", s.take("workers", 1)[0].EventType, "task.created")

	s.put("destinations/hook", fmt.Sprintf(`{"http":{"url":"%s/refuse"},"subscribe":{"stream":"events"}}`, r.URL))
	failed := s.publishVersions("task.created", "task.created.v2")
	s.fatesAre(failed, "hook:WAITING late:DELIVERED workers:WAITING")
	s.versioned(r, "hook", ``, `,"opt_in":["task.created.v2"]`)
	s.operate(`"recover":{"destination":"hook"}`)
	s.publishVersions("task.done")
	s.arrives(r, "/hook", "task.created", "task.done")
}

// The first event has a message when the endpoint changes its version. The second has none, because the lane is full.
func changeOfVersionInABacklog(s *streamer, r *receiver) {
	const small = `,"lane":{"max_pending":1}`
	s.put("platform", `{`+versionedCatalog+`}`)
	s.versioned(r, "hook", small, `,"event_types":["task.created"]`)
	s.operate(`"pause_lane":{"destination":"hook"}`)
	for range 2 {
		s.publishVersions("task.created", "task.created.v2")
	}
	pass(time.Second)
	s.versioned(r, "hook", small, `,"event_types":["task.created.v2"]`)
	s.operate(`"resume_lane":{"destination":"hook"}`)
	s.arrives(r, "/hook", "task.created", "task.created.v2")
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
	s.versioned(r, "oldest", ``, `,"event_types":["task.created"]`)
	s.publishVersions("task.created", "task.created.v2", "job.created")
	s.arrives(r, "/new", "job.created")
	s.arrives(r, "/oldest", "task.created")
	expect(s, "with a filter that names a newer version", chosen("new"), "")
	expect(s, "with a filter that names the oldest", chosen("oldest"), "")
	expect(s, "what the platform has set there", len(s.getDestination("oldest").SetByPlatform), 0)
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
		`{"name":"b","replaces":"a"}`:                                                         `"a", which is not in the catalog`,
		`{"name":"a","replaces":"a"}`:                                                         "do not lead back",
		`{"name":"a","replaces":"b"},{"name":"b","replaces":"a"}`:                             "do not lead back",
		`{"name":"a"},{"name":"b","replaces":"a"},{"name":"c","replaces":"a"}`:                `which "b" replaces already`,
		`{"name":"a","retired":true}`:                                                         `no type replaces "a"`,
		`{"name":"a","retired":true},{"name":"b","replaces":"a","retired":true}`:              `no type replaces "b"`,
		`{"name":"a"},{"name":"b","replaces":"a","retired":true},{"name":"c","replaces":"b"}`: `"a" is not retired`,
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
	endpoint := `{"http":{"url":"` + r.URL + `"},"subscribe":{"stream":"events","opt_in":[%s]}}`
	s.refused("PUT destinations/a", fmt.Sprintf(endpoint, `"task.created.v3"`), invalid, "has no other versions")
	s.refused("PUT destinations/a", fmt.Sprintf(endpoint, `"task.created","job.created"`), invalid, "list only one")
	subscription := `{"stream":"events"%s,"opt_in":[%s]}`
	s.refused("PUT subscriptions/a", fmt.Sprintf(subscription, ``, `"task.done"`), invalid, "has no other versions")
	s.refused("PUT subscriptions/a", fmt.Sprintf(subscription, ``, `"task.created","job.created"`), invalid,
		"list only one")
	s.refused("PUT subscriptions/a", fmt.Sprintf(subscription, `,"type":"event_store"`, `"job.created"`), invalid,
		"not an option of a subscription of type event_store")
	s.put("streams/copies", `{}`)
	s.put("destinations/copy", `{"stream":{"name":"copies"}}`)
	s.refused("PUT subscriptions/a", fmt.Sprintf(subscription, `,"destination":"copy"`, `"job.created"`), invalid,
		"publishes to a stream")
	s.refused("PUT destinations/copy",
		`{"stream":{"name":"copies"},"subscribe":{"stream":"events","opt_in":["job.created"]}}`, invalid,
		"publishes to a stream")
}

func retirementOfVersions(s *streamer, r *receiver) {
	retire := func(names ...string) string {
		catalog := versionedCatalog
		for _, name := range names {
			catalog = strings.Replace(catalog, `"name":"`+name+`"`, `"name":"`+name+`","retired":true`, 1)
		}
		return `{` + catalog + `}`
	}
	s.put("platform", retire())
	s.put("streams/copies", `{}`)
	s.put("destinations/copy", `{"stream":{"name":"copies"},"subscribe":{"stream":"events"}}`)
	s.put("subscriptions/reader", `{"stream":"events","type":"event_store"}`)
	s.put("subscriptions/workers", `{"stream":"events"}`)
	s.versioned(r, "done", ``, `,"event_types":["task.done"]`)
	s.versioned(r, "off", `,"switched_off":true`, ``)
	s.versioned(r, "second", ``, `,"event_types":["task.created.v2"]`)
	s.versioned(r, "third", ``, `,"opt_in":["job.created"]`)
	const users = `still get "task.created" (2): endpoint default/off, subscription default/workers;`
	s.refused("PUT platform", retire("task.created"), "INVALID_REQUEST", users)
	s.refused("POST definitions:preview", `{"definitions":[{"apply_platform":{"platform":`+retire("task.created")+`}}]}`,
		"INVALID_REQUEST", users)
	s.put("platform?force=true", retire("task.created"))
	s.publishVersions("task.created.v2", "job.created")
	expect(s, "what the group gets now", s.take("workers", 1)[0].EventType, "task.created.v2")

	s.put("subscriptions/workers", `{"stream":"events","opt_in":["job.created"]}`)
	both := retire("task.created", "task.created.v2")
	s.refused("PUT platform", both, "INVALID_REQUEST", `(2): endpoint default/off, endpoint default/second;`)
	for _, name := range []string{"off", "second"} {
		s.patchDestination(name, `{"subscribe":{"opt_in":["job.created"]}}`)
	}
	s.put("platform", both)
}

// Nodes of the previous release would ignore the choice of a group, and could not take the first versions.
func TestVersionsNeedTheUpgrade(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 1, func(cfg *server.Config) { cfg.HoldUpgrade = true })
		s := c.through(c.IDs()...)
		s.put("streams/events", `{}`)
		s.refused("PUT subscriptions/a", `{"stream":"events","opt_in":["job.created"]}`, "UPGRADE_REQUIRED", "opt_in")
		s.refused("PUT platform?force=true", `{`+versionedCatalog+`}`, "UPGRADE_REQUIRED", "replaces")
	})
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
