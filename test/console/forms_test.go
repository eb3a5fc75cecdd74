package console

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/input"
)

// fullDefinitions together set every field of a destination. Some fields exclude each other, so a kind may have
// several. The words in capitals are replaced by newEditor.
var fullDefinitions = map[string]string{
	"webhook": `"http": {"url": "https://HOST/in", "timeout": "20s", "headers": {"X-Team": "a"}, "method": "PUT",
			"status_verdicts": "strict", "version": "1.1", "forward_headers": ["ce-*"], "webhook_id": "generation",
			"tls": {"pin": "sha256/AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=", PEMS},
			"signing": {"standard_webhooks": {ROTATING, "header_prefix": "svix"},
				"hmac": {ROTATING, "header": "X-Mac", "prefix": "v=", "algorithm": "sha512", "encoding": "base64", "signed": "body"}},
			"secret_headers": {"X-Token": {"env": "SEALANE_SECRET_TOKEN"}}, "basic_auth": {"username": "u", "password": SECRET},
			"status_rules": {"409": "delivered"}, "health_check": {"url": "https://HOST/up"}, "omit_response_body": true,
			"header_case": "canonical"},
		"retry": {"max_attempts": 9, "initial_backoff": "0s", "multiplier": 3, "max_backoff": "600s", "jitter": "none",
			"lifetime": "90000s"},
		"uncertainty": {"on_uncertain": "retry", "max_retries": 2, "receiver_dedup_window": "3600s",
			"when_exhausted": "dead_letter", "probe": {"url": "https://HOST/has/{webhook_id}", "found": [200], "absent": [404],
				"absent_is_authoritative": true, "in_flight_bound": "5s"}},
		"lane": {"max_in_flight": 8, "rate_per_second": 10, "spread": 2, "max_pending": 1000,
			"max_pending_bytes": 1000000000, "max_bytes_in_flight": 100000000},
		"circuit": {"failure_threshold": 7, "open_for": "2s", "max_open_for": "60s", "half_open_successes": 2,
			"trial_timeout": "30s", "on_server_errors": false, "disable_after": "9000s", "disable_after_gone": "900s",
			"notify_after": "90s"},
		"dead_letter": {"retention": "9000s", "export": {"stream": "failures", "max_attempts": 4, "include_expired": true}},
		"retention": "900000s", "idempotency_window": "9000s", "payload_retention": "900s", "description": "All of it",
		"labels": {"team.name": "a"}, "profile": "none", "follow_newest": false, "switched_off": true`,
	"endpoint": `"http": {"url": "https://HOST/in", "oauth2": OAUTH}, "description": "Theirs", "labels": {"plan": "a"},
		"subscribe": {"stream": "events", "event_types": ["task.*"], "attributes": {"region": ["eu", "us"]},
			"opt_in": ["task.created.v2"]},
		"retry": {"schedule": ["1s", "60s"]}, "lane": {"rate_per_minute": 30}`,
	"chat": `"http": {"url": "https://HOST/in", "format": "slack"}, "retry": {"preset": "standard"},
		"uncertainty": {"on_uncertain": "retry", "accept_duplicates": true}, "dead_letter": {"export": {"destination": "plain"}}`,
	"kafka": `"kafka": {"brokers": ["HOST"], "topic": "t", "timeout": "20s", "tls": {PEMS},
		"sasl": {"mechanism": "PLAIN", "username": "u", "password": SECRET}}`,
	"kafka-bearer": `"kafka": {"brokers": ["HOST"], "topic": "t", "tls": {},
		"sasl": {"mechanism": "OAUTHBEARER", "oauth2": OAUTH, "extensions": {"logicalCluster": "a"}}}`,
	"nats": `"nats": {"url": "tls://HOST", "subject": "s", "stream": "S", "timeout": "20s", "tls": {"ca": {"file": "CAFILE"}},
		"username": "u", "password": SECRET}`,
	"nats-token": `"nats": {"url": "nats://HOST", "subject": "s", "stream": "S", "token": SECRET}`,
	"nats-creds": `"nats": {"url": "nats://HOST", "subject": "s", "stream": "S", "credentials": {"env": "SEALANE_SECRET_N"}}`,
	"redis": `"redis": {"url": "rediss://HOST", "stream": "s", "timeout": "20s", "tls": {}, "username": "u",
		"password": SECRET, "receipt_ttl": "600s", "sentinel": {"master_name": "m", "username": "s", "password": SECRET}}`,
	"grpc": `"grpc": {"address": "HOST", "method": "/a.B/C", "timeout": "20s", "tls": {}, "token": SECRET,
		"status": {"method": "/a.B/Has", "absent_is_authoritative": true, "in_flight_bound": "5s"},
		"already_exists_is_delivered": true, "max_request_bytes": 100000}`,
	"sqs": `"sqs": {"queue_url": "https://HOST/123456789012/q", "region": "eu-west-1", "access_key_id": "AKIAEXAMPLEEXAMPLE00",
		"secret_access_key": SECRET, "encoding": "base64", "timeout": "20s", "webhook_id": "generation",
		"signing": {"standard_webhooks": {"secret": {"generate": true}}}}`,
	"sqs-role": `"sqs": {"queue_url": "https://HOST/123456789012/q", "region": "eu-west-1",
		"role_arn": "arn:aws:iam::123456789012:role/r"}, "switched_off": true`,
	"stream": `"stream": {"name": "events"}`,
}

