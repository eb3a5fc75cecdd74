package node

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/errortext"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// planted are the secrets of TestWhoSeesWhat, by the place in which each is planted.
var planted = map[string]string{
	"path":    "Pa7hT0ken",
	"words":   "quaggaquagga", // a path that looks like a word
	"query":   "Qu3ryT0ken",
	"header":  "He4derT0ken",
	"side":    "S1deT0ken", // in the URLs of a probe, a health check, a token endpoint and an export
	"old":     "0ldT0kenX", // in evidence that was stored unredacted, as by release 0.13
	"payload": "Payl0adMark",
	"answer":  "An5werMark",
	"reason":  "INC-4711",
	"actor":   "staffmember",
	"own":     "OwnReas0n", // a reason that the namespace's own admin gave
}

const (
	urlSecrets      = " path words query header side old "
	payloadSecrets  = " payload answer "
	platformSecrets = " reason actor "
)

var payloadField = regexp.MustCompile(`"payload":\s*"([A-Za-z0-9+/=]+)"`)

// secretsIn returns the places of the secrets that a text has, also in a payload or in the payload of an export.
func secretsIn(text string) (places []string) {
	for place, secret := range planted {
		if strings.Contains(text, secret) {
			places = append(places, place)
		}
	}
	for _, field := range payloadField.FindAllStringSubmatch(text, -1) {
		payload, _ := base64.StdEncoding.DecodeString(field[1]) // the expression matched base64
		places = append(places, secretsIn(string(payload))...)
	}
	return slices.Compact(slices.Sorted(slices.Values(places)))
}

func placesOf(list string) []string { return slices.Sorted(slices.Values(strings.Fields(list))) }

// withSecrets fills in each <place> of a text.
func withSecrets(text string) string {
	for place, secret := range planted {
		text = strings.ReplaceAll(text, "<"+place+">", secret)
	}
	return text
}

// quoteRequest is a receiver that refuses each request, and quotes it in every way.
func quoteRequest(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, "/garbled") { // the error of the HTTP client quotes this
		conn, _, _ := http.NewResponseController(w).Hijack()
		fmt.Fprintf(conn, "%s,%s\r\n\r\n", r.RequestURI, r.Header.Get("X-Route"))
		conn.Close()
		return
	}
	payload, _ := io.ReadAll(r.Body)
	quoted, _ := json.Marshal(r.RequestURI)
	w.Header().Set("X-Request-Id", r.RequestURI)
	w.Header().Set("Location", "/login?next="+url.QueryEscape(r.RequestURI))
	status := http.StatusUnprocessableEntity
	if strings.HasPrefix(r.URL.Path, "/moved") {
		status = http.StatusMovedPermanently
	}
	w.WriteHeader(status)
	fmt.Fprintln(w, withSecrets("<answer> <old>"), r.URL.Path, r.Header.Get("X-Route"), string(payload),
		strings.ReplaceAll(string(quoted), "/", `\/`), url.QueryEscape(r.RequestURI), r.URL.Query().Get("sig"))
}

// plantation is a customer's namespace with all planted secrets.
type plantation struct {
	*neighbour
	exports *receiver
	ids     []string // of its messages
}

// plantingFiles adds the principals of the platform.
func plantingFiles(t *testnode.T) *tenancy {
	s := tenancyFiles(t)
	for name, fields := range map[string]string{
		planted["actor"]: "roles: [platform, admin, reader, submitter]",
		"staff-admin":    "roles: [admin], all_namespaces: true",
		"staff-operator": "roles: [operator], all_namespaces: true",
		"staff-reader":   "roles: [reader], all_namespaces: true",
		"staff-blind":    "roles: [operator, submitter, monitor], all_namespaces: true, hide_payloads: true",
	} {
		key := access.NewKey()
		s.keys[name] = key
		s.AddPrincipals("- {name: %s, %s, keys: [{id: %q, sha256: %q}]}", name, fields, key.ID, key.SHA256)
	}
	return s
}

