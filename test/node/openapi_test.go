package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi2"
	"github.com/getkin/kin-openapi/openapi2conv"
	"github.com/getkin/kin-openapi/openapi3"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// documented makes REST calls, and validates each response against both documents that the node serves.
type documented struct {
	*bench
	t    *testnode.T
	docs map[string]*openapi3.T
}

func newDocumented(t *testnode.T) *documented {
	d := &documented{startNode(t), t, map[string]*openapi3.T{}}
	var v2 openapi2.T
	_, body := d.raw(t, "GET", "/openapi.json", nil)
	err := json.Unmarshal(body, &v2)
	t.Must(err)
	if d.docs["2"], err = openapi2conv.ToV3(&v2); err != nil {
		t.Fatal(err)
	}
	_, body = d.raw(t, "GET", "/openapi.v3.json", nil)
	if d.docs["3"], err = openapi3.NewLoader().LoadFromData(body); err != nil {
		t.Fatal(err)
	}
	for version, doc := range d.docs {
		if err := doc.Validate(t.Context()); err != nil {
			t.Fatalf("version %s: %v", version, err)
		}
		for name, schema := range doc.Components.Schemas {
			if name != "Any" {
				schema.Value.WithoutAdditionalProperties() // so that a field that is not documented fails
			}
		}
	}
	return d
}

func (d *documented) send(method, path, body string) (resp *http.Response, out map[string]any) {
	d.t.Helper()
	req, err := http.NewRequestWithContext(d.t.Context(), method, d.url+path, strings.NewReader(body))
	d.t.Must(err)
	resp, err = d.http.Do(req)
	d.t.Must(err)
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&out); err != nil {
		d.t.Fatal(method, path, err)
	}
	return resp, out
}

// check makes a call such as "GET /v1/streams/{orders}", with values in braces. Status 0 stands for any.
func (d *documented) check(status int, call, body string) map[string]any {
	d.t.Helper()
	method, path, _ := strings.Cut(call, " ")
	resp, out := d.send(method, strings.NewReplacer("{", "", "}", "").Replace(path), body)
	if status != 0 && resp.StatusCode != status {
		d.t.Fatalf("%s: %d %v, want %d", call, resp.StatusCode, out, status)
	}
	if resp.StatusCode == http.StatusTooManyRequests && resp.Header.Get("Retry-After") == "" {
		d.t.Errorf("%s: no Retry-After", call)
	}
	path, _, _ = strings.Cut(path, "?")
	for version, doc := range d.docs {
		responses := doc.Paths.Find(path).GetOperation(method).Responses
		response := responses.Status(resp.StatusCode)
		if response == nil {
			response = responses.Default()
		}
		if media := response.Value.Content.Get(resp.Header.Get("Content-Type")); media == nil {
			d.t.Errorf("%s: version %s lacks %s", call, version, resp.Header.Get("Content-Type"))
		} else if err := media.Schema.Value.VisitJSON(out); err != nil {
			d.t.Errorf("%s: version %s: %.400v", call, version, err)
		}
	}
	return out
}

func TestResponsesMatchOpenAPI(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		d := newDocumented(t)
		if s := d.docs["3"].Components.SecuritySchemes["bearer"].Value; s.Type != "http" || s.Scheme != "bearer" {
			t.Errorf("security scheme: %+v", s)
		}
		d.types()
		d.nulls()
		d.messages()
		d.streams()
		// Make every documented call, including any added later. Lists return the rows created above, and most other calls
		// are refused.
		for template, item := range d.docs["2"].Paths.Map() {
			resp, _ := d.send("TRACE", pathVariable.ReplaceAllString(template, "nothing"), "")
			allow := strings.Split(resp.Header.Get("Allow"), ", ")
			for method := range item.Operations() {
				d.check(0, method+" "+template, "")
				if resp.StatusCode != 405 || len(allow) != len(item.Operations()) || !strings.Contains(fmt.Sprint(allow), method) {
					t.Errorf("TRACE %s: %d, Allow %q; want 405 and %s", template, resp.StatusCode, allow, method)
				}
			}
		}
	})
}

// types checks what a generator needs for useful types. That responses have their required fields is checked with each.
func (d *documented) types() {
	for version, doc := range d.docs {
		for name, want := range map[string]string{
			"PublishRequest": "[stream]", "RevokeApiKeyBody": "[reason]", "ReceiptResult": "[ok repeated]",
			"Seek": "[]", "SeekOutput": "[dry_run subscription to]", "Destination": "[]",
			"SubmitErrorDetail": "[@type acceptance field]", "ErrorInfo": "[@type domain metadata reason]",
		} {
			if got := fmt.Sprint(doc.Components.Schemas[name].Value.Required); got != want {
				d.t.Errorf("version %s: %s requires %s, want %s", version, name, got, want)
			}
		}
		raw := doc.Paths.Find("/v1/streams/{name}/entries").Post.RequestBody.Value.Content["application/json"]
		if err := raw.Schema.Value.VisitJSON(map[string]any{"order": 17.0}); err != nil {
			d.t.Errorf("version %s: a raw body cannot be an object: %v", version, err)
		}
	}
}

