package sqs

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/deliverytest"
	"github.com/sealane/sealane/test/support/testsqs"

	webhook "github.com/sealane/sealane/internal/delivery/http"
)

const (
	role     = "arn:aws:iam::123456789012:role/events"
	awsQueue = "https://sqs.eu-west-1.amazonaws.com/123456789012/orders"
)

// bench opens targets on a clock that a test can move.
type bench struct {
	testing.TB
	url      string
	ahead    atomic.Int64
	adapter  *webhook.Adapter
	tooLarge sync.Map
}

func newBench(t testing.TB, h http.Handler) *bench {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	b := &bench{TB: t, url: server.URL}
	b.adapter = webhook.New(webhook.Options{
		AllowLoopback: true,
		Now:           func() time.Time { return time.Now().Add(time.Duration(b.ahead.Load())) },
		Secret:        func(r webhook.SecretRef) (string, error) { return r.Encrypted, nil },
	})
	return b
}

func nodeKey(context.Context) (aws.Credentials, error) {
	return aws.Credentials{AccessKeyID: testsqs.NodeKey, SecretAccessKey: testsqs.SecretOf(testsqs.NodeKey)}, nil
}

func (b *bench) node() Node {
	return Node{
		Identity: aws.CredentialsProviderFunc(nodeKey), Region: func() string { return "" },
		SQSEndpoint: b.url, STSEndpoint: b.url,
	}
}

func (b *bench) open(node Node, queueURL string, s Spec) delivery.Target {
	var problem *policy.Problem
	if s.Queue, problem = ParseQueue(queueURL, "eu-west-1", s.AccessKeyID == ""); problem != nil {
		b.Fatal(problem)
	}
	node.TooLarge = &b.tooLarge
	target, err := Open(b.adapter, node, s)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(target.Close)
	return target
}

func (b *bench) withKey(name string, s Spec) delivery.Target {
	s.AccessKeyID = testsqs.CustomerKey
	if s.SecretAccessKey.Encrypted == "" {
		s.SecretAccessKey.Encrypted = testsqs.SecretOf(testsqs.CustomerKey)
	}
	return b.open(Node{}, b.url+"/123456789012/"+name, s)
}

func (b *bench) send(target delivery.Target, r *delivery.Request) delivery.Outcome {
	b.Helper()
	conn := deliverytest.Claim(b, target)
	defer conn.Release()
	o := conn.Send(b.Context(), r, func() error { return nil })
	deliverytest.CheckOutcome(b, o)
	return o
}

func (b *bench) want(o delivery.Outcome, want string) {
	b.Helper()
	if got := strings.TrimSpace(o.Evidence.Rule + " " + o.Evidence.ErrorClass); got != want {
		b.Errorf("got %s (%s), want %s", got, o.Evidence.Detail, want)
	}
}

func (b *bench) wantRefusal(target delivery.Target, class string) {
	b.Helper()
	_, err := target.Connect(b.Context())
	if f, ok := errors.AsType[*delivery.ConnectError](err); !ok || f.Class != class {
		b.Errorf("connecting gives %v, want %s", err, class)
	}
}

func TestConformance(t *testing.T) {
	deliverytest.Run(t, func(t *testing.T, behaviour deliverytest.Behaviour) deliverytest.Peer {
		var seen atomic.Int64
		queues := &testsqs.Server{}
		b := newBench(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			seen.Add(1)
			if behaviour == deliverytest.Accepts {
				queues.ServeHTTP(w, r)
				return
			}
			_, _ = io.Copy(io.Discard, r.Body)
			switch behaviour {
			case deliverytest.Refuses:
				testsqs.Refuse(w, http.StatusBadRequest, "InvalidMessageContents")
			case deliverytest.Silent:
				<-r.Context().Done()
			default:
				panic(http.ErrAbortHandler)
			}
		}))
		if behaviour == deliverytest.Absent {
			closed := httptest.NewServer(nil)
			closed.Close()
			b.url = closed.URL
		}
		return deliverytest.Peer{Target: b.withKey("orders", Spec{}), Seen: func() int { return int(seen.Load()) }}
	})
}

