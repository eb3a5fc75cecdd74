//go:build linux

package outbox

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/testwait"
)

// everyKindOfRow ends with an update after which one of them would be refused.
const everyKindOfRow = `
INSERT INTO sealane_outbox (namespace, stream, event_type, versions) VALUES ('acme', 'orders', 'paid', '{"paid.v2": ""}');
INSERT INTO sealane_outbox (stream, deliver_at) VALUES ('orders', now() + interval '1 day');
INSERT INTO sealane_outbox (cancels) VALUES (gen_random_uuid());
UPDATE sealane_outbox SET event_type = '' WHERE versions IS NOT NULL;
` + useView

// contents returns every column of every row of both tables.
func (g guest) contents() string {
	return g.text(`SELECT concat((SELECT string_agg(o::text, E'\n' ORDER BY seq) FROM sealane_outbox o),
		(SELECT string_agg(r::text, E'\n' ORDER BY namespace) FROM sealane_outbox_relays r))`)
}

func (g guest) pgDump(options ...string) ([]byte, error) {
	cmd := g.postgres.Command("pg_dump", append(options, "--no-owner", g.urlOf("backup"))...)
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	dump, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("pg_dump: %w: %s", err, &complaints)
	}
	return dump, nil
}

// restore loads a dump of another database as an ordinary role.
func (g guest) restore(from guest, options ...string) {
	g.t.Helper()
	dump, err := from.pgDump(options...)
	check(g.t, err)
	// Only the role that default privileges belong to may restore them.
	dump = bytes.ReplaceAll(dump, []byte(from.withRoles("keeper")), []byte(g.withRoles("keeper")))
	g.execWithRoles("ALTER SCHEMA public OWNER TO keeper")
	cmd := g.postgres.Command("psql", "-Xq", "--set=ON_ERROR_STOP=1", g.urlOf("keeper"))
	cmd.Stdin = bytes.NewReader(dump)
	if out, err := cmd.CombinedOutput(); err != nil {
		g.t.Fatalf("psql: %v: %s", err, out)
	}
}

func TestGuestIsDumpedAndRestored(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		for _, rights := range []string{"pg_read_all_data", "default privileges", "grants"} {
			t.Run(rights, func(t *testing.T) { checkDump(t, release, rights) })
		}
	})
}

func checkDump(t *testing.T, release, rights string) {
	g := newGuest(t, "")
	g.execWithRoles("ALTER ROLE backup SET default_transaction_read_only = on; ALTER SCHEMA public OWNER TO keeper")
	switch rights {
	case "pg_read_all_data":
		if g.version() < 14 {
			t.Skip("the role came with PostgreSQL 14")
		}
		g.execWithRoles("GRANT pg_read_all_data TO backup")
	case "default privileges":
		// An application without sequences has granted none.
		g.must("keeper", "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO backup")
	}
	g.install(release)
	if release != "" && rights != "pg_read_all_data" {
		g.must("keeper", "GRANT SELECT ON sealane_outbox, sealane_outbox_seq_seq TO backup")
	}
	if _, err := g.pgDump(); release == "0.14" {
		contains(t, fmt.Sprint(err), "row-level security")
	} else {
		check(t, err)
	}

	g.init("keeper")
	if release == "" && rights == "grants" {
		g.must("keeper", "GRANT SELECT ON sealane_outbox TO backup")
		g.init("keeper")
	}
	g.must("keeper", everyKindOfRow)
	whole, data := newGuest(t, ""), newGuest(t, "")
	whole.restore(g)
	data.init("keeper")
	data.restore(g, "--data-only")
	for _, restored := range []guest{whole, data} {
		if got, want := restored.contents(), g.contents(); got != want {
			t.Errorf("the restored rows are\n%s\nwant\n%s", got, want)
		}
		restored.wantWorking("public")
	}
	before := whole.catalog()
	whole.init("keeper")
	whole.wantUnchanged(before)
	whole.denied("stranger", "TABLE sealane_outbox_relays", "UPDATE sealane_outbox_state SET cluster = ''")
}

// The dump of that table has no column target.
func TestGuestRestoresTheRowsOfAnOldTable(t *testing.T) {
	t.Parallel()
	old, g := newGuest(t, "0.13"), newGuest(t, "")
	old.must("keeper", "GRANT SELECT ON sealane_outbox, sealane_outbox_seq_seq TO backup")
	g.init("keeper")
	g.restore(old, "--data-only")
	g.want("keeper", "SELECT target || ' ' || event_type FROM sealane_outbox", "stream/orders has spaces")

	// A relay could not read these versions, so they are refused even in a row that looks restored.
	_, _, err := g.run("keeper", `INSERT INTO sealane_outbox (stream, versions, created_at) VALUES ('orders', '[1]', 'epoch')`)
	contains(t, fmt.Sprint(err), "versions must be an object")
}