// nulls checks that version 3 allows null in the body of a PATCH exactly where the node does.
func (d *documented) nulls() {
	d.check(200, "PUT /v1/destinations/{patched}", `{"http": {"url": "http://localhost/"}}`)
	for body, status := range map[string]int{
		`{"subscribe": null, "description": null, "retry": {"schedule": null, "jitter": null}}`: 200,
		`{"labels": {"trial": null}, "http": {"secret_headers": {"Key": null}}}`:                200,
		`{"retry": {"schedule": [null]}}`:                                                       400,
	} {
		d.check(status, "PATCH /v1/destinations/{patched}", body)
		var value any
		d.t.Must(json.Unmarshal([]byte(body), &value))
		request := d.docs["3"].Paths.Find("/v1/destinations/{name}").Patch.RequestBody.Value
		if err := request.Content["application/json"].Schema.Value.VisitJSON(value); (err == nil) != (status == 200) {
			d.t.Errorf("%s gets %d, and the document says: %.400v", body, status, err)
		}
	}
}

// emptyWatch resumes the watch of a finished message after its last change.
func (d *documented) emptyWatch(id string) {
	last := d.check(200, "GET /v1/messages/{"+id+"}:watch", "")["result"].(map[string]any)
	position := last["read"].(map[string]any)["applied_position"].(string)
	resp, err := d.http.Get(d.url + "/v1/messages/" + id + ":watch?position=" + position)
	d.t.Must(err)
	defer resp.Body.Close()
	if media := resp.Header.Get("Content-Type"); resp.ContentLength != 0 || media != "application/x-ndjson" {
		d.t.Errorf("a watch without changes has %d bytes of the type %q", resp.ContentLength, media)
	}
}

func (d *documented) messages() {
	r := newReceiver(d.t)
	for name, state := range map[string]sealanev1.GenerationState_Value{
		"ok": sealanev1.GenerationState_DELIVERED, "refuse": sealanev1.GenerationState_DEAD_LETTERED,
		"drop": sealanev1.GenerationState_UNCERTAIN,
	} {
		path := " /v1/destinations/{" + name + "}"
		d.check(200, "PUT"+path, `{"http": {"url": "`+r.URL+"/"+name+`"}, "lane": {"max_pending": 1}, "retention": "7d"}`)
		d.check(200, "GET"+path, "")
		id := d.check(200, "POST"+path+"/messages", "\xff\xfe\xfd")["message_id"].(string)
		d.await(d.t, id, state)
		for _, suffix := range []string{"?include_payload=yes", ":watch?includePayload=True", ":preflight?action=Replay"} {
			d.check(200, "GET /v1/messages/{"+id+"}"+suffix, "")
		}
		d.check(0, "GET /v1/deadLetters/{"+id+"}", "")
		if state == sealanev1.GenerationState_DELIVERED {
			d.emptyWatch(id)
		}
	}
	d.check(200, "POST /v1/operations", `{"operation_id": "o", "reason": "test", "pause_lane": {"destination": "ok"}}`)
	d.api(d.t).AwaitEnd("o")
	d.check(200, "GET /v1/operations/{o}", "")
	id := d.check(200, "POST /v1/messages", `{"destination": "ok"}`)["message_id"].(string)
	d.check(429, "POST /v1/messages", `{"destination": "ok"}`)
	d.check(200, "POST /v1/messages/{"+id+"}:reschedule", `{"request_id": "r", "deliver_at": "2020-01-01"}`)
	d.check(200, "POST /v1/messages/{"+id+"}:cancel", "")
	d.check(200, "POST /v1/messages:batch", `{"messages": [{"destination": "ok"}, {}]}`)
	d.check(413, "POST /v1/operations", strings.Repeat("x", 257<<10))
	refusal := d.check(400, "POST /v1/messages:batch", `{"messages": [`+strings.Repeat("{},", 1<<20)+"{}]}")
	for _, want := range []string{"INVALID_REQUEST", "NOT_ACCEPTED", "field:messages"} {
		if !strings.Contains(fmt.Sprint(refusal), want) {
			d.t.Errorf("too many items: %v, want %s", refusal, want)
		}
	}
}

func (d *documented) streams() {
	d.check(200, "PUT /v1/streams/{s}", `{"max_bytes": "1GiB"}`)
	d.check(200, "PUT /v1/subscriptions/{g}", `{"stream": "s"}`)
	d.check(200, "POST /v1/streams/{s}/entries", "x")
	d.check(200, "POST /v1/entries", `{"stream": "s"}`)
	d.check(200, "POST /v1/entries:batch", `{"entries": [{"stream": "s"}, {}]}`)
	var deliveries []any
	testwait.Until(d.t, "a delivery", func() bool {
		deliveries = d.check(200, "POST /v1/subscriptions/{g}:read", `{"consumer": "c"}`)["deliveries"].([]any)
		return len(deliveries) > 0
	})
	for _, verb := range []string{"extend", "nack", "ack"} {
		d.check(200, "POST /v1/subscriptions/{g}:"+verb, fmt.Sprintf(`{"receipts": [%q]}`, deliveries[0].(map[string]any)["receipt"]))
	}
	for _, path := range []string{"streams/{s}", "streams/{s}/entries", "streams/{s}/entries/{0-1}", "subscriptions/{g}"} {
		d.check(200, "GET /v1/"+path, "")
	}
}