func TestResponses(t *testing.T) {
	refusal := func(code string) string { return `{"__type":"com.amazonaws.sqs#` + code + `","message":"m"}` }
	right := fmt.Sprintf(`{"MessageId":"m1","MD5OfMessageBody":"%x"`, md5.Sum(deliverytest.Message().Payload))
	manual, err := os.ReadFile("../../../docs/internals/delivery.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		status     int
		body, want string
	}{
		{200, right + "}", "SQS_SENT"},
		{200, right + `,"MD5OfMessageAttributes":"00"}`, "SQS_UNKNOWN SQS_WRONG_DIGEST"},
		{200, `{"MessageId":"m1","MD5OfMessageBody":"00"}`, "SQS_UNKNOWN SQS_WRONG_DIGEST"},
		{200, right, "SQS_UNKNOWN SQS_WRONG_DIGEST"},
		{200, "<html>Welcome</html>", "SQS_UNKNOWN SQS_WRONG_DIGEST"},
		{204, "", "SQS_UNKNOWN SQS_WRONG_DIGEST"},
		{301, "", "SQS_LANE SQS_REFUSED"},
		{400, refusal("InvalidMessageContents"), "SQS_MESSAGE SQS_MESSAGE_REFUSED"},
		{400, refusal("InvalidParameterValueException"), "SQS_MESSAGE SQS_MESSAGE_REFUSED"},
		{400, refusal("RequestThrottled"), "SQS_THROTTLE SQS_THROTTLED"},
		{403, refusal("ThrottlingException"), "SQS_THROTTLE SQS_THROTTLED"},
		{400, refusal("KmsThrottled"), "SQS_THROTTLE SQS_THROTTLED"},
		{400, refusal("KmsDisabled"), "SQS_LANE SQS_KMS"},
		{400, refusal("QueueDoesNotExist"), "SQS_LANE SQS_QUEUE_MISSING"},
		{400, refusal("UnsupportedOperation"), "SQS_LANE SQS_REFUSED"},
		{400, refusal("AnErrorOfNextYear"), "SQS_LANE SQS_REFUSED"},
		{403, refusal("AccessDeniedException"), "SQS_LANE SQS_ACCESS_DENIED"},
		{403, "<Error><Code>SignatureDoesNotMatch</Code></Error>", "SQS_LANE SQS_CREDENTIALS"},
		{408, "", "SQS_UNKNOWN SQS_SERVER_ERROR"},
		{413, "", "SQS_MESSAGE SQS_TOO_LARGE"},
		{429, "", "SQS_THROTTLE SQS_THROTTLED"},
		{500, refusal("InternalFailure"), "SQS_UNKNOWN SQS_SERVER_ERROR"},
		{503, refusal("RequestThrottled"), "SQS_UNKNOWN SQS_SERVER_ERROR"},
	} {
		b := newBench(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		}))
		o := b.send(b.withKey("orders", Spec{}), deliverytest.Message())
		b.want(o, c.want)
		if c.want == "SQS_SENT" && o.Evidence.Headers[0] != (delivery.Attribute{Name: "MessageId", Value: "m1"}) {
			t.Errorf("the evidence has %v", o.Evidence.Headers)
		}
		for name := range strings.FieldsSeq(c.want) {
			if !strings.Contains(string(manual), "`"+name+"`") {
				t.Errorf("the manual lacks %s", name)
			}
		}
	}
}

