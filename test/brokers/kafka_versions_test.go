package brokers

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	tokafka "github.com/sealane/sealane/internal/delivery/kafka"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

func limitedTo(v *kversion.Versions, most map[kmsg.Key]int16) kfake.Opt {
	for key, version := range most {
		v.SetMaxKeyVersion(key.Int16(), version)
	}
	return kfake.MaxVersions(v)
}

const (
	oldProtocol = "older than that of Kafka 2.2"
	noTopicID   = "no ID"
)

// kafkaProtocols are the request versions of brokers in use, with the limitations that a lane shows for each.
func kafkaProtocols() map[string]struct {
	versions kfake.Opt
	lacks    []string
} {
	return map[string]struct {
		versions kfake.Opt
		lacks    []string
	}{
		"1.0":        {kfake.MaxVersions(kversion.V1_0_0()), []string{oldProtocol, noTopicID}},
		"2.2":        {kfake.MaxVersions(kversion.V2_2_0()), []string{noTopicID}},
		"2.8":        {kfake.MaxVersions(kversion.V2_8_0()), nil},
		"3.6":        {kfake.MaxVersions(kversion.V3_6_0()), nil},
		"redpanda":   {limitedTo(kversion.V3_6_0(), map[kmsg.Key]int16{kmsg.ListOffsets: 4}), []string{oldProtocol}},
		"event-hubs": {limitedTo(kversion.V2_2_0(), map[kmsg.Key]int16{kmsg.Fetch: 6, kmsg.Metadata: 5}), []string{oldProtocol, noTopicID}},
	}
}

func TestKafkaProtocolVersions(t *testing.T) {
	t.Parallel()
	for name, p := range kafkaProtocols() {
		t.Run(name, func(t *testing.T) {
			k := startKafkaStandIn(t, p.versions)
			s := newSender(t, k.open(loopback()))
			s.wantLimitations(p.lacks...)
			a := s.admit("m", 1)
			a.Payload = nil
			a.want("KA1").wantFinding(policy.ProbeFound, "")
			if k.records()[0].payload == nil {
				t.Error("an empty payload became a tombstone")
			}
			k.failNext(kerr.NotLeaderForPartition.Code)
			refused := s.admit("refused", 1).want("KA7")
			k.moveLeaders()
			if got := refused.probe().Answer == policy.ProbeAbsent; got == (len(p.lacks) > 0 && p.lacks[0] == oldProtocol) {
				t.Errorf("absence was proved: %v", got)
			}
		})
	}
}

func TestKafkaKillAuditOfEachProtocol(t *testing.T) {
	testscale.OnlyFull(t, "it repeats the kill audit for each version of the protocol")
	starters := map[string]func(*testing.T) *broker{"librdkafka": startRdkafkaMock}
	for name, p := range kafkaProtocols() {
		starters[name] = func(t *testing.T) *broker { return startKafkaStandIn(t, p.versions).broker }
	}
	for name, start := range starters {
		t.Run(name, func(t *testing.T) {
			k := startKillAudit(t, start(t))
			k.kills(auditMessages)
			k.finish()
		})
	}
}

// startRdkafkaMock starts the three brokers that librdkafka runs inside a client. It creates a topic that is asked for.
func startRdkafkaMock(t *testing.T) *broker {
	kcat := programs.Find(t, "kcat")
	host := exec.Command(kcat, "-P", "-t", "t", "-b", "ignored.invalid", "-X", "test.mock.num.brokers=3")
	must(host.StdinPipe()) // it runs while this is open
	process := realnode.Background(t, host)
	process.Await(t, "\n")
	firstLine, _, _ := strings.Cut(process.Output(), "\n")
	words := strings.Fields(firstLine)
	seeds := words[len(words)-1]
	spec := tokafka.Spec{Brokers: strings.Split(seeds, ","), Topic: "t"}
	return &broker{
		kind: "kafka", fields: fmt.Sprintf(`brokers: %q topic: "t"`, spec.Brokers[0]),
		open: func(n *endpoint.Network) delivery.Target { return tokafka.Open(n, spec) },
		records: func() (out []record) {
			for line := range strings.Lines(string(must(exec.Command(kcat, "-C", "-b", seeds, "-t", "t", "-e", "-q", "-J").Output()))) {
				var r struct {
					Partition, Offset int
					Payload           string
					Headers           []string // name, value, ...
				}
				check(json.Unmarshal([]byte(line), &r))
				headers := map[string]string{}
				for i := 0; i < len(r.Headers); i += 2 {
					headers[r.Headers[i]] = r.Headers[i+1]
				}
				out = append(out, record{[]byte(r.Payload), headers, map[string]string{"partition": fmt.Sprint(r.Partition), "offset": fmt.Sprint(r.Offset)}})
			}
			return out
		},
	}
}

func TestKafkaSecondImplementation(t *testing.T) {
	t.Parallel()
	b := startRdkafkaMock(t)
	newSender(t, b.open(loopback())).admit("m", 1).want("KA1").wantFinding(policy.ProbeFound, "")
	if got := b.records(); len(got) != 1 || got[0].headers[endpoint.IDHeader] != "m-1" {
		t.Errorf("stored: %v", got)
	}
}

