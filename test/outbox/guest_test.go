//go:build linux

package outbox

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testwait"
)

// guest is an application's database, with ordinary roles: keeper owns its tables, and the others begin without rights.
// The tests named TestGuest check that the outbox does it no harm. make nightly repeats them on the oldest and the newest
// supported PostgreSQL.
type guest struct{ *fixture }

// releases are those whose table init may find. The empty name stands for no table.
var releases = []string{"", "0.13", "0.14"}

func newGuest(t *testing.T, release string) guest { return newGuestOn(t, sharedPostgres(t), release) }

func newGuestOn(t *testing.T, p *server, release string) guest {
	g := guest{&fixture{t: t, postgres: p, url: p.newDatabase(t)}}
	g.connect(g.url)
	for _, role := range []string{"keeper", "relay", "shop", "backup", "stranger"} {
		g.execWithRoles("CREATE ROLE " + role + " LOGIN PASSWORD '" + password + "'")
	}
	g.execWithRoles("REVOKE CREATE ON SCHEMA public FROM PUBLIC; GRANT CREATE ON SCHEMA public TO keeper")
	g.install(release)
	return g
}

func forEachRelease(t *testing.T, test func(t *testing.T, release string)) {
	t.Parallel()
	for _, release := range releases {
		t.Run("from="+release, func(t *testing.T) {
			t.Parallel()
			test(t, release)
		})
	}
}

func schemaOf(t testing.TB, release string) string {
	return string(testfile.Read(t, "testdata/schema-"+release+".sql"))
}

// install creates the table of a release. Its row is one that 0.13 accepts, and today's checks do not.
func (g guest) install(release string) {
	if release == "" {
		return
	}
	g.must("keeper", schemaOf(g.t, release))
	g.must("keeper", "INSERT INTO sealane_outbox (stream) VALUES ('orders'); UPDATE sealane_outbox SET event_type = 'has spaces'")
}

func (g guest) version() (major int) {
	check(g.t, g.db.QueryRow(g.t.Context(), "SELECT current_setting('server_version_num')::int / 10000").Scan(&major))
	return major
}

// urlOf returns the connection string of a role. The superuser is app.
func (g guest) urlOf(role string) string {
	return strings.Replace(g.url, "app:", g.withRoles(role)+":", 1)
}

// run runs SQL in a new session of a role. It returns the last value, and the server's messages.
func (g guest) run(role, sql string) (value, messages string, err error) {
	config, err := pgconn.ParseConfig(g.urlOf(role))
	if err != nil {
		return "", "", err
	}
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { messages += n.Severity + ": " + n.Message + "\n" }
	conn, err := pgconn.ConnectConfig(g.t.Context(), config)
	if err != nil {
		return "", "", err
	}
	defer conn.Close(g.t.Context())
	results, err := conn.Exec(g.t.Context(), sql).ReadAll()
	for _, result := range results {
		for _, row := range result.Rows {
			value = string(row[0])
		}
	}
	return value, messages, err
}

// must runs SQL that names roles.
func (g guest) must(role, sql string) string {
	g.t.Helper()
	if !strings.Contains(sql, "$schema$") {
		sql = g.withRoles(sql)
	}
	value, _, err := g.run(role, sql)
	if err != nil {
		g.t.Fatalf("%s: %.200s: %v", role, sql, err)
	}
	return value
}

func (g guest) want(role, sql, want string) {
	g.t.Helper()
	if got := g.must(role, sql); got != want {
		g.t.Errorf("%s: %.200s gives %q, want %q", role, sql, got, want)
	}
}

func (g guest) denied(role string, statements ...string) {
	g.t.Helper()
	for _, sql := range statements {
		if _, _, err := g.run(role, sql); !strings.Contains(fmt.Sprint(err), "42501") {
			g.t.Errorf("%s: %s: %v, want a lack of privileges", role, sql, err)
		}
	}
}

// start runs outbox.Schema as an application does, and returns the server's messages.
func (g guest) start(role string) string {
	g.t.Helper()
	_, messages, err := g.run(role, outbox.Schema())
	check(g.t, err)
	return messages
}

func initAt(ctx context.Context, url string, o outboxrelay.InitOptions) error {
	db, err := outboxrelay.Open(url)
	if err != nil {
		return err
	}
	defer db.Close()
	if o.Progress == nil {
		o.Progress = func(string) {}
	}
	return db.Init(ctx, o)
}

