package sdk

import (
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/emptypb"
)

func (s *scenario) rest() bool { return s.language.name != "go" }

// kinds lists the kinds of events, such as "accepted,refused".
func kinds(events []event) string {
	var all []string
	for _, e := range events {
		all = append(all, e.Event)
	}
	return strings.Join(all, ",")
}

// publishThrough publishes one entry through one proxy, which applies the faults to its tries.
func (s *scenario) publishThrough(d *driver, faults ...fault) event {
	s.t.Helper()
	s.script("publish", faults...)
	return d.run(command{Do: "publish", Items: []item{{Stream: s.name}}, URLs: s.proxied.URLs[:1], Addrs: s.proxied.Addrs[:1]})[0]
}

// forbidden ends a call, whose answer then shows whether the tries before it were in doubt.
var forbidden = fault{status: http.StatusForbidden}

func proxyStatuses(s *scenario) {
	s.stream(`{}`)
	d := s.driver()
	elsewhere := http.Header{"Location": {s.proxied.URLs[1] + "/v1/publish"}}
	for _, code := range []int{301, 302, 307, 308, 400, 401, 403, 405, 407, 411, 413, 414, 415, 431, 494, 495, 496, 497} {
		e := s.publishThrough(d, fault{status: code, header: elsewhere})
		equal(s.t, fmt.Sprint("the answer and the tries after ", code), fmt.Sprint(e.Event, " ", s.count("publish")), "refused 1")
		contains(s.t, "the error", e.Message, strconv.Itoa(code), "proxy")
	}
	for want, statuses := range map[string][]int{"refused 2": {404, 408, 421, 429}, "maybe 2": {200, 204, 418, 499, 500, 502, 503, 504}} {
		for _, code := range statuses {
			e := s.publishThrough(d, fault{status: code}, forbidden)
			equal(s.t, fmt.Sprint("the answer and the tries after ", code, " and 403"), fmt.Sprint(e.Event, " ", s.count("publish")), want)
		}
	}
	equal(s.t, "413 after a lost response", s.publishThrough(d, dropped, fault{status: 413}).Event, "maybe")

	equal(s.t, "after 429", s.publishThrough(d, fault{status: 429, header: http.Header{"Retry-After": {"1"}}}).Event, "accepted")
	// gRPC does not show a caller the headers of such a response.
	if tries := s.seen("publish"); s.rest() && tries[1].at.Sub(tries[0].at) < time.Second {
		s.t.Error("the second try did not wait for Retry-After")
	}

	s.script("publish", fault{status: 429, header: http.Header{"Retry-After": {"3000"}}})
	equal(s.t, "with another address", kinds(d.run(command{Do: "publish", Items: []item{{Stream: s.name}}})), "accepted")

	s.script("apply", fault{status: 404})
	d.run(command{Do: "apply", Name: s.name})
	s.script("apply", fault{status: 502})
	d.start(command{Do: "apply", Name: s.name})
	_, end := d.finish()
	contains(s.t, "the error of an apply", end.Message, "502")
	equal(s.t, "tries of a write without an ID that is in doubt", s.count("apply"), 1)
}

var userAgent = regexp.MustCompile(`^sealane-[a-z]+/\d+\.\d+`)

// foreignResponses answers calls with what was meant for others.
func foreignResponses(s *scenario) {
	s.stream(`{}`)
	d, empty := s.driver(), fault{reply: &emptypb.Empty{}}
	equal(s.t, "a response of another shape", s.publishThrough(d, empty, forbidden).Event, "maybe")
	equal(s.t, "the entry after one", s.publishThrough(d, empty).ID, "0-1")
	if agent := s.seen("publish")[0].header.Get("User-Agent"); !userAgent.MatchString(agent) {
		s.t.Errorf("the User-Agent is %q", agent)
	}
	s.script("publish", empty)
	batch := d.run(command{Do: "publish", Batch: 2, Items: []item{{Stream: s.name}, {Stream: s.name}}})
	equal(s.t, "a batch after one", kinds(batch), "accepted,accepted")
	equal(s.t, "its entries have IDs", batch[0].ID != "" && batch[1].ID != "", true)

	s.subscribe(`{"lease": "3600s"}`, "one")
	s.script("ack", empty)
	handled := d.run(command{Do: "consume", Name: s.name, Options: options{"limit": 1}})
	equal(s.t, "the leases after an ack without results", s.ledger(handled[0].MessageID), "ACK")
	if !s.rest() {
		return // gRPC pairs a response with its request by the stream
	}

	equal(s.t, "another call's acceptance", s.publishThrough(d, fault{foreign: true}, forbidden).Event, "maybe")
	conflict := fault{foreign: true, refusal: refusal(codes.AlreadyExists, "IDEMPOTENCY_CONFLICT")}
	equal(s.t, "another call's refusal", s.publishThrough(d, conflict).Event, "accepted")
	tries := s.seen("publish")
	equal(s.t, "its connection is used again", tries[0].from == tries[1].from, false)
	first, second := tries[0].header.Get(callID), tries[1].header.Get(callID)
	if first == "" || first == second || len(first) > 64 {
		s.t.Errorf("two tries have the IDs %q and %q", first, second)
	}
}

