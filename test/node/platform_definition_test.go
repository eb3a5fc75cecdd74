package node

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

const catalogBody = `"event_types": [
	{"name": "invoice.paid", "example": {"z": 12345678901234567891, "a": [true, null, "<é>"]}, "schema": "{\"type\": \"object\"}"},
	{"name": "user.created", "deprecated": true}]`

// platformCase is a customer, and the platform's own caller.
type platformCase struct {
	*portalCase
	platform *streamer
}

func (c *platformCase) define(fields string) *sealanev1.ApplyPlatformResponse {
	c.t.Helper()
	out := rest(c.platform, &sealanev1.ApplyPlatformResponse{}, "PUT platform", "{"+fields+"}")
	synctest.Wait()
	return out
}

// rollOut applies the defaults, and returns the operation's target.
func (c *platformCase) rollOut(fields string) *sealanev1.OperationTarget {
	c.t.Helper()
	op := rest(c.platform, &sealanev1.Operation{}, "POST operations", operationBody(`"apply_endpoint_defaults": {`+fields+`}`))
	c.platform.until("the defaults are applied", func() bool {
		op = rest(c.platform, &sealanev1.Operation{}, "GET operations/"+op.OperationId, "")
		return op.CompletedAt != nil
	})
	return op.Targets[0]
}

func TestPlatformDefinition(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	for name, run := range map[string]func(*platformCase){
		"versions": platformVersions, "mistakes": platformMistakes, "defaults": platformDefaults, "overrides": platformOverrides,
		"rollout": platformRollout, "hmac": platformHMAC, "namespaces": platformNamespaces, "types": platformTypes,
		"notifications": platformNotifications, "origins": platformOrigins, "tests": platformTestEvents, "events": platformEvents,
		"later changes": platformLaterChanges, "send now": platformSendNow, "paused": platformPaused, "earlier": platformEarlier, "links": platformLinks,
		"header case": platformHeaderCase,
		"round trips": platformRoundTrips, "preset": platformOwnPreset, "reveal": platformReveal, "support": platformSupport,
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				s := tenancyFiles(t)
				if name == "versions" || name == "rollout" || name == "types" || name == "paused" {
					s.startThree(t, func(cfg *server.Config) { cfg.Shards = 2 })
				} else {
					s = startTenancy(t)
				}
				run(&platformCase{s.newPortalCase(t), s.with(t, "all")})
			})
		})
	}
}

func platformVersions(c *platformCase) {
	p := c.platform
	get := func(query string) *sealanev1.Platform {
		return rest(p, &sealanev1.Platform{}, "GET platform"+query, "")
	}
	p.equal("without a definition", proto.Size(get("")), 0)
	first := c.define(catalogBody + `, "https_only": true, "portal": {"name": " Acme ", "accent_color": "0A7"}`)
	expect(p, "the first version", first.Version, 1)
	expect(p, "its warnings", first.Warnings, nil)
	read := get("")
	p.equal("example", read.EventTypes[0].Example, `{"z":12345678901234567891,"a":[true,null,"<é>"]}`)
	p.equal("portal", []string{read.Portal.Name, read.Portal.AccentColor}, "[Acme #00aa77]")
	again := rest(p, &sealanev1.ApplyPlatformResponse{}, "PUT platform", protojson.Format(read), "If-Match", `"1"`)
	p.equal("what was read", []any{again.Version, again.Unchanged}, "[1 true]")
	p.refused("PUT platform", "{}", "VERSION_MISMATCH", "at version 1", "If-None-Match", "*")
	p.warns(c.define(`"portal": {"name": "Acme"}, "endpoint_defaults": {"retention": "1d"}`).Warnings,
		"https_only was dropped", "portal.accent_color was dropped", "no longer has invoice.paid,", "apply-defaults")
	p.equal("an earlier version", get("?version=1").GetHttpsOnly(), true)
	for i := range 9 {
		c.define(fmt.Sprintf(`"portal": {"name": "%d"}`, i))
	}
	p.refused("GET platform?version=1", "", "INVALID_REQUEST", "newest 10")
	for _, unchanged := range []bool{false, true} {
		p.equal("deleted", rest(p, &sealanev1.DeletePlatformResponse{}, "DELETE platform", "").Unchanged, unchanged)
	}
	p.refused("GET platform?version=11", "", "INVALID_REQUEST", "newest 10")
	p.equal("after the deletion", []uint32{get("").Version, c.define("").Version}, "[0 12]")
	c.admin.refused("GET platform", "", "ROLE_REQUIRED", "platform")
}

