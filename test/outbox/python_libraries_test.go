//go:build linux

package outbox

import (
	"testing"

	"github.com/sealane/sealane/test/internal/realnode"
	"github.com/sealane/sealane/test/internal/sdks"
)

// insertThroughPythonLibraries expects only the committed row of each library, with all its fields.
func insertThroughPythonLibraries(t *testing.T, site *sdks.Site) {
	f := newFixture(t)
	cmd := site.Command(t, site.Add(t, "testdata/libraries.py"))
	cmd.Env = append(cmd.Env, "SEALANE_OUTBOX_DATABASE="+f.url)
	realnode.Run(t, cmd)
	for _, library := range []string{
		"psycopg", "async psycopg", "asyncpg", "pooled asyncpg", "django", "django cursor",
		"Connection", "Session", "scoped_session", "AsyncConnection", "AsyncSession",
	} {
		of := "ordering_key = '" + library + "'"
		all, right := f.count(of), f.count(of+` AND payload = convert_to('kept é''%s :p1 $1', 'UTF8') AND stream IS NULL
			AND attributes = '{"a": "b"}' AND deliver_at = '2030-01-02 03:04:05Z' AND expire_at IS NULL`)
		if all != 1 || right != 1 {
			t.Errorf("%s: %d rows, of which %d are as committed; want 1 and 1", library, all, right)
		}
	}
}
