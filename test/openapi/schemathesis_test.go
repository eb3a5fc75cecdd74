package openapi

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testscale"
)

// neverSucceed are the calls that get only errors here.
var neverSucceed = []string{
	"PortalService_GetPortal", "PortalService_SignTestEvent", // they need a portal token
	// These need an issuer.
	"SignInService_StartSignIn", "SignInService_FinishSignIn", "SignInService_RevokeSignIn",
	// These need a cluster from `sealane init`.
	"ClusterService_CreateInvitation", "ClusterService_WithdrawInvitation",
}

func TestSchemathesis(t *testing.T) {
	testscale.OnlyFull(t, "it sends thousands of generated requests")
	seed, chosen := testscale.Chosen(t)
	if !chosen {
		seed = 1
	}
	python := programs.Find(t, "schemathesis-4.32.5")
	config, err := filepath.Abs("testdata/schemathesis.toml")
	check(t, err)
	node := startIsolatedNode(t)
	variables := populate(node)

	doc, err := openapi3.NewLoader().LoadFromFile(document(t))
	check(t, err)
	removeAddNode(t, doc)
	addExamples(doc, node)
	text, err := doc.MarshalJSON()
	check(t, err)
	docFile := filepath.Join(t.TempDir(), "openapi.json")
	check(t, os.WriteFile(docFile, text, 0o600))

	ctx, cancel := context.WithTimeout(t.Context(), 25*time.Minute)
	defer cancel()
	succeeded := map[string]bool{}
	for _, selection := range []string{
		// This call comes first, because a generated definition of the platform may forbid it.
		"--include-operation-id=AccessService_RevealSecret",
		"--exclude-method=DELETE",
		// Deletions come last, so that the other calls find what populate has created.
		"--include-method=DELETE",
	} {
		requests := filepath.Join(t.TempDir(), "requests.har")
		cmd := node.command(ctx, python, "-m", "schemathesis.cli", "--config-file", config, "run", docFile, selection,
			"--url", isolatedURL, "--seed", fmt.Sprint(seed), "--report-har-path", requests)
		cmd.Env = append(cmd.Env, variables...)
		out, err := cmd.CombinedOutput()
		t.Logf("%s", out)
		if err != nil {
			t.Fatalf("schemathesis: %v\n%s", err, testscale.Repeat(t, seed))
		}
		addSuccesses(t, succeeded, requests)
	}
	// With another seed, a call whose valid requests are rare may miss them by chance.
	if !chosen {
		checkEveryCallSucceeded(t, doc, succeeded)
	}
}

// removeAddNode removes the one request that makes a node dial a peer's address.
func removeAddNode(t *testing.T, doc *openapi3.T) {
	operations := doc.Components.Schemas["CreateOperationRequest"].Value.Properties
	if operations["add_node"] == nil {
		t.Fatal("add_node has moved")
	}
	delete(operations, "add_node")
}

// addExamples gives schemathesis a valid body for each call whose rules it is unlikely to meet by chance.
func addExamples(doc *openapi3.T, node *isolatedNode) {
	node.call("PUT subscriptions/projection", `{"stream": "known", "type": "event_store", "lease": "1h"}`)
	owner := node.call("POST subscriptions/projection:read", `{}`)
	for call, body := range map[string]string{
		"PUT /v1/destinations/{name}":          `{"http": {"url": "http://receiver.invalid/"}, "profile": "customer"}`,
		"PUT /v1/subscriptions/{name}":         `{"stream": "known", "blocking_timeout_ms": 2}`,
		"POST /v1/operations":                  `{"operation_id": "example", "reason": "test", "pause_lane": {"destination": "known"}}`,
		"POST /v1/subscriptions/{name}:commit": fmt.Sprintf(`{"owner_token": %q}`, owner("owner_token")),
		"POST /v1/messages/{id}:reschedule":    tomorrow(""),
		"POST /v1/definitions:preview":         `{"definitions": [{"apply_stream": {"name": "previewed"}}]}`,
	} {
		method, path, _ := strings.Cut(call, " ")
		op := doc.Paths.Value(path).GetOperation(method)
		op.RequestBody.Value.Content["application/json"].Example = json.RawMessage(body)
	}
}

