package sdk

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/realnode"
)

// startNginx puts nginx with its defaults before the URLs and Addrs of some nodes, and returns its own in their place.
// named is one more URL, which passes to an upstream block and so sends that block's name as the Host.
func startNginx(t testing.TB, nodes command) (proxied command, named string) {
	var servers, last string
	serve := func(protocol, pass string) string {
		last = realnode.FreeAddress(t)
		servers += fmt.Sprintf("server { listen %s %s; location / { %s; } }\n", last, protocol, pass)
		return last
	}
	for _, address := range nodes.Addrs {
		proxied.Addrs = append(proxied.Addrs, serve("http2", "grpc_pass "+address))
	}
	for _, url := range nodes.URLs {
		proxied.URLs = append(proxied.URLs, "http://"+serve("", "proxy_pass "+url))
	}
	named = "http://" + serve("", "proxy_pass http://sealane")
	proxied.Gate = nodes.Gate
	upstream := fmt.Sprintf("upstream sealane { server %s; }\n", strings.TrimPrefix(nodes.URLs[0], "http://"))
	realnode.StartNginx(t, last, upstream+servers)
	return proxied, named
}

// behindNginx meets nginx's limit of 1 MiB for a request, and its choice of the Host header.
func behindNginx(s *scenario) {
	s.stream(`{"partitions": 2}`)
	proxied, named := startNginx(s.t, s.direct)
	d := startDriver(s.t, s.language, proxied, newJournal(s.t))
	r := &auditRun{scenario: s}
	for i := range 1000 {
		payload := fmt.Sprint("ok ", i, " ", strings.Repeat("x", 1100))
		r.items = append(r.items, item{Stream: s.name, OrderingKey: fmt.Sprint("key", i%7), Payload: payload})
	}
	r.checkStream(d.run(command{Do: "publish", Items: r.items, Batch: len(r.items)}))

	large := item{Stream: s.name, Payload: strings.Repeat("x", 800_000)} // too large only in base64
	if !s.rest() {
		large.Payload = strings.Repeat("x", 1<<20)
	}
	e := d.run(command{Do: "publish", Items: []item{large}})[0]
	equal(s.t, "a large entry", e.Event, "refused")
	contains(s.t, "its error", e.Message, "413", "proxy")
	small := item{Stream: s.name}
	equal(s.t, "a large entry in a batch", kinds(d.run(command{Do: "publish", Items: []item{small, large, small}, Batch: 3})),
		"accepted,refused,accepted")

	if s.rest() {
		e = d.run(command{Do: "publish", Items: []item{small}, URLs: []string{named}})[0]
		equal(s.t, "a Host that is a name", e.Event+" "+e.Reason, "refused CROSS_ORIGIN")
		contains(s.t, "its error", e.Message, "Host")
	}
}
