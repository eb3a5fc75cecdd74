package manual

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/program/sink"
	"github.com/sealane/sealane/test/support/doctest"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// threeSecuredNodes takes the place of the script's second example, which starts a single node.
const threeSecuredNodes = `TLS=n1/credentials N1=https://localhost:7511 N2=https://localhost:7521 N3=https://localhost:7531
start() {
  sealane serve --config "$1/sealane.yaml" > "$1.log" 2>&1 &
  until curl -sf --cacert "$TLS/ca.pem" "$2/readyz"; do sleep 1; done
}
sealane init --advertise 127.0.0.1 --dir n1 --port 7510 --set shards=4 --set allow-loopback-destinations=true
start n1 "$N1"
sealane cluster invite n2 | sealane init --advertise 127.0.0.1 --dir n2 --port 7520 --token-file -
start n2 "$N2"
sealane cluster invite n3 | sealane init --advertise 127.0.0.1 --dir n3 --port 7530 --token-file -
start n3 "$N3"
`

// signedUp is how many customers the script signs up.
const signedUp = 50

// Any node takes any step of a platform's work over REST. Here the steps follow each other without a pause on three
// nodes, and a receiver checks what the customers get.
func TestCustomersOnThreeNodes(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	sh := newShell(t)
	receiver := newReceiver(t)
	page := read(t, "test/manual/testdata/customers_over_rest.txt")
	examples := doctest.Examples(page)
	examples[1].Code = "RECEIVER=" + receiver.URL + "\n" + threeSecuredNodes

	// Two more rounds send each step with a customer's own key through the leader once, and through each follower.
	_, ownKey, found := strings.Cut(page, "## A customer with a key of its own")
	if !found {
		t.Fatal("the script has no section on a customer's own key")
	}
	tenants := []string{"acme", "acme2", "acme3"}
	for _, tenant := range tenants[1:] {
		examples = append(examples, doctest.Example{Code: "first=$N1; N1=$N2; N2=$N3; N3=$first"})
		examples = append(examples, doctest.Examples(strings.ReplaceAll(ownKey, "acme", tenant))...)
	}
	sh.run(examples)

	checkEvents(t, sh, receiver)
	checkNotification(t, receiver)
	for _, tenant := range tenants {
		checkRotation(t, sh, receiver, tenant)
	}
}

// checkEvents checks that each endpoint got exactly its customer's events, signed, under one webhook-id for each event.
func checkEvents(t *testing.T, sh *shell, receiver *receiver) {
	events := map[string]string{} // the body of each webhook-id
	for i := 1; i <= signedUp; i++ {
		want := []string{fmt.Sprintf(`{"customer": %d, "invoice": 1}`, i)}
		for n := 2; n <= 4 && i == 7; n++ {
			want = append(want, fmt.Sprintf(`{"customer": 7, "invoice": %d}`, n))
		}
		for _, name := range []string{"billing", "audit"} {
			endpoint := fmt.Sprintf("cus_%d-%s", i, name)
			got := map[string]string{}
			for _, r := range receiver.await(t, endpoint, len(want)) {
				check(t, r.SignedBy(secretOf(t, sh, endpoint)))
				got[r.Header.Get("Webhook-Id")] = string(r.Body)
			}
			if bodies := slices.Sorted(maps.Values(got)); !slices.Equal(bodies, want) {
				t.Errorf("%s got %q, want %q", endpoint, bodies, want)
			}
			maps.Copy(events, got)
		}
	}
	if want := signedUp + 3; len(events) != want {
		t.Errorf("%d events had %d ids", want, len(events))
	}
	for _, refused := range receiver.await(t, "", 1) { // the wrong URL has no query
		if events[refused.Header.Get("Webhook-Id")] != string(refused.Body) {
			t.Errorf("%s was recovered under another id", refused.Body)
		}
	}
}

func checkNotification(t *testing.T, receiver *receiver) {
	type notification struct{ Type, Namespace, Destination string }
	var got notification
	check(t, json.Unmarshal(receiver.await(t, "on-call", 1)[0].Body, &got))
	if want := (notification{"destination.failing", "cus_7", "billing"}); got != want {
		t.Errorf("the platform was told %+v, want %+v", got, want)
	}
}

// checkRotation checks that the old secret alone signed the first order, and both secrets the second.
func checkRotation(t *testing.T, sh *shell, receiver *receiver, tenant string) {
	oldSecret := secretOf(t, sh, tenant+"-old")
	newSecret := secretOf(t, sh, tenant+"-new")
	if oldSecret == newSecret {
		t.Errorf("the rotation of %s kept the secret", tenant)
	}
	signers := map[string][]string{`{"order": 1}`: {oldSecret}, `{"order": 2}`: {oldSecret, newSecret}}
	for _, r := range receiver.await(t, tenant, len(signers)) {
		check(t, r.SignedBy(signers[string(r.Body)]...))
	}
}

// secretOf returns a signing secret that an example has saved.
func secretOf(t *testing.T, sh *shell, name string) string {
	t.Helper()
	secret, err := os.ReadFile(filepath.Join(sh.dir, name+".secret"))
	check(t, err)
	return strings.TrimSpace(string(secret))
}

// receiver answers as `sealane sink` does, and keeps the headers and bodies, which the sink does not.
type receiver struct {
	*testreceiver.Receiver
}

func newReceiver(t *testing.T) *receiver {
	answers, err := sink.New(sink.Options{})
	check(t, err)
	r := &receiver{testreceiver.New(nil)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.Record(req)
		answers.ServeHTTP(w, req)
	}))
	t.Cleanup(server.Close)
	r.URL = server.URL
	return r
}

// await returns the requests to an endpoint, which their query names, once they have so many different IDs.
func (r *receiver) await(t *testing.T, endpoint string, events int) (requests []testreceiver.Request) {
	t.Helper()
	testwait.Until(t, fmt.Sprintf("the endpoint %q has got %d events", endpoint, events), func() bool {
		requests = r.Matching(func(q testreceiver.Request) bool { return q.Query == endpoint })
		ids := map[string]bool{}
		for _, one := range requests {
			ids[one.Header.Get("Webhook-Id")] = true
		}
		return len(ids) >= events
	})
	return requests
}
