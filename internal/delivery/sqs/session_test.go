package sqs

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/sealane/sealane/test/support/deliverytest"
	"github.com/sealane/sealane/test/support/testsqs"
)

// inMemory answers the requests for any host, without a connection.
type inMemory http.HandlerFunc

func (h inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	return w.Result(), nil
}

func refuseRole(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, `<ErrorResponse><Error><Code>%s</Code><Message>%s</Message></Error></ErrorResponse>`, code, message)
}

// renewAt obtains a session for a queue at a host, on a node in a region.
func renewAt(t *testing.T, host, region string, sts inMemory) error {
	queue, problem := ParseQueue("https://"+host+"/123456789012/orders", "", true)
	if problem != nil {
		t.Fatal(problem)
	}
	node := Node{Identity: aws.CredentialsProviderFunc(nodeKey), Region: func() string { return region }}
	return newSessions(node, &Spec{Queue: queue, RoleARN: role, ExternalID: "mine"}).renew(t.Context(), sts, time.Now())
}

func TestWhichSTSIsAsked(t *testing.T) {
	for _, c := range []struct{ queue, nodeRegion, want string }{
		{"sqs.me-south-1.amazonaws.com", "eu-west-1", "sts.eu-west-1.amazonaws.com"},
		{"sqs.me-south-1.amazonaws.com", "", "sts.me-south-1.amazonaws.com sts.us-east-1.amazonaws.com"},
		{"sqs.eu-west-2.amazonaws.com", "il-central-1", "sts.il-central-1.amazonaws.com sts.eu-west-2.amazonaws.com"},
		{
			"sqs.me-south-1.amazonaws.com", "il-central-1",
			"sts.il-central-1.amazonaws.com sts.me-south-1.amazonaws.com sts.us-east-1.amazonaws.com",
		},
		{"sqs.eu-west-2.amazonaws.com", "", "sts.eu-west-2.amazonaws.com"},
		{"sqs.eu-west-2.amazonaws.com", "auto", "sts.eu-west-2.amazonaws.com"}, // the region of another S3 service
		{"sqs.cn-north-1.amazonaws.com.cn", "eu-west-1", "sts.cn-north-1.amazonaws.com.cn"},
		{"sqs.cn-north-1.amazonaws.com.cn", "cn-northwest-1", "sts.cn-northwest-1.amazonaws.com.cn"},
		{"sqs.us-gov-west-1.amazonaws.com", "us-east-1", "sts.us-gov-west-1.amazonaws.com"},
		{"sqs-fips.us-east-2.amazonaws.com", "eu-west-1", "sts-fips.us-east-2.amazonaws.com"},
		{"sqs.us-east-2.api.aws", "eu-west-1", "sts.eu-west-1.api.aws"},
	} {
		roles := &testsqs.Server{NodeLacks: []string{"me-south-1"}, RolesLack: []string{"il-central-1"}}
		roles.Trust(role, testsqs.Only("mine"))
		var hosts []string
		err := renewAt(t, c.queue, c.nodeRegion, func(w http.ResponseWriter, r *http.Request) {
			hosts = append(hosts, r.URL.Host)
			r.Host = cmp.Or(r.Host, r.URL.Host)
			r.RequestURI = r.URL.RequestURI()
			roles.ServeHTTP(w, r)
		})
		if err != nil {
			t.Errorf("%+v: %v", c, err)
		}
		if got := slices.Compact(hosts); !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%+v: asked %q", c, got)
		}
	}
}

func TestARefusalOfSessionTagsNamesThem(t *testing.T) {
	for code, message := range map[string]string{
		"AccessDenied":         "secret-token is not authorized to perform: sts:TagSession",
		"PackedPolicyTooLarge": "secret-token",
	} {
		err := renewAt(t, "sqs.eu-west-1.amazonaws.com", "", func(w http.ResponseWriter, _ *http.Request) {
			refuseRole(w, http.StatusForbidden, code, message)
		})
		if !strings.Contains(fmt.Sprint(err), "EKS Pod Identity") {
			t.Errorf("%s: the error does not name the cause: %v", code, err)
		}
		if strings.Contains(fmt.Sprint(err), "secret-token") {
			t.Errorf("%s: the error quotes STS: %v", code, err)
		}
	}
}

func TestASessionOutlastsAnOutageOfSTS(t *testing.T) {
	queues := &testsqs.Server{}
	queues.Trust(role, testsqs.Only("mine"))
	var down atomic.Bool
	var failedCalls atomic.Int64
	b := newBench(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if down.Load() && r.Header.Get("X-Amz-Target") == "" {
			failedCalls.Add(1)
			refuseRole(w, http.StatusServiceUnavailable, "ServiceUnavailable", "down")
			return
		}
		queues.ServeHTTP(w, r)
	}))
	target := b.open(b.node(), awsQueue, Spec{RoleARN: role, ExternalID: "mine"})
	sendAt := func(minute time.Duration) {
		t.Helper()
		b.ahead.Store(int64(minute * time.Minute))
		b.want(b.send(target, deliverytest.Message()), "SQS_SENT")
	}
	sendAt(0)
	down.Store(true)
	for _, minute := range []time.Duration{45, 45, 45, 58} {
		sendAt(minute)
	}
	if failedCalls.Load() != 2 {
		t.Errorf("STS was called %d times, want once at minute 45 and once at 58", failedCalls.Load())
	}
	b.ahead.Store(int64(time.Hour))
	b.wantRefusal(target, classRole)
	down.Store(false)
	sendAt(60)
}

func TestARefusedRenewalEndsTheSession(t *testing.T) {
	for class, trust := range map[string]func(string) bool{
		classRole:     testsqs.Only("another"),
		classOpenRole: func(string) bool { return true },
	} {
		queues := &testsqs.Server{}
		queues.Trust(role, testsqs.Only("mine"))
		b := newBench(t, queues)
		target := b.open(b.node(), awsQueue, Spec{RoleARN: role, ExternalID: "mine"})
		b.want(b.send(target, deliverytest.Message()), "SQS_SENT")
		queues.Trust(role, trust)
		b.ahead.Store(int64(sessionUse))
		b.wantRefusal(target, class)
	}
}
