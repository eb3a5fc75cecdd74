//go:build linux

package outbox

import (
	"testing"

	"github.com/sealane/sealane/test/support/testwait"
)

// startPrimary returns a fixture with a server of its own.
func startPrimary(t *testing.T, name string) *fixture {
	primary := initPostgres(t, name)
	primary.Start(t)
	t.Cleanup(primary.Crash)
	return newFixtureOn(t, primary).startNode()
}

// The limit that the manual states, and its remedy for repeated changes.
func TestFailoverToAReplicaThatLacksPublishedRows(t *testing.T) {
	t.Parallel()
	f := startPrimary(t, "asynchronous")
	replica := f.postgres.startStandby(t, "behind")
	replica.Crash()
	generated, derived := order("generated", "paid"), order("derived", "paid")
	derived.ID = someID
	stop := f.startRelay(quickly, nil)
	f.commit(generated, derived)
	f.audit()
	stop()

	f.postgres.Crash()
	replica.Start(t)
	check(t, replica.exec(t, "SELECT pg_promote()"))
	f.url = replica.url(f.db.Config().ConnConfig.Database)
	f.connect(f.url)
	f.startRelay(quickly, nil)
	f.commit(generated, derived)
	f.awaitPublished()
	f.wantPayloads("generated", "paid paid")
	f.wantPayloads("derived", "paid")
}

// The application does not wait for the standby, but the relay's claim does.
func TestRelayWaitsForASynchronousStandby(t *testing.T) {
	t.Parallel()
	f := startPrimary(t, "synchronous")
	stop := f.startRelay(quickly, nil)
	f.commit(order("", "first"))
	f.awaitPublished() // the relay's notes in the table would wait for the standby too
	stop()
	standby := f.postgres.startStandby(t, "awaited")
	standby.Crash()
	f.exec("ALTER SYSTEM SET synchronous_standby_names = '*'")
	f.postgres.Crash()
	f.postgres.Start(t)
	f.db.Reset()
	f.exec(`SET LOCAL synchronous_commit = local;
		INSERT INTO sealane_outbox (stream, ordering_key, payload) VALUES ('orders', 'a', 'paid')`)

	f.startRelay(quickly, nil)
	testwait.Until(t, "the claim to wait for the standby", func() bool {
		return f.text(`SELECT count(*)::text FROM pg_stat_activity
			WHERE wait_event = 'SyncRep' AND query LIKE '%SET tries = tries + 1%'`) == "1"
	})
	f.wantPayloads("a", "")
	standby.Start(t)
	f.audit()
}