// neverStored are the fields that no stored destination has.
var neverStored = []protoreflect.FullName{
	"sealane.v1.Destination.saved_secrets", // only in a request
	"sealane.v1.CircuitPolicy.disabled",    // only for consumer groups
	"sealane.v1.SecretReference.encrypted", // the node makes it from value and generate
}

// editor is an admin's tab, and a node that has the streams and event types that fullDefinitions need.
type editor struct {
	*node
	*tab
	host  string // closes every connection
	words *strings.Replacer
}

func newEditor(t *testing.T) editor {
	n := startNode(t, inMemory)
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			conn.Close()
		}
	}()
	for _, name := range []string{"events", "failures"} {
		n.ok(n.Streams().ApplyStream(t.Context(), &sealanev1.ApplyStreamRequest{Stream: &sealanev1.Stream{Name: name}}))
	}
	n.ok(n.Platform().ApplyPlatform(t.Context(), parse(&sealanev1.ApplyPlatformRequest{}, `{"platform": {
		"event_types": [{"name": "task.created"}, {"name": "task.created.v2", "replaces": "task.created"}],
		"endpoint_defaults": {"http": {"headers": {"X-Platform": "a"}}}}}`)))
	n.ok(n.Access().CreateNamespace(t.Context(), parse(&sealanev1.CreateNamespaceRequest{},
		`{"name": "default", "allow_existing": true, "reason": "a role of SQS needs its external ID"}`)))
	n.send("plain", 0, "")
	host := listener.Addr().String()
	return editor{n, n.signIn("admin", ""), host, strings.NewReplacer(
		"HOST", host,
		"CAFILE", n.files.Write("ca.pem", authority.PEM),
		"SEALANE_SECRET_", "SEALANE_SECRET_", // these two map to themselves, so that no part of them is replaced
		"OAUTHBEARER", "OAUTHBEARER",
		"SECRET", `{"value": "a secret"}`,
		"PEMS", fmt.Sprintf(`"ca": {"value": %q}, "client_cert": {"value": %q}, "client_key": {"value": %q}`,
			authority.PEM, nodeCert.PEM, nodeCert.KeyPEM),
		"ROTATING", `"secret": {"generate": true}, "previous_secret_expires_at": "2100-01-01T00:00:00Z",
			"previous_secret": {"value": "whsec_b2xkb2xkb2xkb2xkb2xkb2xkb2xkb2xk"}`,
		"OAUTH", `{"token_url": "https://`+host+`/token", "client_id": "c", "client_secret": {"value": "s"},
			"scopes": ["a"], "params": {"audience": "b"}}`,
	)}
}

