package node

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// operator makes the changes that a restore can undo. Each call reports whether the cluster has accepted it.
type operator struct{ *streamer }

// try makes a call that the cluster may refuse, and waits for the end of its operation if it starts one.
func (o *operator) try(namespace, call, body string) bool {
	method, path, _ := strings.Cut(call, " ")
	var header []string
	if namespace != "" {
		header = inNamespace(namespace)
	}
	code, raw := o.node().raw(o.t, method, "/v1/"+path, strings.NewReader(body), header...)
	op := &sealanev1.Operation{}
	if code == http.StatusOK && protojson.Unmarshal(raw, op) == nil && op.OperationId != "" {
		o.until("the end of "+call+body, func() bool {
			return rest(o.streamer, &sealanev1.Operation{}, "GET operations/"+op.OperationId, "", header...).CompletedAt != nil
		})
	}
	return code == http.StatusOK
}

func (o *operator) run(namespace, parameters string, args ...any) bool {
	return o.runAs(fmt.Sprint("op-", operationNumber.Add(1)), namespace, parameters, args...)
}

func (o *operator) runAs(id, namespace, parameters string, args ...any) bool {
	body := fmt.Sprintf(`{"operation_id":%q,"reason":"test",%s}`, id, fmt.Sprintf(parameters, args...))
	return o.try(namespace, "POST operations", body)
}

func (o *operator) createNamespace(name string) bool {
	return o.try("", "POST namespaces", fmt.Sprintf(`{"name":%q,"reason":"test","reopen":true}`, name))
}

func (o *operator) applyURL(namespace, name, url string) bool {
	return o.try(namespace, "PUT destinations/"+name, fmt.Sprintf(`{"http":{"url":%q}}`, url))
}

func (o *operator) switchOff(namespace, name string, off bool) bool {
	return o.try(namespace, "PATCH destinations/"+name, fmt.Sprintf(`{"switched_off":%t}`, off))
}

func (o *operator) deleteDestination(namespace, name string) bool {
	defer pass(2 * time.Second) // for the operation that closes its lanes
	return o.try(namespace, "DELETE destinations/"+name+"?force=true&reason=test", "")
}

// changeSomething makes one random request. Many are refused, or change nothing.
func (o *operator) changeSomething(random *rand.Rand) {
	namespace, name := []string{"acme", "globex"}[random.IntN(2)], []string{"a", "b"}[random.IntN(2)]
	switch random.IntN(32) {
	case 0, 1:
		o.createNamespace(namespace)
	case 2:
		o.try("", "DELETE namespaces/"+namespace+"?reason=test", "")
	case 3, 4:
		o.run("", `"restore_namespace":{"namespace":%q}`, namespace)
	case 5:
		if random.IntN(2) == 0 {
			o.try("", "DELETE namespaces/"+namespace+"?reason=test&now=true", "")
		}
	case 6:
		o.run("", `"%s_namespace":{"namespace":%q}`, []string{"pause", "resume"}[random.IntN(2)], namespace)
	case 7:
		o.run("", `"%s_cluster":{}`, []string{"pause", "resume"}[random.IntN(2)])
	case 8, 9, 10, 11:
		o.applyURL(namespace, name, fmt.Sprint("https://example.test/", random.IntN(3)))
	case 12, 13, 14:
		o.switchOff(namespace, name, random.IntN(2) == 0)
	case 15:
		o.deleteDestination(namespace, name)
	case 16, 17:
		o.run(namespace, `"resume_lane":{"destination":%q}`, name)
	case 18, 19:
		o.try(namespace, "PUT streams/events", fmt.Sprintf(`{"max_bytes":%d}`, (1+random.IntN(3))<<30))
	case 20:
		o.run(namespace, `"delete_stream":{"stream":"events","force":true}`)
	case 21, 22, 23:
		const endpoint = `{"profile":"customer","http":{"url":"https://example.test/"},` +
			`"subscribe":{"stream":"events","event_types":["type%d"]}}`
		o.try(namespace, "PUT destinations/"+name, fmt.Sprintf(endpoint, random.IntN(2)))
	case 24:
		o.try(namespace, "POST destinations/"+name+":rotateSecret", `{"reason":"test","force":true}`)
	case 25:
		const group = `{"stream":"events","type":"stream","max_retries":%d}`
		o.try(namespace, "PUT subscriptions/workers", fmt.Sprintf(group, 1+random.IntN(3)))
	case 26:
		o.try("", "POST apiKeys", keyBody(namespace, name, "reader"))
	case 27:
		keys := rest(o.streamer, &sealanev1.ListApiKeysResponse{}, "GET apiKeys?all_namespaces=true", "").ApiKeys
		if len(keys) > 0 {
			o.try("", "POST apiKeys/"+keys[random.IntN(len(keys))].Id+":revoke", `{"reason":"test"}`)
		}
	case 28:
		const platform = `{"deletion_grace":"604800s","endpoint_defaults":{"http":{"timeout":"%ds"}}}`
		o.try("", "PUT platform", fmt.Sprintf(platform, 5+random.IntN(3)))
	case 29:
		o.run("", `"apply_endpoint_defaults":{"all_namespaces":true}`)
	default: // a script that repeats its operation ID, which has an effect only once
		o.runAs(fmt.Sprint("script-", name, random.IntN(2)), namespace, `"pause_lane":{"destination":%q}`, name)
	}
}