// tomorrow returns a JSON object with a deliver_at of tomorrow after the given fields.
func tomorrow(fields string) string {
	return fmt.Sprintf(`{%s "deliver_at": %q}`, fields, time.Now().Add(24*time.Hour).Format(time.RFC3339))
}

// populate creates something of each kind under the name "known", and returns the generated IDs as the variables of
// schemathesis.toml.
func populate(n *isolatedNode) []string {
	n.call("POST namespaces", `{"name": "known", "reason": "test"}`)
	n.call("PUT platform", `{"event_types": [{"name": "known"}], "reveal_secrets": true}`)
	n.call("PUT streams/known", `{}`)
	n.call("PUT streams/events", `{}`)
	n.call("PUT subscriptions/known", `{"stream": "known", "blocking_timeout_ms": 1, "lease": "1h"}`)
	n.call("PUT destinations/known", `{"http": {"url": "http://receiver.invalid/"}, "profile": "customer"}`)
	n.call("POST operations", `{"operation_id": "known", "reason": "test", "reset_circuit": {"destination": "known"}}`)
	message := n.call("POST messages", `{"destination": "known"}`)
	scheduled := n.call("POST messages", tomorrow(`"destination": "known",`))

	entry := n.call("POST streams/known/entries", `{"order": 1}`)
	dead := n.call("POST subscriptions/known:read", `{"timeout_ms": 60000}`)
	n.call("POST subscriptions/known:nack", fmt.Sprintf(`{"receipts": [%q], "permanent": true}`, dead("receipt")))
	n.call("POST streams/known/entries", `{"order": 2}`)
	leased := n.call("POST subscriptions/known:read", `{"timeout_ms": 60000}`)
	return []string{
		"MESSAGE_ID=" + message("message_id"), "DEAD_LETTER_ID=" + dead("message_id"), "RECEIPT=" + leased("receipt"),
		"ENTRY_ID=" + entry("entry_id"), "EVENT_ID=" + entry("event_id"), "SCHEDULED_ID=" + scheduled("message_id"),
	}
}

// addSuccesses adds the method and path of each request in a HAR file that got the status 200.
func addSuccesses(t *testing.T, succeeded map[string]bool, file string) {
	var har struct {
		Log struct {
			Entries []struct {
				Request  struct{ Method, URL string }
				Response struct{ Status int }
			}
		}
	}
	check(t, json.Unmarshal([]byte(readFile(t, file)), &har))
	count := 0
	for _, e := range har.Log.Entries {
		if e.Response.Status != 200 {
			continue
		}
		target, err := url.Parse(e.Request.URL)
		check(t, err)
		succeeded[e.Request.Method+" "+target.Path] = true
		count++
	}
	t.Logf("%d of %d requests succeeded", count, len(har.Log.Entries))
}

// checkEveryCallSucceeded keeps the test from passing on errors alone, which all have the same schema.
func checkEveryCallSucceeded(t *testing.T, doc *openapi3.T, succeeded map[string]bool) {
	requests := strings.Join(slices.Collect(maps.Keys(succeeded)), "\n")
	variable := regexp.MustCompile(`\{\w+\}`)
	for path, item := range doc.Paths.Map() {
		for method, op := range item.Operations() {
			pattern := regexp.MustCompile("(?m)^" + method + " " + variable.ReplaceAllString(path, `[^/:\n]+`) + "$")
			if !pattern.MatchString(requests) && !slices.Contains(neverSucceed, op.OperationID) {
				t.Errorf("no request of %s succeeded", op.OperationID)
			}
		}
	}
}