func plant(t *testnode.T, s *tenancy) *plantation {
	p := &plantation{neighbour: newNeighbour(t, s), exports: newReceiver(t)}
	staff, in := s.with(t, planted["actor"]), inNamespace("zebra-corp")
	receiver := t.NewServer(http.HandlerFunc(quoteRequest)).URL
	define := func(name, path, inHTTP, more string) {
		body := withSecrets(`{"http": {"url": "` + receiver + path + `", "headers": {"X-Route": "<header>"}` + inHTTP + `}` + more + `}`)
		rest(staff, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/"+name, body, in...)
	}
	submit := func(destination, state string, header ...string) string {
		id := rest(p.streamer, &sealanev1.SubmitResponse{}, "POST destinations/"+destination+"/messages", planted["payload"],
			append(header, "traceparent", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")...).MessageId
		p.until(destination+" "+state, func() bool { return p.message(id).State.String() == state })
		p.ids = append(p.ids, id)
		return id
	}
	operate := func(parameters string, args ...any) string {
		id := fmt.Sprint("planted-", operationNumber.Add(1))
		body := fmt.Sprintf(`{"operation_id": %q, "reason": "<reason>", %s}`, id, fmt.Sprintf(parameters, args...))
		rest(staff, &sealanev1.Operation{}, "POST operations", withSecrets(body), in...)
		return id
	}
	complete := func(parameters string, args ...any) { p.awaitEnd(operate(parameters, args...)) }
	later := []string{"Sealane-Deliver-At", time.Now().Add(time.Hour).Format(time.RFC3339)}

	p.put("streams/alerts", `{"notifications": "namespace"}`)
	p.put("destinations/archive", withSecrets(`{"http": {"url": "`+p.exports.URL+`/<side>"}}`))
	const (
		secretPath = "/<path>?sig=a%2Fb<query>"
		refusals   = `, "status_rules": {"422": "dead_letter", "301": "dead_letter"}`
		exported   = `, "retry": {"max_attempts": 1}, "dead_letter": {"export": {"destination": "archive"}}`
		endpoint   = `, "subscribe": {"stream": "events"}`
	)
	define("refusing", secretPath, refusals, exported+endpoint)
	define("moved", "/moved"+secretPath, refusals, exported)
	define("wordy", "/hooks/<words>", refusals, exported)
	define("garbled", "/garbled/<words>"+secretPath, "", exported+
		`, "uncertainty": {"probe": {"url": "`+receiver+`/garbled/<side>/{webhook_id}", "found": [200]}}`)
	define("blocked", secretPath, `, "health_check": {"url": "`+receiver+`/garbled/<side>"}, "oauth2": {"token_url": "`+
		receiver+`/<side>", "client_id": "c", "client_secret": {"value": "s3cret"}, "params": {"audience": "<side>"}}`, "")
	submit("refusing", "DEAD_LETTERED")
	submit("moved", "DEAD_LETTERED")
	submit("wordy", "DEAD_LETTERED")
	submit("garbled", "UNCERTAIN")
	submit("blocked", "SCHEDULED")

	// Each way in which the platform leaves its name and reason.
	resolved := submit("garbled", "UNCERTAIN")
	complete(`"resolve": {"message_id": %q, "attempt": 1, "verdict": "NOT_PUBLISHED", "evidence": "<reason>"}`, resolved)
	complete(`"resolve": {"message_id": %q, "attempt": 1, "verdict": "DEAD_LETTER"}`, submit("garbled", "UNCERTAIN"))
	rest(staff, &sealanev1.CancelResponse{}, "POST messages/"+submit("wordy", "SCHEDULED", later...)+":cancel",
		withSecrets(`{"reason": "<reason>"}`), in...)
	submit("wordy", "SCHEDULED", later...)
	complete(`"cancel_messages": {"destination": "wordy"}`)
	purged := submit("wordy", "DEAD_LETTERED")
	p.until("the exports", func() bool { return len(p.exports.requests()) == 6 })
	p.until("the last export's record", func() bool {
		return !slices.ContainsFunc(p.deadLetters(""), (*sealanev1.DeadLetter).GetHeld)
	})
	complete(`"purge": {"message_ids": [%q]}`, purged)
	p.awaitEnd(rest(p.streamer, &sealanev1.Operation{}, "POST operations", operationBody(`"replay": {"message_ids": ["`+purged+`"]}`)).OperationId)
	complete(`"pause_lane": {"destination": "archive"}`)
	complete(`"abandon_export": {"message_ids": [%q]}`, submit("wordy", "DEAD_LETTERED"))
	slow := rest(p.streamer, &sealanev1.Operation{}, "POST operations",
		operationBody(`"replay": {"filter": {"destination": "wordy"}, "rate_per_second": 1, "allow_duplicate": true}`)).OperationId
	complete(`"cancel_operation": {"operation_id": %q}`, slow)
	complete(`"close_lane": {"destination": "moved"}`)
	rest(staff, &sealanev1.RotateSecretResponse{}, "POST destinations/refusing:rotateSecret", withSecrets(`{"reason": "<reason>"}`), in...)
	complete(`"pause_lane": {"destination": "refusing"}`)
	submit("refusing", "SCHEDULED")
	rest(staff, &sealanev1.CreateApiKeyResponse{}, "POST apiKeys",
		withSecrets(`{"namespace": "zebra-corp", "name": "k", "roles": ["reader"], "reason": "<reason>"}`))
	rest(p.streamer, &sealanev1.CancelResponse{}, "POST messages/"+submit("hook", "SCHEDULED", later...)+":cancel",
		withSecrets(`{"reason": "<own>"}`))

	// These destinations have quoted this path before they had it, so their senders could not redact it.
	for _, name := range []string{"refusing", "moved", "wordy"} {
		rest(staff, &sealanev1.UpdateDestinationResponse{}, "PATCH destinations/"+name,
			withSecrets(`{"http": {"health_check": {"url": "`+receiver+`/<old>"}}}`), in...)
	}
	return p
}

// routes returns every route, and more requests for those that take a message, a destination or an operation.
func (p *plantation) routes(t *testnode.T, n *server.Node) []route {
	methods := servedMethods(t, n)
	routes := isolationRoutes(t, methods)
	add := func(method, request string, args ...any) {
		routes = append(routes, routesOf(t, methods[method][0], fmt.Sprintf(request, args...))...)
	}
	for _, id := range p.ids {
		add("QueryService/GetMessage", `{"id": %q, "include_payload": true, "include_request_headers": true}`, id)
		add("QueryService/GetDeadLetter", `{"message_id": %q}`, id)
		add("QueryService/TraceEvent", `{"id_or_key": %q}`, id)
		add("ControlService/Preflight", `{"id": %q, "action": "replay"}`, id)
		add("DeliveryService/Reschedule", `{"id": %q}`, id)
	}
	add("QueryService/WatchMessage", `{"id": %q, "include_payload": true}`, p.ids[0])
	for _, name := range []string{"refusing", "moved", "wordy", "garbled", "blocked", "archive"} {
		add("DestinationService/GetDestination", `{"name": %q, "version": 1}`, name)
		add("QueryService/GetLane", `{"destination": %q}`, name)
		add("DeliveryService/Submit", `{"destination": %q}`, name)
	}
	for _, o := range rest(p.streamer, &sealanev1.ListOperationsResponse{}, "GET operations", "").Operations {
		add("ControlService/WatchOperation", `{"id": %q}`, o.OperationId)
	}
	add("QueryService/CountDeadLetters", `{"combined": true}`)
	add("QueryService/CountDeadLetters", `{"combined": true, "by_cause": true}`)
	add("StreamService/ListEntries", `{"name": "alerts"}`)
	return routes
}

var filters = regexp.MustCompile(`Service/(List|Count|Trace|Search|Find)`)

// filterRoutes returns a request for each text field of each call that lists, counts or searches, and a dry run for each
// operation that takes a filter of dead letters. The field has the value GUESS.
func filterRoutes(t *testnode.T, n *server.Node) (routes []route) {
	methods := servedMethods(t, n)
	var fields func(protoreflect.MessageDescriptor) []string
	fields = func(m protoreflect.MessageDescriptor) (members []string) {
		for i := range m.Fields().Len() {
			switch f := m.Fields().Get(i); {
			case f.Kind() == protoreflect.StringKind && f.IsList():
				members = append(members, fmt.Sprintf(`%q: ["GUESS"]`, f.Name()))
			case f.Kind() == protoreflect.StringKind:
				members = append(members, fmt.Sprintf(`%q: "GUESS"`, f.Name()))
			case f.Name() == "filter":
				for _, member := range fields(f.Message()) {
					members = append(members, `"filter": {`+member+`}`)
				}
			}
		}
		return members
	}
	for name, m := range methods {
		for _, member := range fields(m[0].Input()) {
			if !filters.MatchString(name) {
				break
			}
			if name == "StreamService/ListEntries" && !strings.HasPrefix(member, `"name"`) {
				member += `, "name": "events"`
			}
			routes = append(routes, routesOf(t, m[0], "{"+member+"}")[0])
		}
	}
	create := methods["ControlService/CreateOperation"][0]
	kinds := create.Input().Oneofs().ByName("parameters").Fields()
	for i := range kinds.Len() {
		for _, member := range fields(kinds.Get(i).Message()) {
			if strings.HasPrefix(member, `"filter"`) {
				request := fmt.Sprintf(`{"operation_id": "@new", "reason": "r", %q: {"dry_run": true, %s}}`, kinds.Get(i).Name(), member)
				routes = append(routes, routesOf(t, create, request)[0])
			}
		}
	}
	return routes
}

var matchedCount = regexp.MustCompile(`"matched":\s*"\d+"`)

// extentOf reduces a reply to its status, and to how much it has found.
func extentOf(r reply) string {
	var fields map[string]any
	_ = json.Unmarshal([]byte(r.body), &fields) // the body of a gRPC reply is always JSON
	lengths := map[string]int{}
	for name, value := range fields {
		if list, ok := value.([]any); ok {
			lengths[name] = len(list)
		}
	}
	return fmt.Sprint(r.code, lengths, matchedCount.FindAllString(r.body, -1))
}

// guess tries each filter with each secret that a caller does not see. A wrong guess must find just as much.
func (p *plantation) guess(t *testnode.T, s *tenancy, name string, caller *streamer, sees string) {
	namespace := ""
	if strings.HasPrefix(name, "platform") {
		namespace = "zebra-corp"
	}
	for _, r := range filterRoutes(t, s.nodes[0]) {
		try := func(text string) string {
			return extentOf(r.call(caller.node(), strings.ReplaceAll(r.request, "GUESS", text), namespace))
		}
		wrong := try("Wr0ngGuess")
		for place, secret := range planted {
			if slices.Contains(placesOf(sees), place) {
				continue
			}
			if right := try(secret); right != wrong {
				t.Errorf("%s learns the secret %q from %s %s: %s, and for a wrong guess %s", name, place, r.name, r.request, right, wrong)
			}
		}
	}
}

// selectRows checks that an operator's rows of a count select their dead letters, and that neither their selectors nor
// an editor's let it check a guess of a hidden error.
func (p *plantation) selectRows(operator *streamer) {
	for _, query := range []string{"filter.destination=wordy", "filter.destination=wordy&by_cause=true"} {
		row, editors := operator.countRows(query)[0], p.countRows(query)[0]
		selector, err := request.ExpandSelector("zebra-corp", "", &sealanev1.DeadLetterFilter{Selector: row.Selector})
		p.must(err)
		expect(operator, "the selector's hash", selector.ErrorHash|selector.CauseHash, errortext.Hash(row.Error+row.Cause))
		expect(operator, "the row's dead letters", uint64(len(operator.deadLetters("selector="+row.Selector))), row.Kept)
		expect(operator, "those of the editor's row", len(operator.deadLetters("selector="+editors.Selector)), 0)

		const dryRun = `"replay": {"dry_run": true, "allow_duplicate": true, "filter": {"selector": %q}}`
		own := operator.outcome(fmt.Sprintf(dryRun, row.Selector))
		expect(operator, "a replay of the row", own.Progress.Matched, p.outcome(fmt.Sprintf(dryRun, editors.Selector)).Progress.Matched)
		expect(operator, "the operation's selector", own.GetReplay().Filter.Selector, "(hidden)")
		operator.refused("POST operations", operationBody(fmt.Sprintf(dryRun, editors.Selector)), "ROLE_REQUIRED", "error_class")
	}
	expect(operator, "dead letters by a visible text", len(operator.deadLetters("error="+planted["answer"])) > 0, true)
	expect(operator, "an editor's by the path", len(p.deadLetters("error="+planted["words"])) > 0, true)
}

var readsOnly = regexp.MustCompile(`^GET |Service/(Get|List|Watch|Count|Trace|Search|Find|Preflight|Preview)`)

// A secret is planted in each place that can hold one. Every caller then makes every call, and must find exactly the
// secrets that it may see.
func TestWhoSeesWhat(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		log, auditLog := &outputs{said: map[string]*bytes.Buffer{}}, filepath.Join(t.TempDir(), "audit.log")
		s := plantingFiles(t)
		s.nodes = []*server.Node{openNode(t, slog.New(slog.NewJSONHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})),
			s.configure, func(cfg *server.Config) { cfg.AuditLog = auditLog })}
		p := plant(t, s)
		s.addLimited("own-blind", "operator, submitter", "namespace: zebra-corp, hide_payloads: true")
		pass(2 * time.Minute) // for the probes and the notifications
		staff := s.with(t, planted["actor"])
		staff.complete("POST operations",
			withSecrets(`{"operation_id": "stop", "reason": "<reason>", "pause_namespace": {"namespace": "zebra-corp"}}`))
		own := func(role string) string { return s.with(t, "all").newKey("zebra-corp", "own-"+role, role).Text }
		link := func(maker string) string {
			return rest(s.with(t, maker), &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", "{}",
				inNamespace("zebra-corp")...).Token
		}
		// The callers whose changes remove the least come first.
		callers := []struct{ name, key, sees string }{
			{"own reader", own("reader"), payloadSecrets + "own"},
			{"platform's reader", "staff-reader", payloadSecrets + platformSecrets + "own"},
			{"monitor", "monitor", platformSecrets},
			{"read-only link", link("staff-reader"), payloadSecrets},
			{"own submitter", own("submitter"), ""},
			{"own consumer", own("consumer"), ""},
			{"own operator without payloads", "own-blind", "own"},
			{"platform's operator without payloads", "staff-blind", platformSecrets + "own"},
			{"own operator", own("operator"), payloadSecrets + "own"},
			{"platform's operator", "staff-operator", payloadSecrets + platformSecrets + "own"},
			{"link", link(planted["actor"]), payloadSecrets + "path query header old"},
			{"own admin", own("admin"), urlSecrets + payloadSecrets + "own"},
			{"platform's admin", "staff-admin", urlSecrets + payloadSecrets + platformSecrets + "own"},
			{"platform", "platform", platformSecrets},
			{"cluster", "cluster", platformSecrets},
		}
		routes := p.routes(t, s.nodes[0])
		look := func(name, key, allowed string, reads bool) (seen []string) {
			node, namespace := s.with(t, key).node(), ""
			if strings.HasPrefix(name, "platform") {
				namespace = "zebra-corp"
			}
			for _, r := range routes {
				if readsOnly.MatchString(r.name) != reads {
					continue
				}
				body := r.call(node, p.real.Replace(r.request), namespace).body
				for _, place := range secretsIn(body) {
					if !slices.Contains(placesOf(allowed), place) {
						at := strings.Index(body, planted[place])
						t.Errorf("%s sees the secret %q in %s %s: …%.300s", name, place, r.name, r.request, body[max(0, at-200):])
					}
					seen = append(seen, place)
				}
			}
			return slices.Compact(slices.Sorted(slices.Values(seen)))
		}
		for _, c := range callers {
			expect(staff, "what "+c.name+" reads", look(c.name, c.key, c.sees, true), placesOf(c.sees))
		}
		// That pause has hidden what the lanes' own pauses say.
		staff.complete("POST operations", `{"operation_id": "go", "reason": "r", "resume_namespace": {"namespace": "zebra-corp"}}`)
		look(callers[0].name, callers[0].key, callers[0].sees, true)

		stored := p.text("GET messages/"+p.ids[0]) + p.text("GET messages/"+p.ids[1]) + p.text("GET messages/"+p.ids[3])
		expect(staff, "the stored evidence", secretsIn(stored), placesOf("answer payload old"))
		p.contains("an ordinary path for its editor", p.text("GET messages/"+p.ids[2]), "/hooks/"+planted["words"])
		notifications := p.text("GET streams/alerts/entries")
		p.contains("the notifications", notifications, "messages.failed")
		expect(staff, "the notifications", secretsIn(notifications), nil)
		exports := strings.Join(p.exports.bodies("/"+planted["side"]), "\n")
		expect(staff, "the exports", secretsIn(exports), placesOf("payload"))
		p.contains("the exports", exports, `"rule":"OPERATOR"`)
		metrics := callHTTP(t, s.with(t, "monitor").node(), "GET", "/metrics", "", "").body
		p.contains("the metrics", metrics, "sealane_")
		expect(staff, "the metrics", secretsIn(metrics), nil)
		filtered := rest(p.streamer, &sealanev1.ListOperationsResponse{}, "GET operations?actor="+planted["actor"], "")
		expect(staff, "operations by a guessed actor", len(filtered.Operations), 0)

		for _, c := range callers {
			look(c.name, c.key, c.sees, false)
		}
		audited, err := os.ReadFile(auditLog)
		t.Must(err)
		expect(staff, "the audit log", secretsIn(string(audited)), placesOf(platformSecrets+"own"))
		for place, secret := range planted {
			if found := log.find(secret) != nil; found != strings.Contains(platformSecrets, " "+place+" ") {
				t.Errorf("the secret %q is in the log: %t", place, found)
			}
		}
	})
}

