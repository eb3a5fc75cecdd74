package node

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// streamer uses streams over REST. Each call goes to the next node, so most of them pass through a follower.
type streamer struct {
	t     *testnode.T
	nodes []*bench
	calls atomic.Int64
}

func newStreamer(t *testnode.T, nodes ...*server.Node) *streamer {
	s := &streamer{t: t}
	for _, n := range nodes {
		s.nodes = append(s.nodes, connect(t, n))
	}
	return s
}

func (s *streamer) node() *bench { return s.nodes[int(s.calls.Add(1))%len(s.nodes)] }

// rest makes a call, such as "GET streams/orders", that must succeed.
func rest[M proto.Message](s *streamer, out M, call, body string, header ...string) M {
	s.t.Helper()
	method, path, _ := strings.Cut(call, " ")
	var code int
	var raw []byte
	s.until(call, func() bool { // some tests stop a leader
		code, raw = s.node().raw(s.t, method, "/v1/"+path, strings.NewReader(body), header...)
		return code != http.StatusServiceUnavailable
	})
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(raw, out); code != http.StatusOK || err != nil {
		s.t.Fatalf("%s: %d %.500s %v", call, code, raw, err)
	}
	return out
}

func (s *streamer) put(path, body string) (warnings string) {
	s.t.Helper()
	return strings.Join(rest(s, &sealanev1.ApplyStreamResponse{}, "PUT "+path, body).Warnings, "\n")
}

// refused makes a call that must fail with the given reason, and with a message that contains the given words.
func (s *streamer) refused(call, body, reason, words string, header ...string) {
	s.t.Helper()
	method, path, _ := strings.Cut(call, " ")
	var code int
	var out map[string]any
	s.until(call, func() bool {
		code, out = s.node().call(s.t, method, "/v1/"+path, body, header...)
		return code != http.StatusServiceUnavailable || problemIn(out).reason == reason
	})
	if text, _ := out["message"].(string); problemIn(out).reason != reason || !strings.Contains(text, words) {
		s.t.Errorf("%s %.100s: %.300v, want %s with %q", call, body, fmt.Sprint(out), reason, words)
	}
}

func (s *streamer) publish(name, payload string, header ...string) *sealanev1.PublishResponse {
	s.t.Helper()
	if !slices.Contains(header, "Idempotency-Key") {
		header = append(header, "Idempotency-Key", fmt.Sprint(process.RandomID()))
	}
	return rest(s, &sealanev1.PublishResponse{}, "POST streams/"+name+"/entries", payload, header...)
}

// fill publishes n entries whose payloads count from 0, through the streaming call.
func (s *streamer) fill(name string, n int, change ...func(int, *sealanev1.PublishRequest)) {
	s.t.Helper()
	run := process.RandomID()
	s.until("publishing to "+name, func() bool {
		call, err := sealanev1.NewStreamServiceClient(s.node().conn).PublishStream(s.t.Context())
		s.must(err)
		for i := range n {
			m := &sealanev1.PublishRequest{Stream: name, Payload: []byte(strconv.Itoa(i)), IdempotencyKey: fmt.Sprint(run, "-", i)}
			for _, f := range change {
				f(i, m)
			}
			s.must(call.Send(&sealanev1.PublishStreamRequest{Items: []*sealanev1.PublishStreamItem{{Entry: m}}}))
		}
		s.must(call.CloseSend())
		for left := n; left > 0; {
			out, err := call.Recv()
			for _, r := range out.GetResults() {
				left, err = left-1, cmp.Or(err, status.ErrorProto(r.GetError()))
			}
			if status.Code(err) == codes.Unavailable {
				return false
			}
			s.must(err)
		}
		return true
	})
}

func (s *streamer) must(err error) {
	s.t.Helper()
	s.t.Must(err)
}

// expect compares two values of one type.
func expect[T any](s *streamer, what string, got, want T) {
	s.t.Helper()
	if !reflect.DeepEqual(got, want) {
		s.t.Fatalf("%s: %+v, want %+v", what, got, want)
	}
}

// equal compares how two values print. Prefer expect, whose types the compiler checks.
func (s *streamer) equal(what string, got, want any) {
	s.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

func (s *streamer) until(what string, ok func() bool) {
	s.t.Helper()
	testwait.Until(s.t, what, ok)
}

// pass lets fake time pass, and waits until the nodes have done what became due.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (s *streamer) read(name, body string) *sealanev1.ReadResponse {
	s.t.Helper()
	return rest(s, &sealanev1.ReadResponse{}, "POST subscriptions/"+name+":read", body)
}

// take reads until it has n deliveries.
func (s *streamer) take(name string, n int) (out []*sealanev1.Delivery) {
	s.t.Helper()
	s.until("deliveries of "+name, func() bool {
		out = append(out, s.read(name, fmt.Sprintf(`{"consumer":"worker","count":%d}`, n-len(out))).Deliveries...)
		return len(out) == n
	})
	return out
}

func (s *streamer) empty(name string) {
	s.t.Helper()
	s.equal("deliveries of "+name, len(s.read(name, `{"consumer":"worker","timeout_ms":0}`).Deliveries), 0)
}

