package node

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testcert"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

const tenantRoles = "submitter reader operator admin consumer"

// portalCase is a new namespace with the stream events, its admin, and the token of a link that the admin made.
type portalCase struct {
	*tenancy
	t               *testnode.T
	namespace       string
	admin, customer *streamer
	receiver        *receiver
}

func (s *tenancy) newPortalCase(t *testnode.T) *portalCase {
	c := &portalCase{tenancy: s, t: t, namespace: fmt.Sprintf("cus_N%x", process.RandomID()), receiver: newReceiver(t)}
	c.createNamespace()
	c.admin = s.with(t, s.with(t, "all").newKey(c.namespace, "backend", tenantRoles).Text)
	c.customer = c.linkOf(c.admin, "{}")
	return c
}

func (c *portalCase) createNamespace() {
	rest(c.with(c.t, "all"), &sealanev1.CreateNamespaceResponse{}, "POST namespaces",
		`{"name": "`+c.namespace+`", "reason": "signed up", "streams": ["events", "internal"]}`)
}

func (c *portalCase) linkOf(maker *streamer, body string, header ...string) *streamer {
	c.t.Helper()
	return c.with(c.t, rest(maker, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", body, header...).Token)
}

// endpoint is the definition of an endpoint at a path of the receiver, with more fields of its http.
func (c *portalCase) endpoint(stream, path, more string) string {
	return fmt.Sprintf(`{"http": {"url": "%s%s"%s}, "subscribe": {"stream": %q}}`, c.receiver.URL, path, more, stream)
}

// text returns the body of a response that must be a success, without white space.
func (s *streamer) text(call string) string {
	s.t.Helper()
	method, path, _ := strings.Cut(call, " ")
	code, body := s.node().raw(s.t, method, "/v1/"+path, nil)
	s.equal(call+" "+string(body), code, http.StatusOK)
	return strings.Join(strings.Fields(string(body)), "")
}

// newestMessage waits until the newest message of a destination is in a state.
func (s *streamer) newestMessage(destination, state string) (id string) {
	s.t.Helper()
	s.until("a message of "+destination+" is "+state, func() bool {
		rows := rest(s, &sealanev1.ListMessagesResponse{}, "GET messages?destination="+destination, "").Messages
		if len(rows) > 0 && rows[0].State.String() == state {
			id = rows[0].Id
		}
		return id != ""
	})
	return id
}

func (s *streamer) deleteDestination(name string) {
	s.t.Helper()
	started := rest(s, &sealanev1.DeleteDestinationResponse{}, "DELETE destinations/"+name+"?force=true", "").Operation
	s.complete("GET operations/"+started.OperationId, "")
}

func operationBody(parameters string) string {
	return fmt.Sprintf(`{"operation_id": "op-%x", "reason": "test", %s}`, process.RandomID(), parameters)
}

func TestPortal(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]func(*portalCase){
		"calls": portalCalls, "job": portalJob, "fields": portalFields, "hidden": portalHidden, "credentials": portalCredentials,
		"pauses": portalPauses, "limit": portalLimit, "links": portalLinks, "ends": portalEnds, "paths": portalPaths,
		"flood": portalFlood, "mistakes": portalMistakes, "expire_at": portalKeepsExpireAt, "history": portalHistory,
		"versions": portalVersions,
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) { run(startTenancy(t).newPortalCase(t)) })
		})
	}
}

// portalCalls compares every call with the row of the role portal in docs/reference/roles.md.
func portalCalls(c *portalCase) {
	table := roleTable(c.t)
	for _, call := range everyCall(c.t, c.nodes[0]) {
		roles := table[listedName(call.call)]
		// A link has no use for a sign-in.
		may := slices.Contains(roles, "portal") || slices.Contains(roles, "nobody") && !strings.Contains(call.call, "SignInService")
		if code := call.make(c.t, c.customer.node()); may == (code == codes.PermissionDenied) || code == codes.Unauthenticated {
			c.t.Errorf("%s: %v, the table says allowed=%t", call.call, code, may)
		}
	}
}

