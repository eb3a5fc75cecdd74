package node

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testreceiver"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience is the timeout of a call in these tests.
const patience = 30 * time.Second

// receiver drops the requests for /drop, refuses those for /refuse, and accepts the others.
type receiver struct{ *testreceiver.Receiver }

type received struct {
	path, id, contentType string
	header                http.Header
	body                  []byte
}

func receivedOf(q testreceiver.Request) received {
	return received{q.Path, q.Header.Get("Webhook-Id"), q.Header.Get("Content-Type"), q.Header, q.Body}
}

func newReceiver(t *testnode.T) *receiver {
	answers := map[string]int{"/drop": testreceiver.Dropped, "/refuse": http.StatusUnprocessableEntity}
	return &receiver{testreceiver.Start(t, testreceiver.ByPath(answers))}
}

func (r *receiver) requests() (all []received) {
	for _, q := range r.Requests() {
		all = append(all, receivedOf(q))
	}
	return all
}

// bench is a node in memory with a gRPC and a REST client.
type bench struct {
	n           *server.Node
	url         string
	http        *http.Client
	delivery    sealanev1.DeliveryServiceClient
	query       sealanev1.QueryServiceClient
	destination sealanev1.DestinationServiceClient
	control     sealanev1.ControlServiceClient
	cluster     sealanev1.ClusterServiceClient
	conn        *grpc.ClientConn
}

func startNode(t *testnode.T, change ...func(*server.Config)) *bench {
	t.Helper()
	return connect(t, openNode(t, t.Logger("node"), change...))
}

// openNode starts a node of four shards.
func openNode(t *testnode.T, log *slog.Logger, change ...func(*server.Config)) *server.Node {
	t.Helper()
	fourShards := func(cfg *server.Config) { cfg.Shards = 4 }
	m := t.NewMachine("node-1", append([]func(*server.Config){fourShards}, change...)...)
	m.Log = log
	return m.Start()
}

// connect makes the clients of a node without TLS.
func connect(t *testnode.T, n *server.Node) *bench {
	t.Helper()
	return newBench(t, n, "http://", t.Transport())
}

// newBench makes the gRPC and REST clients of a node.
func newBench(t *testnode.T, n *server.Node, scheme string, transport http.RoundTripper, options ...grpc.DialOption) *bench {
	t.Helper()
	conn := t.Conn(n.GRPCAddr(), append(options, grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20)))...)
	return &bench{
		n: n, url: scheme + n.HTTPAddr(), http: &http.Client{Transport: transport, Timeout: patience}, conn: conn,
		delivery: sealanev1.NewDeliveryServiceClient(conn), query: sealanev1.NewQueryServiceClient(conn),
		destination: sealanev1.NewDestinationServiceClient(conn), control: sealanev1.NewControlServiceClient(conn),
		cluster: sealanev1.NewClusterServiceClient(conn),
	}
}

func (b *bench) api(t *testnode.T) testapi.Caller {
	return testapi.New(t, testapi.Direct{Conn: b.conn})
}

// apply registers a destination that points at a path of the receiver.
func (b *bench) apply(t *testnode.T, name, url string, change ...func(*sealanev1.Destination)) {
	t.Helper()
	b.api(t).Apply(definition(name, url, change...).Destination)
}

func definition(name, url string, change ...func(*sealanev1.Destination)) *sealanev1.ApplyDestinationRequest {
	d := testapi.Webhook(name, url)
	for _, f := range change {
		f(d)
	}
	return &sealanev1.ApplyDestinationRequest{Destination: d}
}

func (b *bench) submit(t *testnode.T, m *sealanev1.SubmitRequest) *sealanev1.SubmitResponse {
	t.Helper()
	return b.api(t).Submit(m)
}

func (b *bench) get(t *testnode.T, id string) *sealanev1.Message {
	t.Helper()
	return b.api(t).Message(id)
}

// await waits until a message is in the given state.
func (b *bench) await(t *testnode.T, id string, want sealanev1.GenerationState_Value) *sealanev1.Message {
	t.Helper()
	ctx := testwait.Context(t, patience)
	stream, err := b.query.WatchMessage(ctx, &sealanev1.WatchMessageRequest{Id: id})
	t.Must(err)
	for {
		r, err := stream.Recv()
		if err != nil {
			t.Fatalf("%s is not %s: %v", id, want, err)
		}
		if r.GetMessage().GetState() == want {
			return b.get(t, id)
		}
	}
}

