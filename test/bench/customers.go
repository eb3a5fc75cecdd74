package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	mathrand "math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// partCustomers runs the lifelike load as a company does that sends webhooks to its customers.
const partCustomers = "customers"

// customerCallers is how many REST calls are under way: a company has many application servers.
const customerCallers = 256

var customersSettings = fmt.Sprintf("The lifelike receiver and %d customers, each a namespace with a stream and one endpoint. "+
	"%d callers publish JSON events of %d bytes over REST, one call each, to the nodes in turn.",
	lifelikeDestinations, customerCallers, lifelikeBytes)

// customers measures the configurations of Sealane that name no way of submitting, since this part has its own.
func (b *bench) customers(ctx context.Context, systems []*contender) error {
	systems = slices.DeleteFunc(systems, func(c *contender) bool {
		return !judged(system{Name: strings.Replace(c.name, "release", "sealane", 1)})
	})
	return b.each(ctx, partCustomers, b.rounds(), systems, func(ctx context.Context, c *contender) (run, error) {
		return b.closed(ctx, c, true)
	})
}

// prepareCustomers gives the nodes a cluster key, and returns the flags and the environment that they need.
func (e *sealane) prepareCustomers(s site) (flags, env []string, err error) {
	key, roots := filepath.Join(s.dir, "cluster.keys"), filepath.Join(s.dir, "roots.pem")
	if out, err := exec.Command(e.binary, "secret", "new-key", key).CombinedOutput(); err != nil {
		return nil, nil, fmt.Errorf("%w: %s", err, out)
	}
	return []string{"--cluster-key", key}, []string{"SSL_CERT_FILE=" + roots}, os.WriteFile(roots, []byte(s.receiver.CA), 0o600)
}

// signUpAll creates n customers and directs the load to them.
func (e *sealane) signUpAll(ctx context.Context, to target, n, endpoints int) error {
	e.names = make([]string, n)
	return parallel(n, 64, func(i int) error {
		e.names[i] = fmt.Sprint("cus-", i)
		return e.signUp(ctx, e.names[i], to.urlOf(i), cmp.Or(to.Secret, newSecret()), endpoints)
	})
}

// signUp creates a customer with a stream, and with endpoints that get all of its events.
func (e *sealane) signUp(ctx context.Context, name, url, secret string, endpoints int) error {
	customer := fmt.Appendf(nil, `{"name": %q, "reason": "benchmark", "streams": ["events"]}`, name)
	if err := e.call(ctx, http.MethodPost, e.http[0], "/v1/namespaces", customer); err != nil {
		return err
	}
	endpoint := fmt.Appendf(nil, `{"http": {"url": %q, "signing": {"standard_webhooks": {"secret": {"value": %q}}}},
		"subscribe": {"stream": "events"}, "retry": {"schedule": [%q]}}`, url, secret, retryAfter)
	return parallel(endpoints, endpoints, func(i int) error {
		return e.call(ctx, http.MethodPut, e.http[0], fmt.Sprint("/v1/destinations/hook", i), endpoint, "Sealane-Namespace", name)
	})
}

func newSecret() string { return "whsec_" + base64.StdEncoding.EncodeToString([]byte(rand.Text())) }

// An event is posted to a customer's stream, or directly to the customer's first endpoint.
const (
	publishPath = "/v1/streams/events/entries"
	submitPath  = "/v1/destinations/hook0/messages"
)

func (e *sealane) postEvent(ctx context.Context, node, path, customer string, event []byte) ([]byte, error) {
	return e.fetch(ctx, http.MethodPost, node, path, event,
		"Sealane-Namespace", customer, "Sealane-Event-Type", "invoice.paid", "Idempotency-Key", rand.Text())
}

// An event begins with its serial number, in a fixed place.
const (
	eventPrefix  = `{"serial":"`
	serialDigits = 16
)

// events are invoices with the usual mix of repeated names, words, numbers and random IDs. There are too many for a
// compressor to meet one twice.
var events = sync.OnceValue(func() [][]byte {
	all := make([][]byte, 8192)
	for i := range all {
		all[i] = invoice()
	}
	return all
})

func invoice() []byte {
	words := strings.Fields("annual monthly seat storage support premium basic transfer usage credit region europe backup team audit export")
	word := func() string { return words[mathrand.IntN(len(words))] }
	id := func(prefix string) string { return prefix + rand.Text()[:20] }
	b := fmt.Appendf(nil, `%s%0*d","id":%q,"type":"invoice.paid","created":%d,"customer":{"id":%q,"email":"%s.%s@example.com"},"lines":[`,
		eventPrefix, serialDigits, 0, id("evt_"), 1_800_000_000+mathrand.IntN(1e7), id("cus_"), word(), word())
	for len(b) < lifelikeBytes-300 {
		line, _ := json.Marshal(map[string]any{ // numbers and strings cannot fail
			"id": id("il_"), "price": id("price_"), "description": word() + " " + word() + " " + word(), "currency": "eur",
			"amount": mathrand.IntN(100_000), "quantity": 1 + mathrand.IntN(50), "taxable": mathrand.IntN(2) == 0,
			"period": map[string]int{"start": 1_800_000_000 + mathrand.IntN(1e7), "end": 1_810_000_000 + mathrand.IntN(1e7)},
		})
		b = append(append(b, line...), ',')
	}
	b = append(b[:len(b)-1], `],"note":"`...)
	for len(b) < lifelikeBytes {
		b = append(append(b, word()...), ' ')
	}
	return append(b[:lifelikeBytes-2], `"}`...)
}

func event(serial uint64) []byte {
	b := slices.Clone(events()[serial%uint64(len(events()))])
	copy(b[len(eventPrefix):], fmt.Sprintf("%0*d", serialDigits, serial))
	return b
}

// serialOf reads the serial number of a lifelike message or of an event.
func serialOf(payload []byte) uint64 {
	serial, ok := markOf(payload, markSerial)
	if !ok && len(payload) >= len(eventPrefix)+serialDigits {
		serial, _ = strconv.ParseUint(string(payload[len(eventPrefix):][:serialDigits]), 10, 64) // the receiver refuses a wrong one
	}
	return serial
}