// The guesses end up in operations and in the audit log, so this is not a part of TestWhoSeesWhat.
func TestFiltersRevealNoSecret(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		s := plantingFiles(t)
		s.nodes = []*server.Node{openNode(t, t.Logger(""), s.configure)}
		p := plant(t, s)
		s.addLimited("own-blind", "operator, submitter", "namespace: zebra-corp, hide_payloads: true")
		pass(2 * time.Minute) // for the probes
		own := func(role string) string { return s.with(t, "all").newKey("zebra-corp", "own-"+role, role).Text }
		link := rest(s.with(t, "staff-reader"), &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", "{}",
			inNamespace("zebra-corp")...).Token
		operator := own("operator")
		for _, c := range []struct{ name, key, sees string }{
			{"own reader", own("reader"), payloadSecrets + "own"},
			{"read-only link", link, payloadSecrets},
			{"own operator", operator, payloadSecrets + "own"},
			{"own operator without payloads", "own-blind", "own"},
			{"own admin", own("admin"), urlSecrets + payloadSecrets + "own"},
			{"platform's operator", "staff-operator", payloadSecrets + platformSecrets + "own"},
		} {
			p.guess(t, s, c.name, s.with(t, c.key), c.sees)
		}
		p.selectRows(s.with(t, operator))
	})
}