// apply stores one of fullDefinitions under a name, and returns the definition as it was sent.
func (e editor) apply(name, definition string) *sealanev1.Destination {
	e.node.t.Helper()
	d := parse(&sealanev1.Destination{}, `{"name": %q, %s}`, name, e.words.Replace(fullDefinitions[definition]))
	e.ok(e.Destinations().ApplyDestination(e.node.t.Context(), &sealanev1.ApplyDestinationRequest{Destination: d}))
	return d
}

func (e editor) stored(name string) *sealanev1.Destination {
	return must(e.Destinations().GetDestination(e.node.t.Context(), &sealanev1.GetDestinationRequest{Name: name})).Destination
}

// save presses Save, and waits for the destination's page.
func (e editor) save(name string) {
	e.node.t.Helper()
	e.click("Save")
	e.until(fmt.Sprintf(`location.hash === "#/destinations/%s" || document.querySelector("form [role=alert]")`, name))
	if refusal := evaluate[string](e.tab, `document.querySelector("form [role=alert]")?.innerText ?? ""`); refusal != "" {
		e.node.t.Fatalf("%s was not saved: %s", name, refusal)
	}
}

// editJSON runs a statement on the definition d of the JSON view.
func (e editor) editJSON(statement string) {
	e.node.t.Helper()
	e.click("Edit as JSON")
	e.until(`document.querySelector("textarea")`)
	text := evaluate[string](e.tab,
		`{ const d = JSON.parse(document.querySelector("textarea").value); `+statement+`; JSON.stringify(d) }`)
	e.fill("Definition", text)
}

func TestForms(t *testing.T) {
	e := newEditor(t)
	e.checkUnchangedSaves(t)
	e.checkEachControl(t)
	e.checkRefusals(t)
	e.checkLostResponse(t)
	e.checkReschedule(t)
}

func (e editor) checkUnchangedSaves(t *testing.T) {
	set := map[protoreflect.FullName]bool{}
	for name := range fullDefinitions {
		noteSetFields(e.apply(name, name).ProtoReflect(), set)
		before := e.stored(name)
		e.open("destinations/" + name + "/edit")
		e.click("Edit as JSON")
		e.click("Back to the form")
		e.save(name)
		if after := e.stored(name); !proto.Equal(after, before) {
			t.Errorf("saving %s unchanged has changed %v", name, changedPaths(before, after))
		}
	}
	for _, field := range unsetFields(new(sealanev1.Destination).ProtoReflect().Descriptor(), set) {
		t.Errorf("none of fullDefinitions sets %s", field)
	}
}

func noteSetFields(m protoreflect.Message, set map[protoreflect.FullName]bool) {
	for fd, v := range m.Range {
		set[fd.FullName()] = true
		if fd.Message() != nil && fd.Cardinality() != protoreflect.Repeated {
			noteSetFields(v.Message(), set)
		}
	}
	if h, ok := m.Interface().(*sealanev1.HttpTarget); ok {
		for _, secret := range h.SecretHeaders {
			noteSetFields(secret.ProtoReflect(), set)
		}
	}
}

func unsetFields(d protoreflect.MessageDescriptor, set map[protoreflect.FullName]bool) (unset []protoreflect.FullName) {
	for i := range d.Fields().Len() {
		switch fd := d.Fields().Get(i); {
		case input.IsOutputOnly(fd) || slices.Contains(neverStored, fd.FullName()):
		case !set[fd.FullName()]:
			unset = append(unset, fd.FullName())
		case fd.Message() != nil && !fd.IsMap() && fd.Message().ParentFile().Package() == "sealane.v1":
			unset = append(unset, unsetFields(fd.Message(), set)...)
		}
	}
	return unset
}

