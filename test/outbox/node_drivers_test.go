//go:build linux

package outbox

import (
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/sealane/sealane/test/internal/sdks"
)

// insertThroughNodeDrivers expects one committed row from each driver, and none of its rollback.
func insertThroughNodeDrivers(t *testing.T, site *sdks.Site) {
	f := newFixture(t)
	db, err := pgx.ParseConfig(f.url)
	check(t, err)
	cmd := site.Command(t, site.Add(t, "testdata/drivers.mjs"), db.Host, db.User, db.Password, db.Database)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	const complete = ` AND payload = '\x00ff' AND attributes = '{"a": "b?$1"}' AND headers = '{"x-tenant": "acme"}'
		AND deliver_at = '2030-01-02 03:04:05Z' AND expire_at IS NULL AND stream IS NULL`
	for _, driver := range []string{"knex", "postgres.js"} {
		own := "ordering_key = '" + driver + "'"
		if all, right := f.count(own), f.count(own+complete); all != 1 || right != 1 {
			t.Errorf("%s inserted %d rows, %d of them right; want 1", driver, all, right)
		}
	}
}
