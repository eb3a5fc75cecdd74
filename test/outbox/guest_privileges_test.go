//go:build linux

package outbox

import (
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/outboxrelay"
)

// useView is what a relay does with the relays' table.
const useView = `INSERT INTO sealane_outbox_state (namespace) VALUES ('*') ON CONFLICT DO NOTHING;
	UPDATE sealane_outbox_state SET cluster = 'c', seen_at = now(); SELECT cluster FROM sealane_outbox_state WHERE namespace = '*'`

// wantShutOut checks that a role can neither read nor disturb the objects beside the outbox.
func (g guest) wantShutOut(role string) {
	g.t.Helper()
	g.want("keeper", useView, "c")
	const spoof = "CREATE TEMPORARY TABLE sealane_outbox (id int); SET search_path = pg_temp, public, pg_catalog;"
	g.want(role, spoof+"SELECT count(*) FROM (SELECT FROM sealane_outbox_state FOR UPDATE) locked", "0")
	g.denied(role,
		"TABLE sealane_outbox_relays", "INSERT INTO sealane_outbox_relays VALUES ('x')", "TRUNCATE sealane_outbox_relays",
		"UPDATE sealane_outbox_relays SET seen_at = now()", "DELETE FROM sealane_outbox_state",
		spoof+"INSERT INTO sealane_outbox_state (namespace) VALUES ('x')", spoof+"UPDATE sealane_outbox_state SET cluster = ''",
		"BEGIN; LOCK sealane_outbox_relays IN SHARE MODE", "BEGIN; LOCK sealane_outbox_state IN SHARE MODE",
		"TABLE sealane_outbox_seq_seq", "SELECT setval('sealane_outbox_seq_seq', 1)",
		spoof+"CREATE TRIGGER t BEFORE INSERT ON sealane_outbox EXECUTE FUNCTION sealane_outbox_notify()")
}

func TestGuestGivesEachRoleItsRightsOnTheOutbox(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		g := newGuest(t, release)
		if release != "" {
			// These apply to what the upgrade creates, and were never meant for the outbox.
			g.must("keeper", "ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO stranger, shop, PUBLIC")
		}
		g.init("keeper")
		g.must("keeper", `GRANT SELECT, UPDATE, DELETE ON sealane_outbox TO relay; GRANT INSERT ON sealane_outbox TO shop;
			GRANT SELECT ON sealane_outbox TO backup`)
		g.want("relay", useView, "c")
		g.want("backup", "SELECT cluster FROM sealane_outbox_state", "c")
		g.denied("backup", "UPDATE sealane_outbox_state SET cluster = ''")
		g.must("shop", "INSERT INTO sealane_outbox (stream, event_type, versions) VALUES ('orders', 'a', '{\"b\": \"\"}')")
		g.wantShutOut("shop")
		g.wantShutOut("stranger")

		g.init("keeper")
		g.want("relay", `INSERT INTO sealane_outbox_relays VALUES ('old'); UPDATE sealane_outbox_relays SET seen_at = now();
			SELECT count(*) FROM sealane_outbox_relays`, "2")
		g.denied("backup", "INSERT INTO sealane_outbox_relays VALUES ('x')")
		g.must("keeper", "REVOKE ALL ON sealane_outbox FROM relay")
		g.denied("relay", "UPDATE sealane_outbox_relays SET seen_at = now()")
		g.init("keeper")
		g.wantShutOut("relay")
	})
}

func TestGuestKeepsTheReleasedRelayWorkingWithColumnGrants(t *testing.T) {
	t.Parallel()
	released := releasedBinary(t)
	g := newGuest(t, "0.14")
	g.startNode()
	columns := g.text(`SELECT string_agg(attname, ', ') FROM pg_attribute
		WHERE attrelid = 'sealane_outbox'::regclass AND attnum > 0`)
	g.must("keeper", "TRUNCATE sealane_outbox")
	g.must("keeper", "GRANT SELECT (xmin, "+columns+"), UPDATE ("+columns+`), DELETE ON sealane_outbox TO shop`)
	g.execWithRoles("GRANT shop TO relay")
	g.must("keeper", "GRANT SELECT (id) ON sealane_outbox TO backup")
	g.init("keeper")
	g.denied("backup", "SELECT versions FROM sealane_outbox")
	g.url = g.urlOf("relay")
	g.startRelayOf(released, g.node.GRPC)
	g.fill(20, mixedKeys)
	g.audit()
	if listed := g.text("SELECT namespace FROM sealane_outbox_state"); listed != "default" {
		t.Errorf("the relay is listed as %q", listed)
	}
}

func TestGuestGivesNewObjectsToTheTablesOwner(t *testing.T) {
	t.Parallel()
	for _, release := range releases[1:] {
		for _, role := range []string{"app", "shop"} {
			g := newGuest(t, release)
			g.execWithRoles(`GRANT keeper TO shop; ALTER DEFAULT PRIVILEGES FOR ROLE shop REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC`)
			if role == "app" {
				g.execWithRoles("REVOKE CREATE ON SCHEMA public FROM keeper")
			}
			g.init(role)
			g.want("app", `SELECT string_agg(DISTINCT owner::regrole::text, ' ') FROM (
				SELECT relowner, relname FROM pg_class UNION SELECT proowner, proname FROM pg_proc) objects (owner, name)
				WHERE name LIKE 'sealane%'`, g.withRoles("keeper"))
			g.wantWorking("public")
		}
	}
}

func TestGuestShutsOutSupabasesPublicRoles(t *testing.T) {
	t.Parallel()
	p := sharedPostgres(t)
	for _, role := range []string{"anon", "authenticated"} {
		check(t, p.exec(t, "DROP ROLE IF EXISTS "+role))
		check(t, p.exec(t, "CREATE ROLE "+role+" LOGIN PASSWORD '"+password+"'"))
	}
	const insert = "INSERT INTO sealane_outbox (stream) VALUES ('orders')"
	for _, release := range releases {
		t.Run("from="+release, func(t *testing.T) {
			g := newGuest(t, "")
			defer g.exec("DROP OWNED BY anon, authenticated")
			for _, kind := range []string{"TABLES", "SEQUENCES", "FUNCTIONS"} {
				g.must("keeper", "ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON "+kind+" TO anon, authenticated, relay")
			}
			g.install(release)
			if release != "" {
				g.must("anon", insert)
				g.must("keeper", `ALTER TABLE sealane_outbox ENABLE ROW LEVEL SECURITY; GRANT SELECT (payload) ON sealane_outbox TO anon;
					CREATE POLICY users ON sealane_outbox FOR INSERT TO authenticated WITH CHECK (true);
					CREATE POLICY everyone ON sealane_outbox USING (true)`)
			}
			_, messages, err := g.run("keeper", outboxrelay.InitScript(false))
			check(t, err)
			if strings.Contains(messages, "FROM anon") != (release != "") {
				t.Errorf("the script says %q", messages)
			}
			for _, role := range []string{"anon", "authenticated"} {
				g.denied(role, "SELECT payload FROM sealane_outbox", "TRUNCATE sealane_outbox", "DELETE FROM sealane_outbox")
				g.wantShutOut(role)
			}
			g.denied("anon", insert)
			if release == "" {
				g.denied("authenticated", insert)
			} else {
				g.must("authenticated", insert)
			}
			g.must("relay", insert)

			g.must("keeper", "GRANT INSERT ON sealane_outbox TO anon")
			g.init("keeper")
			g.must("anon", insert)
		})
	}
}
