//go:build linux

package outbox

import (
	"os"
	"testing"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/doctest"
	"github.com/sealane/sealane/test/support/realnode"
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
	for _, extension := range []string{".py", ".mjs"} {
		t.Run("changes"+extension, func(t *testing.T) { changeFromProgram(t, site, "testdata/changes"+extension) })
		t.Run("values"+extension, func(t *testing.T) { insertWhatIsPublished(t, site, "testdata/values"+extension) })
	}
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

// insertWhatIsPublished runs a program that gives the same values to publish and to insert, and compares their errors.
// The relay must then turn each row into the same entry as its publish.
func insertWhatIsPublished(t *testing.T, site *sdks.Site, program string) {
	f := newFixture(t).startNode()
	f.destination(`"retention": "3600s"`)
	cmd := site.Command(t, site.Add(t, program), "http://"+f.node.HTTP, site.Add(t, "testdata/values.json"))
	cmd.Env = append(cmd.Env, "SEALANE_OUTBOX_DATABASE="+f.url)
	realnode.Run(t, cmd)
	if n := f.count(`headers = '{"x-tenant": "7"}' AND attributes = '{"n": "7"}'`); n != 1 {
		t.Errorf("%d rows have the numbers of a header and an attribute as text, want 1", n)
	}

	f.startRelay(quickly, nil)
	f.awaitPublished()
	rows, _ := f.db.Query(t.Context(), "SELECT id::text FROM sealane_outbox WHERE stream = 'orders'")
	ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
	check(t, err)
	entries := map[string]*sealanev1.Entry{}
	for _, e := range f.entries() {
		entries[e.IdempotencyKey] = e
		e.EntryId, e.EventId, e.IdempotencyKey, e.PublishedAt = "", "", "", nil
		delete(e.Attributes, "outbox-id")
	}
	if len(ids) == 0 || len(entries) != 2*len(ids) {
		t.Fatalf("%d entries for %d rows, want 2 for each", len(entries), len(ids))
	}
	for _, id := range ids {
		if relayed, published := entries[id], entries["like-"+id]; !proto.Equal(relayed, published) {
			t.Errorf("inserted  %v\npublished %v", relayed, published)
		}
	}
}