// changedPaths lists the settings that differ, and those that are written in only one of two versions.
func changedPaths(before, after *sealanev1.Destination) (changed []string) {
	d := before.ProtoReflect().Descriptor()
	for _, path := range slices.Concat(input.SetPaths(before.ProtoReflect()), input.SetPaths(after.ProtoReflect())) {
		if top, _, _ := strings.Cut(path, "."); input.IsOutputOnly(d.Fields().ByName(protoreflect.Name(top))) {
			continue
		}
		p := must(input.ParsePath(d, path))
		was, wasSet := p.Get(before.ProtoReflect())
		is, isSet := p.Get(after.ProtoReflect())
		if wasSet != isSet || !was.Equal(is) || isWritten(before, path) != isWritten(after, path) {
			changed = append(changed, path)
		}
	}
	slices.Sort(changed)
	return slices.Compact(changed)
}

func isWritten(d *sealanev1.Destination, path string) bool {
	return !slices.Contains(d.SetByDefault, path) && !slices.Contains(d.SetByProfile, path)
}

// controlEdits are done one after another on a copy of their definition. An edit fills fields, or runs a statement
// in the JSON view. changes lists all that may change: a path with its new value, or alone if it ends up empty.
var controlEdits = []struct {
	definition string
	fills      []string
	statement  string
	changes    string
}{
	{"webhook", []string{"URL", "https://HOST/new"}, "", "http.url=https://HOST/new"},
	{"webhook", []string{"Timeout", "2 min"}, "", "http.timeout=120s"},
	{"webhook", []string{"Timeout", ""}, "", "http.timeout=15s"},
	{"webhook", []string{"Attempts", "5"}, "", "retry.max_attempts=5"},
	{"webhook", []string{"Attempts", ""}, "", "retry.max_attempts=12"},
	{"webhook", []string{"Requests in flight", "4"}, "", "lane.max_in_flight=4"},
	{"webhook", []string{"Requests in flight", ""}, "", "lane.max_in_flight=32"},
	{"webhook", []string{"Requests per second", "6"}, "", "lane.rate_per_second=6"},
	{"webhook", []string{"Requests per second", ""}, "", "lane.rate_per_second"},
	{"webhook", []string{"Resends", "1"}, "", "uncertainty.max_retries=1"},
	{"webhook", []string{"Repeats are ignored for", "7200s"}, "", "uncertainty.receiver_dedup_window=7200s"},
	{"webhook", []string{unknownOutcome, "duplicates"}, "",
		"uncertainty.accept_duplicates=true uncertainty.receiver_dedup_window uncertainty.max_retries=11"},
	{"webhook", []string{unknownOutcome, "hold"}, "", "uncertainty.accept_duplicates uncertainty.max_retries " +
		"uncertainty.on_uncertain=hold uncertainty.when_exhausted=hold"},
	{"webhook", nil, "delete d.labels", "labels.team.name"},
	{"webhook", nil, "delete d.description", "description"},
	{"endpoint", []string{"Requests per minute", "20"}, "", "lane.rate_per_minute=20"},
	{"endpoint", []string{"Requests per minute", ""}, "", "lane.rate_per_minute"},
	{"endpoint", []string{"Versions of event types", ""}, "", "subscribe.opt_in"},
	{"endpoint", []string{"Versions of event types", "task.created.v2"}, "", "subscribe.opt_in=task.created.v2"},
	{"endpoint", []string{unknownOutcome, "dedup", "Repeats are ignored for", "3600s"}, "",
		"uncertainty.accept_duplicates uncertainty.receiver_dedup_window=3600s uncertainty.max_retries=11"},
	{"endpoint", nil, "delete d.subscribe",
		"subscribe.attributes.region subscribe.event_types subscribe.opt_in subscribe.stream"},
	{"chat", []string{"Format", "teams"}, "", "http.format=teams lane.rate_per_minute=*"}, // each service has its own limit,
	{"chat", []string{"Format", ""}, "", "http.format lane.rate_per_minute"},
	{"chat", []string{"Signing", "env", "Variable", "SEALANE_SECRET_A"}, "",
		"http.signing.standard_webhooks.secret.env=SEALANE_SECRET_A"},
	{"chat", []string{"Signing", "none"}, "", "http.signing.standard_webhooks.secret.env"},
	{"kafka", []string{"Brokers", "HOST, HOST", "Topic", "u"}, "", "kafka.brokers=HOST,HOST kafka.topic=u"},
	{"nats", []string{"URL", "nats://HOST", "Subject", "t", "Stream", "T"}, "",
		"nats.url=nats://HOST nats.subject=t nats.stream=T"},
	{"nats", []string{"Repeats are ignored for", "60s"}, "", "uncertainty.receiver_dedup_window=60s"},
	{"nats-token", []string{unknownOutcome, "duplicates"}, "", "uncertainty.accept_duplicates=true " +
		"uncertainty.receiver_dedup_window uncertainty.max_retries=11 uncertainty.on_uncertain=retry"},
	{"redis", []string{"URL", "rediss://HOST,rediss://HOST", "Stream key", "t"}, "",
		"redis.url=rediss://HOST,rediss://HOST redis.stream=t"},
	{"grpc", []string{"Address", "RECEIVER", "Method", "/a.B/D"}, "", "grpc.address=RECEIVER grpc.method=/a.B/D"},
	{"sqs", []string{"Queue URL", "https://HOST/123456789012/r", "Region", "us-east-1", "Encoding", ""}, "",
		"sqs.queue_url=https://HOST/123456789012/r sqs.region=us-east-1 sqs.encoding"},
	{"sqs", []string{"Access key ID", "AKIAEXAMPLEEXAMPLE01", "Secret access key", "new"}, "",
		"sqs.access_key_id=AKIAEXAMPLEEXAMPLE01 sqs.secret_access_key.encrypted=*"},
	{"sqs", []string{"Access key ID", "", "Role ARN", "arn:aws:iam::123456789012:role/r"}, "",
		"sqs.access_key_id sqs.secret_access_key.encrypted sqs.role_arn=arn:aws:iam::123456789012:role/r"},
	{"stream", []string{"Stream", "failures"}, "", "stream.name=failures"},
}

