package node

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// addLimited adds a principal with all_namespaces, hide_payloads or both to the file.
func (s *secured) addLimited(name, roles, fields string) {
	key := access.NewKey()
	s.keys[name] = key
	s.AddPrincipals("- {name: %s, roles: [%s], %s, keys: [{id: %q, sha256: %q}]}", name, roles, fields, key.ID, key.SHA256)
	pass(2 * time.Second)
}

// Every route is called about a namespace whose payloads, forwarded headers, responses and nacks all have one mark.
func TestHiddenPayloads(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		const mark = "quaggaquagga" // its length is a multiple of three, so its base64 is the same wherever a payload has it
		s := startTenancy(t)
		n := newNeighbour(t, s)
		echo := t.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/unknown" { // the error of the HTTP client quotes this
				conn, _, _ := http.NewResponseController(w).Hijack()
				_, _ = conn.Write([]byte(mark + "\r\n\r\n"))
				_ = conn.Close()
				return
			}
			w.Header().Set("X-Request-Id", mark)
			http.Error(w, "cannot parse "+mark, http.StatusUnprocessableEntity)
		}))
		marked := map[string]string{}
		for name, state := range map[string]string{"refusing": "DEAD_LETTERED", "unknown": "UNCERTAIN"} {
			n.put("destinations/"+name, fmt.Sprintf(`{"http": {"url": "%s/%s", "forward_headers": ["X-Card"]}}`, echo.URL, name))
			id := rest(n.streamer, &sealanev1.SubmitResponse{}, "POST destinations/"+name+"/messages", mark, "X-Card", mark).MessageId
			n.until(state, func() bool { return n.message(id).State.String() == state })
			marked[name] = id
		}
		n.put("subscriptions/failing", `{"stream": "events"}`)
		n.publish("events", mark)
		n.publish("events", mark)
		for _, d := range n.take("failing", 2) {
			n.settle("failing:nack", `"permanent": true, "error": "`+mark+strings.Repeat(" and more", 50)+`",`, d)
			marked["nacked"] = d.MessageId
		}
		n.operate(`"replay": {"filter": {"error": "` + mark + `"}, "dry_run": true}`)

		s.addLimited("support", "operator, submitter, monitor", "all_namespaces: true, hide_payloads: true")
		s.addLimited("auditor", "operator, submitter, monitor", "all_namespaces: true")
		methods := servedMethods(t, s.nodes[0])
		routes := isolationRoutes(t, methods)
		for _, id := range marked {
			for method, request := range map[string]string{
				"QueryService/GetMessage":    `{"id": %q, "include_payload": true, "include_request_headers": true}`,
				"QueryService/WatchMessage":  `{"id": %q, "include_payload": true}`,
				"QueryService/GetDeadLetter": `{"message_id": %q}`,
				"QueryService/TraceEvent":    `{"id_or_key": %q}`,
				"ControlService/Preflight":   `{"id": %q, "action": "replay"}`,
			} {
				if method != "QueryService/WatchMessage" || id == marked["refusing"] { // over REST, the watch of an open message has no end
					routes = append(routes, routesOf(t, methods[method][0], fmt.Sprintf(request, id))...)
				}
			}
		}
		routes = append(routes, routesOf(t, methods["QueryService/CountDeadLetters"][0], `{"by_cause": true}`)...)
		reads := slices.DeleteFunc(slices.Clone(routes), func(r route) bool { return !r.reads && !strings.Contains(r.name, "Query") })
		showing := func(who string, routes []route) (names []string) {
			node := s.with(t, who).node()
			for _, r := range routes {
				got := r.call(node, n.real.Replace(r.request), "zebra-corp").body
				if strings.Contains(got, "quagga") || strings.Contains(got, base64.StdEncoding.EncodeToString([]byte(mark))) ||
					strings.Contains(got, contentMarks[1]) {
					names = append(names, r.name)
				}
			}
			return slices.Compact(slices.Sorted(slices.Values(names)))
		}
		if seen := showing("auditor", reads); len(seen) < 18 {
			t.Errorf("without hide_payloads, only these have the mark: %q", seen)
		}

		support, in := s.with(t, "support"), inNamespace("zebra-corp")
		attempt := rest(support, &sealanev1.GetMessageResponse{}, "GET messages/"+marked["refusing"], "", in...).Message.Generations[0].Attempts[0]
		support.equal("the request's hash", attempt.RequestSha256, "")
		support.refused("GET deadLetters?error=quag", "", "ROLE_REQUIRED", "error_class", in...)
		byText := rest(n.streamer, &sealanev1.CountDeadLettersResponse{}, "GET deadLetterCounts", "").Groups[0].Selector
		support.refused("POST operations", `{"operation_id": "x", "reason": "r", "replay": {"filter": {"selector": "`+byText+`"}}}`,
			"ROLE_REQUIRED", "error_class", in...)
		support.refused("POST portalLinks", "{}", "ROLE_REQUIRED", "hide_payloads", in...)
		row := rest(support, &sealanev1.CountDeadLettersResponse{}, "GET deadLetterCounts?filter.subscription=failing", "", in...).Groups[0]
		selected := rest(support, &sealanev1.ListDeadLettersResponse{}, "GET deadLetters?selector="+row.Selector, "", in...)
		support.equal("a row by class", []any{row.Error, row.Kept, len(selected.DeadLetters)}, []any{"NACK", 2, 2})

		expect(support, "reads that show the mark", showing("support", reads), nil)
		expect(support, "calls that show the mark", showing("support", routes), nil)
	})
}

func (p *platformBench) allNamespaces(t *testnode.T) {
	s := p.platform(t)
	in := s.signUp("acme", p.receiver.URL, `, "labels": {"plan": "gold"}`)
	event := s.publish("events", "x", in...).EventId
	p.addLimited("billing", "reader", "all_namespaces: true, hide_payloads: true")
	p.addLimited("lead", "admin", "all_namespaces: true")
	billing, lead := p.with(t, "billing"), p.with(t, "lead")
	billing.contains("the list", billing.text("GET namespaces"), "gold")
	billing.contains("the usage", billing.text("GET histories?all_namespaces=true"), "acme")
	billing.contains("an event", billing.text("GET events/"+event), "acme")
	billing.refused("POST operations", `{"operation_id": "x", "reason": "r", "recover": {"all_namespaces": true}}`, "ROLE_REQUIRED", "")
	billing.refused("GET streams", "", "NAMESPACE_NOT_FOUND", "", inNamespace("nobody")...)

	lead.wantSwept(lead.operateIn(nil, `"recover": {"all_namespaces": true}`), 0, 0)
	lead.putIn("acme", "streams/more", "{}")
	lead.refused("POST apiKeys", keyBody("acme", "k", "platform"), "ROLE_REQUIRED", "lacks platform")
	lead.refused("POST apiKeys", keyBody("new", "k", "admin"), "NAMESPACE_NOT_FOUND", "")
	expect(s, "a key that it makes", rest(p.with(t, lead.newKey("acme", "k", "admin").Text), &sealanev1.GetCallerResponse{},
		"GET caller", "").AllNamespaces, false)

	link := p.with(t, rest(lead, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", "{}", in...).Token)
	link.text("GET destinations")
	p.Write(testnode.PrincipalsFile, []byte(strings.Replace(string(p.Read(testnode.PrincipalsFile)),
		"[admin], all_namespaces: true", "[operator], all_namespaces: true, hide_payloads: true", 1)))
	pass(2 * time.Second)
	link.refused("GET destinations", "", "CREDENTIAL_INVALID", "")
}