// call makes a REST call and decodes its JSON.
func (b *bench) call(t *testnode.T, method, path, body string, header ...string) (int, map[string]any) {
	t.Helper()
	code, raw := b.raw(t, method, path, strings.NewReader(body), header...)
	var out map[string]any
	if err := json.Unmarshal(raw, &out); err != nil {
		t.Fatalf("%s %s: %d %q: %v", method, path, code, raw, err)
	}
	return code, out
}

func (b *bench) raw(t *testnode.T, method, path string, body io.Reader, header ...string) (int, []byte) {
	t.Helper()
	response, err := testapi.REST{URL: b.url, Client: b.http}.Do(t.Context(), method, path, body, header...)
	t.Must(err)
	return response.Status, response.Body
}

func (b *bench) metrics(t *testnode.T) testapi.Metrics {
	t.Helper()
	metrics, err := testapi.REST{URL: b.url, Client: b.http}.Metrics(t.Context())
	t.Must(err)
	return metrics
}

// problem holds an error's details, from gRPC or REST.
type problem struct {
	reason, field string
	acceptance    string
}

func problemOf(t *testnode.T, err error) problem {
	t.Helper()
	st, ok := status.FromError(err)
	if !ok {
		t.Fatalf("%v has no status", err)
	}
	b, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(st.Proto())
	t.Must(err)
	var out map[string]any
	t.Must(json.Unmarshal(b, &out))
	return problemIn(out)
}

func problemIn(body map[string]any) (p problem) {
	details, _ := body["details"].([]any)
	for _, d := range details {
		m := d.(map[string]any)
		switch {
		case m["reason"] != nil:
			p.reason = m["reason"].(string)
			if meta, ok := m["metadata"].(map[string]any); ok && meta["field"] != nil {
				p.field = meta["field"].(string)
			}
		case m["acceptance"] != nil:
			p.acceptance = m["acceptance"].(string)
		}
	}
	return p
}

// payloads are byte strings that an encoder or proxy might normalize.
func payloads(limit int) map[string][]byte {
	return map[string][]byte{
		"empty":          {},
		"odd spacing":    []byte("{ \"a\" :1 ,\n\t\"b\":  2 }\r\n"),
		"doubled keys":   []byte(`{"a":1,"a":2}`),
		"markup":         []byte(`<a href="x?y=1&z=2">&amp;</a>`),
		"line separator": []byte("a\u2028b\u2029c"),
		"emoji":          []byte("🚚📦"),
		"NUL":            []byte("a\x00b\x00"),
		"not UTF-8":      {0xff, 0xfe, 0xc3, 0x28, 0x80},
		"big number":     []byte(`{"n":12345678901234567890.10}`),
		"form":           []byte("a=1&b=%20+"),
		"at the limit":   bytes.Repeat([]byte{0, 0xff, '\n', 'x'}, limit/4),
	}
}

// A payload reaches the receiver and reads back byte for byte, whichever API submitted it.
func TestPayloadsByteForByte(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		const limit = 64 << 10
		r := newReceiver(t)
		b := startNode(t, func(c *server.Config) { c.MaxPayloadBytes = limit })
		b.apply(t, "out", r.URL+"/ok")
		want := make(map[string][]byte) // by message id
		for name, p := range payloads(limit) {
			want[b.submit(t, &sealanev1.SubmitRequest{Destination: "out", Payload: p}).GetMessageId()] = p
			code, out := b.call(t, http.MethodPost, "/v1/destinations/out/messages", string(p), "Content-Type", "application/x-"+strings.ReplaceAll(name, " ", "-"))
			if code != http.StatusOK {
				t.Fatalf("%s: %d %v", name, code, out)
			}
			want[out["message_id"].(string)] = p
			body, err := json.Marshal(map[string]any{"destination": "out", "payload": p})
			t.Must(err)
			if code, out = b.call(t, http.MethodPost, "/v1/messages", string(body)); code != http.StatusOK {
				t.Fatalf("%s: %d %v", name, code, out)
			}
			want[out["message_id"].(string)] = p
		}
		for id, p := range want {
			if m := b.await(t, id, sealanev1.GenerationState_DELIVERED); !bytes.Equal(m.GetPayload(), p) || int(m.GetPayloadSize()) != len(p) {
				t.Errorf("%s reads back as %d bytes, not %d", id, len(m.GetPayload()), len(p))
			}
		}
		for _, got := range r.requests() {
			id, _, _ := strings.Cut(got.id, "-")
			p, ok := want[id]
			if !ok {
				t.Errorf("the receiver got %s twice, or it is nobody's", id)
			}
			if !bytes.Equal(got.body, p) {
				t.Errorf("%s arrived as %d bytes %.20q, not %d bytes %.20q", id, len(got.body), got.body, len(p), p)
			}
			delete(want, id)
		}
		if len(want) > 0 {
			t.Errorf("%d messages did not arrive", len(want))
		}
	})
}