// observe describes the state. It restores the deleted namespaces, to look into them too.
func (o *operator) observe() []string {
	state := map[string]any{"paused": rest(o.streamer, &sealanev1.Cluster{}, "GET cluster", "").PausedByOperator}
	for _, n := range rest(o.streamer, &sealanev1.ListNamespacesResponse{}, "GET namespaces", "").Namespaces {
		state[n.Name] = fmt.Sprintf("of %s, deleted %t, paused %t", n.Created, n.Suspended != nil, n.Paused != nil)
		o.run("", `"restore_namespace":{"namespace":%q}`, n.Name)
		in := inNamespace(n.Name)
		for _, d := range rest(o.streamer, &sealanev1.ListDestinationsResponse{}, "GET destinations", "", in...).Destinations {
			lanes := rest(o.streamer, &sealanev1.ListLanesResponse{}, "GET lanes?destination="+d.Name, "", in...).Lanes
			paused := slices.ContainsFunc(lanes, func(l *sealanev1.Lane) bool { return l.Gate == sealanev1.Gate_PAUSED })
			d.Version, d.CreatedAt, d.CreatedBy, d.FirstAppliedAt = 0, nil, "", nil
			state[n.Name+"/"+d.Name] = fmt.Sprintf("paused %t, %s", paused, d)
		}
		for _, s := range rest(o.streamer, &sealanev1.ListStreamsResponse{}, "GET streams", "", in...).Streams {
			state[n.Name+"/stream "+s.Name] = s.MaxBytes
		}
		for _, s := range rest(o.streamer, &sealanev1.ListSubscriptionsResponse{}, "GET subscriptions", "", in...).Subscriptions {
			state[n.Name+"/subscription "+s.Name] = fmt.Sprint(s.Stream, s.EventTypes, s.GetMaxRetries())
		}
	}
	state["keys"] = rest(o.streamer, &sealanev1.ListApiKeysResponse{}, "GET apiKeys?all_namespaces=true", "")
	state["defaults"] = rest(o.streamer, &sealanev1.Platform{}, "GET platform", "").EndpointDefaults
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(state)) {
		lines = append(lines, fmt.Sprint(key, ": ", state[key], "\n"))
	}
	return lines
}