func (g guest) tryInit(role string) error {
	return initAt(g.t.Context(), g.urlOf(role), outboxrelay.InitOptions{})
}

func (g guest) init(role string) {
	g.t.Helper()
	check(g.t, g.tryInit(role))
}

// catalog returns a text that changes with each write to the definition or the privileges of an object.
func (g guest) catalog() string {
	return g.text(`SELECT coalesce(string_agg(entry, ' ' ORDER BY entry), '') FROM (
		SELECT relname || xmin FROM pg_class WHERE relname LIKE 'sealane%'
		UNION ALL SELECT proname || xmin FROM pg_proc WHERE proname LIKE 'sealane%'
		UNION ALL SELECT attname || xmin FROM pg_attribute WHERE attrelid::regclass::text LIKE '%sealane%') entries (entry)`)
}

func (g guest) wantUnchanged(before string) {
	g.t.Helper()
	if after := g.catalog(); after != before {
		g.t.Errorf("the catalog has changed from\n%s\nto\n%s", before, after)
	}
}

// wantWorking uses each trigger and the view as the owner, with a search path that lacks the table's schema.
func (g guest) wantWorking(schema string) {
	g.t.Helper()
	g.want("keeper", strings.ReplaceAll(`BEGIN READ WRITE; SET LOCAL search_path = '';
		CREATE TEMPORARY TABLE sealane_outbox (id int);
		INSERT INTO S.sealane_outbox (id, stream, event_type, versions) VALUES ('`+someID+`', 'orders', 'a', '{"b": ""}');
		INSERT INTO S.sealane_outbox (cancels) VALUES ('`+someID+`');
		UPDATE S.sealane_outbox SET tries = tries + 1 WHERE id = '`+someID+`';
		INSERT INTO S.sealane_outbox_state (namespace) VALUES ('probe');
		SELECT concat(tries, ' ', current_setting('search_path'), ' ', s.namespace)
		FROM S.sealane_outbox, S.sealane_outbox_state s WHERE id = '`+someID+`' AND s.namespace = 'probe';
		ROLLBACK`, "S.", schema+"."), `0 "" probe`)
	const indexes = `SELECT count(*)::text FROM pg_index WHERE indisvalid AND indrelid = '%s.sealane_outbox'::regclass`
	g.want("app", fmt.Sprintf(indexes, schema), "10")
}

func TestGuestIsQuietAndRunsAgainWithoutWriting(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		g := newGuest(t, release)
		g.must("keeper", "ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO relay")
		messages := g.start("keeper")
		g.must("keeper", "GRANT SELECT, UPDATE ON sealane_outbox TO shop")
		messages += g.start("keeper")
		before := g.catalog()
		messages += g.start("keeper") + g.start("stranger")
		if messages != "" {
			t.Errorf("the schema says %s", messages)
		}
		// Instances of the application that are not upgraded yet.
		g.must("keeper", schemaOf(t, "0.14"))
		g.must("keeper", schemaOf(t, "0.13"))
		g.init("keeper")
		g.wantUnchanged(before)
		g.wantWorking("public")

		g.must("keeper", "INSERT INTO sealane_outbox_state (namespace) VALUES ('*'); DROP TABLE sealane_outbox")
		g.init("keeper")
		g.want("keeper", "SELECT count(*) FROM sealane_outbox_state", "0")
		g.wantWorking("public")
	})
}

// sessionSettings lists the settings that a session has changed.
const sessionSettings = `SELECT string_agg(name || '=' || setting, ' ' ORDER BY name) FROM pg_settings
	WHERE source = 'session' AND name <> 'application_name' AND setting <> reset_val`

func TestGuestUpgradesTheTableThatTheNameResolvesTo(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		g := newGuest(t, release)
		g.execWithRoles(`CREATE SCHEMA "My First" AUTHORIZATION keeper; CREATE SCHEMA last AUTHORIZATION keeper`)
		g.must("keeper", "SET search_path = last;"+outbox.Schema()) // another outbox, which must stay as it is
		g.must("keeper", "INSERT INTO last.sealane_outbox_state (namespace) VALUES ('other')")
		home, path := "public", `"My First", public, last`
		if release == "" {
			home, path = `"My First"`, `"My First", public`
		} else {
			g.pad()
		}
		g.execWithRoles("ALTER ROLE keeper SET search_path = " + path)
		const change = "SET lock_timeout = '7s'; SET client_min_messages = error;"
		want := g.must("keeper", change+sessionSettings)
		g.want("keeper", change+outbox.Schema()+sessionSettings, want)
		g.want("keeper", change+outbox.Schema()+sessionSettings, want)
		g.init("keeper")
		g.wantWorking(home)
		g.wantWorking("last")
		g.want("keeper", "SELECT namespace FROM last.sealane_outbox_state", "other")
		g.want("app", `SELECT string_agg(DISTINCT home::regnamespace::text, ' ') FROM (
			SELECT relnamespace, relname FROM pg_class UNION SELECT pronamespace, proname FROM pg_proc) objects (home, name)
			WHERE name LIKE 'sealane%' AND home <> 'last'::regnamespace`, home)
	})
}