func portalJob(c *portalCase) {
	u := c.customer
	first := rest(u, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/hook", c.endpoint("events", "/refuse", "")).GeneratedSecret
	c.admin.patchDestination("hook", `{"http": {"status_rules": {"422": "dead_letter"}}}`)
	c.admin.publish("events", "missed", "Sealane-Event-Type", "invoice.paid")
	id := u.newestMessage("hook", "DEAD_LETTERED")
	rest(u, &sealanev1.UpdateDestinationResponse{}, "PATCH destinations/hook", `{"http": {"url": "`+c.receiver.URL+`/ok"}}`)
	u.operate(`"recover": {"destination": "hook"}`)
	u.newestMessage("hook", "DELIVERED")
	u.operate(`"replay": {"message_ids": ["` + id + `"], "allow_duplicate": true}`)
	u.until("the resend", func() bool { return len(c.receiver.requests()) == 3 })

	second := rest(u, &sealanev1.RotateSecretResponse{}, "POST destinations/hook:rotateSecret", withReason).GeneratedSecret
	rest(u, &sealanev1.SubmitResponse{}, "POST messages", `{"destination": "hook"}`)
	c.receiver.wantSigned(c.t, `{"type":"webhook.test","data":{}}`, second, first)

	for _, call := range []string{"messages/" + id, "messages?destination=hook", "lanes?destination=hook", "destinationSummaries", "caller", "portal"} {
		text := u.text("GET " + call)
		for _, hidden := range []string{`"` + partsOf(c.nodes[0]).Config.NodeID + `"`, "127.0.0.1", "backend", `"0:`} {
			if strings.Contains(text, hidden) {
				c.t.Errorf("%s shows %s: %s", call, hidden, text)
			}
		}
	}
	if text := c.admin.text("GET messages/" + id); !strings.Contains(text, "127.0.0.1") || !strings.Contains(text, `"`+partsOf(c.nodes[0]).Config.NodeID+`"`) {
		c.t.Errorf("not even the admin sees the address and the node: %s", text)
	}
	if by := rest(c.admin, &sealanev1.Destination{}, "GET destinations/hook", "").CreatedBy; !strings.HasPrefix(by, "portal:backend#") {
		c.t.Errorf("the audit names %q", by)
	}
	u.deleteDestination("hook")
	c.admin.refused("GET destinations/hook", "", "DESTINATION_NOT_FOUND", "")
}

func portalFields(c *portalCase) {
	u := c.customer
	c.admin.put("destinations/hook", fmt.Sprintf(`{"http": {"url": %q, "timeout": "7s"}, "labels": {"tier": "gold"}, "lane": {"rate_per_second": 9},
		"subscribe": {"stream": "events", "attributes": {"region": "eu"}}}`, c.receiver.URL))
	before := rest(c.admin, &sealanev1.Destination{}, "GET destinations/hook", "")
	u.equal("applying what was read", rest(u, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/hook", u.text("GET destinations/hook")).Unchanged, true)
	u.put("destinations/hook", `{"description": "mine", "http": {"url": "https://example.com/", "headers": {"X-Team": "a"}},
		"subscribe": {"stream": "events", "event_types": ["invoice.*"]}}`)
	after := rest(c.admin, &sealanev1.Destination{}, "GET destinations/hook", "")
	u.equal("what was set", []any{after.GetDescription(), after.GetHttp().Url, len(after.GetHttp().Headers), after.Subscribe.EventTypes},
		"[mine https://example.com/ 1 [invoice.*]]")
	after.Description, after.Version, after.CreatedAt, after.CreatedBy = before.Description, before.Version, before.CreatedAt, before.CreatedBy
	after.GetHttp().Url, after.GetHttp().Headers, after.Subscribe.EventTypes, after.TargetDescription = c.receiver.URL, nil, nil, before.TargetDescription
	u.equal("the other fields", after, before)
	if text := u.text("GET destinations") + u.text("GET destinations/hook?version=1"); regexp.MustCompile(`sealed|gold|region|7s`).MatchString(text) {
		c.t.Errorf("it is shown %s", text)
	}

	u.refused("PUT destinations/hook", c.endpoint("events", "/", ""), "VERSION_MISMATCH", "", "If-Match", "1")
	for body, field := range map[string]string{
		`{"retry": {"max_attempts": 99}}`: "retry", `{"retry": null}`: "retry", `{"labels": {"tier": null}}`: "labels",
		`{"http": {"signing": null}}`: "signing", `{"http": {"timeout": "600s"}}`: "timeout", `{"profile": "none"}`: "profile",
		`{"subscribe": null}`: "subscribe", `{"subscribe": {"stream": "internal"}}`: "subscribe.stream",
		`{"subscribe": {"attributes": {"a": "b"}}}`: "attributes", `{"stream": {"name": "internal"}}`: "stream",
		`{"http": {"secret_headers": {"X-Key": {"env": "SEALANE_SECRET_A"}}}}`:   "env",
		`{"http": {"secret_headers": {"X-Key": {"file": "/run/secret"}}}}`:       "file",
		`{"http": {"secret_headers": {"X-Key": {"encrypted": "sealed:00:AA"}}}}`: "encrypted",
	} {
		u.refused("PATCH destinations/hook", body, "NOT_FOR_PORTAL", field)
	}
	u.refused("POST messages", `{"destination": "hook", "payload": "e30="}`, "NOT_FOR_PORTAL", "payload")
	u.refused("POST messages", `{"destination": "hook"}`, "NOT_FOR_PORTAL", "ordering_key", "Sealane-Ordering-Key", "k")
	u.refused("POST destinations/hook:rotateSecret", `{"reason": "r", "value": "whsec_x"}`, "NOT_FOR_PORTAL", "value")
	u.refused("POST operations", operationBody(`"replay": {"filter": {}}`), "NOT_FOR_PORTAL", "filter")
}

// portalHidden asks about destinations of the link's own namespace that are not its endpoints.
func portalHidden(c *portalCase) {
	u := c.customer
	c.admin.put("destinations/hidden-plain", `{"http": {"url": "`+c.receiver.URL+`"}}`)
	c.admin.put("destinations/hidden-other", c.endpoint("internal", "/", ""))
	for _, name := range []string{"a", "z"} {
		u.put("destinations/"+name, c.endpoint("events", "/", ""))
	}
	c.admin.publish("internal", "x")
	rest(c.admin, &sealanev1.SubmitResponse{}, "POST destinations/hidden-plain/messages", "x")
	for _, name := range []string{"hidden-plain", "hidden-other"} {
		id := c.admin.newestMessage(name, "DELIVERED")
		u.refused("GET messages/"+id, "", "MESSAGE_NOT_FOUND", "")
		u.refused("POST operations", operationBody(`"replay": {"message_ids": ["`+id+`"]}`), "MESSAGE_NOT_FOUND", "")
		for call, body := range map[string]string{
			"GET destinations/NAME": "", "PATCH destinations/NAME": `{"description": "x"}`, "DELETE destinations/NAME": "",
			"POST destinations/NAME:rotateSecret": withReason, "GET messages?destination=NAME": "", "GET lanes?destination=NAME": "",
			"POST messages": `{"destination": "NAME"}`, "POST operations": operationBody(`"pause_lane": {"destination": "NAME"}`),
			"POST operations?": operationBody(`"recover": {"destination": "NAME"}`), "GET histories?destination=NAME": "",
		} {
			u.refused(strings.ReplaceAll(call, "NAME", name), strings.ReplaceAll(body, "NAME", name), "DESTINATION_NOT_FOUND", `not found: "`+name+`"`)
		}
		u.refused("PUT destinations/"+name, c.endpoint("events", "/", ""), "NOT_FOR_PORTAL", "taken")
		c.admin.deleteDestination(name)
		u.refused("PUT destinations/"+name, c.endpoint("events", "/", ""), "NOT_FOR_PORTAL", "taken")
	}
	c.admin.put("destinations/secret", c.endpoint("internal", "/", ""))
	c.admin.deleteDestination("secret")
	c.failPausedCreation("secret")
	u.refused("PUT destinations/secret", c.endpoint("events", "/", ""), "NOT_FOR_PORTAL", "taken")
	c.admin.put("destinations/hidden", `{"http": {"url": "`+c.receiver.URL+`"}}`)
	first := rest(u, &sealanev1.ListDestinationsResponse{}, "GET destinations?page_size=1", "")
	second := rest(u, &sealanev1.ListDestinationsResponse{}, "GET destinations?page_size=1&page_token="+first.NextPageToken, "")
	u.equal("the pages", []string{first.Destinations[0].Name, second.Destinations[0].Name, second.NextPageToken}, "[a z ]")
	u.equal("summaries", len(rest(u, &sealanev1.ListDestinationSummariesResponse{}, "GET destinationSummaries", "").Destinations), 2)
	u.refused("GET lanes", "", "INVALID_REQUEST", "destination is required")

	const pause = `{"operation_id": "one", "reason": "test", "pause_lane": {"destination": "%s"}}`
	c.admin.complete("POST operations", fmt.Sprintf(pause, "hidden"))
	u.refused("GET operations/one", "", "OPERATION_NOT_FOUND", "")
	u.complete("POST operations", fmt.Sprintf(pause, "a"))
	c.linkOf(c.admin, `{"streams": ["internal"]}`).refused("GET operations/one", "", "OPERATION_NOT_FOUND", "")
}

// failPausedCreation leaves the two versions that a link's paused creation makes of a deleted name if it fails.
func (c *portalCase) failPausedCreation(name string) {
	control, ctx := partsOf(c.admin.node().n).Groups.Control, c.t.Context()
	c.t.Must(control.Refresh(ctx))
	last, _, err := catalog.Newest(control.State, c.namespace, name)
	c.t.Must(err)
	apply := catalog.ApplyDestination{Namespace: c.namespace, Spec: last.Spec}
	_, err = control.Do(ctx, apply.WithoutSubscription())
	c.t.Must(err)
	_, err = control.Do(ctx, &catalog.DeleteDestination{Namespace: c.namespace, Name: name, Party: record.PartyLink})
	c.t.Must(err)
}

func portalCredentials(c *portalCase) {
	u, elsewhere := c.customer, newReceiver(c.t)
	move := `{"http": {"url": "` + elsewhere.URL + `"}}`
	u.put("destinations/own", c.endpoint("events", "/", `, "secret_headers": {"Authorization": {"value": "Bearer mine"}}`))
	rest(u, &sealanev1.UpdateDestinationResponse{}, "PATCH destinations/own", move)
	u.put("destinations/own", u.text("GET destinations/own"))
	rest(u, &sealanev1.SubmitResponse{}, "POST messages", `{"destination": "own"}`)
	u.newestMessage("own", "DELIVERED")
	u.equal("its own header", elsewhere.requests()[0].header.Get("Authorization"), "Bearer mine")

	// The header becomes the platform's when the platform gives it a value.
	rest(c.admin, &sealanev1.UpdateDestinationResponse{}, "PATCH destinations/own", `{"http": {"secret_headers": {"Authorization": {"value": "theirs"}}}}`)
	u.refused("PUT destinations/own", c.endpoint("events", "/", ""), "NOT_FOR_PORTAL", "scheme, host and port")
	u.refused("PATCH destinations/own", `{"http": {"secret_headers": {"authorization": {"value": "x"}}}}`, "NOT_FOR_PORTAL", "set by the provider")
	u.put("destinations/own", `{"http": {"url": "`+elsewhere.URL+`/other-path"}}`)
	u.equal("the headers shown", len(rest(u, &sealanev1.Destination{}, "GET destinations/own", "").GetHttp().SecretHeaders), 0)
	rest(u, &sealanev1.SubmitResponse{}, "POST messages", `{"destination": "own"}`)
	u.until("the second test", func() bool { return len(elsewhere.requests()) == 2 })
	u.equal("the platform's header", elsewhere.requests()[1].header.Get("Authorization"), "theirs")

	c.admin.put("destinations/basic", c.endpoint("events", "/", `, "basic_auth": {"username": "u", "password": {"value": "p"}}`))
	u.refused("PATCH destinations/basic", move, "NOT_FOR_PORTAL", "scheme, host and port")
}

func portalPauses(c *portalCase) {
	const pause, resume = `"pause_lane": {"destination": "hook"}`, `"resume_lane": {"destination": "hook"}`
	u := c.customer
	state := func() string {
		lane := rest(u, &sealanev1.ListLanesResponse{}, "GET lanes?destination=hook", "").Lanes[0]
		return lane.Gate.String() + " " + lane.GateActor
	}
	u.put("destinations/hook", c.endpoint("events", "/", ""))
	u.operate(pause)
	u.equal("its own pause", state(), "PAUSED customer")
	u.operate(resume)
	u.equal("resumed", state(), "OPEN ")

	// An operator's pause takes over the customer's, and neither a second pause nor a recover takes it back.
	u.operate(pause)
	c.with(c.t, "all").operateIn(inNamespace(c.namespace), pause)
	rest(u, &sealanev1.Operation{}, "POST operations", operationBody(pause))
	recovery := rest(u, &sealanev1.Operation{}, "POST operations", operationBody(`"recover": {"destination": "hook"}`))
	u.until("the recover ends", func() bool { return rest(u, recovery, "GET operations/"+recovery.OperationId, "").CompletedAt != nil })
	u.refused("POST operations", operationBody(resume), "ON_HOLD", "on hold")
	u.refused("DELETE destinations/hook", "", "ON_HOLD", "on hold")
	u.equal("the operator's pause", state(), "PAUSED operator")
}

func portalLimit(c *portalCase) {
	var adding sync.WaitGroup
	for i := range 23 {
		adding.Go(func() {
			c.customer.node().raw(c.t, "PUT", fmt.Sprint("/v1/destinations/e", i), strings.NewReader(c.endpoint("events", "/", "")))
		})
	}
	adding.Wait()
	c.admin.equal("endpoints", len(rest(c.admin, &sealanev1.ListDestinationsResponse{}, "GET destinations", "").Destinations), 20)
	c.linkOf(c.admin, `{"streams": ["internal"]}`).refused("PUT destinations/more", c.endpoint("internal", "/", ""), "PORTAL_LIMIT", "20 endpoints")
	rest(c.with(c.t, "all"), &sealanev1.Namespace{}, "PATCH namespaces/"+c.namespace, `{"quota": {"destinations": 21}}`)
	c.admin.equal("the limit shown", rest(c.customer, &sealanev1.GetPortalResponse{}, "GET portal", "").MaxEndpoints, 21)
	c.customer.put("destinations/more", c.endpoint("events", "/", ""))
	c.customer.refused("PUT destinations/last", c.endpoint("events", "/", ""), "QUOTA_EXCEEDED", "quota.destinations")
}

func portalLinks(c *portalCase) {
	c.admin.refused("POST portalLinks", `{"ttl": "86401s"}`, "INVALID_REQUEST", "ttl")
	c.admin.refused("POST portalLinks", `{"ttl": "0s"}`, "INVALID_REQUEST", "ttl")
	c.admin.refused("POST portalLinks", `{"streams": ["none"]}`, "STREAM_NOT_FOUND", "")
	c.admin.put("streams/alerts", `{"notifications": "namespace"}`)
	exposing := rest(c.admin, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", `{"streams": ["events", "alerts"]}`)
	c.admin.contains("the warnings", strings.Join(exposing.Warnings, "\n"), "the stream alerts has notifications")
	c.with(c.t, "all").refused("POST apiKeys", keyBody(c.namespace, "k", "portal"), "INVALID_REQUEST", "roles")
	c.customer.put("destinations/hook", c.endpoint("events", "/", ""))
	for roles, rights := range map[string][]string{"reader": nil, "operator": {"operate"}, "admin": {"edit", "operate"}} {
		u := c.linkOf(c.with(c.t, c.admin.newKey(c.namespace, roles, roles).Text), "{}")
		u.equal("the rights of "+roles, rest(u, &sealanev1.GetPortalResponse{}, "GET portal", "").Rights, rights)
		u.text("GET destinations/hook")
		u.refused("POST messages", `{"destination": "hook"}`, "NOT_FOR_PORTAL", "without the right")
		u.refused("POST portal:signTestEvent", `{"destination": "hook"}`, "NOT_FOR_PORTAL", "without the right")
		if !slices.Contains(rights, "edit") {
			u.refused("PATCH destinations/hook", `{"description": "x"}`, "NOT_FOR_PORTAL", "without the right")
		}
		if !slices.Contains(rights, "operate") {
			u.refused("POST operations", operationBody(`"pause_lane": {"destination": "hook"}`), "NOT_FOR_PORTAL", "without the right")
		}
	}
}

// portalEnds tries each way in which a link stops working.
func portalEnds(c *portalCase) {
	all := c.with(c.t, "all")
	ended := func(u *streamer, reason string) {
		c.t.Helper()
		u.until("the link ends", func() bool { code, _ := u.node().raw(c.t, "GET", "/v1/portal", nil); return code != http.StatusOK })
		u.refused("GET destinations", "", reason, "")
	}
	short := c.linkOf(c.admin, `{"ttl": "1s"}`)

	key := c.admin.newKey(c.namespace, "second", "admin")
	u := c.linkOf(c.with(c.t, key.Text), "{}")
	u.text("GET portal")
	c.admin.revokeKey(key.ID)
	ended(u, "CREDENTIAL_INVALID")

	// Makers in the file, by key and by certificate, lose the role platform.
	c.principals(c.t, append(everyRole(), principal{"shop", "default", "admin, platform"})...)
	own := c.Authority.Issue("shop", testcert.ClientOnly)
	at := *c.secured
	at.Node = c.nodes[0]
	makers := []*streamer{c.with(c.t, "shop"), {t: c.t, nodes: []*bench{at.showing(c.t, "", own)}}}
	all.until("the file is read", func() bool {
		code, _ := makers[0].node().raw(c.t, "GET", "/v1/caller", nil)
		return code == http.StatusOK
	})
	for i, maker := range makers {
		makers[i] = c.linkOf(maker, "{}", access.NamespaceHeader, c.namespace)
		makers[i].text("GET portal")
	}
	c.principals(c.t, append(everyRole(), principal{"shop", "default", "admin"})...)
	for _, u := range makers {
		ended(u, "CREDENTIAL_INVALID")
	}
	ended(short, "LINK_EXPIRED")

	u = c.linkOf(all, "{}", access.NamespaceHeader, c.namespace)
	rest(all, &sealanev1.RevokeNamespaceResponse{}, "POST namespaces/"+c.namespace+":revoke", withReason)
	ended(u, "CREDENTIAL_INVALID")
	rest(all, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", `{"name": "`+c.namespace+`", "reason": "back", "reopen": true}`)
	ended(u, "CREDENTIAL_INVALID")

	c.namespace += "-2"
	c.createNamespace()
	u = c.linkOf(all, "{}", access.NamespaceHeader, c.namespace)
	u.text("GET portal")
	all.complete("DELETE namespaces/"+c.namespace+"?now=true", "")
	ended(u, "CREDENTIAL_INVALID")
	c.createNamespace()
	ended(u, "CREDENTIAL_INVALID")
}

// portalPaths checks what a proxy exposes with the path /portal/.
func portalPaths(c *portalCase) {
	c.customer.put("destinations/hook", c.endpoint("events", "/", ""))
	for _, try := range []struct {
		who  *streamer
		path string
		want int
	}{
		{c.customer, "/portal/v1/destinations/hook", 200}, {c.admin, "/portal/v1/destinations/hook", 401}, {c.admin, "/portal/", 200},
		{c.admin, "/portal", 200}, {c.customer, "/portal/v1/cluster", 403}, {c.customer, "/portal/metrics", 403},
		{c.with(c.t, "all"), "/portal/v1/../../metrics", 401}, {c.with(c.t, "all"), "/portal/%2e%2e/metrics", 401},
	} {
		if code, body := try.who.node().raw(c.t, "GET", try.path, nil); code != try.want {
			c.t.Errorf("%s: %d %.200s, want %d", try.path, code, body, try.want)
		}
	}
}

func TestPortalWithoutAuthentication(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		keys := filepath.Join(t.TempDir(), secret.KeyFileName)
		b := startNode(t, func(cfg *server.Config) {
			cfg.ClusterKey, cfg.AllowLoopbackDestinations, cfg.Shards = keys, false, 1
			cfg.PortalURL, cfg.PortalFrameAncestors = "https://example.com/hooks", "https://app.example.com"
			t.Must(os.WriteFile(keys, []byte(secret.NewKey()), 0o600))
		})
		s, r := newStreamer(t, b.n), newReceiver(t)
		s.put("streams/events", "{}")
		link := rest(s, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", "{}")
		s.equal("the URL", link.Url, "https://example.com/hooks/#token="+link.Token)
		s.equal("a warning", strings.Contains(strings.Join(link.Warnings, ""), "authentication is off"), true)
		token := []string{"Authorization", "Bearer " + link.Token}
		s.refused("GET cluster", "", "ROLE_REQUIRED", "", token...)
		s.refused("GET cluster", "", "CREDENTIAL_INVALID", "", "Authorization", "Bearer "+link.Token[:40])

		// A proxy passes on its own host name.
		get := func(path, authorization string) *http.Response {
			req, err := http.NewRequestWithContext(t.Context(), "GET", b.url+path, nil)
			s.must(err)
			req.Host, req.Header["Authorization"] = "example.com", []string{authorization}
			resp, err := b.http.Do(req)
			s.must(err)
			s.must(resp.Body.Close())
			return resp
		}
		s.equal("with a token", get("/portal/v1/destinations", token[1]).StatusCode, http.StatusOK)
		s.equal("without one", get("/portal/v1/destinations", "").StatusCode, http.StatusUnauthorized)
		_, ancestors, _ := strings.Cut(get("/portal/", "").Header.Get("Content-Security-Policy"), "frame-ancestors ")
		s.equal("who may embed it", ancestors, "https://app.example.com")

		// A test event goes nowhere that a delivery may not.
		s.refused("PUT destinations/hook", `{"http": {"url": "`+r.URL+`"}}`, "INVALID_REQUEST", "private address", token...)
		s.put("destinations/hook", endpointBody(r.URL, `"stream": "events"`))
		rest(s, &sealanev1.SubmitResponse{}, "POST messages", `{"destination": "hook"}`, token...)
		var blocked *sealanev1.BlockedReason
		s.until("the lane is blocked", func() bool {
			for _, lane := range rest(s, &sealanev1.ListLanesResponse{}, "GET lanes?destination=hook", "", token...).Lanes {
				blocked = lane.Blocked
			}
			return blocked != nil
		})
		expect(s, "class", blocked.Class, "ADDRESS_NOT_PERMITTED")
		expect(s, "detail", blocked.Detail, "")
		expect(s, "requests", len(r.requests()), 0)

		// Turning authentication on ends the link, although the cluster key stays.
		secured := startTenancy(t, func(cfg *server.Config) { cfg.ClusterKey = keys })
		secured.with(t, link.Token).refused("GET portal", "", "CREDENTIAL_INVALID", "")
	})
}