func TestRepeatingTheLaterChangesGivesTheLostState(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	for _, seed := range testscale.Seeds(t, 3, 100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) { repeatLaterChanges(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func repeatLaterChanges(t *testnode.T, random *rand.Rand) {
	key := t.WithClusterKey()
	c := startArchived(t, 1, key)
	live := &operator{c.through("n1")}
	live.put("platform", `{"deletion_grace": "604800s"}`)
	live.createNamespace("acme")
	live.createNamespace("globex")
	for range 20 {
		live.changeSomething(random)
	}
	t.Pause(10 * time.Second)
	point := time.Now()
	t.Pause(time.Second)
	for range 120 {
		live.changeSomething(random)
	}
	c.awaitArchive("n1")
	c.Fail()
	want := live.observe()
	c.destroy()
	c.Mend()

	s, _ := c.restore(backup.Goal{Until: point}, key)
	s.refused("POST operations", operationBody(`"resume_cluster":{"force":true}`), "CHANGES_UNDONE", "repeat-changes")
	s.operate(`"repeat_changes":{}`)
	expect(s, "the restore's pause", rest(s, &sealanev1.Cluster{}, "GET cluster", "").Paused, true)
	s.operate(`"resume_cluster":{}`)
	got := (&operator{s}).observe()
	for _, line := range want {
		if !slices.Contains(got, line) {
			t.Errorf("the restored cluster lacks %s", line)
		}
	}
	for _, line := range got {
		if !slices.Contains(want, line) {
			t.Errorf("only the restored cluster has %s", line)
		}
	}
}

func rowsOf(later *backup.Later) (rows []string) {
	for _, change := range later.Changes {
		rows = append(rows, fmt.Sprint(change.Kind, " ", change.Namespace, " ", change.Of))
	}
	return rows
}

func TestLaterChangesHaveReversalsAndFilters(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startArchived(t, 1, func(cfg *server.Config) { cfg.Shards = 4 })
		o := &operator{c.through("n1")}
		o.put("platform", `{"deletion_grace": "120s"}`)
		for _, name := range []string{"acme", "globex"} {
			o.createNamespace(name)
			o.applyURL(name, "hook", "https://example.test/")
			o.run(name, `"pause_lane":{"destination":"hook"}`)
			o.submitTo("hook", "x", inNamespace(name)...)
		}
		t.Pause(10 * time.Second)
		point := time.Now()
		t.Pause(time.Second)

		o.runAs("withdraw", "", `"cancel_messages":{"all_namespaces":true,"accepted_after":"1999-12-31T00:00:00Z"}`)
		o.runAs("bad", "globex", `"cancel_messages":{"all_destinations":true,"event_type":"order.*","include_held":true}`)
		o.runAs("good", "globex", `"cancel_messages":{"all_destinations":true,"event_type":"order.*","include_held":true,"undo":true}`)
		o.switchOff("globex", "hook", true)
		o.switchOff("globex", "hook", false)
		o.runAs("stop", "", `"pause_lane":{"destination":"d"}`)
		o.run("", `"resume_lane":{"destination":"d"}`)
		o.runAs("stop", "", `"pause_lane":{"destination":"d"}`)
		o.run("", `"pause_cluster":{}`)
		o.run("", `"resume_cluster":{}`)
		o.deleteNamespace("acme", "")
		o.run("", `"restore_namespace":{"namespace":"acme"}`)
		o.deleteNamespace("acme", "")
		t.Pause(3 * time.Minute)

		_, report := c.restore(backup.Goal{Until: point})
		expect(o.streamer, "the later changes", rowsOf(report.Later), []string{
			"cancellation  messages of all namespaces (--accepted-after 1999-12-31T00:00:00Z), by operation withdraw",
			`cancellation globex messages of all destinations (--event-type "order.*" --include-held), ` +
				"by operation bad",
			`cancellation globex messages of all destinations (--event-type "order.*" --include-held --undo), ` +
				"by operation good",
			"change globex destination hook: switched off",
			"change globex destination hook: switched on",
			"pause default destination d",
			"resume default destination d",
			"pause  the cluster",
			"resume  the cluster",
			"deletion acme the namespace, with a grace",
			"change acme the namespace was restored after its deletion",
			"deletion acme the namespace, with a grace",
			"deletion acme the namespace, for good",
		})
	})
}