func TestGuestFollowsAMovedTable(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		g := newGuest(t, release)
		if release == "" {
			g.init("keeper")
			g.must("keeper", "INSERT INTO sealane_outbox_state (namespace) VALUES ('*'); UPDATE sealane_outbox_state SET cluster = 'c'")
		}
		g.execWithRoles(`CREATE SCHEMA private AUTHORIZATION keeper; ALTER TABLE sealane_outbox SET SCHEMA private;
			ALTER ROLE keeper SET search_path = public, private`)
		g.init("keeper")
		g.exec("DROP SCHEMA public") // which fails unless it is empty
		g.wantWorking("private")
		if release == "" {
			g.want("keeper", "SELECT cluster FROM sealane_outbox_state", "c")
		}
	})
}

func TestGuestKeepsWhatAnAdministratorHasAdded(t *testing.T) {
	t.Parallel()
	for _, release := range releases[1:] {
		g := newGuest(t, release)
		g.must("keeper", `ALTER TABLE sealane_outbox ADD tenant int DEFAULT 7, REPLICA IDENTITY FULL, SET UNLOGGED,
				DISABLE TRIGGER sealane_outbox_notify, ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
			CREATE POLICY own ON sealane_outbox USING (tenant = 7);
			CREATE VIEW own AS SELECT * FROM sealane_outbox;
			CREATE FUNCTION own() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.content_type := ''a/b''; RETURN NEW; END';
			CREATE TRIGGER own BEFORE INSERT ON sealane_outbox FOR EACH ROW EXECUTE FUNCTION own()`)
		const added = `SELECT concat(relreplident, relpersistence, relforcerowsecurity, (SELECT count(*) FROM own),
			(SELECT tgenabled FROM pg_trigger WHERE tgname = 'sealane_outbox_notify'),
			(SELECT count(*) FROM pg_policy WHERE polrelid = c.oid)) FROM pg_class c WHERE relname = 'sealane_outbox'`
		contains(t, g.start("keeper"), "is unlogged")
		g.want("keeper", added, "fut1D1")
		g.want("keeper", "INSERT INTO sealane_outbox (stream) VALUES ('orders') RETURNING content_type || tenant", "a/b7")
		g.wantWorking("public")
	}
}

func TestGuestRefusesBeforeItChangesAnything(t *testing.T) {
	t.Parallel()
	const aside = "CREATE SCHEMA aside; ALTER TABLE sealane_outbox SET SCHEMA aside;"
	for _, c := range []struct {
		setup, role, reason string
		noTable             bool
	}{
		{setup: "GRANT ALL ON sealane_outbox TO shop", role: "shop", reason: "as the table's owner, keeper"},
		{setup: "REVOKE CREATE ON SCHEMA public FROM keeper", reason: "lacks the privilege CREATE on the schema public"},
		{setup: "ALTER ROLE keeper SET default_transaction_read_only = on", reason: "read-only"},
		{setup: "CREATE TABLE archive () INHERITS (sealane_outbox)", reason: "without partitions or inheritance"},
		{setup: aside + `CREATE TABLE sealane_outbox (LIKE aside.sealane_outbox) PARTITION BY RANGE (created_at)`,
			role: "app", reason: "without partitions"},
		{setup: aside + "CREATE VIEW sealane_outbox AS TABLE aside.sealane_outbox", role: "app", reason: "an ordinary table"},
		{setup: aside + "CREATE TABLE sealane_outbox (id int)", role: "app", reason: "not Sealane's"},
		{setup: "ALTER TABLE sealane_outbox ADD cancels boolean", reason: `column "cancels"`},
		{setup: "CREATE TABLE audit (old sealane_outbox)", reason: `"audit.old" uses its row type`},
		{setup: "ALTER FUNCTION sealane_outbox_check OWNER TO app", reason: "must be owner of function"},
		{setup: "ALTER TABLE sealane_outbox RENAME TO events", reason: "was renamed to events", noTable: true},
		{setup: "ALTER ROLE keeper SET search_path = nowhere", reason: "the search path has no schema", noTable: true},
		{setup: aside, role: "shop", reason: "lacks the privilege CREATE", noTable: true},
	} {
		t.Run(c.reason, func(t *testing.T) {
			t.Parallel()
			g := newGuest(t, "0.14")
			role := cmp.Or(c.role, "keeper")
			g.execWithRoles(c.setup + "; ALTER ROLE " + strings.Replace(role, "app", "backup", 1) + " SET client_min_messages = error")
			before := g.catalog()
			contains(t, fmt.Sprint(g.tryInit(role)), c.reason)
			if _, _, err := g.run(role, outboxrelay.InitScript(false)); err == nil {
				t.Error("a migration tool would see a success")
			}
			_, messages, err := g.run(role, outbox.Schema())
			if c.noTable != (err != nil) {
				t.Errorf("the application's start gives %v", err)
			}
			contains(t, fmt.Sprint(messages, err), c.reason)
			g.wantUnchanged(before)
		})
	}
}

