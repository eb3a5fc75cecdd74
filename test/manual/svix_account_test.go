package manual

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
)

const svixToken = "testsk_token"

type object = map[string]any

// svixAccount stands in for Svix's API. Its applications are app_0 and up, with the uids cus_0 and up. Each has the
// endpoint ep_0, and the first few have something special.
type svixAccount struct {
	url, receiver string
	applications  int
	requests      atomic.Int64
	renamed       atomic.Bool // each application and endpoint has a new uid
	replaced      atomic.Bool // each endpoint has a successor, whose secret and headers are not found

	// The first request for the endpoints of the application stallAt closes stalled, and waits until its caller is gone.
	stallAt   int
	stallOnce sync.Once
	stalled   chan struct{}
}

func newSvixAccount(t *testing.T, applications int, receiver string) *svixAccount {
	a := &svixAccount{applications: applications, receiver: receiver, stallAt: -1, stalled: make(chan struct{})}
	routes := http.NewServeMux()
	const app, endpoint = "GET /api/v1/app/{app}", "GET /api/v1/app/{app}/endpoint/ep_0"
	for pattern, answer := range map[string]func(r *http.Request, app int) any{
		"GET /api/v1/event-type":     func(r *http.Request, _ int) any { return pageOf(r, len(svixTypes), svixType) },
		"GET /api/v1/app":            func(r *http.Request, _ int) any { return pageOf(r, a.applications, a.application) },
		app:                          func(_ *http.Request, app int) any { return a.application(app) },
		app + "/endpoint":            a.endpoints,
		endpoint + "/secret":         func(_ *http.Request, app int) any { return object{"key": svixSecret(app)} },
		endpoint + "/headers":        func(_ *http.Request, app int) any { return svixHeaders(app) },
		endpoint + "/transformation": func(_ *http.Request, app int) any { return object{"enabled": app == transformed} },
	} {
		routes.HandleFunc(pattern, a.serve(answer))
	}
	routes.HandleFunc("GET /stalled", func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-a.stalled:
		case <-r.Context().Done():
		}
	})
	routes.HandleFunc("POST /rename", func(http.ResponseWriter, *http.Request) { a.renamed.Store(true) })
	routes.HandleFunc("POST /replace", func(http.ResponseWriter, *http.Request) { a.replaced.Store(true) })
	server := httptest.NewServer(routes)
	t.Cleanup(server.Close)
	a.url = server.URL
	return a
}

func (a *svixAccount) serve(answer func(*http.Request, int) any) http.HandlerFunc {
	const limitedEvery = 3000
	return func(w http.ResponseWriter, r *http.Request) {
		var app int
		_, _ = fmt.Sscanf(r.PathValue("app"), "app_%d", &app) // a listing has none
		switch {
		case r.Header.Get("Authorization") != "Bearer "+svixToken:
			w.WriteHeader(http.StatusUnauthorized)
		case a.requests.Add(1)%limitedEvery == 0:
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
		default:
			_ = json.NewEncoder(w).Encode(answer(r, app)) // the caller may be gone
		}
	}
}

// pageOf returns the page that a request asks for. An iterator is the number of the next object.
func pageOf(r *http.Request, total int, nth func(int) object) object {
	first, _ := strconv.Atoi(r.FormValue("iterator"))
	limit, err := strconv.Atoi(r.FormValue("limit"))
	if err != nil {
		limit = 50
	}
	end := min(first+limit, total)
	data := []object{}
	for i := first; i < end; i++ {
		data = append(data, nth(i))
	}
	return object{"data": data, "iterator": strconv.Itoa(end), "done": end == total}
}

func dated(o object) object {
	o["createdAt"], o["updatedAt"] = "2024-03-01T10:00:00.000Z", "2024-03-02T10:00:00.000Z"
	return o
}

var svixTypes = []string{"invoice.paid", "invoice.voided", "user.created"}

func svixType(i int) object {
	schema := object{"type": "object", "examples": []object{{"id": 7}}}
	return dated(object{
		"name": svixTypes[i], "description": "It happened.", "deprecated": false, "archived": i == 1, "schemas": object{"1": schema},
	})
}

// The applications with something special.
const (
	elaborate   = iota // filters, headers, a rate and metadata
	disabled           // by its owner
	transformed        // and has a sensitive header
	withoutUID
	plain // this one, and all that follow
)

