//go:build linux

package outbox

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/testwait"
)

var roleNames = regexp.MustCompile(`\b(relay|relays|shop|keeper|backup|stranger)\b`)

// execWithRoles runs SQL that names roles. All tests share a server, so each role gets the database's name as a suffix.
func (f *fixture) execWithRoles(sql string) {
	f.t.Helper()
	f.exec(f.withRoles(sql))
}

func (f *fixture) withRoles(text string) string {
	return roleNames.ReplaceAllString(text, "${1}_"+f.db.Config().ConnConfig.Database)
}

// useRelayRole makes relays and commands connect as a role that does not own the table.
func (f *fixture) useRelayRole() {
	f.execWithRoles(`CREATE ROLE relays; CREATE ROLE relay LOGIN PASSWORD '` + password + `' IN ROLE relays;
		GRANT SELECT, UPDATE, DELETE ON sealane_outbox TO relay;
		CREATE ROLE shop; GRANT INSERT ON sealane_outbox TO shop`)
	f.url = strings.Replace(f.url, "app:", f.withRoles("relay:"), 1)
}

// manualSQL returns the SQL block of the outbox's reference page that begins with the given words.
func manualSQL(t *testing.T, beginning string) string {
	page, err := os.ReadFile("../../docs/reference/outbox.md")
	check(t, err)
	block := regexp.MustCompile("(?s)```sql\n(" + beginning + ".*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatalf("the manual has no block that begins with %s", beginning)
	}
	return string(block[1])
}

func TestRelayShowsItsPresenceWithTheManualsGrants(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.useRelayRole()
	f.exec(`INSERT INTO sealane_outbox_relays VALUES ('default', now() - interval '1 hour')`)
	f.parkKeys(1)
	f.commit(order("1", "behind a parked row"))
	f.startRelay(quickly, nil)
	f.awaitRows(2, `(SELECT seen_at FROM sealane_outbox_relays WHERE namespace = 'default') >= created_at`)
}

func TestMissingPolicyIsReportedWithItsRemedy(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.useRelayRole()
	f.exec("ALTER TABLE sealane_outbox ENABLE ROW LEVEL SECURITY")
	f.fill(50, mixedKeys)
	f.startRelay(quickly, nil)
	f.log.Await(t, "has no policy for DELETE, SELECT, UPDATE")
	f.awaitUp(0)
	contains(t, f.cli(1, "outbox retry --all"), "no policy for SELECT, UPDATE;")

	remedy := regexp.MustCompile("`(CREATE POLICY .*)`").FindStringSubmatch(f.cli(1, "outbox status"))
	if remedy == nil {
		t.Fatal("the error names no policy")
	}
	f.exec(remedy[1])
	f.audit()
	f.awaitUp(1)
}

func TestPoliciesOfTheManual(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.useRelayRole()
	f.execWithRoles(manualSQL(t, "ALTER TABLE sealane_outbox ENABLE ROW"))

	tx := f.begin()
	_, err := tx.Exec(t.Context(), f.withRoles("SET LOCAL ROLE shop"))
	check(t, err)
	_, err = outbox.Insert(t.Context(), tx, order("a", "1"))
	check(t, err)
	check(t, tx.Commit(t.Context()))
	f.startRelay(quickly, nil)
	f.audit()
	f.awaitUp(1)
	f.cli(0, "outbox status")
	if strings.Contains(f.log.String(), "row-level security") {
		t.Error("the manual's policies are reported")
	}
}

// A condition may be meant, or be true of every row, so the relay goes on.
func TestConditionalPolicyIsAWarning(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.useRelayRole()
	f.exec(`ALTER TABLE sealane_outbox ENABLE ROW LEVEL SECURITY;
		CREATE POLICY p ON sealane_outbox USING (stream = 'orders')`)
	f.fill(10, mixedKeys)
	f.startRelay(quickly, nil)
	f.audit()
	f.awaitUp(1)
	f.log.Await(t, outboxrelay.PolicyWarning)
	contains(t, f.cli(0, "outbox status"), outboxrelay.PolicyWarning)
	contains(t, f.relay.Trouble(), outboxrelay.PolicyWarning)
}

// The relays take turns at such a row, so only the lag lasts long enough for an alert.
func TestRowThatCannotBeMarkedKeepsItsLag(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.exec("ALTER TABLE sealane_outbox ADD CHECK (published_at IS NULL)")
	f.commit(order("a", "1"))
	f.startRelay(quickly, nil)
	registry := prometheus.NewRegistry()
	registry.MustRegister(f.relay.Metrics())
	testwait.Until(t, "the trouble and the lag are reported together", func() bool {
		families, err := registry.Gather()
		check(t, err)
		gauges := map[string]float64{}
		for _, family := range families {
			gauges[family.GetName()] = family.GetMetric()[0].GetGauge().GetValue()
		}
		return f.relay.Trouble() != "" && gauges["sealane_outbox_up"] == 0 && gauges["sealane_outbox_lag_seconds"] > 0
	})
}

func TestWhichPoliciesCount(t *testing.T) {
	t.Parallel()
	const (
		policy = "CREATE POLICY p ON sealane_outbox "
		second = "; CREATE POLICY q ON sealane_outbox "
		owner  = "ALTER TABLE sealane_outbox OWNER TO relay"
	)
	// denied is what a retry lacks, and conditional what the status says.
	for setup, want := range map[string]struct {
		denied      string
		conditional bool
	}{
		owner:                             {},
		"ALTER ROLE relay BYPASSRLS":      {},
		policy + "USING (true)":           {},
		policy + "TO relays USING (true)": {},
		policy + "USING (true)" + second + "USING (false)":                    {},
		policy + "USING (true)" + second + "AS RESTRICTIVE USING (tries = 0)": {conditional: true},
		policy + "FOR SELECT USING (true)":                                    {denied: "UPDATE"},
		policy + "FOR UPDATE USING (true)":                                    {denied: "SELECT"},
		policy + "TO shop USING (true)":                                       {denied: "SELECT, UPDATE"},
		policy + "WITH CHECK (true)":                                          {denied: "SELECT, UPDATE"},
		policy + "AS RESTRICTIVE USING (true)":                                {denied: "SELECT, UPDATE"},
		owner + ", FORCE ROW LEVEL SECURITY":                                  {denied: "SELECT, UPDATE"},
	} {
		f := newFixture(t)
		f.useRelayRole()
		f.execWithRoles("ALTER TABLE sealane_outbox ENABLE ROW LEVEL SECURITY;" + setup)
		f.exec("INSERT INTO sealane_outbox (stream, parked_at) VALUES ('orders', now())")
		db, err := outboxrelay.Open(f.url)
		check(t, err)
		t.Cleanup(db.Close)

		status, err := db.Status(t.Context(), 0)
		if (err != nil) != strings.Contains(want.denied, "SELECT") || status.MayHideRows != want.conditional {
			t.Errorf("%s: the status is %+v, %v", setup, status, err)
		}
		released, err := db.Retry(t.Context(), nil, func(int) {})
		if want.denied == "" && (err != nil || released != 1) {
			t.Errorf("%s: %d rows were released: %v", setup, released, err)
		}
		if want.denied != "" && (err == nil || !strings.Contains(err.Error(), "no policy for "+want.denied+";")) {
			t.Errorf("%s: want %s to be denied: %v", setup, want.denied, err)
		}
	}
}