func platformMistakes(c *platformCase) {
	logo := func(image string) string {
		return `"portal": {"logo": "` + base64.StdEncoding.EncodeToString([]byte(image)) + `"}`
	}
	for fields, words := range map[string]string{
		`"event_types": [{"name": "a"}, {"name": "a"}]`:                                     "event_types[1].name",
		`"event_types": [{"name": "a", "example": "{oops"}]`:                                "event_types[0].example is not JSON",
		`"event_types": [{"name": "a", "schema": ["` + strings.Repeat("x", 32<<10) + `"]}]`: "the limit is 32768",
		`"endpoint_defaults": {"http": {"url": "https://example.com"}}`:                     "endpoint_defaults.http.url",
		`"endpoint_defaults": {"http": {"secret_headers": {"X-Key": {"value": "x"}}}}`:      "is a secret",
		`"endpoint_defaults": {"kafka": {"topic": "t"}}`:                                    "endpoint_defaults.kafka",
		`"endpoint_defaults": {"subscribe": {"stream": "events"}}`:                          "endpoint_defaults.subscribe",
		`"endpoint_defaults": {"http": {"timeout": "1h"}}`:                                  "endpoint_defaults.http.timeout",
		`"endpoint_defaults": {"http": {"signing": {"hmac": {"prefix": "v1="}}}}`:           "endpoint_defaults.http.signing.hmac.header",
		`"namespace_defaults": {"streams": ["a", "b"], "quota": {"streams": 1}}`:            "quota.streams is 1",
		`"namespace_defaults": {"retention_max_age": "1ms"}`:                                "namespace_defaults.retention_max_age",
		`"portal": {"accent_color": "red; background: url(x)"}`:                             "hexadecimal",
		`"portal": {"docs_url": "javascript:alert(1)"}`:                                     "http or https",
		`"portal": {"origins": ["https://example.com; script-src *"]}`:                      "portal.origins[0]",
		logo(`<svg xmlns="http://www.w3.org/2000/svg"/>`):                                   "PNG, JPEG or WebP",
		logo("\x89PNG\r\n\x1a\n" + strings.Repeat("x", 256<<10)):                            "the limit is 262144",
	} {
		c.platform.refused("PUT platform", "{"+fields+"}", "INVALID_REQUEST", words)
	}
	c.platform.equal("stored", rest(c.platform, &sealanev1.Platform{}, "GET platform", "").Version, 0)

	c.admin.put("destinations/old", c.endpoint("events", "/ok", ""))
	c.define(`"https_only": true`)
	for _, s := range []*streamer{c.admin, c.customer} {
		s.refused("PUT destinations/new", c.endpoint("events", "/ok", ""), "INVALID_REQUEST", "must begin with https://")
		s.refused("PATCH destinations/old", `{"http": {"url": "HTTP://example.com"}}`, "INVALID_REQUEST", "must begin with https://")
	}
	c.customer.patchDestination("old", `{"description": "its URL stays"}`)
	c.admin.put("destinations/plain", `{"http": {"url": "http://example.com"}}`)
	for _, endpoint := range []string{`{"subscribe": {"stream": "events"}}`, `{"profile": "customer"}`} {
		c.admin.refused("PATCH destinations/plain", endpoint, "INVALID_REQUEST", "must begin with https://")
	}
	c.admin.contains("the result", c.rollOut(`"all_namespaces": true, "dry_run": true`).Note, "URLs that are not https stay: 1")
}