// silentFirstNode begins with a node that is like one after SIGSTOP: the kernel takes connections, and nothing answers.
func silentFirstNode(s *scenario) {
	s.stream(`{}`)
	silent := must(net.Listen("tcp", "127.0.0.1:0"))
	defer silent.Close()
	nodes := s.proxied
	nodes.Addrs = append([]string{silent.Addr().String()}, nodes.Addrs[1:]...)
	nodes.URLs = append([]string{"http://" + silent.Addr().String()}, nodes.URLs[1:]...)
	applier, publisher := startDriver(s.t, s.language, nodes, newJournal(s.t)), startDriver(s.t, s.language, nodes, newJournal(s.t))
	// The first try has its default time. Five seconds are enough for all, unless the machine is busy.
	applier.start(command{Do: "apply", Name: s.name, TryTimeout: 3, Timeout: 15})
	publisher.start(command{Do: "publish", Items: []item{{Stream: s.name}}, TryTimeout: 3, Timeout: 15})
	applier.succeed()
	equal(s.t, "applies", s.count("apply"), 1)
	equal(s.t, "the publish", kinds(publisher.succeed()), "accepted")
}

func wrongClocks(s *scenario) {
	const year = 365 * 24 * 3600
	s.stream(`{}`)
	s.destination("3600s")
	d := s.driver()
	for _, c := range []command{{Clock: -360}, {Clock: year}, {Clock: -year, Frozen: true}} {
		c.Items = []item{{Stream: s.name}, {Stream: s.name}}
		for _, c.Batch = range []int{1, 2} {
			c.Do = "publish"
			equal(s.t, fmt.Sprintf("%+v", c), kinds(d.run(c)), "accepted,accepted")
		}
		c.Do, c.Items = "submit", []item{{Destination: s.name}}
		equal(s.t, fmt.Sprintf("%+v", c), kinds(d.run(c)), "accepted")
	}
	s.script("")
	three := []item{{Stream: s.name}, {Stream: s.name}, {Stream: s.name}}
	d.run(command{Do: "publish", Clock: -360, Items: three})
	equal(s.t, "the client remembers the server's time", s.count("publish") <= len(three)+1, true)

	s.script("publish", dropped)
	equal(s.t, "a late try in doubt", kinds(d.run(command{Do: "publish", Clock: -360, Items: three[:1]})), "accepted")
	own := item{Stream: s.name, SubmitBy: time.Now().Add(-time.Minute).UTC().Format(time.RFC3339)}
	e := d.run(command{Do: "publish", Clock: -360, Items: []item{own}})[0]
	equal(s.t, "the caller's own submit_by", e.Event+" "+e.Reason, "refused SUBMIT_BY_PASSED")
}

// sharedClient publishes from several threads through one client, while responses are lost.
func sharedClient(s *scenario) {
	s.stream(`{}`)
	var items []item
	for i := range 48 {
		items = append(items, item{Stream: s.name, Payload: strconv.Itoa(i)})
		if i%6 == 0 {
			items[i].OrderingKey = strings.Repeat("k", 256) // is refused
		}
	}
	s.set(func(call string, n int) fault { return fault{drop: call == "publish" && n == 20} })
	answers := s.driver().run(command{Do: "share", Count: 8, Items: items})
	equal(s.t, "answers", len(answers), len(items))
	equal(s.t, "accepted", s.auditAnswers(answers), 40)
}
