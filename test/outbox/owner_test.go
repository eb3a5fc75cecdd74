//go:build linux

package outbox

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testwait"
)

// other returns a fixture for another cluster on the same table.
func (f *fixture) other() *fixture {
	o := &fixture{t: f.t, postgres: f.postgres, url: f.url, db: f.db}
	f.t.Cleanup(func() {
		if f.t.Failed() {
			f.t.Log(&o.log)
		}
	})
	return o
}

// startDev starts a node without a disk, which has the stream "orders".
func (f *fixture) startDev() *realnode.Process {
	file := f.t.TempDir() + "/definitions.yaml"
	testfile.Write(f.t, file, "{kind: stream, name: orders}\n")
	return realnode.Background(f.t, f.withDatabase(realnode.Command(f.t, "dev", "-f", file,
		"--grpc-addr=127.0.0.1:0", "--http-addr=127.0.0.1:0")))
}

func (f *fixture) awaitOwner() {
	f.t.Helper()
	testwait.Until(f.t, "an owner", func() bool {
		return f.text("SELECT count(*)::text FROM sealane_outbox_relays WHERE cluster <> ''") == "1"
	})
}

func TestASecondClusterTakesNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.startNode("--outbox-database", f.url).awaitOwner()
	f.commit(order("a", "old"))
	f.awaitPublished()
	f.node.Stop()

	f.commit(order("a", "waits"))
	staging := f.other().startNode("--outbox-database", f.url, "--outbox-namespace=staging", "--outbox-retention=1s")
	staging.awaitFinding("the table belongs to cluster")
	staging.awaitMetric(staging.node.HTTP, "sealane_outbox_up 0")
	relay, _ := staging.startRelayProcess(staging.node.GRPC)
	relay.Await(t, "sealane outbox move")
	f.startDev().Await(t, "so this one takes no rows")
	if f.count("payload = 'old' OR tries = 0 AND last_error IS NULL") != 2 {
		t.Fatal("another cluster has changed the table")
	}

	// The relays of another namespace have not made this row doubtful.
	f.node.Start("--outbox-database", f.url)
	f.audit()

	move := "outbox move --addr " + staging.node.GRPC
	contains(t, f.cli(2, move), "belongs to cluster", "--yes")
	staging.node.Stop()
	staging.node.Start("--outbox-database", f.url)
	contains(t, f.cli(0, move+" --yes"), "belongs to cluster")
	f.commit(order("a", "moved"))
	f.awaitPublished()
	staging.wantPayloads("a", "moved")
	f.awaitFinding("the table belongs to cluster")
}

func TestNodesWithoutADiskFollowEachOther(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	publish := func(payload, entry string) {
		t.Helper()
		f.commit(order("a", payload))
		f.awaitRows(1, fmt.Sprintf("payload = '%s' AND published_id = '%s'", payload, entry))
	}
	first := f.startDev()
	publish("1", "0-1")
	second := f.startDev()
	second.Await(t, "for as long as its relays are running")
	publish("2", "0-2")
	check(t, first.Kill())
	publish("3", "0-1")
	check(t, second.Terminate(t.Context()))
	third := f.startDev()
	publish("4", "0-1")
	if strings.Contains(third.Output(), "takes no rows") {
		t.Error("a node has waited for one that had stopped")
	}
}

// copyDatabase returns a fixture for a copy of the database, to which nothing but the test may be connected.
func (f *fixture) copyDatabase() *fixture {
	f.db.Reset()
	c := f.other()
	c.url = f.postgres.newDatabase(f.t, "TEMPLATE", f.db.Config().ConnConfig.Database)
	c.connect(c.url)
	return c
}