func platformDefaults(c *platformCase) {
	c.define(`"endpoint_defaults": {"retention": "2d", "lane": {"rate_per_second": 50}, "circuit": {"disable_after": "1d"},
		"labels": {"tier": "1"}, "retry": {"max_attempts": 20, "preset": "standard"},
		"http": {"timeout": "5s", "headers": {"X-From": "acme"}, "signing": {"standard_webhooks": {"header_prefix": "acme"}}}}`)
	secret := c.customer.putDestination("hook", c.endpoint("events", "/ok", "")).GeneratedSecret
	c.admin.publish("events", "signed")
	header := c.receiver.wantSigned(c.t, "signed", secret).header
	c.admin.equal("headers", []string{header.Get("Acme-Signature"), header.Get("X-From")}, []string{header.Get("Webhook-Signature"), "acme"})
	made := c.admin.getDestination("hook")
	c.admin.equal("over the profile", made.Circuit.DisableAfter.AsDuration(), 24*time.Hour)
	c.admin.equal("by the platform", made.SetByPlatform, "[circuit.disable_after http.headers.X-From "+
		"http.signing.standard_webhooks.header_prefix http.timeout labels.tier lane.rate_per_second retention retry.max_attempts retry.preset]")
	c.admin.equal("what was read", c.admin.putDestination("hook", protojson.Format(made)).Unchanged, true)
	c.admin.equal("the customer's headers", c.customer.getDestination("hook").GetHttp().GetHeaders(), map[string]string{})

	c.admin.put("destinations/own", endpointBody(c.receiver.URL, `"stream": "events"`, `, "retention": "7d", "lane": {"rate_per_minute": 6}`))
	own := c.admin.getDestination("own")
	c.admin.equal("its own", []any{own.Retention.AsDuration(), own.Lane.RatePerSecond, own.GetHttp().Timeout.AsDuration()}, "[168h0m0s 0 5s]")
	c.admin.put("destinations/none", endpointBody(c.receiver.URL, `"stream": "events"`, `, "profile": "none"`))
	c.admin.equal("without the profile", c.admin.getDestination("none").SetByPlatform, "[]")

	c.define(`"endpoint_defaults": {"retention": "3d"}`)
	c.customer.patchDestination("hook", `{"http": {"url": "`+c.receiver.URL+`/other", "headers": {"X-Mine": "1"}}}`)
	c.admin.equal("after an edit", c.admin.getDestination("hook").SetByPlatform, made.SetByPlatform)
	c.admin.patchDestination("own", `{"retention": null}`)
	c.admin.equal("without its own", c.admin.getDestination("own").Retention.AsDuration(), 48*time.Hour)
}

// platformOverrides has an endpoint set what it would have without a platform, which a read usually leaves out.
func platformOverrides(c *platformCase) {
	c.define(`"endpoint_defaults": {"follow_newest": false, "circuit": {"on_server_errors": true}, "retry": {"max_attempts": 5},
		"uncertainty": {"on_uncertain": "retry", "receiver_dedup_window": "1h", "max_retries": 2},
		"http": {"method": "PUT", "timeout": "5s", "status_verdicts": "strict", "webhook_id": "message", "headers": {"X-From": "acme"},
			"signing": {"hmac": {"header": "X-Signature", "algorithm": "sha512", "encoding": "base64", "signed": "timestamp.body"}}}}`)
	c.admin.put("destinations/hook", `{"subscribe": {"stream": "events"}, "follow_newest": true, "circuit": {"on_server_errors": false},
		"retry": {"max_attempts": 8}, "uncertainty": {"on_uncertain": "hold"},
		"http": {"url": "https://example.com", "method": "POST", "timeout": "15s", "status_verdicts": "receiver", "webhook_id": "generation",
			"headers": {"x-from": "mine"}, "signing": {"hmac": {"algorithm": "sha256", "encoding": "hex", "signed": "body"}}}}`)
	made := c.admin.getDestination("hook")
	c.admin.equal("by the platform", made.SetByPlatform, "[http.signing.hmac.header]")
	c.admin.equal("an update", c.admin.patchDestination("hook", `{"http": {"url": "https://example.com"}}`).Unchanged, true)
	c.admin.equal("what was read", c.admin.putDestination("hook", protojson.Format(made)).Unchanged, true)
	for attempts, retries := range map[int]int{1: 1, 2: 1, 4: 2} {
		c.admin.put("destinations/few", endpointBody(c.receiver.URL, `"stream": "events"`,
			fmt.Sprintf(`, "retry": {"max_attempts": %d}`, attempts)))
		c.admin.equal("the platform's retries", c.admin.getDestination("few").Uncertainty.MaxRetries, retries)
	}
}