const unknownOutcome = "If the outcome is unknown"

func (e editor) checkEachControl(t *testing.T) {
	addresses := strings.NewReplacer("HOST", e.host, "RECEIVER", e.receiver.Listener.Addr().String())
	for _, edit := range controlEdits {
		name := edit.definition
		before := e.stored(name)
		e.open("destinations/" + name + "/edit")
		for pair := range slices.Chunk(edit.fills, 2) {
			e.fill(pair[0], addresses.Replace(pair[1]))
		}
		if edit.statement != "" {
			e.editJSON(edit.statement)
		}
		e.save(name)
		after := e.stored(name)
		var want []string
		for change := range strings.FieldsSeq(addresses.Replace(edit.changes)) {
			path, value, _ := strings.Cut(change, "=")
			want = append(want, path)
			if got := textAt(after, path); got != value && (value != "*" || got == "") {
				t.Errorf("%v: %s is %q, want %q", edit, path, got, value)
			}
		}
		if got := changedPaths(before, after); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			t.Errorf("%v has changed %v", edit, got)
		}
		if evaluate[bool](e.tab, `user.sees("cannot be removed")`) {
			t.Errorf("%v: the page says that a setting has stayed", edit)
		}
	}
}

// textAt returns a value of a definition as its JSON has it, or "" if it is not set.
func textAt(d *sealanev1.Destination, path string) string {
	var value any
	must(0, json.Unmarshal(must(protojson.MarshalOptions{UseProtoNames: true}.Marshal(d)), &value))
	for name := range strings.SplitSeq(path, ".") {
		object, _ := value.(map[string]any)
		if value = object[name]; value == nil {
			return ""
		}
	}
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(value), "[]"), " ", ",")
}