// settle makes a call such as "workers:ack", and returns its different results: ok, repeated, or reasons.
func (s *streamer) settle(call, fields string, deliveries ...*sealanev1.Delivery) string {
	s.t.Helper()
	var receipts, results []string
	for _, d := range deliveries {
		receipts = append(receipts, strconv.Quote(d.Receipt))
	}
	for _, r := range rest(s, &sealanev1.AckResponse{}, "POST subscriptions/"+call, `{`+fields+`"receipts":[`+strings.Join(receipts, ",")+`]}`).Results {
		switch {
		case r.Repeated:
			results = append(results, "repeated")
		case r.Ok:
			results = append(results, "ok")
		default:
			results = append(results, apierr.ReasonOf(status.FromProto(r.Error)))
		}
	}
	return strings.Join(slices.Compact(results), " ")
}

func (s *streamer) subscription(name string) *sealanev1.Subscription {
	s.t.Helper()
	return rest(s, &sealanev1.Subscription{}, "GET subscriptions/"+name, "")
}

func (s *streamer) stream(name string) *sealanev1.Stream {
	s.t.Helper()
	return rest(s, &sealanev1.Stream{}, "GET streams/"+name, "")
}

func (s *streamer) deadLetters(query string) []*sealanev1.DeadLetter {
	s.t.Helper()
	return rest(s, &sealanev1.ListDeadLettersResponse{}, "GET deadLetters?consistency=linearizable&"+query, "").DeadLetters
}

func (s *streamer) message(id string) *sealanev1.Message {
	s.t.Helper()
	return s.node().get(s.t, id)
}

// operate runs a control operation to its end.
func (s *streamer) operate(parameters string) {
	s.t.Helper()
	s.complete("POST operations", fmt.Sprintf(`{"operation_id":"op-%x","reason":"test",%s}`, process.RandomID(), parameters))
}

// awaitEnd waits until an operation has ended, in whichever state.
func (s *streamer) awaitEnd(id string) (op *sealanev1.Operation) {
	s.t.Helper()
	s.until("the end of "+id, func() bool {
		op = rest(s, &sealanev1.Operation{}, "GET operations/"+id, "")
		return op.CompletedAt != nil
	})
	return op
}

func (s *streamer) complete(call, body string) {
	s.t.Helper()
	op := s.awaitEnd(rest(s, &sealanev1.Operation{}, call, body).OperationId)
	s.equal(call+body, op.State, sealanev1.OperationState_COMPLETED)
}

func payloadsOf(deliveries []*sealanev1.Delivery) (out []string) {
	for _, d := range deliveries {
		out = append(out, string(d.Payload))
	}
	return out
}

// The cluster has four nodes, so each shard has one without a replica.
func TestStreams(t *testing.T) {
	runScenarios(t, 4, map[string]func(*streamer){
		"erasure": entryErasure,
		"publish": publishing, "blocking": blockingReads, "failing": failingHandler, "leases": endedLeases, "streaming": streamingConsumer,
		"large": largeEntries, "options": subscriptionOptions, "bad input": badStreamInput, "retention": retentionRules,
		"event store": eventStore, "fan-out": fanOut, "full lane": fullLane, "deletion": streamDeletion, "destination": streamDestination,
		"advice": adviceOnLeases, "shared history": profileOnSharedHistory,
		"spellings": ordinarySpellings, "behind a key": statusBehindAKey, "hung": statusOfAHungHandler,
		"stuck key":         func(s *streamer) { statusOfAFullGroup(s, 300, `,"max_pending":300`) },
		"deletions at once": deletionsAtOnce, "refusal": deletionNamesEverything, "cap": capOfAStream, "age": retentionByAge,
		"when full":          trimmingWhenFull,
		"failure options":    failureOptions,
		"status of failures": statusOfFailures, "solitary": solitaryLeases,
		"start of a push": startOfAPushSubscription, "status with dead letters": statusWithDeadLetters,
		"cap of a profile": capOfAProfile, "unread entries": deletionOfUnreadEntries,
	})
}

// runScenarios runs each scenario on a cluster of its own, and then compares and recounts the replicas.
func runScenarios(t *testing.T, size int, scenarios map[string]func(*streamer), change ...func(*server.Config)) {
	for name, scenario := range scenarios {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				c := startCluster(t, size, change...)
				c.until(t.Context(), "n1", "all voters", replicated(min(size, 3)))
				nodes := slices.Collect(maps.Values(c.Nodes()))
				s := newStreamer(t, nodes...)
				scenario(s)
				s.operate(`"verify_digests":{}`)
				checkShards(t, nodes...)
			})
		})
	}
}

func checkShards(t *testnode.T, nodes ...*server.Node) {
	t.Helper()
	for _, n := range nodes {
		for r := range partsOf(n).Groups.Replicas() {
			state, done := r.Snapshot()
			if problems, err := check.Check(state); err != nil || len(problems) > 0 {
				t.Errorf("shard %d: %v %v", r.Shard, problems, err)
			}
			done()
		}
	}
}