// An endpoint that asks for the standard retries gets them whole, also after an edit and a rollout.
func platformOwnPreset(c *platformCase) {
	a := c.admin
	body := endpointBody(c.receiver.URL, `"stream": "events"`, `, "retry": {"preset": "standard"}`)
	a.put("destinations/before", body)
	standard := fmt.Sprint(a.getDestination("before").Retry)
	c.define(`"endpoint_defaults": {"retry": {"schedule": ["1s"], "max_attempts": 3}}`)
	a.put("destinations/own", body)
	a.patchDestination("own", `{"description": "edited"}`)
	c.define(`"endpoint_defaults": {"retry": {"initial_backoff": "2s"}}`)
	c.rollOut(`"all_namespaces": true`)
	a.equal("the retries", a.getDestination("own").Retry, standard)
}

// platformRoundTrips checks that a default outlasts edits, and that a rollout adds and removes it without a trace.
func platformRoundTrips(c *platformCase) {
	a := c.admin
	settings := func(name string) string {
		d := a.getDestination(name)
		return fmt.Sprint(d.Retry, d.Circuit, d.Uncertainty, d.DeadLetter, d.GetHttp().HealthCheck, d.SetByProfile)
	}
	body := endpointBody(c.receiver.URL, `"stream": "events"`,
		`, "dead_letter": {"retention": "9d"}, "uncertainty": {"when_exhausted": "hold"}`)
	a.put("destinations/old", body)
	without := settings("old")
	for i, defaults := range []string{
		`"retry": {"schedule": ["5s", "5h"]}`,
		`"retry": {"schedule": ["5h"], "preset": "standard"}`,
		`"retry": {"initial_backoff": "0s"}`,
		`"retry": {"multiplier": 3}`,
		`"http": {"health_check": {"url": "https://example.com"}}`,
		`"uncertainty": {"probe": {"url": "https://example.com/{webhook_id}", "found": [200]}}`,
		`"dead_letter": {"export": {"stream": "internal"}}`,
	} {
		c.define(`"endpoint_defaults": {` + defaults + `}`)
		name := fmt.Sprint("new-", i)
		a.put("destinations/"+name, body)
		with := settings(name)
		c.customer.patchDestination(name, `{"description": "edited"}`)
		a.equal(defaults+" after an edit", settings(name), with)
		a.put("destinations/"+name, protojson.Format(a.getDestination(name)))
		a.equal(defaults+" after applying what was read", settings(name), with)
		c.rollOut(`"all_namespaces": true`)
		a.equal(defaults+" in an old endpoint", settings("old"), with)
		c.define("")
		c.rollOut(`"all_namespaces": true`)
		a.equal(defaults+" removed", settings("old"), without)
	}
	export := `"endpoint_defaults": {"dead_letter": {"export": {"stream": "failed"}}}`
	a.warns(c.define(export).Warnings, "apply-defaults", "cannot add endpoints")
	a.warns(c.define(export + `, "namespace_defaults": {"streams": ["failed"]}`).Warnings)
}

