package manual

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/doctest"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testscale"
)

// The page leaves it to its reader to start a node. An import is interrupted before the page's commands run.
const (
	beforeTheImport = `sealane dev > node.log 2>&1 &
until curl -sf localhost:7451/readyz; do sleep 1; done
sealane import svix 2> interrupted.log &
curl -sf "$SVIX_SERVER_URL/stalled"
kill $!
wait $! && exit 1
grep interrupted interrupted.log
`
	// The customers do what the portal lets them do.
	afterTheImport = `as() {
  token=$(curl -sS -H "Sealane-Namespace: $1" localhost:7451/v1/portalLinks -d '{}' | jq -r .token)
  curl -sS --fail-with-body -H "Authorization: Bearer $token" -X PATCH localhost:7451/v1/destinations/ep_0 -d "$2"
}
curl -sS -H "Sealane-Namespace: cus_0" localhost:7451/v1/destinations/ep_0 | jq -e '.lane.rate_per_second == 7 and .labels.plan == "gold"'
curl -sS localhost:7451/v1/platform | jq -e '[.event_types[] | [.example, .deprecated]] == ([false, true, false] | map(["{\"id\":7}", .]))'
sealane lane resume ep_0 --namespace cus_2 --reason "the customer agrees" --wait
sealane stream publish events --namespace cus_1 --payload "while it is off"
as cus_1 '{"switched_off": false}'
as cus_0 "{\"http\": {\"url\": \"${RECEIVER/127.0.0.1/localhost}/ok?0\"}}"
`
	importAgain = `curl -sf -X POST "$SVIX_SERVER_URL/rename"
sealane import svix --app app_0,app_1 -o json | jq -c .counts.endpoints`
	// The header stays the platform's credential, so it gets no mark.
	overwrite = `sealane destination update ep_0 --namespace cus_2 'http.secret_headers.Authorization={value: Bearer ours}' > /dev/null
sealane import svix --app app_2 --overwrite -o json | jq -c '[.problems[].what | select(test("authorization"))]'
curl -sSf -H "Sealane-Namespace: cus_2" localhost:7451/v1/destinations/ep_0 | jq '.labels["sealane.io/portal-headers"]'`
	overwriteWithAnotherHost = `sealane destination update ep_0 --namespace cus_2 "http.url=${RECEIVER/127.0.0.1/localhost}/ok" \
  'http.secret_headers.Authorization={value: Bearer for localhost}' > /dev/null
sealane import svix --app app_2 --overwrite -o json | jq '[.problems[].what | select(test("Authorization. is dropped"))] | length'
curl -sSf -H "Sealane-Namespace: cus_2" localhost:7451/v1/destinations/ep_0 | jq '.http.secret_headers | length'`
	overwriteOurChanges = `sealane destination update ep_0 --namespace cus_2 switched_off=true 'http.secret_headers.X-Ours={value: a}' > /dev/null
sealane import svix --app app_2 --overwrite | grep -oE 'switched_off changes to false|X-Ours was dropped'`
	importReplaced = `curl -sf -X POST "$SVIX_SERVER_URL/replace"
sealane import svix --app app_4 > replaced.log 2>&1 && exit 1
grep -oE 'ep_0: it was deleted in Svix|NOT MOVED: .*404' replaced.log`
)

func TestImportFromSvix(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	const applications = 1000
	programs.Find(t, "jq")
	sh, receiver := newShell(t), newReceiver(t)
	account := newSvixAccount(t, applications, receiver.URL)
	account.stallAt = 400
	variables := fmt.Sprintf("export SVIX_SERVER_URL=%s SVIX_AUTH_TOKEN=%s RECEIVER=%s\n", account.url, svixToken, receiver.URL)
	examples := []doctest.Example{{Code: variables + beforeTheImport}}
	examples = append(examples, doctest.Examples(read(t, "docs/reference/svix.md"))...)
	outputs := sh.run(append(examples,
		doctest.Example{Code: afterTheImport},
		doctest.Example{Code: importAgain, Output: `{"moved":0,"already_there":2,"not_moved":0}`},
		doctest.Example{Code: overwriteWithAnotherHost, Output: "1\n0"},
		doctest.Example{Code: overwrite, Output: "[]\nnull"},
		doctest.Example{Code: overwriteOurChanges, Output: "switched_off changes to false\nX-Ours was dropped"},
		doctest.Example{Code: importReplaced, Output: "ep_0: it was deleted in Svix\nNOT MOVED: …404"}))
	for _, loss := range []string{
		`cus_0/ep_0: its header "Content-Type" is left out`, `cus_2/ep_0: its transformation is not moved, so it is paused`, `its header "authorization"`,
		`"invoice.payed", which matches no declared event type`,
	} {
		// The header is refused only by the run that creates the endpoint, which was interrupted afterwards.
		if !strings.Contains(outputs[0]+outputs[1], loss) {
			t.Errorf("the import does not say %q:\n%s", loss, outputs[1])
		}
	}

	publishToAll(t, sh.localize("127.0.0.1:7450"), applications)
	for app := range applications {
		got := receiver.await(t, fmt.Sprint(app), 1)
		if len(got) != 1 || string(got[0].Body) != "invoice.paid/eu" {
			t.Fatalf("the receiver %d got %v", app, got)
		}
		check(t, got[0].SignedBy(svixSecret(app)))
		h := got[0].Header
		for _, name := range []string{"Id", "Timestamp", "Signature"} {
			if h.Get("Svix-"+name) != h.Get("Webhook-"+name) {
				t.Errorf("Svix-%s is %q", name, h.Get("Svix-"+name))
			}
		}
		if app == transformed && h.Get("Authorization") != "Bearer ours" {
			t.Errorf("the overwrite has removed the header that Svix hides: %v", h)
		}
		if app == elaborate && (h.Get("X-Api-Key") != "theirs" || h.Get("X-Tenant") != "7") {
			t.Errorf("the customer's headers are missing in %v", h)
		}
	}
}

// publishToAll sends each customer the event invoice.paid/eu. The one with filters first gets two that it has left out.
func publishToAll(t *testing.T, address string, applications int) {
	c, err := client.Dial(address, client.Options{})
	check(t, err)
	defer c.Close()
	publish := func(namespace, eventType, channel string) error {
		_, err := c.In(namespace).Publish(t.Context(), client.Entry{
			Stream: "events", EventType: eventType,
			Attributes: map[string]string{"channel": channel}, Payload: []byte(eventType + "/" + channel),
		})
		return err
	}
	check(t, publish("cus_0", "user.created", "eu"))
	check(t, publish("cus_0", "invoice.paid", "us"))
	var publishers errgroup.Group
	publishers.SetLimit(16)
	for app := range applications {
		namespace := fmt.Sprint("cus_", app)
		if app == withoutUID {
			namespace = fmt.Sprint("app_", app)
		}
		publishers.Go(func() error { return publish(namespace, "invoice.paid", "eu") })
	}
	check(t, publishers.Wait())
}