func TestPayloads(t *testing.T) {
	queues := &testsqs.Server{}
	b := newBench(t, queues)
	plain, encoded := b.withKey("a", Spec{}), b.withKey("a", Spec{Base64: true})
	for payload, class := range map[string]string{
		"\t\r\n <&> \"\\ \u2028 \ufffd \U0010ffff \x7f": "", strings.Repeat("é", 300<<10): "",
		"": classEmpty, "a\x00": classCharacter, "\xff": classCharacter, "\uffff": classCharacter, "\xed\xa0\x80": classCharacter,
		strings.Repeat("x", maxMessageBytes-20): classTooLarge,
	} {
		r, before := deliverytest.Message(), len(queues.Messages())
		r.Payload = []byte(payload)
		o := b.send(plain, r)
		if class == "" {
			b.want(o, "SQS_SENT")
			if queues.Messages()[before].MessageBody != payload {
				t.Errorf("%.20q has changed", payload)
			}
			continue
		}
		b.want(o, "SQS_UNFIT "+class)
		if len(queues.Messages()) > before || o.Disposition != policy.MessagePermanent {
			t.Errorf("%.20q was sent, or is retried", payload)
		}
		if class == classCharacter {
			b.want(b.send(encoded, r), "SQS_SENT")
			m := queues.Messages()[before]
			if m.MessageBody != base64.StdEncoding.EncodeToString(r.Payload) || m.Attribute("content-encoding") != "base64" {
				t.Errorf("in base64: %+v", m)
			}
		}
	}
}

func TestAnOversizedExportLosesItsPayload(t *testing.T) {
	queues := &testsqs.Server{}
	b := newBench(t, queues)
	r := deliverytest.Message()
	r.MessageID, r.Payload = "exp_1", []byte(`{"id":"1","payload":"`+strings.Repeat("A", maxMessageBytes)+`"}`)
	b.want(b.send(b.withKey("a", Spec{}), r), "SQS_SENT")
	if got := queues.Messages()[0].MessageBody; got != `{"id":"1","payload_omitted":true}` {
		t.Errorf("the queue has %.80s", got)
	}
}

func TestAnExportOverTheQueuesOwnLimitLosesItsPayload(t *testing.T) {
	queues := &testsqs.Server{MaxBytes: 256 << 10}
	b := newBench(t, queues)
	target, r := b.withKey("a", Spec{}), deliverytest.Message()
	r.Payload = []byte(`{"id":"1","payload":"` + strings.Repeat("A", 300_000) + `"}`)
	for range 2 { // an ordinary message is never shortened
		b.want(b.send(target, r), "SQS_MESSAGE SQS_TOO_LARGE")
	}
	r.MessageID = "exp_1"
	b.want(b.send(target, r), "SQS_MESSAGE SQS_TOO_LARGE")
	b.want(b.send(b.withKey("a", Spec{}), r), "SQS_SENT") // an idle target does not last until a late retry
	if got := queues.Messages()[0].MessageBody; got != `{"id":"1","payload_omitted":true}` {
		t.Errorf("the queue has %.80s", got)
	}
	r.MessageID = "exp_2" // each export is first tried whole
	b.want(b.send(target, r), "SQS_MESSAGE SQS_TOO_LARGE")
}

func TestNoAttributeIsLost(t *testing.T) {
	odd := []delivery.Attribute{
		{Name: "webhook-signature", Value: "forged"}, {Name: "AWS.x", Value: "1"}, {Name: "a..b", Value: "1"}, {Name: "empty"},
		{Name: "odd", Value: "\uffff"},
	}
	for count := range 12 {
		for _, more := range [][]delivery.Attribute{nil, odd} {
			r := &delivery.Request{ContentType: "a/b", TraceParent: "00", Attributes: slices.Clone(more)}
			for i := range count {
				r.Attributes = append(r.Attributes, delivery.Attribute{Name: fmt.Sprint("a", i), Value: "v"})
			}
			r.Attributes = append(r.Attributes, delivery.Attribute{Name: "event-type", Value: "t"},
				delivery.Attribute{Name: "test-event", Value: "true"})
			got := attributesOf(&webhook.APIMessage{Request: r, WebhookID: "id"}, "v1,s", true)
			rest := map[string]string{}
			_ = json.Unmarshal([]byte(got[restAttribute].StringValue), &rest) // it may be absent
			for _, a := range r.Attributes {
				if value, folded := rest[a.Name]; folded && value != a.Value || !folded && got[a.Name].StringValue != a.Value {
					t.Errorf("%d: %s is lost in %v", count, a.Name, got)
				}
			}
			unfit := slices.ContainsFunc(slices.Collect(maps.Keys(got)), func(name string) bool {
				return !fitsAttribute(delivery.Attribute{Name: name, Value: got[name].StringValue})
			})
			if len(got) > maxAttributes || unfit || rest["event-type"] != "" || got["webhook-signature"].StringValue != "v1,s" ||
				more == nil && (len(rest) > 0) != (count > 2) {
				t.Errorf("%d: %v", count, got)
			}
		}
	}
}