func (a *svixAccount) application(i int) object {
	app := dated(object{"id": fmt.Sprint("app_", i), "name": fmt.Sprint("Müller & Söhne ", i), "metadata": object{}})
	if i != withoutUID {
		app["uid"] = fmt.Sprint("cus_", i)
	}
	if a.renamed.Load() {
		app["uid"] = fmt.Sprint("renamed_", i)
	}
	return app
}

func (a *svixAccount) endpoints(r *http.Request, app int) any {
	if app == a.stallAt {
		a.stallOnce.Do(func() {
			close(a.stalled)
			<-r.Context().Done()
		})
	}
	e := dated(object{
		"id": "ep_0", "url": fmt.Sprint(a.receiver, "/ok?", app), "description": "", "metadata": object{},
		"disabled": app == disabled, "eventTypes": nil,
	})
	if a.renamed.Load() {
		e["uid"] = "renamed"
	}
	if a.replaced.Load() {
		e["id"] = "ep_1"
	}
	if app == elaborate {
		e["eventTypes"], e["channels"] = []string{"invoice.paid", "invoice.payed"}, []string{"eu"}
		e["throttleRate"], e["metadata"] = 7, object{"plan": "gold"}
	}
	return pageOf(r, 1, func(int) object { return e })
}

func svixSecret(app int) string {
	sum := sha256.Sum256([]byte{byte(app), byte(app >> 8)})
	return "whsec_" + base64.StdEncoding.EncodeToString(sum[:24])
}

func svixHeaders(app int) object {
	switch app {
	case elaborate:
		return object{"headers": object{"X-Api-Key": "theirs", "X-Tenant": "7", "Content-Type": "a/b"}, "sensitive": []string{}}
	case transformed:
		return object{"headers": object{}, "sensitive": []string{"authorization"}}
	}
	return object{"headers": object{}, "sensitive": []string{}}
}

// readWithSvix reads the account with the client of the svix package. It compares each response with the interface in the
// package's source: no field may be unknown, and no required field may be missing.
const readWithSvix = `
import assert from "node:assert";
import { readFileSync } from "node:fs";
import { Svix } from "svix";

const [serverUrl, token] = process.argv.slice(1);
let body;
const recording = async (...request) => {
  const response = await fetch(...request);
  body = await response.clone().json();
  return response;
};
const svix = new Svix(token, { serverUrl, fetch: recording });

function conforms(value, model) {
  const source = readFileSync("node_modules/svix/src/models/" + model + ".ts", "utf8");
  const fields = [.../^export interface [^]*?^}/m.exec(source)[0].matchAll(/^  (\w+)(\??):/gm)];
  for (const name of Object.keys(value)) assert(fields.some((field) => field[1] === name), model + " has no " + name);
  for (const [, name, optional] of fields) assert(optional || name in value, model + " needs " + name);
}

async function list(call, model) {
  const page = await call;
  conforms(body, "listResponse" + model[0].toUpperCase() + model.slice(1));
  for (const one of body.data) conforms(one, model);
  return page;
}

await list(svix.eventType.list({ withContent: true }), "eventTypeOut");
const first = await list(svix.application.list({ limit: 2 }), "applicationOut");
const second = await list(svix.application.list({ iterator: first.iterator }), "applicationOut");
assert(!first.done && second.done);
for (const { id } of [...first.data, ...second.data]) {
  const [endpoint] = (await list(svix.endpoint.list(id), "endpointOut")).data;
  await svix.endpoint.getSecret(id, endpoint.id);
  conforms(body, "endpointSecretOut");
  await svix.endpoint.getHeaders(id, endpoint.id);
  conforms(body, "endpointHeadersOut");
  await svix.endpoint.transformation.get(id, endpoint.id);
  conforms(body, "endpointTransformationOut");
}
`

func TestSvixAccountMatchesTheSvixPackage(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(programs.Root(t), "web")
	programs.NeedModules(t, dir)
	account := newSvixAccount(t, plain+1, "https://example.com")
	node := exec.Command(programs.Find(t, "node"), "--input-type=module", "--eval", readWithSvix, account.url, svixToken)
	node.Dir = dir
	if out, err := node.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