func TestAClaimIsVoidInACopy(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.startNode("--outbox-database", f.url).awaitOwner()
	f.node.Stop()
	unused := f.copyDatabase()
	unused.startDev()
	unused.commit(order("a", "test"))
	unused.awaitPublished()

	f.node.Start("--outbox-database", f.url)
	f.commit(order("a", "1"))
	f.audit()
	f.node.Stop()
	used := f.copyDatabase()
	used.commit(order("a", "2"))
	used.startDev().Await(t, "another cluster has published rows")
	f.node.Start("--outbox-database", used.url)
	used.awaitPublished()
	f.wantPayloads("a", "1 2")
}

// Release 0.14 notes no owner.
func TestOnlyTheClusterThatPublishedTheRowsClaimsATable(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]outbox.Message{"entry": order("a", "1"), "message": submission("1")} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t).startNode()
			f.destination(`"retention": "3600s"`)
			stop := f.startRelay(quickly, nil)
			f.commit(row)
			f.awaitPublished()
			stop()
			f.exec("TRUNCATE sealane_outbox_relays")
			f.commit(order("b", "2"))

			staging := f.other().startNode()
			for range 2 { // first without an entry in the row's place, and then with another
				stop = staging.startRelay(quickly, nil)
				testwait.Until(t, "a refusal", func() bool { return strings.Contains(staging.relay.Trouble(), "another cluster") })
				stop()
				staging.node.CLI("stream", "publish", "orders", "--ordering-key=a", "--payload=other")
			}
			f.startRelay(quickly, nil)
			f.audit()
		})
	}
}

// restoreOf starts a restored copy of the fixture's node, as of now.
func (f *fixture) restoreOf(flags ...string) *fixture {
	backup := f.t.TempDir()
	f.node.CLI("backup", "create", backup)
	r := f.other()
	r.node = realnode.New(f.t, append(flags, fmt.Sprint("--shards=", partitions))...)
	r.node.Tee = &r.log
	f.cli(0, fmt.Sprintf("backup restore %s --data-dir %s --node-id %s", backup, r.node.Dir, r.node.ID))
	r.node.Start()
	r.client = r.node.Dial(client.Options{})
	return r
}

func TestARestoredClusterInheritsTheTableAtItsResume(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.startNode("--outbox-database", f.url).awaitOwner()
	restored := f.restoreOf("--outbox-database", f.url)
	restored.node.Await(t, "the outbox relay waits")
	resume := "cluster resume --reason lost --addr " + restored.node.GRPC
	contains(t, f.cli(1, resume), "OUTBOX_IN_USE")
	f.commit(order("a", "1"))
	f.audit()
	if _, ok := restored.node.Metrics()["sealane_outbox_up"]; ok {
		t.Error("the paused copy reports on the outbox")
	}

	f.node.Kill()
	f.commit(order("a", "2"))
	f.cli(0, resume)
	restored.awaitPutBack()
	f.awaitPublished()
	restored.wantPayloads("a", "1 2")

	f.node.Start("--outbox-database", f.url)
	f.awaitFinding("so this one takes no rows")
}

func TestAPracticeRestoreNeverInherits(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.startNode("--outbox-database", f.url).awaitOwner()
	practice := f.restoreOf()
	f.commit(order("a", "0"))
	f.awaitPublished()
	published := f.rows("payload = '0'")
	relay, _ := practice.startRelayProcess(practice.node.GRPC)
	relay.Await(t, "until it is resumed")
	practice.node.CLI("cluster", "resume", "--reason", "practice")
	testwait.Until(t, "the owner's answer", func() bool {
		return f.text("SELECT cardinality(rivals)::text FROM sealane_outbox_relays WHERE namespace = '*'") == "1"
	})

	f.node.Kill()
	f.commit(order("a", "1"))
	f.exec("UPDATE sealane_outbox_relays SET challenged_at = now() - interval '1 hour'")
	relay, _ = practice.startRelayProcess(practice.node.GRPC)
	relay.Await(t, "so this one takes no rows")
	if got := f.rows("payload = '0'"); got != published {
		t.Errorf("the row is %s, want %s", got, published)
	}
	f.node.Start("--outbox-database", f.url)
	f.audit()
}
