//go:build linux

package outbox

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

var check = testcheck.NoError

func contains(t testing.TB, got string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in:\n%s", want, got)
		}
	}
}

// fixture is a database with an outbox table and, after startNode, a node with the stream "orders".
type fixture struct {
	t        testing.TB
	postgres *server
	url      string
	db       *pgxpool.Pool
	node     *realnode.Node
	client   *client.Client
	relay    *outboxrelay.Relay // the last that startRelay started
	log      realnode.Output    // of every node, relay and command
}

// newFixture takes options of CREATE DATABASE.
func newFixture(t testing.TB, options ...string) *fixture {
	return newFixtureOn(t, sharedPostgres(t), options...)
}

func newFixtureOn(t testing.TB, p *server, options ...string) *fixture {
	f := &fixture{t: t, postgres: p, url: p.newDatabase(t, options...)}
	f.connect(f.url)
	t.Cleanup(func() {
		if strings.Contains(f.log.String(), password) {
			t.Error("the database password was printed")
		}
		if t.Failed() {
			t.Log(&f.log)
		}
	})
	f.exec(outbox.Schema())
	return f
}

// connect sets where the test's own statements go.
func (f *fixture) connect(url string) {
	db, err := pgxpool.New(context.Background(), url)
	check(f.t, err)
	f.t.Cleanup(db.Close)
	f.db = db
}

func (f *fixture) logger() *slog.Logger { return slog.New(slog.NewTextHandler(&f.log, nil)) }

const partitions = 2

func (f *fixture) startNode(flags ...string) *fixture {
	return f.startNodeOf(programs.Sealane(f.t), flags...)
}

func (f *fixture) startNodeOf(binary string, flags ...string) *fixture {
	f.node = realnode.New(f.t, fmt.Sprint("--shards=", partitions))
	f.node.Binary = binary
	f.node.Tee = &f.log
	f.node.Start(flags...)
	f.client = f.node.Dial(client.Options{})
	f.put("streams/orders", fmt.Sprintf(`{"partitions": %d}`, partitions))
	return f
}

func (f *fixture) put(resource, body string) {
	f.t.Helper()
	realnode.HTTP(f.t, http.MethodPut, "http://"+f.node.HTTP+"/v1/"+resource, body)
}

// awaitMetric returns the first scrape that has the line.
func (f *fixture) awaitMetric(addr, line string) (scrape string) {
	f.t.Helper()
	testwait.Until(f.t, line, func() bool {
		scrape = realnode.HTTP(f.t, http.MethodGet, "http://"+addr+"/metrics", "")
		return strings.Contains(scrape, "\n"+line+"\n")
	})
	return scrape
}

// destination applies the destination "hook" with one more setting, and returns its receiver.
func (f *fixture) destination(setting string) *testreceiver.Receiver {
	receiver := testreceiver.Start(f.t, nil)
	f.put("destinations/hook", fmt.Sprintf(`{"http": {"url": %q, "forward_headers": ["x-tenant"]}, %s}`, receiver.URL, setting))
	return receiver
}

type (
	publishRequest  = sealanev1.PublishBatchRequest
	publishResponse = sealanev1.PublishBatchResponse
	publishFunc     = func(context.Context, *publishRequest) (*publishResponse, error)
)