func (e editor) checkRefusals(t *testing.T) {
	e.apply("signed", "endpoint")
	e.open("destinations/signed/edit")
	e.step("offers", "Signing", "keep", "keep", "value", "env")
	e.editJSON("delete d.http.signing")
	e.click("Save")
	e.sees("Nothing was changed", "cannot be removed", "http.signing.standard_webhooks.secret")

	e.open("destinations/signed")
	e.open("destinations/signed/edit")
	e.editJSON(`d.http.headers = {}; d.description = "Changed"`)
	e.save("signed")
	e.sees("cannot be removed", "http.headers.X-Platform")
	if got := e.stored("signed").GetDescription(); got != "Changed" {
		t.Errorf("the description is %q", got)
	}

	e.open("new-destination")
	e.fill("Name", "a b")
	e.fill("URL", "ftp://"+e.host)
	e.click("Create")
	e.sees("1 to 63 letters, digits")
	e.fill("Name", "Rich")
	e.click("Create")
	e.sees("URL must begin with")

	for reason, text := range map[string]string{
		"NO_LEADER": "is not available at the moment", "MAYBE_ACCEPTED": "the result is unknown",
	} {
		e.step("tamper", "destinations/Rich", "503",
			fmt.Sprintf(`{"code": 14, "message": "not the leader", "details": [{"reason": %q}]}`, reason))
		e.click("Create")
		e.sees(text)
	}
	e.step("tamper", "destinations/Rich", "400",
		`{"code": 9, "message": "set it", "details": [{"reason": "ALLOW_DUPLICATE_REQUIRED"}]}`)
	e.click("Create")
	e.sees("The receiver may already have the message")
	e.step("tamper", "destinations/Rich", "400",
		"{\"code\": 9, \"message\": \"run `a b` after 2030-01-02T03:04:05Z, \\\"said `c` 2031-01-02T03:04:05Z\\\"\"}")
	e.click("Create")
	e.until(`document.querySelector("[role=alert] code")?.innerText === "a b" && user.sees("Run a b after Jan")`)
	e.sees("\"said `c` 2031-01-02T03:04:05Z\"")
	e.fail("")
}

// checkLostResponse goes on with the form that checkRefusals has left.
func (e editor) checkLostResponse(t *testing.T) {
	e.fill("URL", e.receiver.URL)
	e.step("clickInVain", "Create", "lost")
	e.sees("The server did not answer")
	e.click("Create")
	e.sees("shown only once")
	verifier := must(webhooks.NewWebhook(evaluate[string](e.tab, `document.querySelector("dialog code").innerText`)))
	e.await("DELIVERED", e.submit("Rich", "", "payload"))
	if got := e.record.Last(); verifier.Verify(got.Body, got.Header) != nil {
		t.Errorf("the secret that was shown does not verify %v", got.Header)
	}

	e.ok(e.Access().CreateNamespace(t.Context(), &sealanev1.CreateNamespaceRequest{Name: "Richter", Reason: "signed up"}))
	for _, text := range []string{"rich", "RICH", "Rich"} {
		e.open("search?q=" + text)
		e.until(fmt.Sprintf(`user.sees("“%s”") && user.control("Rich") && user.control("Richter")`, text))
	}
}

func (e editor) checkReschedule(t *testing.T) {
	at := time.Now().Add(time.Hour).Truncate(time.Minute).Add(1500 * time.Millisecond)
	id := must(e.Submit(t.Context(), client.Message{Destination: "plain", DeliverAt: at, ExpireAt: at.Add(time.Hour)})).MessageID
	e.open("messages/" + id)
	e.click("Reschedule")
	e.step("isDisabled", "Reschedule")
	later := at.Add(5 * time.Hour).Truncate(time.Minute)
	e.fill("Expire at", later.Format("2006-01-02T15:04"))
	e.click("Reschedule")
	e.lacks("Reschedule this message")
	generations := e.message(id).Generations
	if got := generations[len(generations)-1]; !got.DeliverAt.AsTime().Equal(at) || !got.ExpireAt.AsTime().Equal(later) {
		t.Errorf("the message is due at %v and expires at %v", got.DeliverAt.AsTime(), got.ExpireAt.AsTime())
	}
}
