package node

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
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
type operator struct {
	*streamer
	urls map[string]string // the operator's own record of each destination's newest URL
}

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
	switch random.IntN(20) {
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
		if url := fmt.Sprint("https://example.test/", random.IntN(3)); o.applyURL(namespace, name, url) {
			o.urls[namespace+"/"+name] = url
		}
	case 12, 13, 14:
		o.switchOff(namespace, name, random.IntN(2) == 0)
	case 15:
		o.deleteDestination(namespace, name)
	case 16, 17:
		o.run(namespace, `"resume_lane":{"destination":%q}`, name)
	default: // a script that repeats its operation ID, which has an effect only once
		o.runAs(fmt.Sprint("script-", name, random.IntN(2)), namespace, `"pause_lane":{"destination":%q}`, name)
	}
}

// repeat does what a row of the list says, apart from a resume of the cluster.
func (o *operator) repeat(c backup.Change) (accepted bool) {
	subject, parts, _ := strings.Cut(strings.TrimPrefix(c.Of, "the name of "), ": ")
	name, isDestination := strings.CutPrefix(subject, "destination ")
	creates := c.Kind == "creation" || c.Kind == "reuse"
	switch {
	case isDestination && (creates || strings.Contains(parts, "new URL")):
		return o.applyURL(c.Namespace, name, o.urls[c.Namespace+"/"+name])
	case isDestination && strings.HasPrefix(parts, "switched"):
		return o.switchOff(c.Namespace, name, parts == "switched off")
	case isDestination && c.Kind == "deletion":
		return o.deleteDestination(c.Namespace, name)
	case isDestination && (c.Kind == "pause" || c.Kind == "resume"):
		return o.run(c.Namespace, `"%s_lane":{"destination":%q}`, c.Kind, name)
	case subject == "the namespace" && creates:
		return o.createNamespace(c.Namespace)
	case subject == "the namespace" && (c.Kind == "pause" || c.Kind == "resume"):
		return o.run("", `"%s_namespace":{"namespace":%q}`, c.Kind, c.Namespace)
	case subject == "the namespace, with a grace":
		return o.try("", "DELETE namespaces/"+c.Namespace+"?reason=test", "")
	case subject == "the namespace, for good":
		return o.try("", "DELETE namespaces/"+c.Namespace+"?reason=test&now=true", "")
	case subject == "the namespace was restored after its deletion":
		return o.run("", `"restore_namespace":{"namespace":%q}`, c.Namespace)
	case subject == "the cluster":
		return o.run("", `"pause_cluster":{}`)
	}
	return false
}

// observe describes the state. It restores the deleted namespaces, to look into them too.
func (o *operator) observe() []string {
	state := map[string]any{"paused": rest(o.streamer, &sealanev1.Cluster{}, "GET cluster", "").PausedByOperator}
	for _, n := range rest(o.streamer, &sealanev1.ListNamespacesResponse{}, "GET namespaces", "").Namespaces {
		state[n.Name] = fmt.Sprintf("deleted %t, paused %t", n.Suspended != nil, n.Paused != nil)
		o.run("", `"restore_namespace":{"namespace":%q}`, n.Name)
		in := inNamespace(n.Name)
		for _, d := range rest(o.streamer, &sealanev1.ListDestinationsResponse{}, "GET destinations", "", in...).Destinations {
			lanes := rest(o.streamer, &sealanev1.ListLanesResponse{}, "GET lanes?destination="+d.Name, "", in...).Lanes
			paused := slices.ContainsFunc(lanes, func(l *sealanev1.Lane) bool { return l.Gate == sealanev1.Gate_PAUSED })
			state[n.Name+"/"+d.Name] = fmt.Sprintf("%s, off %t, paused %t", d.GetHttp().GetUrl(), d.GetSwitchedOff(), paused)
		}
	}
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
	c := startArchived(t, 1)
	live := &operator{streamer: c.through("n1"), urls: map[string]string{}}
	live.put("platform", `{"deletion_grace": "604800s"}`)
	live.createNamespace("acme")
	live.createNamespace("globex")
	for range 20 {
		live.changeSomething(random)
	}
	t.Pause(10 * time.Second)
	point := time.Now()
	t.Pause(time.Second)
	for range 80 {
		live.changeSomething(random)
	}
	c.awaitArchive("n1")
	c.Fail()
	want := live.observe()
	c.destroy()
	c.Mend()

	s, report := c.restore(backup.Goal{Until: point})
	restored, resumes := &operator{streamer: s, urls: live.urls}, 1
	for _, change := range report.Later.Changes {
		t.Log(change.Kind, change.Namespace, change.Of)
		if strings.Contains(change.Of, "a second `cluster resume`") {
			resumes++
		} else if !restored.repeat(change) {
			t.Fatalf("%+v cannot be repeated", change)
		}
	}
	expect(s, "the restore's pause", rest(s, &sealanev1.Cluster{}, "GET cluster", "").Paused, true)
	for range resumes {
		s.operate(`"resume_cluster":{}`)
	}
	expect(s, "the state", restored.observe(), want)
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
		o := &operator{streamer: c.through("n1")}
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
		rows, began := rowsOf(report.Later), regexp.MustCompile(`2026-\S+Z`)
		for i, row := range rows {
			rows[i] = began.ReplaceAllString(row, "THEN")
		}
		expect(o.streamer, "the later changes", rows, []string{
			"cancellation  messages of all namespaces (--accepted-after 1999-12-31T00:00:00Z), by operation withdraw",
			`cancellation globex messages of all destinations (--event-type "order.*" --accepted-before THEN --include-held), ` +
				"by operation bad",
			`cancellation globex messages of all destinations (--event-type "order.*" --accepted-before THEN --include-held --undo), ` +
				"by operation good",
			"change globex destination hook: switched off",
			"change globex destination hook: switched on",
			"pause default destination d",
			"resume default destination d",
			"deletion acme the namespace, with a grace",
			"change acme the namespace was restored after its deletion",
			"deletion acme the namespace, with a grace",
			"deletion acme the namespace, for good",
		})
	})
}