// Every API refuses a payload one byte over the limit, names the field and the limit, and stores nothing.
func TestOverTheLimit(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		const limit = 1 << 10
		b := startNode(t, func(c *server.Config) { c.MaxPayloadBytes = limit })
		b.apply(t, "out", "http://127.0.0.1:1/never")
		over := bytes.Repeat([]byte("x"), limit+1)
		want := problem{"TOO_LARGE", "payload", "NOT_ACCEPTED"}
		_, err := b.delivery.Submit(t.Context(), &sealanev1.SubmitRequest{Destination: "out", Payload: over})
		if got := problemOf(t, err); got != want || !strings.Contains(err.Error(), "1024") {
			t.Errorf("gRPC: %+v %v", got, err)
		}
		code, out := b.call(t, http.MethodPost, "/v1/destinations/out/messages", string(over))
		if got := problemIn(out); code != http.StatusRequestEntityTooLarge || got != want {
			t.Errorf("raw: %d %+v", code, got)
		}
		code, raw := b.raw(t, http.MethodPost, "/v1/destinations/out/messages", io.MultiReader(bytes.NewReader(over))) // chunked: no length
		if code != http.StatusRequestEntityTooLarge || !bytes.Contains(raw, []byte("NOT_ACCEPTED")) {
			t.Errorf("raw, chunked: %d %s", code, raw)
		}
		body, err := json.Marshal(map[string]any{"destination": "out", "payload": over})
		t.Must(err)
		code, out = b.call(t, http.MethodPost, "/v1/messages", string(body))
		if got := problemIn(out); code != http.StatusRequestEntityTooLarge || got != want {
			t.Errorf("JSON: %d %+v", code, got)
		}
		for range 20 { // the refusal must not lose a race with the end of the connection
			code, out = b.call(t, http.MethodPost, "/v1/messages", `{"destination":"out","payload":"`+strings.Repeat("A", 1<<20)+`"}`)
			if got := problemIn(out); code != http.StatusRequestEntityTooLarge || got.reason != "TOO_LARGE" || got.acceptance != "NOT_ACCEPTED" {
				t.Errorf("a body beyond every limit: %d %+v", code, out)
			}
		}
		list, err := b.query.ListMessages(t.Context(), &sealanev1.ListMessagesRequest{})
		if err != nil || len(list.GetMessages()) != 0 {
			t.Errorf("%d messages were stored, %v", len(list.GetMessages()), err)
		}
	})
}

// 64 concurrent submits with one idempotency key create one message. All return it, and all but one are duplicates.
func TestParallelSubmitsWithOneKey(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		b.apply(t, "out", "http://127.0.0.1:1/never")
		const n = 64
		answers := make([]*sealanev1.SubmitResponse, n)
		var wg sync.WaitGroup
		for i := range n {
			wg.Go(func() {
				m := &sealanev1.SubmitRequest{Destination: "out", Payload: []byte("same"), IdempotencyKey: "k"}
				r, err := b.delivery.Submit(context.Background(), m)
				if err != nil {
					t.Error(err)
				}
				answers[i] = r
			})
		}
		wg.Wait()
		first := 0
		for _, r := range answers {
			if r.GetMessageId() != answers[0].GetMessageId() || r.GetPosition() != answers[0].GetPosition() || r.GetGeneration() != 1 {
				t.Fatalf("%v and %v", r, answers[0])
			}
			if !r.GetDeduplicated() {
				first++
			}
		}
		if first != 1 {
			t.Fatalf("%d answers say that they are the first", first)
		}
	})
}

// The same key with other content is a conflict that names the field.
func TestConflictNamesTheField(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		b.apply(t, "out", "http://127.0.0.1:1/never")
		base := &sealanev1.SubmitRequest{
			Destination: "out", Payload: []byte("a"), IdempotencyKey: "k", ContentType: "text/plain", Attributes: map[string]string{"a": "1"},
		}
		b.submit(t, base)
		for field, change := range map[string]func(*sealanev1.SubmitRequest){
			"payload":      func(m *sealanev1.SubmitRequest) { m.Payload = []byte("b") },
			"content_type": func(m *sealanev1.SubmitRequest) { m.ContentType = "text/html" },
			"attributes":   func(m *sealanev1.SubmitRequest) { m.Attributes = map[string]string{"a": "2"} },
		} {
			m := proto.CloneOf(base)
			change(m)
			_, err := b.delivery.Submit(t.Context(), m)
			if got := problemOf(t, err); got != (problem{"IDEMPOTENCY_CONFLICT", field, "NOT_ACCEPTED"}) {
				t.Errorf("%s: %+v", field, got)
			}
		}
		same := proto.CloneOf(base)
		same.Traceparent = goodTrace // not compared for idempotency
		if r := b.submit(t, same); !r.GetDeduplicated() {
			t.Error("another trace made another message")
		}
	})
}

