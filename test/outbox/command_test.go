//go:build linux

package outbox

import (
	"context"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testwait"
)

func (f *fixture) startRelayProcess(addr string, flags ...string) (relay *realnode.Process, metricsAddr string) {
	return f.startRelayOf(programs.Sealane(f.t), addr, flags...)
}

func (f *fixture) startRelayOf(binary, addr string, flags ...string) (relay *realnode.Process, metricsAddr string) {
	cmd := exec.Command(binary, programs.LastFlags([]string{"outbox", "relay", "--addr", addr, "--metrics-addr=127.0.0.1:0",
		"--claim-timeout=1s", "--poll-interval=50ms"}, flags)...)
	relay = &realnode.Process{Tee: &f.log}
	check(f.t, relay.Launch(f.withDatabase(cmd)))
	relay.KillAfter(f.t, "the relay")
	relay.Await(f.t, "relay started")
	return relay, regexp.MustCompile(`metrics=(\S+)`).FindStringSubmatch(relay.Output())[1]
}

// withholder passes publishes on to a node. While hold is set, it keeps the acknowledgements back.
type withholder struct {
	sealanev1.UnimplementedStreamServiceServer
	sealanev1.UnimplementedQueryServiceServer
	sealanev1.UnimplementedDeliveryServiceServer
	node       *client.Client
	hold, held atomic.Bool
}

func (w *withholder) PublishBatch(ctx context.Context, r *publishRequest) (*publishResponse, error) {
	resp, err := w.node.Streams().PublishBatch(ctx, r)
	if err == nil && w.hold.Load() {
		w.held.Store(true)
		<-ctx.Done()
	}
	return resp, err
}

func (w *withholder) GetCaller(ctx context.Context, r *sealanev1.GetCallerRequest) (*sealanev1.GetCallerResponse, error) {
	return w.node.Query().GetCaller(ctx, r)
}

func (w *withholder) CheckOutbox(ctx context.Context, r *sealanev1.CheckOutboxRequest) (*sealanev1.CheckOutboxResponse, error) {
	return w.node.Delivery().CheckOutbox(ctx, r)
}

// The relay is killed at the worst moment: its rows are in the stream, and not marked.
func TestTwoRelaysAndOneKilled(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	proxy, w := grpc.NewServer(), &withholder{node: f.client}
	sealanev1.RegisterStreamServiceServer(proxy, w)
	sealanev1.RegisterQueryServiceServer(proxy, w)
	sealanev1.RegisterDeliveryServiceServer(proxy, w)
	victim, _ := f.startRelayProcess(testapi.Serve(t, proxy))
	survivor, _ := f.startRelayProcess(f.node.GRPC)

	for range 30 {
		f.fill(60, mixedKeys)
	}
	f.awaitPublished()
	w.hold.Store(true)
	testwait.Until(t, "an acknowledgement to be withheld", func() bool {
		f.fill(30, "'shared' || i % 10")
		return w.held.Load()
	})
	check(t, victim.Kill())
	f.fill(300, mixedKeys)
	f.audit()
	if f.count("tries > 1") == 0 {
		t.Error("no row was taken over")
	}
	check(t, survivor.Terminate(t.Context()))
}

func TestParkStatusAndRetry(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	bad := order("a", "2")
	bad.ID = someID
	f.commit(order("a", "1"), bad, order("a", "3"), order("b", "1"), outbox.Message{Destination: "hook"})
	f.exec(`UPDATE sealane_outbox SET created_at = now() - interval '5 hours'`)
	f.exec("UPDATE sealane_outbox SET event_type = 'has spaces' WHERE id = $1", someID)
	_, metrics := f.startRelayProcess(f.node.GRPC)
	f.awaitMetric(metrics, "sealane_outbox_parked 2")
	contains(t, f.awaitMetric(metrics, "sealane_outbox_pending 1"), "sealane_outbox_lag_seconds 18")
	f.wantPayloads("a", "1")
	f.wantPayloads("b", "1")
	contains(t, f.cli(0, "outbox status"), "5h", someID, "stream/orders", "event_type", "DESTINATION_NOT_FOUND")
	contains(t, f.cli(0, "outbox status -o json --limit 0"), `"pending": 1,`, `"parked": 2,`, `"failures": []`)

	f.exec("UPDATE sealane_outbox SET event_type = 'fixed' WHERE id = $1", someID)
	f.destination(`"retention": "3600s"`)
	contains(t, f.cli(0, "outbox retry "+someID), "rows released: 1")
	f.audit()
	contains(t, f.cli(1, "outbox retry "+someID), "released 0 of 1")
	contains(t, f.cli(0, "outbox retry --all -o json"), `"released": 1`)
	f.awaitPublished()
}

func TestInitAndRetryOfManyRows(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec("DROP TABLE sealane_outbox")
	contains(t, f.cli(1, "outbox status"), "`sealane outbox init` creates it")
	f.cli(0, "outbox init")
	f.exec(`INSERT INTO sealane_outbox (stream, parked_at) SELECT 'orders', now() FROM generate_series(1, 5100)`)
	f.cli(0, "outbox init")
	contains(t, f.cli(0, "outbox init --print"), outbox.Schema())
	contains(t, f.cli(0, "outbox retry --all"), "5000 rows so far", "rows released: 5100")
}

// The fixture also checks that none of these prints the password.
func TestBadCommandLines(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for line, want := range map[string]string{
		"outbox init " + f.url:                  "--database",
		"outbox retry " + f.url:                 "want a UUID",
		"outbox retry":                          "either row IDs or --all",
		"outbox status --limit -1":              "want 0 to 10000",
		"outbox relay --retention 0s":           "want at least 1s",
		"outbox init --database " + f.url + "x": "database is not a PostgreSQL connection string",
		"dev --outbox-database " + f.url + "x":  "outbox-database is not a PostgreSQL connection string",
		"dev --outbox-namespace bill/ing":       "outbox-namespace must be * or have",
		"outbox init --namespace *":             "namespace is",
		"dev --outbox-retention -1s":            "outbox-retention must be at least 1s",
	} {
		contains(t, f.cli(2, line), want)
	}
	wrong := strings.Replace(f.url, password, password+"x", 1)
	contains(t, f.cli(1, "outbox status --database "+wrong), "authentication failed")
}