func TestKafkaPortOfAControllerIsNamed(t *testing.T) {
	t.Parallel()
	k := startKafkaStandIn(t, limitedTo(kversion.V3_6_0(), map[kmsg.Key]int16{kmsg.Produce: -1}))
	newSender(t, k.open(loopback())).wantRefusal("is this the port of a controller?")
}

func TestKafkaUpgradeKeepsTheIdentity(t *testing.T) {
	t.Parallel()
	connect := func(options ...kfake.Opt) (string, delivery.Conn) {
		s := newSender(t, startKafkaStandIn(t, options...).open(loopback()))
		c := must(s.Connect(t.Context()))
		t.Cleanup(c.Release)
		return s.identity(), c
	}
	before, _ := connect(kfake.MaxVersions(kversion.V2_2_0()))
	recreated, _ := connect()
	elsewhere, _ := connect(kfake.MaxVersions(kversion.V2_2_0()), kfake.ClusterID("other"))
	_, now := connect()
	if !now.Continues(before, now.Mark()) || now.Continues(recreated, now.Mark()) || now.Continues(elsewhere, now.Mark()) || now.Mark() == "" {
		t.Errorf("of %q, %q and %q, only the first is the same topic", before, recreated, elsewhere)
	}
}

func TestKafkaThrottlingMakesNoDeadLetter(t *testing.T) {
	t.Parallel()
	k, n := startKafkaStandIn(t), startNode(t, nil)
	n.apply("d", k.broker, "", "")
	for range 8 {
		k.failNext(kerr.PolicyViolation.Code)
	}
	n.submitMany(200, func(int) client.Message { return client.Message{Destination: "d", Payload: []byte("p")} })
	if n.wantDelivered("d", 200); len(k.records()) != 200 {
		t.Errorf("%d records", len(k.records()))
	}
}

func TestKafkaUserThatMayOnlyWrite(t *testing.T) {
	t.Parallel()
	write := kfake.ACL{
		Resource: kmsg.ACLResourceTypeTopic, Name: "t", Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationWrite, Allow: true,
	}
	cluster := kfake.MustCluster(kfake.EnableSASL(), kfake.EnableACLs(), kfake.User(tokafka.Plain, username, password, write), kfake.SeedTopics(1, "t"))
	defer cluster.Close()
	b := &broker{kind: "kafka", fields: fmt.Sprintf(`brokers: %q topic: "t"`, cluster.ListenAddrs()[0])}
	p := newProxy(t, b)
	n := startNode(t, p)
	applied := must(n.applyText(fmt.Sprintf(`name: "d" kafka { %s sasl { mechanism: "PLAIN" username: %q password { env: "SEALANE_SECRET_RIGHT" } } }`, b.fields, username)))
	const missing = "lacks Read"
	if !strings.Contains(applied.String(), missing) {
		t.Errorf("apply says %v", applied)
	}
	n.submit("d")
	n.wantDelivered("d", 1)
	n.stopped("d", missing)
	p.always(dropResponse)
	n.submit("d")
	testwait.Until(t, "the list of uncertain attempts names the right", func() bool {
		return strings.Contains(must(n.Query().ListUncertainAttempts(t.Context(), nil)).String(), "READ_NOT_PERMITTED")
	})
}

func TestKafkaOAuthBearer(t *testing.T) {
	t.Parallel()
	var issued atomic.Int32
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id, secret, _ := r.BasicAuth(); id != username || secret != password || r.FormValue("scope") != "kafka" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token": "token-%d", "expires_in": 600}`, issued.Add(1))
	}))
	defer provider.Close()
	k := startKafkaStandIn(t)
	k.ControlKey(kmsg.SASLHandshake.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		return r.ResponseKind(), nil, r.(*kmsg.SASLHandshakeRequest).Mechanism == tokafka.OAuthBearer
	})
	k.ControlKey(kmsg.SASLAuthenticate.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		resp := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		switch said := string(r.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes); said {
		case "n,,\x01auth=Bearer token-2\x01logicalCluster=lkc-1\x01\x01":
		case "\x01": // how a client acknowledges a refusal
			resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("token-1 is invalid")
		default:
			resp.SASLAuthBytes = []byte(`{"status": "invalid_token"}`)
		}
		return resp, nil, true
	})
	spec := k.spec
	spec.Mechanism, spec.OAuth2 = tokafka.OAuthBearer, &tokafka.OAuth2{
		TokenURL: provider.URL, ClientID: username, ClientSecret: secret(password), Scopes: []string{"kafka"},
		Extensions: map[string]string{"logicalCluster": "lkc-1"},
	}
	s := newSender(t, tokafka.Open(loopback(), spec))
	s.wantRefusal("[redacted] is invalid")
	s.admit("m", 1).want("KA1")
	if issued.Load() != 2 {
		t.Errorf("%d tokens, want one more than was refused", issued.Load())
	}
	newSender(t, tokafka.Open(&endpoint.Network{}, spec)).wantRefusal("ADDRESS_NOT_PERMITTED: token endpoint")

	issued.Store(1)
	n := startNode(t, nil)
	n.apply("d", k.broker, fmt.Sprintf(`sasl { mechanism: "oauthbearer" extensions { key: "logicalCluster" value: "lkc-1" }
		oauth2 { token_url: %q client_id: %q client_secret { env: "SEALANE_SECRET_RIGHT" } scopes: "kafka" } }`, provider.URL, username), "")
	issued.Store(1) // the apply has used one
	n.submit("d")
	n.wantDelivered("d", 1)
}
