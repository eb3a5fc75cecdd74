package sdk

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/realnode"
)

var dropped = fault{drop: true}

func refusal(code codes.Code, reason string) *status.Status {
	return must(status.New(code, "from the proxy").WithDetails(
		&errdetails.ErrorInfo{Reason: reason, Domain: "sealane.io"},
		&sealanev1.SubmitErrorDetail{Acceptance: sealanev1.Acceptance_NOT_ACCEPTED},
	))
}

func threeAnswers(s *scenario) {
	s.stream(`{}`)
	d := s.driver()
	// publish makes one call with these faults, and expects an answer such as "refused STREAM_NOT_FOUND".
	publish := func(what, want string, i item, faults ...fault) event {
		s.t.Helper()
		s.script("publish", faults...)
		e := d.run(command{Do: "publish", Items: []item{i}})[0]
		equal(s.t, what, strings.TrimSpace(e.Event+" "+e.Reason), want)
		return e
	}
	entry, unknown := item{Stream: s.name, Payload: "ünïcode"}, item{Stream: "nowhere"}
	first := publish("a lost response", "accepted", entry, dropped)
	equal(s.t, "the entry of a lost response", first, event{Event: "accepted", ID: "0-1", Key: first.Key, Deduplicated: true})
	publish("a refusal", "refused STREAM_NOT_FOUND", unknown)
	publish("a passing refusal", "accepted", entry, fault{refusal: refusal(codes.Unavailable, "NO_LEADER")})
	invalid := publish("a bad field", "refused INVALID_REQUEST", item{Stream: s.name, OrderingKey: strings.Repeat("k", 256)})
	if !strings.HasSuffix(invalid.Field, "ordering_key") {
		s.t.Errorf("the field of the error is %q", invalid.Field)
	}

	conflict := item{Stream: s.name, Payload: "other", IdempotencyKey: first.Key}
	publish("the shard's refusal after a lost response", "refused IDEMPOTENCY_CONFLICT", conflict, dropped)
	publish("a node's refusal after a lost response", "maybe STREAM_NOT_FOUND", unknown, dropped)
	doubt := publish("a revoked key after a lost response", "maybe CREDENTIAL_INVALID", entry,
		dropped, fault{refusal: refusal(codes.Unauthenticated, "CREDENTIAL_INVALID")})
	entry.IdempotencyKey = doubt.Key
	equal(s.t, "its repeat is deduplicated", publish("its repeat", "accepted", entry).Deduplicated, true)

	s.set(func(call string, _ int) fault { return fault{drop: call == "publish"} })
	late := d.run(command{Do: "publish", Items: []item{entry}, Timeout: 2})[0]
	if s.count("publish") > 0 { // on a busy machine the time can end before the first try
		equal(s.t, "only lost responses", late.Event, "maybe")
	}
	nobody := realnode.FreeAddress(s.t)
	unsent := d.run(command{Do: "publish", Items: []item{entry}, Timeout: 3, Addrs: []string{nobody}, URLs: []string{"http://" + nobody}})[0]
	equal(s.t, "no node", unsent.Event, "refused")

	s.script("")
	var answers []string
	for _, e := range d.run(command{Do: "publish", Batch: 3, Items: []item{{Stream: s.name}, unknown, entry}}) {
		answers = append(answers, e.Event+e.ID+e.Reason)
	}
	equal(s.t, "a batch", fmt.Sprint(answers), "[accepted0-4 refusedSTREAM_NOT_FOUND accepted0-3]")
	shortWindow(s, d)
	cancelPublish(s, d)
}

// cancelPublish cancels a call whose response never comes. A blocking call in Python cannot be cancelled, and a
// cancelled task has no result.
func cancelPublish(s *scenario, d *driver) {
	want, can := map[string]string{"go": "maybe", "typescript": "maybe", "asyncio": ""}[s.language.name]
	if !can {
		return
	}
	s.script("publish", fault{hold: func() { <-s.t.Context().Done() }})
	d.start(command{Do: "publish", Items: []item{{Stream: s.name}}})
	d.await("the call", func() bool { return s.count("publish") > 0 })
	d.terminate()
	got := ""
	for _, e := range d.succeed() {
		got += e.Event
	}
	equal(s.t, "a cancelled publish", got, want)
}

// shortWindow submits to a destination whose idempotency window ends before the usual submit_by.
func shortWindow(s *scenario, d *driver) {
	s.destination("240s")
	for _, batch := range []int{1, 2} {
		for _, e := range d.run(command{Do: "submit", Batch: batch, Timeout: 100, Items: []item{{Destination: s.name}, {Destination: s.name}}}) {
			if !strings.HasPrefix(e.ID, "msg_") {
				s.t.Errorf("a short idempotency window: %+v", e)
			}
		}
	}
}

func otherCalls(s *scenario) {
	d := s.driver()
	s.script("apply", dropped)
	d.fail(command{Do: "apply", Name: s.name}, "NO_ANSWER")
	equal(s.t, "tries of a write without an ID whose response was lost", s.count("apply"), 1)
	s.script("apply", fault{refusal: refusal(codes.Unavailable, "NO_LEADER")})
	d.run(command{Do: "apply", Name: s.name})

	_, err := s.client.Access().CreateNamespace(s.t.Context(), &sealanev1.CreateNamespaceRequest{Name: s.name, Reason: "test", Streams: []string{"events"}})
	check(s.t, err)
	publish := command{Do: "publish", Namespace: s.name, Items: []item{{Stream: "events"}}}
	equal(s.t, "the entry in the namespace", d.run(publish)[0].ID, "0-1")
}

// startSecuredNode returns the directory of its credentials as CA, and its addresses.
func startSecuredNode(t *testing.T) command {
	dir := t.TempDir()
	grpc, http := startDev(t, "--tls", dir)
	realnode.Run(t, realnode.Command(t, "stream", "apply", "orders",
		"--addr", grpc, "--tls-ca", dir+"/ca.pem", "--api-key", dir+"/keys/admin"))
	return command{CA: dir, Addrs: []string{grpc}, URLs: []string{"https://" + http}}
}

func credentials(s *scenario, node command) {
	d, dir := s.driver(), node.CA
	key := func(role string) string { return strings.TrimSpace(string(must(os.ReadFile(dir + "/keys/" + role)))) }
	for want, c := range map[string]command{
		"accepted by key":             {APIKey: key("submitter")},
		"accepted by certificate":     {Cert: dir + "/client.pem", Key: dir + "/client.key"},
		"refused ROLE_REQUIRED":       {APIKey: key("reader")},
		"refused CREDENTIAL_REQUIRED": {},
	} {
		c.Do, c.Items = "publish", []item{{Stream: "orders"}}
		c.CA, c.Addrs, c.URLs = dir+"/ca.pem", node.Addrs, node.URLs
		if e := d.run(c)[0]; !strings.HasPrefix(want, e.Event+" "+e.Reason) {
			s.t.Errorf("got %+v, want %s", e, want)
		}
	}
}
