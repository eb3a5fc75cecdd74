package sdk

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/sdks"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testwait"
)

func TestMain(m *testing.M) {
	if slices.Contains(os.Args, goDriverArgument) {
		driveGo()
		return
	}
	// The scenarios mostly wait, so more of them than there are cores can run at once.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	programs.PrepareForCheck(programs.Node, "examples/customers")
	m.Run()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var check = testcheck.NoError

func equal[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func contains(t testing.TB, what, got string, words ...string) {
	t.Helper()
	for _, word := range words {
		if !strings.Contains(got, word) {
			t.Errorf("%s: %q lacks %q", what, got, word)
		}
	}
}

// cluster is three nodes, and the clients as users install them.
type cluster struct {
	nodes     realnode.Cluster
	direct    command // has the addresses without proxies
	client    *client.Client
	site      *sdks.Site
	languages []language
}

func startCluster(t testing.TB, site *sdks.Site) *cluster {
	keys := filepath.Join(t.TempDir(), "cluster.keys")
	realnode.Run(t, realnode.Command(t, "secret", "new-key", keys))
	c := &cluster{site: site, nodes: realnode.StartCluster(t, 3, "--shards=4", "--cluster-key", keys)}
	for _, node := range c.nodes {
		c.direct.Addrs = append(c.direct.Addrs, node.GRPC)
		c.direct.URLs = append(c.direct.URLs, "http://"+node.HTTP)
	}
	c.client = c.nodes.Dial(client.Options{RetryFor: testwait.Limit})

	python, node := site.Add(t, "drivers/driver.py"), site.Add(t, "drivers/driver.mjs")
	c.languages = []language{
		{"go", "GO_ENV", func(t testing.TB) *exec.Cmd {
			cmd := exec.CommandContext(t.Context(), must(os.Executable()), goDriverArgument)
			cmd.Env = []string{}
			return cmd
		}},
		{"python", "PYTHON_ENV", func(t testing.TB) *exec.Cmd { return site.Command(t, python) }},
		{"asyncio", "PROTEAN_ENV", func(t testing.TB) *exec.Cmd { return site.Command(t, python, "asyncio") }},
		{"typescript", "NODE_ENV", func(t testing.TB) *exec.Cmd { return site.Command(t, node) }},
	}
	return c
}

// startDev starts `sealane dev`, and returns its addresses.
func startDev(t testing.TB, flags ...string) (grpc, http string) {
	grpc, http = realnode.FreeAddress(t), realnode.FreeAddress(t)
	cmd := realnode.Command(t, append([]string{"dev", "--grpc-addr", grpc, "--http-addr", http}, flags...)...)
	realnode.Background(t, cmd).Await(t, "sealane dev is ready")
	return grpc, http
}

// scenario is one test of one client. Its stream and its subscription are both called name.
type scenario struct {
	*cluster
	*faults
	t        testing.TB
	language language
	name     string
	proxied  command
}

func (c *cluster) newScenario(t testing.TB, l language, name string) *scenario {
	s := &scenario{cluster: c, faults: &faults{}, t: t, language: l, name: name + "-" + l.name}
	s.script("")
	s.proxied.Gate = filepath.Join(t.TempDir(), "gate")
	for i := range c.nodes {
		s.proxied.Addrs = append(s.proxied.Addrs, startProxy(t, c.direct.Addrs[i], true, s.faults))
		s.proxied.URLs = append(s.proxied.URLs, "http://"+startProxy(t, strings.TrimPrefix(c.direct.URLs[i], "http://"), false, s.faults))
	}
	return s
}

func (s *scenario) driver(env ...string) *driver {
	return startDriver(s.t, s.language, s.proxied, newJournal(s.t), env...)
}

func (s *scenario) openGate() { check(s.t, os.WriteFile(s.proxied.Gate, nil, 0o600)) }

func (s *scenario) closeGate() { check(s.t, os.RemoveAll(s.proxied.Gate)) }

func parse[M proto.Message](text string, m M) M { return testapi.Parse(m, "%s", text) }

func (s *scenario) stream(definition string) {
	s.t.Helper()
	_, err := s.client.Streams().ApplyStream(s.t.Context(), &sealanev1.ApplyStreamRequest{Name: s.name, Stream: parse(definition, &sealanev1.Stream{})})
	check(s.t, err)
}

// subscribe makes a subscription of the stream, and publishes payloads.
func (s *scenario) subscribe(definition string, payloads ...string) {
	s.t.Helper()
	subscription := parse(definition, &sealanev1.Subscription{})
	subscription.Stream = s.name
	_, err := s.client.Subscriptions().ApplySubscription(s.t.Context(), &sealanev1.ApplySubscriptionRequest{Name: s.name, Subscription: subscription})
	check(s.t, err)
	s.publish(payloads...)
}

func (s *scenario) publish(payloads ...string) {
	s.t.Helper()
	for _, payload := range payloads {
		_, err := s.client.Publish(s.t.Context(), client.Entry{Stream: s.name, Payload: []byte(payload)})
		check(s.t, err)
	}
}

// destination makes a destination that writes to the stream.
func (s *scenario) destination(window string) {
	s.t.Helper()
	testapi.New(s.t, s.client).Define(`{"name": %q, "stream": {"name": %[1]q}, "idempotency_window": %[2]q}`, s.name, window)
}

func (s *scenario) status() *sealanev1.Subscription {
	s.t.Helper()
	resp, err := s.client.Subscriptions().GetSubscription(s.t.Context(), &sealanev1.GetSubscriptionRequest{Name: s.name})
	check(s.t, err)
	return resp.Subscription
}

// attempts returns the leases of a message from the ledger.
func (s *scenario) attempts(messageID string) []*sealanev1.Attempt {
	s.t.Helper()
	return testapi.New(s.t, s.client).Message(messageID).Generations[0].Attempts
}

// ledger lists how the leases of a message ended, such as "NACK ACK".
func (s *scenario) ledger(messageID string) string {
	s.t.Helper()
	var rules []string
	for _, attempt := range s.attempts(messageID) {
		rules = append(rules, attempt.GetOutcome().GetEvidence().GetRule())
	}
	return strings.Join(rules, " ")
}

func payloads(events []event) string {
	var all []string
	for _, e := range events {
		all = append(all, e.Payload)
	}
	return strings.Join(all, ",")
}