// startRelay runs a relay in this process. publish, unless nil, stands between it and the node's streams.
func (f *fixture) startRelay(o outboxrelay.Options, publish publishFunc) (stop func()) {
	db, err := outboxrelay.Open(f.url)
	check(f.t, err)
	cluster := outboxrelay.Remote(f.client)
	if publish != nil {
		cluster.PublishBatch = publish
	}
	ctx, cancel := context.WithCancel(f.t.Context())
	relay := outboxrelay.New(db, cluster, f.logger(), o)
	f.relay = relay
	var running sync.WaitGroup
	running.Go(func() {
		defer db.Close()
		relay.Run(ctx)
	})
	f.t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

var quickly = outboxrelay.Options{PollInterval: 50 * time.Millisecond, ClaimTimeout: time.Second}

// withDatabase gives a command the database, and no other environment.
func (f *fixture) withDatabase(cmd *exec.Cmd) *exec.Cmd {
	cmd.Env = []string{"SEALANE_OUTBOX_DATABASE=" + f.url}
	return cmd
}

func (f *fixture) cli(wantExit int, line string) string {
	f.t.Helper()
	cmd := f.withDatabase(realnode.Command(f.t, strings.Fields(line)...))
	out, err := cmd.CombinedOutput()
	f.log.Write(out)
	if cmd.ProcessState.ExitCode() != wantExit {
		f.t.Fatalf("%s: %v, want exit code %d", line, err, wantExit)
	}
	return string(out)
}

func (f *fixture) exec(sql string, args ...any) {
	f.t.Helper()
	_, err := f.db.Exec(f.t.Context(), sql, args...)
	check(f.t, err)
}

func (f *fixture) count(where string) (n int) {
	f.t.Helper()
	check(f.t, f.db.QueryRow(f.t.Context(), "SELECT count(*) FROM sealane_outbox WHERE "+where).Scan(&n))
	return n
}

func (f *fixture) awaitRows(n int, where string) {
	f.t.Helper()
	testwait.Until(f.t, fmt.Sprint(n, " rows where ", where), func() bool { return f.count(where) == n })
}

func (f *fixture) awaitPublished() {
	f.t.Helper()
	f.awaitRows(0, "published_at IS NULL")
}

func order(key, payload string) outbox.Message {
	return outbox.Message{Stream: "orders", OrderingKey: key, Payload: []byte(payload)}
}

// begin inserts messages and leaves the transaction open.
func (f *fixture) begin(messages ...outbox.Message) pgx.Tx {
	f.t.Helper()
	tx, err := f.db.Begin(f.t.Context())
	check(f.t, err)
	f.t.Cleanup(func() { _ = tx.Rollback(context.Background()) })
	for _, m := range messages {
		_, err := outbox.Insert(f.t.Context(), tx, m)
		check(f.t, err)
	}
	return tx
}

func (f *fixture) commit(messages ...outbox.Message) {
	f.t.Helper()
	check(f.t, f.begin(messages...).Commit(f.t.Context()))
}

// fill inserts rows with plain SQL. key is an expression of the row's number i.
func (f *fixture) fill(rows int, key string) {
	f.t.Helper()
	f.exec(`INSERT INTO sealane_outbox (stream, ordering_key, payload)
		SELECT 'orders', `+key+`, convert_to(i::text, 'UTF8') FROM generate_series(1, $1::int) i`, rows)
}

// entries reads all of "orders", one partition after the other.
func (f *fixture) entries() (entries []*sealanev1.Entry) {
	for p := range uint32(partitions) {
		for req := (&sealanev1.ListEntriesRequest{Name: "orders", Partition: p, PageSize: 1000}); ; {
			page, err := f.client.Streams().ListEntries(f.t.Context(), req)
			check(f.t, err)
			entries = append(entries, page.Entries...)
			if req.After = page.NextAfter; len(page.Entries) == 0 {
				break
			}
		}
	}
	return entries
}

func (f *fixture) wantPayloads(key, want string) {
	f.t.Helper()
	var got []string
	for _, e := range f.entries() {
		if e.OrderingKey == key {
			got = append(got, string(e.Payload))
		}
	}
	if strings.Join(got, " ") != want {
		f.t.Errorf("key %q has %q, want %q", key, got, want)
	}
}

// audit checks that "orders" gets exactly one entry for each of its rows, in the order of each key.
func (f *fixture) audit() {
	f.t.Helper()
	f.awaitRows(0, "stream = 'orders' AND published_at IS NULL")
	type row struct {
		id, payload string
		seq         int64
	}
	var r row
	var entryID string
	byEntry, last := map[string]row{}, map[string]int64{}
	rows, _ := f.db.Query(f.t.Context(),
		`SELECT published_id, id, convert_from(payload, 'UTF8'), seq FROM sealane_outbox WHERE stream = 'orders'`)
	tag, err := pgx.ForEachRow(rows, []any{&entryID, &r.id, &r.payload, &r.seq}, func() error {
		byEntry[entryID] = r
		return nil
	})
	check(f.t, err)
	entries := f.entries()
	if len(entries) == 0 || int64(len(entries)) != tag.RowsAffected() {
		f.t.Fatalf("%d entries for %d rows", len(entries), tag.RowsAffected())
	}
	for _, e := range entries {
		r := byEntry[e.EntryId]
		if r.id != e.IdempotencyKey || r.payload != string(e.Payload) {
			f.t.Fatalf("entry %s of row %s does not match row %q", e.EntryId, e.IdempotencyKey, r.id)
		}
		if e.OrderingKey != "" && r.seq <= last[e.OrderingKey] {
			f.t.Fatalf("key %s has row %d after row %d", e.OrderingKey, r.seq, last[e.OrderingKey])
		}
		last[e.OrderingKey] = r.seq
	}
}