func TestFIFO(t *testing.T) {
	queues := &testsqs.Server{}
	b := newBench(t, queues)
	target := b.withKey("a.fifo", Spec{Webhook: webhook.Spec{IDPerEvent: true}})
	for i, c := range [][2]string{
		{"", "msg_conformance"}, {"order-7", "order-7"}, {"a b", "c8687a08aa5d6ed2044328fa6a697ab8e96dc34291e8c2034ae8c38e6fcc6d65"},
	} {
		r := deliverytest.Message()
		r.OrderingKey, r.Generation, r.EventID = c[0], uint32(i+1), "evt_1"
		b.send(target, r)
		m := queues.Messages()[i]
		if m.GroupID != c[1] || m.DeduplicationID != fmt.Sprint("msg_conformance-", i+1) || m.Attribute("webhook-id") != "evt_1" {
			t.Errorf("%q: %+v", c[0], m)
		}
	}
	b.send(b.withKey("standard", Spec{}), deliverytest.Message())
	if m := queues.Messages()[3]; m.GroupID+m.DeduplicationID != "" {
		t.Errorf("a standard queue got %+v", m)
	}
}

func TestKnowingAnAccessKeysIDIsNotEnough(t *testing.T) {
	b := newBench(t, &testsqs.Server{})
	b.want(b.send(b.withKey("a", Spec{}), deliverytest.Message()), "SQS_SENT")
	guess := b.withKey("a", Spec{SecretAccessKey: webhook.SecretRef{Encrypted: "a guess"}})
	b.want(b.send(guess, deliverytest.Message()), "SQS_LANE SQS_CREDENTIALS")
}

func TestSessions(t *testing.T) {
	queues := &testsqs.Server{}
	queues.Trust(role, testsqs.Only("mine"))
	b := newBench(t, queues)
	target := b.open(b.node(), awsQueue, Spec{RoleARN: role, ExternalID: "mine"})
	sessions := func(want int) {
		t.Helper()
		if calls := len(queues.Assumed()); calls != 3*want {
			t.Errorf("%d calls of STS, want %d sessions", calls, want)
		}
	}
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() { b.want(b.send(target, deliverytest.Message()), "SQS_SENT") })
	}
	wg.Wait()
	sessions(1)
	limit := queues.Assumed()[0].Get("Policy")
	if !json.Valid([]byte(limit)) || !strings.Contains(limit, `"arn:aws:sqs:eu-west-1:123456789012:orders"`) || queues.Messages()[0].Sender != role {
		t.Errorf("the session's policy is %s", limit)
	}
	b.ahead.Store(int64(sessionUse))
	b.want(b.send(target, deliverytest.Message()), "SQS_SENT")
	sessions(2)
	queues.EndSessions()
	b.want(b.send(target, deliverytest.Message()), "SQS_LANE SQS_CREDENTIALS")
	b.want(b.send(target, deliverytest.Message()), "SQS_SENT")
	sessions(3)
	b.wantRefusal(b.open(b.node(), awsQueue, Spec{RoleARN: role, ExternalID: "another customer's"}), classRole)
}