// This test uses sockets, because the OTLP exporter dials by itself.
func TestSpansHaveNoSecrets(test *testing.T) {
	test.Parallel()
	t := testnode.OnSockets(test)
	s, collector := plantingFiles(t), newSpanCollector(t)
	s.nodes = []*server.Node{openNode(t, t.Logger(""), s.configure, func(cfg *server.Config) { cfg.TraceEndpoint = collector.url })}
	p := plant(t, s)
	closeNode(t, s.nodes[0])
	_, attempts := collector.of(t, p.ids[3])
	expect(p.streamer, "the spans of a garbled attempt", len(attempts), 1)
	expect(p.streamer, "the spans", secretsIn(fmt.Sprint(collector.spans)), nil)
}

// A reader gets the host and a fingerprint, which every node computes alike, and which nobody can apply.
func TestHiddenSettings(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		s := tenancyFiles(t)
		s.startThree(t)
		admin, reader := s.with(t, "all"), s.with(t, "reader")
		read := func(name, path string) *sealanev1.HttpTarget {
			admin.put("destinations/"+name, `{"http": {"url": "https://example.com`+path+`", "headers": {"X-Route": "eu"}}}`)
			return rest(reader, &sealanev1.Destination{}, "GET destinations/"+name, "").GetHttp()
		}
		first := read("a", "/one?x=1")
		if !regexp.MustCompile(`^https://example\.com/\(hidden:[0-9a-f]{8}\)\?\(hidden:[0-9a-f]{8}\)$`).MatchString(first.Url) {
			t.Errorf("a reader gets the URL %q", first.Url)
		}
		listed := rest(reader, &sealanev1.Destination{}, "GET destinations/a", "").TargetDescription
		expect(reader, "the URL begins as lists show it", strings.HasPrefix(first.Url, listed+"?"), true)
		for range s.nodes {
			expect(reader, "on each node", rest(reader, &sealanev1.Destination{}, "GET destinations/a", "").GetHttp().Url, first.Url)
		}
		expect(reader, "an equal URL", read("b", "/one?x=1").Url, first.Url)
		expect(reader, "another URL differs", read("c", "/one?x=2").Url != first.Url, true)
		expect(reader, "a URL without a path", read("d", "/").Url, "https://example.com/")

		admin.refused("PUT destinations/a", `{"http": {"url": "`+first.Url+`"}}`, "INVALID_REQUEST", "http.url is a placeholder")
		header := `{"http": {"headers": {"X-Route": "` + first.Headers["X-Route"] + `"}}}`
		admin.refused("PATCH destinations/a", header, "INVALID_REQUEST", "http.headers is a placeholder")
		admin.put("streams/events", "{}")
		link := s.with(t, rest(admin, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", "{}").Token)
		link.refused("PUT destinations/e", `{"http": {"url": "`+first.Url+`"}}`, "INVALID_REQUEST", "is a placeholder")

		// The role platform edits the defaults, also without the role admin.
		platform := s.with(t, "platform")
		platform.put("platform", `{"endpoint_defaults": {"http": {"headers": {"X-Route": "everywhere"}}}}`)
		platform.contains("the defaults", platform.text("GET platform"), "everywhere")
	})
}
