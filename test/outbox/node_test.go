//go:build linux

package outbox

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/sealane/sealane/client"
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

func TestRestoredCopyLeavesTheOutboxAloneUntilItIsResumed(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	backup := t.TempDir()
	f.node.CLI("backup", "create", backup)
	practice := realnode.New(t, fmt.Sprint("--shards=", partitions), "--outbox-database", f.url)
	f.cli(0, fmt.Sprintf("backup restore %s --data-dir %s --node-id %s", backup, practice.Dir, practice.ID))
	f.commit(order("a", "1"))
	practice.Start()
	practice.Await(t, "the outbox relay waits")

	stop := f.startRelay(quickly, nil)
	f.commit(order("a", "2"))
	f.awaitPublished()
	f.wantPayloads("a", "1 2")
	stop()
	if _, ok := practice.Metrics()["sealane_outbox_up"]; ok {
		t.Error("the paused copy reports on the outbox")
	}

	f.commit(order("a", "3"))
	practice.CLI("cluster", "resume", "--reason", "the live cluster is lost")
	f.awaitPublished()
	f.client = practice.Dial(client.Options{})
	f.wantPayloads("a", "3")
}