func TestRolesThatAnybodyCouldNameAreRefused(t *testing.T) {
	for _, trust := range []func(string) bool{
		func(string) bool { return true },
		func(id string) bool { return id != "" },
		func(id string) bool { return id == "" || id == "sealane-1" },
		func(id string) bool { return strings.HasPrefix(id, "sealane-") },
	} {
		queues := &testsqs.Server{}
		queues.Trust(role, trust)
		b := newBench(t, queues)
		b.wantRefusal(b.open(b.node(), awsQueue, Spec{RoleARN: role, ExternalID: "sealane-1"}), classOpenRole)
	}
	// A failure of STS is no proof that the role is guarded.
	queues := &testsqs.Server{}
	queues.Trust(role, func(string) bool { return true })
	b := newBench(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(queues.Assumed()) > 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		queues.ServeHTTP(w, r)
	}))
	b.wantRefusal(b.open(b.node(), awsQueue, Spec{RoleARN: role, ExternalID: "mine"}), classRole)
}

func TestTheQueuesURLChoosesNoHostForTheNode(t *testing.T) {
	queues := &testsqs.Server{}
	b := newBench(t, queues)
	other := newBench(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the URL's host got a request") }))
	b.want(b.send(b.open(b.node(), other.url+"/123456789012/orders", Spec{}), deliverytest.Message()), "SQS_SENT")
	if sender := queues.Messages()[0].Sender; sender != testsqs.NodeKey {
		t.Errorf("sent by %s", sender)
	}
	node := b.node()
	node.Identity = aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) { return aws.Credentials{}, io.EOF })
	b.wantRefusal(b.open(node, awsQueue, Spec{}), classNoIdentity)
	node.SQSEndpoint = ""
	b.wantRefusal(b.open(node, other.url+"/123456789012/orders", Spec{}), classNoQueue)

	b.adapter = webhook.New(webhook.Options{Secret: func(webhook.SecretRef) (string, error) { return "s", nil }})
	b.wantRefusal(b.withKey("orders", Spec{}), egress.ClassPrivate)
	b.wantRefusal(b.open(b.node(), awsQueue, Spec{RoleARN: role, ExternalID: "mine"}), egress.ClassPrivate)
}

func TestAnEchoShowsNoSessionToken(t *testing.T) {
	queues := &testsqs.Server{}
	queues.Trust(role, testsqs.Only("mine"))
	b := newBench(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Amz-Target") == "" {
			queues.ServeHTTP(w, r)
			return
		}
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, `{"__type":"SignatureDoesNotMatch","message":"signed: %s"}`, r.Header.Get("X-Amz-Security-Token"))
	}))
	o := b.send(b.open(b.node(), awsQueue, Spec{RoleARN: role, ExternalID: "mine"}), deliverytest.Message())
	if text := fmt.Sprint(o); strings.Contains(text, "token-ASIA") || strings.Count(text, "signed: ") != 2 {
		t.Error(text)
	}
}

var queueURLs = map[string]string{
	awsQueue: "eu-west-1", awsQueue + ".fifo/": "eu-west-1",
	"https://eu-west-1.queue.amazonaws.com/123456789012/a":               "eu-west-1",
	"https://queue.amazonaws.com/123456789012/a":                         "us-east-1",
	"https://SQS.cn-north-1.amazonaws.com.cn:443/123456789012/a":         "cn-north-1",
	"https://vpce-1.sqs.us-gov-west-1.vpce.amazonaws.com/123456789012/a": "us-gov-west-1",
	"https://sqs.eu-west-1.amazonaws.com.example.com/123456789012/a":     "region",
	"https://sqs.x.amazonaws.com/123456789012/a":                         "region",
	"arn:aws:sqs:eu-west-1:123456789012:orders":                          "queue_url",
	"https://sqs.eu-west-1.amazonaws.com/123456789012/*":                 "queue_url",
	"https://sqs.eu-west-1.amazonaws.com/123456789012/a%22":              "queue_url",
	"https://u@sqs.eu-west-1.amazonaws.com/123456789012/a":               "queue_url",
	awsQueue + "?Action=DeleteQueue":                                     "queue_url",
}

