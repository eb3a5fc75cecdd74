package compat

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protojson"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/robustness"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

const olderType, newerType = "task.created", "task.created.v2"

// pairEndpoints have their choices of versions from release 0.14.
var pairEndpoints = []struct{ name, subscribe, gets string }{
	{"unchosen", ``, olderType},
	{"names-older", `, "event_types": ["task.created"]`, olderType},
	{"names-newer", `, "event_types": ["task.created.v2"]`, newerType},
	{"opted-in", `, "event_types": ["task.created"], "opt_in": ["task.created.v2"]`, newerType},
}

// Release 0.14 takes each version of an event as a publish of its own. This test follows the changelog's upgrade steps.
func TestPairsBecomeWholeEvents(t *testing.T) {
	t.Parallel()
	from := release{"0.14", 14}
	released, current := from.binary(t), currentBinary(t)
	key, err := secret.EnsureKeyFile(t.TempDir())
	must(t, err)
	c := newCluster(t, released, 3)
	c.Use(string(released), "--cluster-key", key)
	must(t, c.Start(step(t)))
	awaitVersion(t, c, from.version)
	nodes := c.Members()
	api := definer{t, "http://" + nodes[0].Site.HTTP + "/v1/"}
	receiver := testreceiver.Start(t, testreceiver.Always(200))
	definitions := definePairs(api, receiver.URL)

	p := startPairPublisher(t, c)
	replace := func(m *robustness.Member, binary program) {
		c.Use(string(binary), "--cluster-key", key)
		must(t, c.Restart(step(t), m))
		p.work()
	}
	p.work()
	replace(nodes[0], current)
	p.triesVersions.Store(true)
	replace(nodes[1], current)
	replace(nodes[2], current)
	checkUpgradeWaits(t, nodes[0], current)
	replace(nodes[1], released)
	compareShards(t, c)
	replace(nodes[1], current)
	awaitVersion(t, c, from.version)

	current.call(t, nodes[2].Site.GRPC, "cluster", "upgrade", "--reason", "the publishers are ready")
	awaitVersion(t, c, rules.Newest)
	p.work()
	for path, body := range definitions {
		out := &sealanev1.ApplyDestinationResponse{}
		must(t, protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(api.call("PUT", path, body), out))
		if !out.Unchanged {
			t.Errorf("%s has changed by its old definition", path)
		}
	}
	api.call("PATCH", "destinations/opted-in", `{"description": "an edit of something else"}`)
	p.work()
	p.stop()
	p.audit(receiver)
	compareShards(t, c)
}

// definePairs returns the definitions of the subscribers that it has applied, by their paths.
func definePairs(api definer, receiver string) map[string]string {
	api.call("PUT", "platform", fmt.Sprintf(`{"event_types": [{"name": %q}, {"name": %q, "replaces": %[1]q}]}`,
		olderType, newerType))
	api.call("PUT", "streams/events", `{"partitions": 3}`)
	definitions := map[string]string{
		"subscriptions/every":  `{"stream": "events", "event_types": ["task.*"]}`,
		"subscriptions/newer":  `{"stream": "events", "event_types": ["task.created.v2"]}`,
		"subscriptions/reader": `{"stream": "events", "type": "event_store"}`,
		"destinations/archive": fmt.Sprintf(
			`{"profile": "none", "http": {"url": "%s/archive"}, "subscribe": {"stream": "events"}}`, receiver),
	}
	for _, e := range pairEndpoints {
		definitions["destinations/"+e.name] = fmt.Sprintf(
			`{"http": {"url": "%s/%s"}, "subscribe": {"stream": "events"%s}}`, receiver, e.name, e.subscribe)
	}
	for path, body := range definitions {
		api.call("PUT", path, body)
	}
	return definitions
}

// checkUpgradeWaits requires a cluster with only new binaries to say why it is not upgraded, and who is affected.
func checkUpgradeWaits(t *testing.T, m *robustness.Member, current program) {
	status, err := clusterAt(m.Site.HTTP)
	must(t, err)
	held := func(f *sealanev1.Finding) bool { return f.GetKind() == string(finding.UpgradeHeld) }
	if !slices.ContainsFunc(status.GetFindings(), held) {
		t.Errorf("the findings are %v", status.GetFindings())
	}
	const why = "(the platform's catalog has versions"
	_, err = current.output(step(t), `{"name": "chooser", "stream": "events", "opt_in": ["task.created.v2"]}`,
		"subscription", "apply", "-f", "-", "--addr", m.Site.GRPC)
	if err == nil || !strings.Contains(err.Error(), why) {
		t.Errorf("a group with opt_in: %v", err)
	}
	lines := strings.Split(current.call(t, m.Site.GRPC, "cluster", "upgrade", "--dry-run"), "\n")
	want := []string{
		"endpoint default/archive gets several versions of an event, and will get only one",
		"subscription default/every gets several versions of an event, and will get only one",
	}
	if !strings.Contains(lines[0], why) || !slices.Equal(lines[1:], want) {
		t.Errorf("the dry run prints %q", lines)
	}
}