func platformRollout(c *platformCase) {
	a := c.admin
	for i := range 40 { // more than a page
		a.put(fmt.Sprint("destinations/hook-", i), endpointBody(c.receiver.URL, `"stream": "internal"`))
	}
	secret := a.putDestination("old", c.endpoint("events", "/ok", "")).GeneratedSecret
	a.put("destinations/own", endpointBody(c.receiver.URL, `"stream": "internal"`, `, "retry": {"max_attempts": 3, "jitter": "equal"}, "retention": "9d"`))
	a.put("destinations/plain", `{"http": {"url": "https://example.com"}}`)
	own := a.getDestination("own")
	defaults := `"endpoint_defaults": {"retention": "2d", "lane": {"spread": 2}, "retry": {"max_attempts": 20},
		"http": {"timeout": "5s", "signing": {"standard_webhooks": {"header_prefix": "acme"}}}}`
	c.define(defaults)
	type progress struct{ applied, skipped, failed uint64 }
	counts := func(t *sealanev1.OperationTarget) progress {
		return progress{t.Progress.Applied, t.Progress.Skipped, t.Progress.Failed}
	}
	dry := c.rollOut(`"all_namespaces": true, "dry_run": true`)
	expect(a, "the dry run", counts(dry), progress{applied: 42})
	expect(a, "the version after the dry run", a.getDestination("old").Version, 1)
	a.contains("the dry run", dry.Note, "http.timeout differs in 42")
	expect(a, "another namespace", counts(c.rollOut(`"namespace": "default"`)), progress{})
	c.platform.refused("POST operations", operationBody(`"apply_endpoint_defaults": {"namespace": "nobody"}`), "NAMESPACE_NOT_FOUND", "nobody")
	expect(a, "the call's namespace", counts(c.rollOut("")), progress{})
	c.platform.refused("POST operations", operationBody(`"apply_endpoint_defaults": {"all_namespaces": true}`), "INVALID_REQUEST",
		"one namespace", "Sealane-Namespace", c.namespace)
	visiting := rest(c.platform, &sealanev1.Operation{}, "POST operations", operationBody(`"apply_endpoint_defaults": {"dry_run": true}`),
		"Sealane-Namespace", c.namespace)
	a.equal("the header's namespace", visiting.GetApplyEndpointDefaults().GetNamespace(), c.namespace)
	a.refused("POST operations", operationBody(`"apply_endpoint_defaults": {}`), "ROLE_REQUIRED", "platform")
	expect(a, "the run", counts(c.rollOut(`"all_namespaces": true`)), progress{applied: 42})
	expect(a, "again", counts(c.rollOut(`"namespace": "`+c.namespace+`"`)), progress{skipped: 42})

	a.put("destinations/new", endpointBody(c.receiver.URL+"/ok", `"stream": "internal"`, `, "lane": {"spread": 1}`))
	settings := func(name string) string {
		d := a.getDestination(name)
		return fmt.Sprint(d.Retry, d.Circuit, d.Uncertainty, d.Lane, d.Retention, d.GetHttp().Timeout, d.SetByProfile)
	}
	a.equal("an old endpoint beside a new one", settings("old"), settings("new"))
	now := a.getDestination("own")
	a.equal("what it set itself", []any{now.Retry, now.Retention, now.GetHttp().Timeout.AsDuration()}, []any{own.Retry, own.Retention, "5s"})
	a.publish("events", "after")
	a.equal("the prefix", c.receiver.wantSigned(c.t, "after", secret).header.Get("Acme-Id") != "", true)

	rest(c.platform, &sealanev1.DeletePlatformResponse{}, "DELETE platform", "")
	expect(a, "without a definition", counts(c.rollOut(`"all_namespaces": true`)), progress{applied: 43})
	a.put("destinations/newer", endpointBody(c.receiver.URL+"/ok", `"stream": "internal"`))
	a.equal("back to the profile", settings("old"), settings("newer"))

	c.define(`"endpoint_defaults": {"payload_retention": "8d", "retention": "30d"}`)
	a.patchDestination("own", `{"retention": "1d"}`)
	failed := c.rollOut(`"all_namespaces": true`)
	expect(a, "with one that cannot have them", counts(failed), progress{applied: 43, failed: 1})
	a.contains("the failure", failed.Note, c.namespace+"/own: payload_retention")
}

// platformHMAC checks that a second signature never has a secret that nobody was shown.
func platformHMAC(c *platformCase) {
	secrets := map[string]string{"old": c.admin.putDestination("old", c.endpoint("events", "/old", "")).GeneratedSecret}
	c.define(`"endpoint_defaults": {"http": {"signing": {"hmac": {"header": "X-Signature", "secret": {"generate": true}}}}}`)
	secrets["new"] = c.customer.putDestination("new", c.endpoint("events", "/new", "")).GeneratedSecret
	c.rollOut(`"all_namespaces": true`)
	wantHMAC := func(payload string, signed bool) {
		before := len(c.receiver.requests())
		c.admin.publish("events", payload)
		c.admin.until("both requests", func() bool { return len(c.receiver.requests()) == before+2 })
		for _, got := range c.receiver.requests()[before:] {
			want := ""
			if signed {
				want = hexHMAC(secrets[got.path[1:]], got.body)
			}
			c.admin.equal("the HMAC at "+got.path, got.header.Get("X-Signature"), want)
		}
	}
	wantHMAC("first", true)
	rotate := `{"grace": "0s", "reason": "leaked", "request_id": "1"}`
	secrets["new"] = rest(c.customer, &sealanev1.RotateSecretResponse{}, "POST destinations/new:rotateSecret", rotate).GeneratedSecret
	c.customer.patchDestination("new", `{"description": "edited"}`)
	wantHMAC("second", true)
	rest(c.customer, &sealanev1.RotateSecretResponse{}, "POST destinations/new:rotateSecret", `{"reason": "routine"}`)
	c.define("")
	c.admin.equal("failed", c.rollOut(`"all_namespaces": true`).Progress.Failed, 0)
	wantHMAC("third", false)
}

