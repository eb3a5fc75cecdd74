package node

import (
	"fmt"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
)

func TestRepeatedApplyReturnsItsSecret(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startTenancy(t).newPortalCase(t)
		endpoint := c.endpoint("events", "/", "")
		secretOf := func(as *streamer, call, body string) string {
			t.Helper()
			return rest(as, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/"+call, body).GeneratedSecret
		}
		for i := range 18 {
			c.customer.put(fmt.Sprint("destinations/filler-", i), endpoint)
		}
		// The second of these reaches the limit of endpoints.
		for _, call := range []string{"held?if_version=0&request_id=a&paused=true", "hook?if_version=0&request_id=a"} {
			first := secretOf(c.customer, call, endpoint)
			expect(c.admin, "there is a secret", first != "", true)
			expect(c.admin, "the secret of a repeat", secretOf(c.customer, call, endpoint), first)
		}
		c.customer.refused("PUT destinations/hook?if_version=0&request_id=b", endpoint, "VERSION_MISMATCH", "")
		c.customer.refused("PUT destinations/hook?if_version=0", endpoint, "VERSION_MISMATCH", "")
		c.admin.refused("PUT destinations/hook?if_version=0&request_id=a", endpoint, "VERSION_MISMATCH", "")
		c.admin.refused("PUT destinations/hook?request_id="+fmt.Sprintf("%0256d", 0), endpoint, "INVALID_REQUEST", "request_id")

		rest(c.admin, &sealanev1.UpdateDestinationResponse{}, "PATCH destinations/held", `{"description": "changed"}`)
		c.customer.refused("PUT destinations/held?if_version=0&request_id=a", endpoint, "VERSION_MISMATCH", "")

		// Only a secret that the request has generated comes back.
		const given = `{"http": {"url": "https://example.com/", "signing": {
			"standard_webhooks": {"secret": {"value": "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"}}%s}}}`
		for range 2 {
			expect(c.admin, "a given secret", secretOf(c.admin, "given?request_id=a", fmt.Sprintf(given, "")), "")
		}
		mixed := fmt.Sprintf(given, `, "hmac": {"header": "X-Signature", "secret": {"generate": true}}`)
		generated := secretOf(c.admin, "mixed?request_id=a", mixed)
		expect(c.admin, "there is a second secret", generated != "", true)
		expect(c.admin, "the generated one of two secrets", secretOf(c.admin, "mixed?request_id=a", mixed), generated)

		<-time.After(10 * time.Minute)
		expect(c.admin, "the secret of a late repeat", secretOf(c.admin, "mixed?request_id=a", mixed), "")
	})
}