func TestParseQueue(t *testing.T) {
	for text, want := range queueURLs {
		q, problem := ParseQueue(text, "", true)
		if problem != nil {
			q.Region = problem.Field
		}
		if q.Region != want {
			t.Errorf("%s: got %s, want %s", text, q.Region, want)
		}
	}
}

func TestTheEndpointHasThePartitionAndVariantOfTheQueue(t *testing.T) {
	for host, want := range map[string]string{
		"sqs.eu-future-7.amazonaws.com":                "",
		"sqs.us-gov-west-1.amazonaws.com":              "",
		"sqs.cn-north-1.amazonaws.com.cn":              "",
		"sqs.eusc-de-east-1.amazonaws.eu":              "",
		"sqs-fips.us-east-2.amazonaws.com":             "",
		"sqs.eu-west-1.api.aws":                        "",
		"sqs-fips.us-east-2.api.aws":                   "",
		"sqs.cn-north-1.api.amazonwebservices.com.cn":  "",
		"sqs-fips.us-gov-west-1.amazonaws.com":         "sqs.us-gov-west-1.amazonaws.com",
		"eu-west-1.queue.amazonaws.com":                "sqs.eu-west-1.amazonaws.com",
		"vpce-1.sqs-fips.us-east-2.vpce.amazonaws.com": "sqs-fips.us-east-2.amazonaws.com",
	} {
		q, problem := ParseQueue("https://"+host+"/123456789012/a", "", true)
		if problem != nil {
			t.Errorf("%s: %v", host, problem)
			continue
		}
		if got, err := regionalEndpoint(q.Region, q.variant); got != "https://"+cmp.Or(want, host) {
			t.Errorf("%s is reached at %s: %v", host, got, err)
		}
	}
}

func FuzzParseQueue(f *testing.F) {
	for text := range queueURLs {
		f.Add(text, "")
	}
	f.Add("http://q.example/123456789012/a", "eu-west-1.example.com/")
	f.Fuzz(func(t *testing.T, text, region string) {
		q, problem := ParseQueue(text, region, true)
		if problem != nil {
			return
		}
		endpoint, err := regionalEndpoint(q.Region, q.variant)
		inHost, _ := parseHost(strings.TrimPrefix(endpoint, "https://"))
		name := q.arn(arn.ARN{Partition: "aws"})
		if err != nil || inHost != q.Region || strings.ContainsAny(name, `*?"\$`) {
			t.Errorf("%q in %q is %s at %s: %v", text, region, name, endpoint, err)
		}
	})
}

func FuzzResponse(f *testing.F) {
	f.Add(400, []byte(`{"__type":"a#RequestThrottled:b"}`))
	f.Add(200, []byte("<Code>x</Code>"))
	f.Fuzz(func(t *testing.T, status int, body []byte) {
		o := classifyError(status, nil, body)
		if !policy.LegalOutcome(o.SideEffect, o.Disposition) || o.SideEffect == policy.Published {
			t.Errorf("%+v", o)
		}
		if o := classifySuccess(status, body, &message{Body: "b"}, false); o.SideEffect == policy.NotPublished {
			t.Errorf("%+v", o)
		}
	})
}

// BenchmarkSend includes the work of a server that answers without reading the request's JSON.
func BenchmarkSend(b *testing.B) {
	r := deliverytest.Message()
	r.Payload = []byte(strings.Repeat("0123456789abcdef", 16))
	answer := fmt.Appendf(nil, `{"MessageId":"5fea7756-0ea4-451a-a703-a558b933e274","MD5OfMessageBody":"%x"}`, md5.Sum(r.Payload))
	target := newBench(b, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(answer) })).withKey("a", Spec{})
	b.ReportAllocs()
	for b.Loop() {
		conn := deliverytest.Claim(b, target)
		if o := conn.Send(b.Context(), r, func() error { return nil }); o.SideEffect != policy.Published {
			b.Fatal(o)
		}
		conn.Release()
	}
}
