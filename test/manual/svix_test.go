package manual

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/doctest"
	"github.com/sealane/sealane/test/internal/programs"
)

// The page leaves it to its reader to start a node, and afterwards to publish. The customer then changes the host.
const (
	beforeTheMove = `SEALANE_URL=https://localhost:7451 APP=app_2Nf3x ENDPOINT=ep_2Nf4y SVIX_TOKEN=token
sealane dev --tls tls > node.log 2>&1 &
export CURL_CA_BUNDLE=tls/ca.pem
until curl -sf "$SEALANE_URL/readyz"; do sleep 1; done
KEY=$(curl -sS --cert tls/client.pem --key tls/client.key "$SEALANE_URL/v1/apiKeys" -d '{"name": "backend",
  "roles": ["platform", "admin", "operator", "reader", "submitter"], "reason": "our backend"}' | jq -r .key)
`
	afterTheMove = `ours() { api "$KEY" -H "Sealane-Namespace: $APP" "$SEALANE_URL/v1/$1" "${@:2}"; }
for event in user.created/eu invoice.paid/us invoice.paid/eu; do
  ours streams/events/entries -H "Sealane-Event-Type: ${event%/*}" -H "Sealane-Attr-Channel: ${event#*/}" -d "$event"
done
ours "destinations/$ENDPOINT" | jq -e '.lane.rate_per_second == 7 and .labels.plan == "gold"'
ours lanes | jq -e '.lanes[0].gate == "PAUSED"'
ours operations -d '{"operation_id": "on", "reason": "wanted again", "resume_lane": {"destination": "'"$ENDPOINT"'"}}'
until api "$TOKEN" "$SEALANE_URL/v1/messages?state=DELIVERED" | grep -q invoice.paid; do sleep 1; done
api "$TOKEN" -X PATCH "$SEALANE_URL/v1/destinations/$ENDPOINT" -d '{"http": {"url": "https://example.com/moved"}}'
`
)

func TestMovingAnEndpointFromSvix(t *testing.T) {
	t.Parallel()
	programs.Find(t, "jq")
	const secret = "whsec_c2VjcmV0LW9mLXRoZS1yZWNlaXZlci0x"
	sh, receiver := newShell(t), newReceiver(t)
	svix := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer, ok := map[string]string{
			"": `{"id": "ep_2Nf4y", "url": "` + receiver.url + `/ok?moved", "description": "Billing", "filterTypes": ["invoice.paid"],
				"disabled": true, "channels": ["eu"], "rateLimit": 7, "metadata": {"plan": "gold"}}`,
			"/secret":  `{"key": "` + secret + `"}`,
			"/headers": `{"headers": {"X-Api-Key": "theirs", "X-Tenant": "7"}, "sensitive": ["authorization"]}`,
		}[strings.TrimPrefix(r.URL.Path, "/api/v1/app/app_2Nf3x/endpoint/ep_2Nf4y")]
		if !ok || r.Header.Get("Authorization") != "Bearer token" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, answer)
	}))
	defer svix.Close()
	examples := []doctest.Example{{Code: "SVIX_URL=" + svix.URL + "\n" + beforeTheMove}}
	examples = append(examples, doctest.Examples(read(t, "docs/reference/svix.md"))...)
	sh.run(append(examples, doctest.Example{Code: afterTheMove}))

	got := receiver.await(t, "moved", 1)
	if len(got) != 1 || got[0].body != "invoice.paid/eu" {
		t.Fatalf("the receiver got %v", got)
	}
	got[0].checkSignedBy(t, secret)
	h := got[0].header
	for _, name := range []string{"Id", "Timestamp", "Signature"} {
		if h.Get("Svix-"+name) != h.Get("Webhook-"+name) {
			t.Errorf("Svix-%s is %q", name, h.Get("Svix-"+name))
		}
	}
	if h.Get("X-Api-Key") != "theirs" || h.Get("X-Tenant") != "7" {
		t.Errorf("the customer's headers are missing in %v", h)
	}
}
