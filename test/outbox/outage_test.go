//go:build linux

package outbox

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/test/support/postgres"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// awaitUp waits until the newest relay reports this value as sealane_outbox_up.
func (f *fixture) awaitUp(want float64) {
	f.t.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(f.relay.Metrics())
	testwait.Until(f.t, fmt.Sprint("up to be ", want), func() bool {
		families, err := registry.Gather()
		check(f.t, err)
		for _, family := range families {
			if family.GetName() == "sealane_outbox_up" {
				return family.GetMetric()[0].GetGauge().GetValue() == want
			}
		}
		return false
	})
}

// Each case has a relay with a role of its own, for which {role} stands. The cases mostly wait, so they all run at once.
func TestRelayOutlastsItsDatabaseRefusing(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	const kill = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{role}'"
	cases := []struct {
		begin []string
		end   string
	}{
		{[]string{"ALTER ROLE {role} SET default_transaction_read_only = on", kill}, "ALTER ROLE {role} RESET ALL"},
		{[]string{"ALTER ROLE {role} SET search_path = nowhere", kill}, "ALTER ROLE {role} RESET ALL"},
		{[]string{"ALTER ROLE {role} NOLOGIN", kill}, "ALTER ROLE {role} LOGIN"},
		{[]string{"REVOKE UPDATE ON sealane_outbox FROM {role}"}, "GRANT UPDATE ON sealane_outbox TO {role}"},
		{[]string{"REVOKE SELECT ON sealane_outbox FROM {role}"}, "GRANT SELECT ON sealane_outbox TO {role}"},
		{[]string{
			`CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(1); RETURN NEW; END'`,
			"CREATE TRIGGER slow BEFORE UPDATE ON sealane_outbox FOR EACH ROW EXECUTE FUNCTION slow()",
			"ALTER ROLE {role} SET statement_timeout = '500ms'", kill,
		}, "ALTER ROLE {role} RESET ALL; DROP TRIGGER slow ON sealane_outbox"},
	}
	fixtures := make([]*fixture, len(cases))
	role := func(i int) string { return "relay_" + fixtures[i].db.Config().ConnConfig.Database }
	exec := func(i int, sql string) { fixtures[i].exec(strings.ReplaceAll(sql, "{role}", role(i))) }
	for i := range cases {
		f := newFixture(t).startNode()
		fixtures[i] = f
		exec(i, "CREATE ROLE {role} LOGIN PASSWORD '"+password+"'; GRANT SELECT, UPDATE, DELETE ON sealane_outbox TO {role}")
		f.url = strings.Replace(f.url, "app:", role(i)+":", 1)
		f.startRelay(outboxrelay.Options{}, nil)
	}
	for i, f := range fixtures {
		f.awaitUp(1)
		for _, sql := range cases[i].begin {
			exec(i, sql)
		}
		f.fill(100, mixedKeys)
	}
	for i, f := range fixtures {
		f.awaitUp(0)
		f.log.Await(t, "outbox database failed")
		if n := f.count("published_at IS NOT NULL"); n != 0 {
			t.Errorf("%d rows were published after %q", n, cases[i].begin)
		}
		exec(i, cases[i].end)
	}
	for _, f := range fixtures {
		f.audit()
		f.awaitUp(1)
	}
}

// A standby is promoted and takes the address, while the old server stays up and keeps its connections.
func TestFailoverBehindOneAddress(t *testing.T) {
	t.Parallel()
	old := initPostgres(t, "old")
	old.Start(t)
	t.Cleanup(old.Crash)
	f := newFixtureOn(t, old).startNode()
	database := f.db.Config().ConnConfig.Database
	standby := old.startStandby(t, "standby")

	address := &server{Server: &postgres.Server{Dir: filepath.Join(shared.dir, "address")}}
	pointAt := func(p *server) {
		check(t, os.Symlink(p.Dir, address.Dir+".new"))
		check(t, os.Rename(address.Dir+".new", address.Dir))
	}
	pointAt(old)
	t.Cleanup(func() { check(t, os.Remove(address.Dir)) })
	f.url = address.url(database)
	f.startRelay(outboxrelay.Options{}, nil)
	f.awaitUp(1)

	check(t, old.exec(t, "ALTER SYSTEM SET default_transaction_read_only = on"))
	check(t, old.exec(t, "SELECT pg_reload_conf()"))
	f.awaitUp(0)
	pointAt(standby)
	check(t, standby.exec(t, "SELECT pg_promote()"))
	f.connect(standby.url(database))
	f.fill(100, mixedKeys)
	f.audit()
	f.awaitUp(1)
	f.awaitRows(100, "EXISTS (SELECT FROM pg_stat_activity WHERE query = 'LISTEN sealane_outbox')")

	// A connection string that lists both servers finds the one that can write.
	f.url = strings.Replace(standby.url(database), "host=", "host="+old.Dir+",", 1)
	f.startRelay(outboxrelay.Options{}, nil)
	f.awaitUp(1)
}

// startStandby starts a copy of the server that follows it.
func (p *server) startStandby(t *testing.T, name string) *server {
	standby := newPostgres(t, name)
	realnode.Run(t, standby.Command("pg_basebackup", "-D", "data", "-d", p.url(""), "--write-recovery-conf",
		"--checkpoint=fast", "--no-sync"))
	standby.Start(t)
	t.Cleanup(standby.Crash)
	return standby
}