func TestGuestRefusesEachKindOfPublication(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		g := newGuest(t, release)
		g.must("keeper", "CREATE TABLE orders (id int)")
		g.exec("CREATE PUBLICATION unrelated FOR TABLE orders")
		kinds := []string{"ALL TABLES"}
		if g.version() >= 15 {
			kinds = append(kinds, "TABLES IN SCHEMA public")
		}
		if release != "" {
			kinds = append(kinds, "TABLE sealane_outbox")
		}
		before := g.catalog()
		for _, kind := range kinds {
			const reason = "the publication covering would stop; upgrade each subscriber first"
			g.exec("DROP PUBLICATION IF EXISTS covering; CREATE PUBLICATION covering FOR " + kind)
			contains(t, g.cli(1, "outbox init"), reason, "--subscribers-ready")
			_, messages, err := g.run("keeper", outbox.Schema())
			if (err != nil) != (release == "") {
				t.Errorf("the application's start gives %v", err)
			}
			contains(t, fmt.Sprint(messages, err), reason)
			if _, _, err := g.run("keeper", g.cli(0, "outbox init --print")); err == nil {
				t.Error("the printed SQL does not refuse")
			}
			g.wantUnchanged(before)
		}
		g.must("keeper", g.cli(0, "outbox init --print --subscribers-ready"))
		g.wantWorking("public")
		g.cli(0, "outbox init") // nothing is left to refuse
	})
}

func TestGuestKeepsASubscriptionGoing(t *testing.T) {
	t.Parallel()
	p := initPostgres(t, "guest-logical")
	p.Start(t, "--wal_level=logical", "--wal_retrieve_retry_interval=50ms", "--max_logical_replication_workers=12",
		"--max_worker_processes=16", "--max_replication_slots=20", "--max_wal_senders=20")
	t.Cleanup(p.Crash)
	for _, release := range releases {
		t.Run("from="+release, func(t *testing.T) {
			t.Parallel()
			checkSubscription(t, newGuestOn(t, p, release), newGuestOn(t, p, release), release)
		})
	}
}

func checkSubscription(t *testing.T, publisher, subscriber guest, release string) {
	name := publisher.db.Config().ConnConfig.Database
	for _, g := range []guest{publisher, subscriber} {
		g.exec("CREATE TABLE orders (id serial PRIMARY KEY)")
	}
	if release != "" {
		subscriber.exec("TRUNCATE sealane_outbox")
	}
	if release == "0.14" {
		publisher.exec("INSERT INTO sealane_outbox_relays VALUES ('default')")
		// The trigger of 0.14 would refuse the first copy of this row.
		publisher.exec("UPDATE sealane_outbox SET event_type = ''")
	}
	publisher.exec("CREATE PUBLICATION everything FOR ALL TABLES")
	// CREATE SUBSCRIPTION would wait for itself if it made the slot on its own server.
	publisher.exec("SELECT pg_create_logical_replication_slot($1, 'pgoutput')", name)
	subscriber.exec(fmt.Sprintf("CREATE SUBSCRIPTION %s CONNECTION '%s' PUBLICATION everything WITH (create_slot = false)",
		name, publisher.url))
	catchUp := func() {
		t.Helper()
		if release == "0.14" {
			publisher.exec("UPDATE sealane_outbox_relays SET seen_at = now()")
		}
		id := publisher.text("INSERT INTO orders DEFAULT VALUES RETURNING id::text")
		testwait.Until(t, "the subscriber to catch up", func() bool {
			return subscriber.text(`SELECT count(*)::text FROM orders
				WHERE id = `+id+` AND NOT EXISTS (SELECT FROM pg_subscription_rel WHERE srsubstate <> 'r')`) == "1"
		})
	}
	catchUp()
	stop := func() int { return 0 }
	if release != "" {
		stop = publisher.keepInserting()
		contains(t, publisher.start("keeper"), "upgrade each subscriber first")
		catchUp()
	}
	subscriber.init("keeper")
	if release != "" {
		publisher.exec("UPDATE sealane_outbox SET tries = tries + 1")
	}
	if release == "0.13" {
		publisher.exec("INSERT INTO sealane_outbox (stream, event_type) VALUES ('orders', 'has spaces')")
	}
	catchUp()
	check(t, initAt(t.Context(), publisher.urlOf("keeper"), outboxrelay.InitOptions{SubscribersReady: true}))
	publisher.must("keeper", everyKindOfRow)
	catchUp()
	subscriber.exec("ALTER SUBSCRIPTION " + name + " REFRESH PUBLICATION")
	stop()
	catchUp()
	if got, want := subscriber.contents(), publisher.contents(); got != want {
		t.Errorf("the subscriber has\n%s\nwant\n%s", got, want)
	}
	if log := publisher.postgres.Output(); strings.Contains(log, "logical replication target") {
		t.Errorf("the subscription has stopped:\n%s", log)
	}
}