func TestRefusals(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		b.apply(t, "out", "http://127.0.0.1:1/never")
		id := b.submit(t, &sealanev1.SubmitRequest{Destination: "out"}).GetMessageId()
		flipped := id[:10] + string('0'+('1'-id[10])%2) + id[11:]
		if flipped == id {
			flipped = id[:10] + "z" + id[11:]
		}
		other := startNode(t)
		other.apply(t, "out", "http://127.0.0.1:1/never")
		foreign := other.submit(t, &sealanev1.SubmitRequest{Destination: "out"}).GetMessageId()
		for _, c := range []struct {
			name, method, path, body string
			header                   []string
			code                     int
			want                     problem
		}{
			{"unknown destination", "POST", "/v1/destinations/nope/messages", "x", nil, 404, problem{"DESTINATION_NOT_FOUND", "destination", "NOT_ACCEPTED"}},
			{"bad destination", "POST", "/v1/destinations/no+pe/messages", "x", nil, 400, problem{"INVALID_REQUEST", "destination", "NOT_ACCEPTED"}},
			{"reserved attribute", "POST", "/v1/destinations/out/messages", "x", []string{"Sealane-Attr-Webhook-Id", "1"}, 400, problem{"INVALID_REQUEST", "attributes.webhook-id", "NOT_ACCEPTED"}},
			{"misspelt header", "POST", "/v1/destinations/out/messages", "x", []string{"Sealane-Deliver", "1"}, 400, problem{"INVALID_REQUEST", "Sealane-Deliver", "NOT_ACCEPTED"}},
			{"doubled header", "POST", "/v1/destinations/out/messages", "x", []string{"Idempotency-Key", "a", "Idempotency-Key", "b"}, 400, problem{"INVALID_REQUEST", "Idempotency-Key", "NOT_ACCEPTED"}},
			{"bad time", "POST", "/v1/destinations/out/messages", "x", []string{"Sealane-Deliver-At", "tomorrow"}, 400, problem{"INVALID_REQUEST", "Sealane-Deliver-At", "NOT_ACCEPTED"}},
			{"an encoding", "POST", "/v1/destinations/out/messages", "x", []string{"Content-Encoding", "gzip"}, 400, problem{"INVALID_REQUEST", "Content-Encoding", "NOT_ACCEPTED"}},
			{"expired already", "POST", "/v1/destinations/out/messages", "x", []string{"Sealane-Expire-At", "2001-01-01T00:00:00Z"}, 400, problem{"INVALID_DELIVERY_WINDOW", "expire_at", "NOT_ACCEPTED"}},
			{"line end in JSON", "POST", "/v1/messages", `{"destination":"out","attributes":{"a":"x\r\ny"}}`, nil, 400, problem{"INVALID_REQUEST", "attributes.a", "NOT_ACCEPTED"}},
			{"line end in a media type", "POST", "/v1/messages", `{"destination":"out","content_type":"text/plain\r\nX: y"}`, nil, 400, problem{"INVALID_REQUEST", "content_type", "NOT_ACCEPTED"}},
			{"misspelt field", "POST", "/v1/messages", `{"destinaton":"out"}`, nil, 400, problem{"INVALID_JSON", "destinaton", "NOT_ACCEPTED"}},
			{"not base64", "POST", "/v1/messages", `{"destination":"out","payload":"@"}`, nil, 400, problem{"INVALID_JSON", "payload", "NOT_ACCEPTED"}},
			{"empty batch", "POST", "/v1/messages:batch", `{}`, nil, 400, problem{"INVALID_REQUEST", "messages", "NOT_ACCEPTED"}},
			{"malformed id", "GET", "/v1/messages/msg_x", "", nil, 400, problem{"INVALID_ID", "id", ""}},
			{"damaged id", "GET", "/v1/messages/" + flipped, "", nil, 400, problem{"INVALID_ID", "id", ""}},
			{"another cluster's id", "GET", "/v1/messages/" + foreign, "", nil, 404, problem{"FOREIGN_INCARNATION", "id", ""}},
			{"no dead letter", "GET", "/v1/deadLetters/" + id, "", nil, 404, problem{"DEAD_LETTER_NOT_FOUND", "", ""}},
			{"position of nowhere", "GET", "/v1/messages/" + id + "?position=99:1", "", nil, 400, problem{"UNKNOWN_SHARD", "position", ""}},
			{"position of another shard", "GET", "/v1/messages/" + id + "?position=" + otherShard(b, id) + ":1", "", nil, 400, problem{"INVALID_REQUEST", "position", ""}},
			{"no position", "GET", "/v1/messages/" + id + "?position=x", "", nil, 400, problem{"INVALID_POSITION", "position", ""}},
			{"damaged page token", "GET", "/v1/messages?page_token=xx", "", nil, 400, problem{"INVALID_PAGE_TOKEN", "page_token", ""}},
			{"unknown parameter", "GET", "/v1/messages?destinaton=out", "", nil, 400, problem{"INVALID_REQUEST", "destinaton", ""}},
			{"unknown parameter of a watch", "GET", "/v1/messages/" + id + ":watch?include=1", "", nil, 400, problem{"INVALID_REQUEST", "include", ""}},
			{"parameter of a raw submit", "POST", "/v1/destinations/out/messages?idempotency_key=a", "x", nil, 400, problem{"INVALID_REQUEST", "idempotency_key", "NOT_ACCEPTED"}},
			{"parameter beside a body", "POST", "/v1/messages?idempotency_key=a", `{"destination":"out"}`, nil, 400, problem{"INVALID_REQUEST", "idempotency_key", "NOT_ACCEPTED"}},
			{"misspelt value", "GET", "/v1/messages?consistency=locale", "", nil, 400, problem{"INVALID_REQUEST", "consistency", ""}},
			{"a field of what has none", "GET", "/v1/messages?page_size.x=1", "", nil, 400, problem{"INVALID_REQUEST", "page_size.x", ""}},
			{"page too large", "GET", "/v1/messages?page_size=1001", "", nil, 400, problem{"INVALID_REQUEST", "page_size", ""}},
			{"no such path", "GET", "/v2/messages", "", nil, 404, problem{"NO_SUCH_PATH", "", ""}},
			{"no such call", "GET", "/v1/nothing", "", nil, 404, problem{"NO_SUCH_PATH", "", ""}},
			{"no such method", "PATCH", "/v1/cluster", "", nil, 405, problem{"METHOD_NOT_ALLOWED", "", ""}},
			{"another origin", "POST", "/v1/destinations/out/messages", "x", []string{"Sec-Fetch-Site", "cross-site"}, 403, problem{"CROSS_ORIGIN", "", "NOT_ACCEPTED"}},
			{"a bad definition", "PUT", "/v1/destinations/x", `{"http":{"url":"ftp://x"},"retry":{"max_attempts":2000000}}`, nil, 400, problem{"INVALID_REQUEST", "http.url", ""}},
			{"two names", "PUT", "/v1/destinations/x", `{"name":"y","http":{"url":"http://x"}}`, nil, 400, problem{"INVALID_REQUEST", "name", ""}},
			{"spread", "PUT", "/v1/destinations/out", `{"http":{"url":"http://x"},"lane":{"spread":2}}`, nil, 400, problem{"SPREAD_FIXED", "", ""}},
			{"in use", "DELETE", "/v1/destinations/out", "", nil, 400, problem{"DESTINATION_IN_USE", "", ""}},
			{"cancelled too late", "POST", "/v1/messages/" + id + ":cancel", `{"generation":7}`, nil, 400, problem{"VERSION_CONFLICT", "generation", ""}},
			{"no kind", "POST", "/v1/operations", `{"operation_id":"o","reason":"r"}`, nil, 400, problem{"INVALID_REQUEST", "parameters", ""}},
			{"bad operation id", "POST", "/v1/operations", `{"operation_id":"a b","reason":"r","pause_lane":{"destination":"out"}}`, nil, 400, problem{"INVALID_REQUEST", "operation_id", ""}},
		} {
			t.Case(c.name, func() {
				code, out := b.call(t, c.method, c.path, c.body, c.header...)
				if got := problemIn(out); code != c.code || got != c.want {
					t.Fatalf("%d %+v, want %d %+v\n%v", code, got, c.code, c.want, out)
				}
			})
		}
	})
}

// otherShard is the number of a shard that does not hold a message.
func otherShard(b *bench, id string) string {
	m, err := request.MessageID("id", id)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint((int(m.Shard()) + 1) % len(partsOf(b.n).Groups.Shards()))
}
