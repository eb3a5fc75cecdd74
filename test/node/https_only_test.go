package node

import (
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	httpsRefusal = "must begin with https://"
	// Nothing is sent to the endpoints of these tests.
	publicHTTP  = "http://hooks.example/a"
	publicHTTPS = "https://hooks.example/a"
)

func TestHTTPSOnly(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]func(*egressCase){
		"by default": httpsByDefault, "further URLs": httpsFurtherURLs, "written": httpsWritten, "kept URLs": httpsKeptURLs,
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				c := newEgressCase(t)
				rest(c.own, &sealanev1.DeletePlatformResponse{}, "DELETE platform", "")
				run(c)
			})
		})
	}
}

func endpointAt(url string) string { return endpointBody(url, `"stream": "events"`) }

func (c *egressCase) portalNeedsHTTPS() bool {
	return rest(c.customer, &sealanev1.GetPortalResponse{}, "GET portal", "").HttpsOnly
}

func httpsByDefault(c *egressCase) {
	expect(c.customer, "https_only in the portal", c.portalNeedsHTTPS(), true)
	for _, s := range []*streamer{c.admin, c.customer} {
		for _, url := range []string{publicHTTP, " HTTP://hooks.example", "http://8.8.8.8/"} {
			s.refused("PUT destinations/hook", endpointAt(url), "INVALID_REQUEST", httpsRefusal)
		}
		s.putDestination("permitted", endpointAt(c.receiver.URL))
		s.refused("PATCH destinations/permitted", `{"http": {"url": "`+publicHTTP+`"}}`, "INVALID_REQUEST", httpsRefusal)
	}
	// Only the namespace default may reach this port.
	c.admin.refused("PUT destinations/hook", endpointAt(c.inner.URL), "INVALID_REQUEST", c.remedy)
	c.customer.refused("PUT destinations/hook", endpointAt(c.inner.URL), "INVALID_REQUEST", "reached from the internet")
	c.admin.refused("PUT destinations/hook", endpointAt(publicHTTP), "INVALID_REQUEST", "allow-destinations permits")
	c.admin.refused("POST definitions:preview",
		`{"definitions": [{"apply_destination": {"name": "hook", "destination": `+endpointAt(publicHTTP)+`}}]}`,
		"INVALID_REQUEST", httpsRefusal)

	c.own.put("streams/events", "{}")
	c.own.putDestination("hook", endpointAt(publicHTTP))
}

func httpsFurtherURLs(c *egressCase) {
	const profile = `{"profile": "customer", `
	const target = profile + `"http": {"url": "` + publicHTTPS + `"`
	for field, body := range map[string]string{
		"http.oauth2.token_url": target + `, "oauth2": {"token_url": "` + publicHTTP +
			`", "client_id": "a", "client_secret": {"value": "b"}}}}`,
		"http.health_check.url": target + `, "health_check": {"url": "` + publicHTTP + `"}}}`,
		"uncertainty.probe.url": target + `}, "uncertainty": {"probe": {"url": "` + publicHTTP + `/{webhook_id}", "found": [200]}}}`,
		"sqs.queue_url":         profile + `"sqs": {"queue_url": "http://sqs.example/123456789012/a", "region": "eu-west-1"}}`,
	} {
		c.admin.refused("PUT destinations/hook", body, "INVALID_REQUEST", field+" "+httpsRefusal)
	}

	// A customer could not correct a URL of the platform's.
	c.own.put("platform", `{"endpoint_defaults": {"http": {"health_check": {"url": "http://status.example/"}}}}`)
	c.customer.putDestination("hook", endpointAt(publicHTTPS))
	c.customer.patchDestination("hook", `{"description": "edited"}`)
}

func httpsWritten(c *egressCase) {
	get := func() *sealanev1.Platform { return rest(c.own, &sealanev1.Platform{}, "GET platform", "") }
	roundTrip := func() {
		out := rest(c.own, &sealanev1.ApplyPlatformResponse{}, "PUT platform", protojson.Format(get()))
		expect(c.own, "unchanged", out.Unchanged, true)
	}
	c.own.put("platform", `{"reveal_secrets": true}`)
	roundTrip()
	expect(c.own, "https_only is absent", get().HttpsOnly == nil, true)
	c.customer.refused("PUT destinations/hook", endpointAt(publicHTTP), "INVALID_REQUEST", httpsRefusal)

	c.own.put("platform", `{"https_only": false}`)
	roundTrip()
	expect(c.customer, "https_only in the portal", c.portalNeedsHTTPS(), false)
	c.customer.putDestination("hook", endpointAt(publicHTTP))

	c.own.put("platform", `{"https_only": true}`)
	c.own.put("streams/events", "{}")
	for _, s := range []*streamer{c.own, c.customer} {
		s.refused("PUT destinations/private", endpointAt(c.receiver.URL), "INVALID_REQUEST", httpsRefusal)
	}
}

func httpsKeptURLs(c *egressCase) {
	c.own.put("platform", `{"https_only": false}`)
	c.customer.putDestination("permitted", endpointAt(c.receiver.URL))
	c.admin.putDestination("old", `{"subscribe": {"stream": "events"}, "http": {"url": "`+publicHTTP+`",
		"oauth2": {"token_url": "http://tokens.example/", "client_id": "a", "client_secret": {"value": "b"}}}}`)
	c.own.put("platform", `{"endpoint_defaults": {"http": {"timeout": "5s"}}}`)

	c.admin.putDestination("old", protojson.Format(c.admin.getDestination("old")))
	c.admin.patchDestination("old", `{"http": {"health_check": {"url": "http://hooks.example/health"}}}`)
	c.customer.patchDestination("old", `{"description": "edited", "switched_off": true}`)
	rest(c.customer, &sealanev1.RotateSecretResponse{}, "POST destinations/old:rotateSecret", `{"reason": "test"}`)
	result := (&platformCase{portalCase: c.portalCase, platform: c.own}).rollOut(`"all_namespaces": true`)
	c.own.contains("the result", result.Note, "URLs that are not https stay: 1")
	old := c.admin.getDestination("old").GetHttp()
	expect(c.admin, "the URL", old.GetUrl(), publicHTTP)
	expect(c.admin, "the timeout", old.GetTimeout().GetSeconds(), 5)
	c.customer.refused("PATCH destinations/old", `{"http": {"url": "`+publicHTTP+`b"}}`, "INVALID_REQUEST", httpsRefusal)
}
