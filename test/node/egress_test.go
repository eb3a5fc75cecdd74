package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// egressCase has a receiver that only the namespace default may reach, and one that the customer acme may reach too.
type egressCase struct {
	*portalCase
	own    *streamer // acts in the namespace default
	inner  *receiver
	remedy string // the flag that would open inner to acme
}

func newEgressCase(t *testnode.T) *egressCase {
	c := &egressCase{portalCase: &portalCase{t: t, namespace: "acme", receiver: newReceiver(t)}, inner: newReceiver(t)}
	c.remedy = "--allow-destinations acme=127.0.0.1/32" + strings.TrimPrefix(c.inner.URL, "http://127.0.0.1")
	c.tenancy = startTenancy(t, func(cfg *server.Config) {
		cfg.AllowLoopbackDestinations = false
		cfg.AllowDestinations = []string{"default=127.0.0.0/8", "acme=" + strings.TrimPrefix(c.receiver.URL, "http://")}
	})
	c.createNamespace()
	c.own = c.with(t, "all")
	c.admin = c.with(t, c.own.newKey("acme", "backend", tenantRoles).Text)
	c.customer = c.linkOf(c.admin, "{}")
	c.own.put("platform", `{"https_only": false}`) // so that an endpoint can have an address that is not permitted
	return c
}

// refusalOf waits until the address guard has blocked a destination, and returns the detail that the caller sees.
func (s *streamer) refusalOf(destination string) (detail string) {
	s.t.Helper()
	s.until(destination+" is refused", func() bool {
		for _, l := range rest(s, &sealanev1.ListLanesResponse{}, "GET lanes?destination="+destination, "").Lanes {
			if l.Blocked.GetClass() == "ADDRESS_NOT_PERMITTED" {
				detail = l.Blocked.Detail
				return true
			}
		}
		return false
	})
	return detail
}

func TestEgressRules(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]func(*egressCase){
		"deliveries": egressDeliveries, "portal": egressPortal, "exports": egressExports,
		"notifications": egressNotifications,
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) { run(newEgressCase(t)) })
		})
	}
}

func egressDeliveries(c *egressCase) {
	for name, host := range map[string]string{"number": "127.0.0.1", "name": "localhost"} {
		body := fmt.Sprintf(`{"profile": "none", "http": {"url": "%s/%s"}}`, strings.Replace(c.inner.URL, "127.0.0.1", host, 1), name)
		c.own.warns(c.own.putDestination(name, body).Warnings)
		c.own.submitTo(name, "own")
		c.own.arrives(c.inner, "/"+name, "own")

		c.admin.warns(c.admin.putDestination(name, body).Warnings, c.remedy)
		c.admin.submitTo(name, "customer")
		c.admin.contains("the refusal", c.admin.refusalOf(name), c.remedy)
	}
	expect(c.own, "requests", len(c.inner.requests()), 2)
}

func egressPortal(c *egressCase) {
	link := rest(c.admin, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", "{}")
	c.admin.warns(link.Warnings, "--allow-destinations grants")
	c.customer.putDestination("granted", c.endpoint("events", "/granted", ""))
	rest(c.customer, &sealanev1.SubmitResponse{}, "POST messages", `{"destination": "granted"}`)
	c.customer.newestMessage("granted", "DELIVERED")

	body := endpointBody(c.inner.URL, `"stream": "events"`)
	c.customer.refused("PUT destinations/hook", body, "INVALID_REQUEST", "private address; use one that can be reached")
	c.own.putIn("acme", "destinations/hook", body) // the rules of the caller's own namespace do not count
	rest(c.customer, &sealanev1.SubmitResponse{}, "POST messages", `{"destination": "hook"}`)
	expect(c.customer, "the refusal in the portal", c.customer.refusalOf("hook"), "")
	expect(c.own, "requests", len(c.inner.requests()), 0)
}

func egressExports(c *egressCase) {
	for _, s := range []*streamer{c.own, c.admin} {
		s.putDestination("archive", `{"http": {"url": "`+c.inner.URL+`"}}`)
		s.putDestination("hook",
			`{"http": {"url": "`+c.receiver.URL+`/refuse"}, "dead_letter": {"export": {"destination": "archive"}}}`)
		s.submitTo("hook", "payload")
	}
	c.own.until("the export arrives", func() bool { return len(c.inner.requests()) > 0 })
	c.admin.contains("the refusal", c.admin.refusalOf("archive"), c.remedy)
	expect(c.own, "requests", len(c.inner.requests()), 1)
}

func egressNotifications(c *egressCase) {
	for scope, s := range map[string]*streamer{"cluster": c.own, "namespace": c.admin} {
		s.put("streams/alerts", `{"notifications": "`+scope+`", "partitions": 1}`)
		s.putDestination("pager",
			endpointBody(c.inner.URL+"/"+scope, `"stream": "alerts", "event_types": ["destination.failing"]`))
	}
	c.admin.putDestination("hook", `{"http": {"url": "`+c.inner.URL+`"}, "circuit": {"notify_after": "1s"}}`)
	c.admin.submitTo("hook", "payload")
	told := c.admin.awaitTold("alerts", "hook", "destination.failing")
	expect(c.admin, "the detail", told[0].Detail, "address is not permitted")
	c.own.until("the platform is told", func() bool { return len(c.inner.bodies("/cluster")) > 0 })
	c.admin.contains("the refusal", c.admin.refusalOf("pager"), c.remedy)
	expect(c.own, "requests", len(c.inner.requests()), 1)
}

func TestEgressRuleWithoutItsNamespaceIsAFinding(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startTenancy(t, func(cfg *server.Config) {
			// Only the file of principals has the namespace elsewhere.
			cfg.AllowDestinations = []string{"default=::1,elsewhere=::1,acme=::1,acme=127.0.0.1"}
		}).with(t, "all")
		awaitCause(t, s.node(), "setting_ignored", "do not exist: acme;")
		s.newNamespace("acme")
		awaitCause(t, s.node(), "setting_ignored", "")
		s.deleted(rest(s, &sealanev1.Operation{}, "DELETE namespaces/acme?reason=left&now=true", ""))
		awaitCause(t, s.node(), "setting_ignored", "do not exist: acme;")
	})
}
