//go:build linux

package outbox

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testreceiver"
)

func TestNodeRelaysTheExampleOnceItsDatabaseIsUp(t *testing.T) {
	f := newFixture(t)
	f.postgres.Crash()
	f.startNode("--outbox-database", f.url, "--outbox-retention=1s", "--default-subscription-type=stream")
	f.log.Await(t, "outbox database failed")
	if strings.Contains(f.awaitMetric(f.node.HTTP, "sealane_outbox_up 0"), "sealane_outbox_lag_seconds") {
		t.Error("lag is reported though it cannot be read")
	}
	f.awaitFinding("outbox_failing")
	f.postgres.Start(t)
	f.db.Reset()
	t.Parallel()
	f.awaitEndOfFinding("outbox_failing")

	realnode.Run(t, f.withDatabase(exec.CommandContext(t.Context(), programs.Built(t, "examples/outbox"), "teapot")))
	received := f.destination(`"retention": "3600s"`)
	f.commit(outbox.Message{Destination: "hook", Payload: []byte("hello")})
	received.Await(t, 1, testreceiver.Carrying("hello"))
	f.awaitRows(0, "true")
	f.wantPayloads("order-1", `{"id":1,"item":"teapot"}`)
	contains(t, f.awaitMetric(f.node.HTTP, "sealane_outbox_pending 0"), "sealane_outbox_lag_seconds 0\n")
	if strings.Contains(f.log.String(), "outbox is idle") {
		t.Error("a node with a database called its outbox idle")
	}
}

func TestNodeKeepsToItsOutboxNamespace(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.startNode("--outbox-database", f.url, "--outbox-namespace=billing")
	f.commit(order("a", "1")) // the stream exists only in the default namespace
	f.awaitRows(1, "parked_at IS NOT NULL AND last_error LIKE 'STREAM_NOT_FOUND%'")
}

func TestNodeWithoutDatabaseSaysThatTheOutboxIsIdle(t *testing.T) {
	t.Parallel()
	f := (&fixture{t: t}).startNode("--default-subscription-type=stream")
	f.log.Await(t, "the outbox is idle")
}