func hexHMAC(secret string, body []byte) string {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(body)
	return hex.EncodeToString(mac.Sum(nil))
}

func platformNamespaces(c *platformCase) {
	p := c.platform
	c.define(`"namespace_defaults": {"streams": ["hooks"], "retention_max_age": "7d", "quota": {"destinations": 5, "streams": 2}}`)
	signUp := `{"name": "acme", "reason": "signed up", "quota": {"destinations": 50}}`
	quota := rest(p, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", signUp).Namespace.Quota
	p.equal("the quota", []uint32{quota.GetDestinations(), quota.GetStreams()}, "[50 2]")
	in := []string{"Sealane-Namespace", "acme"}
	p.equal("retention", rest(p, &sealanev1.Stream{}, "GET streams/hooks", "", in...).RetentionMaxAge.AsDuration(), 7*24*time.Hour)
	p.equal("a link's stream", rest(c.linkOf(p, "{}", in...), &sealanev1.GetPortalResponse{}, "GET portal", "").Streams[0].Name, "hooks")
	p.refused("POST namespaces", `{"name": "big", "reason": "r", "streams": ["a", "b", "c"]}`, "INVALID_REQUEST", "quota.streams is 2")

	c.define(`"namespace_defaults": {"streams": ["hooks"], "quota": {"streams": 3}}`)
	p.equal("a retry", rest(p, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", signUp).Unchanged, true)
	p.refused("POST namespaces", strings.Replace(signUp, "50", "51", 1), "NAMESPACE_EXISTS", "quota")

	time.Sleep(time.Second)
	c.define(`"namespace_defaults": {"streams": ["audit", "billing", "hooks"]}`)
	rest(p, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", `{"name": "acme", "reason": "r", "allow_existing": true}`)
	p.refused("GET streams/audit", "", "STREAM_NOT_FOUND", "audit", in...)
}

func platformTypes(c *platformCase) {
	a := c.admin
	publish := func(s *streamer, stream, eventType string) []string {
		return s.publish(stream, "{}", "Sealane-Event-Type", eventType).Warnings
	}
	subscribe := func(s *streamer, name, stream, types string) []string {
		return s.putDestination(name, endpointBody(c.receiver.URL, `"stream": "`+stream+`", "event_types": [`+types+`]`)).Warnings
	}
	a.warns(subscribe(a, "hook", "events", `"invoice.payed"`))
	a.warns(publish(a, "events", ""))
	c.define(catalogBody)
	time.Sleep(time.Second) // a publish does not wait for its node to learn of a change
	a.warns(subscribe(a, "hook", "events", `"invoice.payed", "user.*", "invoice"`), `the nearest is "invoice.paid"`, `did you mean "invoice.*"`)
	a.put("streams/events", `{"partitions": 1, "event_types": [{"name": "own.type"}]}`)
	time.Sleep(time.Second)
	for range 3 {
		a.warns(publish(a, "events", "invoice.paid"))
		a.warns(publish(a, "events", "own.type"))
		a.warns(publish(a, "events", "Invoice.Payed"), `the nearest is "invoice.paid"`)
		a.warns(publish(a, "events", "own.tipe"), `the nearest is "own.type"`)
		a.warns(publish(a, "events", ""), "none receives this entry")
	}
	subscribe(a, "all", "events", "")
	time.Sleep(time.Second)
	for range 3 {
		a.warns(publish(a, "events", ""))
	}

	p := c.platform
	p.put("streams/jobs", "{}")
	p.put("streams/alerts", `{"notifications": "cluster"}`)
	p.warns(publish(p, "jobs", "resize.image"))
	p.warns(subscribe(p, "pager", "alerts", `"destination.failing"`))
	p.warns(subscribe(p, "mailer", "alerts", `"endpoint.disabled"`), `the nearest is "destination.disabled"`)
}

func platformLaterChanges(c *platformCase) {
	const defaults = `"endpoint_defaults": {"http": {"headers": {"X-Version": "1"}}}, `
	c.define(defaults + `"namespace_defaults": {"streams": ["events"]}`)
	c.platform.warns(c.define(defaults+`"namespace_defaults": {"streams": ["events", "audit"]}`).Warnings, `has gained "audit"`)
	rest(c.admin, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", "{}")

	apply := func() []string {
		return rest(c.admin, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/hook", c.endpoint("events", "/ok", "")).Warnings
	}
	apply()
	c.admin.warns(apply())
	for _, name := range []string{"X-Version", "x-version"} {
		c.customer.patchDestination("hook", `{"http": {"headers": {"`+name+`": "0"}}}`)
		c.admin.warns(apply(), "ersion was dropped")
	}
}

func platformNotifications(c *platformCase) {
	p, u := c.platform, c.customer
	p.put("streams/alerts", `{"notifications": "cluster", "retention_maxlen": 100}`)
	u.put("destinations/early", c.endpoint("events", "/ok", ""))
	c.define("")
	c.admin.put("destinations/backend", c.endpoint("events", "/ok", ""))
	u.put("destinations/hook", c.endpoint("events", "/ok", ""))
	u.patchDestination("hook", `{"description": "changed"}`)
	u.deleteDestination("hook")
	told := p.awaitTold("alerts", "hook", "destination.created", "destination.updated", "destination.deleted")
	p.equal("the change", []any{told[1].Namespace, told[1].Version, told[1].Cause}, []any{c.namespace, 2, "PORTAL"})
	p.equal("of the others", len(p.told("alerts", "early"))+len(p.told("alerts", "backend")), 0)

	rest(p, &sealanev1.Namespace{}, "PATCH namespaces/"+c.namespace, `{"quota": {"destinations": 2, "messages_per_second": 0}}`)
	for range 3 {
		u.refused("PUT destinations/more", c.endpoint("events", "/ok", ""), "QUOTA_EXCEEDED", "destinations")
		c.admin.refused("POST streams/events/entries", "{}", "QUOTA_EXCEEDED", "messages_per_second")
	}
	told = p.awaitTold("alerts", "_namespace", "quota.exceeded", "quota.exceeded")
	p.equal("the limits", []string{told[0].Cause, told[1].Cause}, "[destinations messages_per_second]")
	p.contains("the detail", told[0].Detail, "is 2, and it uses 2")
}

// A change is owed to the platform until a stream has it, whichever node leads by then.
func TestPlatformIsToldAfterAFailover(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		s := tenancyFiles(t)
		nodes := s.startThree(t)
		c := &platformCase{s.newPortalCase(t), s.with(t, "all")}
		c.define("")
		c.platform.put("streams/alerts", `{"notifications": "cluster", "partitions": 1, "max_bytes": 10}`)
		c.customer.put("destinations/hook", c.endpoint("events", "/ok", ""))
		time.Sleep(5 * time.Second)
		nodes.StopAll()
		nodes.StartAll()
		s.nodes = []*server.Node{nodes.Node("n1"), nodes.Node("n2"), nodes.Node("n3")}
		p := s.with(t, "all")
		p.equal("in the full stream", len(p.told("alerts", "hook")), 0)
		p.put("streams/alerts", `{"notifications": "cluster", "partitions": 1}`)
		time.Sleep(5 * time.Second)
		p.awaitTold("alerts", "hook", "destination.created")
	})
}

func platformOrigins(c *platformCase) {
	c.define(`"portal": {"origins": ["https://App.example.com/", "https://*.example.org:*"]}`)
	b := c.platform.node()
	ask := func(method, path, origin string) *http.Response {
		r, err := http.NewRequestWithContext(c.t.Context(), method, b.url+path, nil)
		c.t.Must(err)
		r.Header.Set("Origin", origin)
		resp, err := b.http.Do(r)
		c.t.Must(err)
		resp.Body.Close()
		return resp
	}
	policy := ask("GET", "/portal/", "").Header.Get("Content-Security-Policy")
	c.admin.contains("the policy", policy, "frame-ancestors https://app.example.com https://*.example.org:*")
	for origin, allowed := range map[string]bool{
		"https://app.example.com": true, "https://a.b.example.org:8443": true, "http://app.example.com": false, "null": false,
		"https://app.example.com:8443": false, "https://app.example.com.evil.test": false, "https://notexample.org": false,
	} {
		for path, reachable := range map[string]bool{"/portal/v1/destinations": allowed, "/v1/destinations": false} {
			resp := ask("OPTIONS", path, origin)
			got := resp.StatusCode == http.StatusNoContent && resp.Header.Get("Access-Control-Allow-Origin") == origin
			c.admin.equal(origin+" at "+path, got, reachable)
		}
	}
}

func TestPlatformSurvivesARestore(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		s := newStreamer(t, t.StartNode())
		get := func(query string) *sealanev1.Platform {
			return rest(s, &sealanev1.Platform{}, "GET platform"+query, "")
		}
		s.put("platform", "{"+catalogBody+"}")
		s.put("platform", `{"endpoint_defaults": {"http": {"timeout": "7s"}}}`)
		first, second := get("?version=1"), get("")
		s = s.backUpAndRestore()
		s.equal("both versions", []bool{proto.Equal(first, get("?version=1")), proto.Equal(second, get(""))}, "[true true]")
		s.equal("the next version", rest(s, &sealanev1.ApplyPlatformResponse{}, "PUT platform", "{}").Version, 3)
	})
}

// The leader keeps a rollout's place only in memory, so the next leader must find the remaining endpoints itself.
func TestPlatformRolloutIsInterrupted(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		const endpoints = 200
		s := tenancyFiles(t)
		nodes := s.startThree(t, func(cfg *server.Config) { cfg.Shards = 2 })
		p := s.with(t, "all")
		for i := range endpoints {
			p.put(fmt.Sprint("destinations/hook-", i), `{"profile": "customer", "http": {"url": "https://example.com"}}`)
		}
		for from := range nodes.Nodes() {
			for to := range nodes.Nodes() {
				t.Network.Slow(from, to, 20*time.Millisecond, 0) // so that a page takes time
			}
		}
		begin := func(id, timeout string) {
			p.put("platform", `{"endpoint_defaults": {"http": {"timeout": "`+timeout+`"}}}`)
			op := &catalog.RegisterOperation{ID: id, Kind: controlops.ApplyEndpointDefaults, Actor: "ada", Reason: "test"}
			op.Hash = catalog.OperationHash(op.Kind, op.Params, op.Reason)
			nodes.command(t.Context(), "n1", op) // the API would wait for the end
		}
		begin("rollout", "7s")
		p.until("the rollout has begun", func() bool { return p.getDestination("hook-0").Version == 2 })
		for _, m := range nodes.Machines {
			m.Sever()
		}
		nodes.StopAll()
		stopped := time.Now()
		nodes.StartAll()
		s.nodes = []*server.Node{nodes.Node("n1"), nodes.Node("n2"), nodes.Node("n3")}
		p = s.with(t, "all")
		p.until("the rollout has ended", func() bool {
			return rest(p, &sealanev1.Operation{}, "GET operations/rollout", "").State == sealanev1.OperationState_COMPLETED
		})
		for i := range endpoints {
			d := p.getDestination(fmt.Sprint("hook-", i))
			p.equal(d.Name, []any{d.Version, d.GetHttp().Timeout.AsDuration()}, "[2 7s]")
		}
		const last = "hook-99" // by name
		p.equal("changed after the restart", p.getDestination(last).CreatedAt.AsTime().After(stopped), true)

		begin("mistake", "1s")
		p.operate(`"cancel_operation": {"operation_id": "mistake"}`)
		time.Sleep(10 * time.Second)
		p.equal("after a cancelled rollout", p.getDestination(last).Version, 2)
	})
}