// pairPublisher publishes numbered events in two versions, at up to 100 a second. A payload is the type and the number.
type pairPublisher struct {
	t             *testing.T
	client        *client.Client
	triesVersions atomic.Bool
	stop          func()

	begun, published atomic.Int64
	onlyOlder        sync.Map // the numbers of the events whose pair came just after the upgrade
}

func startPairPublisher(t *testing.T, c *robustness.Cluster) *pairPublisher {
	const workers, pause = 4, 40 * time.Millisecond
	through, err := c.Client(client.Options{})
	must(t, err)
	p := &pairPublisher{t: t, client: through}
	running, stop := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for range workers {
		all.Go(func() {
			for wait.Pause(running, pause) == nil {
				n := p.begun.Add(1)
				if err := p.publish(n); err != nil {
					t.Errorf("event %d: %v", n, err)
					return
				}
				p.published.Add(1)
			}
		})
	}
	p.stop = sync.OnceFunc(func() {
		stop()
		all.Wait()
		must(t, through.Close())
	})
	t.Cleanup(p.stop)
	return p
}

func (p *pairPublisher) publish(n int64) error {
	ctx, cancel := context.WithTimeout(context.Background(), testwait.Limit)
	defer cancel()
	entry := func(eventType string) *sealanev1.PublishRequest {
		name := fmt.Sprint(eventType, " ", n)
		return &sealanev1.PublishRequest{
			Stream: "events", OrderingKey: fmt.Sprint(n), IdempotencyKey: name, EventType: eventType,
			Payload: []byte(name),
		}
	}
	older, newer := entry(olderType), entry(newerType)
	if p.triesVersions.Load() {
		_, err := p.client.Publish(ctx, client.Entry{
			Stream: older.Stream, OrderingKey: older.OrderingKey, IdempotencyKey: older.IdempotencyKey,
			EventType: olderType, Payload: older.Payload, Versions: map[string][]byte{newerType: newer.Payload},
		})
		if e, ok := client.AsError(err); !ok || e.Reason != client.ReasonUpgradeRequired {
			return err
		}
	}
	// Client.PublishBatch may send the entries in two requests, between which the upgrade could finish.
	pair := &sealanev1.PublishBatchRequest{Entries: []*sealanev1.PublishRequest{older, newer}}
	for {
		out, err := p.client.Streams().PublishBatch(ctx, pair)
		if results := out.GetResults(); err == nil && results[0].GetError() == nil {
			switch codes.Code(results[1].GetError().GetCode()) {
			case codes.OK:
				return nil
			case codes.InvalidArgument:
				p.onlyOlder.Store(n, true)
				return nil
			}
		}
		if wait.Pause(ctx, 50*time.Millisecond) != nil {
			return fmt.Errorf("the pair was not accepted: %v, %v", out, err)
		}
	}
}

// work waits for some more events.
func (p *pairPublisher) work() {
	p.t.Helper()
	want := p.published.Load() + 100
	testwait.NoError(p.t, "more events", func() error {
		if n := p.published.Load(); n < want {
			return fmt.Errorf("the load stopped at %d events, want %d", n, want)
		}
		return nil
	})
}

// audit requires that each endpoint gets each event in its version and in no other. A restart may repeat a request.
func (p *pairPublisher) audit(receiver *testreceiver.Receiver) {
	p.t.Logf("%d events", p.published.Load())
	for _, e := range pairEndpoints {
		var want []string
		for n := int64(1); n <= p.published.Load(); n++ {
			version := e.gets
			if _, refused := p.onlyOlder.Load(n); refused {
				version = olderType
			}
			want = append(want, fmt.Sprint(version, " ", n))
		}
		slices.Sort(want)
		testwait.NoError(p.t, "the events at "+e.name, func() error {
			var got []string
			for _, q := range receiver.Matching(testreceiver.Under("/" + e.name)) {
				got = append(got, string(q.Body))
			}
			slices.Sort(got)
			if got = slices.Compact(got); !slices.Equal(got, want) {
				return fmt.Errorf("it has got %d payloads, which are not the %d expected: %q", len(got), len(want), got)
			}
			return nil
		})
	}
}
