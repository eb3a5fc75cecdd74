//go:build linux

package outbox

import (
	"os"
	"testing"

	"github.com/sealane/sealane/test/support/doctest"
	"github.com/sealane/sealane/test/support/sdks"
)

// TestInsertFromOtherLanguages runs the guide's example of each language, and a program that sets every field.
func TestInsertFromOtherLanguages(t *testing.T) {
	t.Parallel()
	site := sdks.Install(t)
	t.Run("node-drivers", func(t *testing.T) {
		insertThroughNodeDrivers(t, site, "pg", "pg-wrapper", "pg-autocommit", "knex", "postgres.js", "postgres.js-reserved")
	})
	t.Run("python-libraries", func(t *testing.T) { insertThroughPythonLibraries(t, site) })
	t.Run("quick", func(t *testing.T) {
		site := withLibraries(t, site, "quick")
		t.Run("neon", func(t *testing.T) { insertThroughNodeDrivers(t, site, "neon") })
		t.Run("sqlalchemy", func(t *testing.T) { insertThroughSessions(t, site) })
	})
	guide, err := os.ReadFile("../../docs/guides/outbox.md")
	check(t, err)
	for language, extension := range map[string]string{"python": ".py", "ts": ".mjs"} {
		f := newFixture(t).startNode()
		f.exec("CREATE TABLE orders AS SELECT 7 AS id, 'open' AS state")
		example := site.AddSource(t, extension, doctest.ExamplesIn(string(guide), language)[0].Code)
		for _, program := range []string{example, site.Add(t, "testdata/insert"+extension)} {
			cmd := site.Command(t, program)
			cmd.Env = append(cmd.Env, "SEALANE_OUTBOX_DATABASE="+f.url)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", language, err, out)
			}
		}
		for where, want := range map[string]int{
			"true": 4, // the row of the rollback is not there
			`versions = '{"paid.v2": "eyJuIjoxfQ==", "paid.v3": "AP8="}'`:                           1,
			`stream = 'orders' AND event_type = 'order.paid' AND content_type = 'application/json'`: 1,
			`stream = 'orders' AND origin_stream = 'shop' AND payload = convert_to('é''%s', 'UTF8')
				AND deliver_at = '2020-01-02 03:04:05Z'`: 1,
			`id = '` + someID + `' AND destination = 'hook' AND payload = '\x00ff' AND content_type = 'image/png'
				AND ordering_key = 'k' AND attributes = '{"a": "b"}' AND headers = '{"x-tenant": "acme"}'
				AND namespace = 'acme' AND traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01' AND tracestate = 'state'
				AND deliver_at = '2020-01-02 03:04:05Z' AND expire_at = '2021-01-02 03:04:05Z'`: 1,
		} {
			if got := f.count(where); got != want {
				t.Errorf("%s: %d rows where %s, want %d", language, got, where, want)
			}
		}
		stop := f.startRelay(quickly, nil)
		f.awaitRows(2, "published_at IS NOT NULL")
		stop()
		f.wantPayloads("order-7", `{"id":7}`)
	}
}