func TestGuestOnAStandby(t *testing.T) {
	t.Parallel()
	primary := initPostgres(t, "guest-primary")
	primary.Start(t)
	t.Cleanup(primary.Crash)
	old, current := newGuestOn(t, primary, "0.14"), newGuestOn(t, primary, "")
	current.init("keeper")
	current.must("keeper", "GRANT SELECT ON sealane_outbox TO backup")
	standby := primary.startStandby(t, "guest-standby")
	for _, g := range []guest{old, current} {
		g.url = standby.url(g.db.Config().ConnConfig.Database)
	}
	contains(t, old.start("keeper"), "connect to the primary")
	contains(t, fmt.Sprint(old.tryInit("keeper")), "connect to the primary")
	if messages := current.start("keeper"); messages != "" {
		t.Errorf("the schema says %s", messages)
	}
}

// keepInserting commits rows until its result is called, which returns their number. A wait of 5 s for a lock fails it.
func (g guest) keepInserting() (stop func() int) {
	conn, err := pgx.Connect(g.t.Context(), g.url+"&lock_timeout=5s")
	check(g.t, err)
	ctx, cancel := context.WithCancel(g.t.Context())
	var inserting sync.WaitGroup
	rows := 0
	inserting.Go(func() {
		defer conn.Close(context.Background())
		for ; ctx.Err() == nil; rows++ {
			if _, err := conn.Exec(context.Background(), "INSERT INTO sealane_outbox (stream) VALUES ($1)", "load"); err != nil {
				g.t.Error(err)
				return
			}
			testwait.Sleep(ctx, 5*time.Millisecond)
		}
	})
	g.t.Cleanup(inserting.Wait)
	return func() int {
		cancel()
		inserting.Wait()
		return rows
	}
}

// awaitInserts returns when keepInserting has committed three more rows.
func (g guest) awaitInserts() {
	g.t.Helper()
	before := g.count("stream = 'load'")
	testwait.Until(g.t, "more rows", func() bool { return g.count("stream = 'load'") >= before+3 })
}

// awaitBlocked returns when a statement of init has run for longer than the timeouts of useHarshSettings.
func (g guest) awaitBlocked(statement string) {
	g.t.Helper()
	testwait.Until(g.t, statement+" to wait", func() bool {
		return g.text(`SELECT count(*)::text FROM pg_stat_activity WHERE datname = current_database() AND state = 'active'
			AND pid <> pg_backend_pid() AND query LIKE '%`+statement+`%' AND query_start < now() - interval '1.2s'`) != "0"
	})
}

func (g guest) useHarshSettings() {
	settings := []string{
		"statement_timeout = '1s'", "lock_timeout = 1", "idle_in_transaction_session_timeout = '1s'",
		"default_transaction_isolation = serializable", "client_min_messages = error", "standard_conforming_strings = off",
		"DateStyle = 'SQL, DMY'", "TimeZone = 'Asia/Kathmandu'", "quote_all_identifiers = on", "row_security = off",
	}
	if g.version() >= 17 {
		settings = append(settings, "transaction_timeout = '1100ms'")
	}
	for _, setting := range settings {
		g.execWithRoles("ALTER ROLE keeper SET " + setting)
	}
}

// holdSnapshot begins a transaction for which a concurrent build of an index must wait.
func (g guest) holdSnapshot() pgx.Tx {
	tx := g.beginAt(pgx.RepeatableRead)
	_, err := tx.Exec(g.t.Context(), "SELECT 1")
	check(g.t, err)
	return tx
}

// Two inits run at once under load, and each step has to wait for longer than the role allows.
func TestGuestOutlastsLongTransactionsAndTimeouts(t *testing.T) {
	t.Parallel()
	for release, read := range map[string]string{"0.13": "sealane_outbox", "0.14": "sealane_outbox_relays"} {
		t.Run("from="+release, func(t *testing.T) {
			t.Parallel()
			g := newGuest(t, release)
			g.pad()
			g.useHarshSettings()
			reader, snapshot := g.begin(), g.holdSnapshot()
			_, err := reader.Exec(t.Context(), "LOCK "+read+" IN ACCESS SHARE MODE")
			check(t, err)
			stop := g.keepInserting()
			contains(t, g.start("keeper"), "not brought up to date", "statement timeout")

			results := make(chan error, 2)
			for range 2 {
				go func() { results <- initAt(t.Context(), g.urlOf("keeper"), outboxrelay.InitOptions{Namespace: "acme"}) }()
			}
			g.awaitBlocked("SET transaction_isolation")
			g.awaitInserts()
			check(t, reader.Commit(t.Context()))
			g.awaitBlocked("INDEX CONCURRENTLY")
			g.awaitInserts()
			check(t, snapshot.Commit(t.Context()))
			check(t, <-results)
			check(t, <-results)
			g.awaitInserts()
			g.awaitRows(stop(), "stream = 'load'")
			before := g.catalog()
			check(t, initAt(t.Context(), g.urlOf("keeper"), outboxrelay.InitOptions{Namespace: "acme"}))
			g.wantUnchanged(before)
			g.execWithRoles("ALTER ROLE keeper RESET lock_timeout") // autovacuum may hold a lock
			g.wantWorking("public")
			g.want("keeper", "INSERT INTO sealane_outbox (stream) VALUES ('orders') RETURNING namespace", "acme")
		})
	}
}

func TestGuestFinishesAnInterruptedInit(t *testing.T) {
	t.Parallel()
	g := newGuest(t, "0.13")
	g.pad()
	reader, snapshot := g.begin(order("a", "1")), g.holdSnapshot()
	interrupt := func(statement string) {
		result := make(chan error, 1)
		go func() { result <- g.tryInit("keeper") }()
		g.awaitBlocked(statement)
		g.execWithRoles("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'keeper'")
		if <-result == nil {
			t.Error("an interrupted init reports a success")
		}
	}
	before := g.catalog()
	interrupt("SET transaction_isolation")
	g.wantUnchanged(before)
	check(t, reader.Commit(t.Context()))
	interrupt("INDEX CONCURRENTLY")
	check(t, snapshot.Commit(t.Context()))
	g.init("keeper")
	g.wantWorking("public")
}

// The other session stands for a second init, which changes the same row when it finishes the index.
func TestGuestRepeatsAStepThatCollidesInTheCatalog(t *testing.T) {
	t.Parallel()
	g := newGuest(t, "0.13")
	g.pad()
	g.init("keeper")
	const change = "UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'sealane_outbox_kept'::regclass"
	g.execWithRoles(change)
	other := g.begin()
	_, err := other.Exec(t.Context(), change)
	check(t, err)
	result := make(chan error, 1)
	go func() { result <- g.tryInit("keeper") }()
	g.awaitBlocked("DROP INDEX CONCURRENTLY")
	check(t, other.Commit(t.Context()))
	check(t, <-result)
	g.want("keeper", "SELECT indisvalid FROM pg_index WHERE indexrelid = 'sealane_outbox_kept'::regclass", "t")
}

func TestGuestBehindAPoolerLeavesNoSetting(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		g := newGuest(t, release)
		if release != "" {
			g.pad()
		}
		direct := g.url
		g.exec("ALTER DATABASE " + g.db.Config().ConnConfig.Database + " SET statement_timeout = '1min'")
		g.usePooler("transaction", 1)
		before := g.must("app", sessionSettings)
		check(t, initAt(t.Context(), g.url, outboxrelay.InitOptions{Namespace: "acme"}))
		g.want("app", sessionSettings, before)
		g.want("app", "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()", "0")
		g.url = direct
		g.execWithRoles("ALTER TABLE sealane_outbox OWNER TO keeper")
		g.init("app")
		g.wantWorking("public")
	})
}
