//go:build linux

package outbox

import (
	"fmt"
	"testing"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/outbox"
)

// rawText is an expression for text with an octal byte at its end, which the client could not send as it is.
func rawText(text, octal string) string {
	return fmt.Sprintf(`convert_from('%s\%s'::bytea, getdatabaseencoding())`, text, octal)
}

func TestRowsThatCannotBeDecodedAreParked(t *testing.T) {
	t.Parallel()
	for encoding, octal := range map[string]string{"SQL_ASCII": "351", "WIN1252": "201"} {
		f := newFixture(t, "TEMPLATE template0 ENCODING", encoding).startNode()
		f.connect(f.url + "&client_encoding=UTF8")
		f.useReleasedSchema() // which lets such rows in
		text := rawText("caf", octal)
		object := `('{"a": "' || ` + text + ` || '"}')::jsonb`
		f.fill(50, mixedKeys)
		columns := map[string]string{
			"ordering_key": text, "content_type": text, "traceparent": text, "tracestate": text, "event_type": text,
			"origin_stream": text, "attributes": object,
		}
		for column, value := range columns {
			f.exec("INSERT INTO sealane_outbox (stream, " + column + ") VALUES ('orders', " + value + ")")
		}
		columns["headers"] = object
		f.exec("INSERT INTO sealane_outbox (destination, headers) VALUES ('hook', " + object + ")")
		f.commit(order(`é\`, "1"), order(`é\`, "2"), order(`é\`, "3"))
		f.exec("UPDATE sealane_outbox SET tracestate = "+text+" WHERE ordering_key = $1 AND payload = '2'", `é\`)
		f.fill(50, mixedKeys)

		f.exec(outbox.Schema())
		f.startRelay(outboxrelay.Options{}, nil)
		f.awaitRows(101, "published_at IS NOT NULL")
		f.awaitRows(len(columns)+1, "parked_at IS NOT NULL")
		f.wantPayloads(`é\`, "1")
		f.awaitUp(1)
		status := f.cli(0, "outbox status")
		contains(t, status, `caf\`+octal)
		for column := range columns {
			contains(t, status, "column "+column+" cannot be decoded")
		}

		f.exec("UPDATE sealane_outbox SET tracestate = '', parked_at = NULL WHERE payload = '2'")
		f.exec("DELETE FROM sealane_outbox WHERE parked_at IS NOT NULL")
		f.audit()
	}
}

// A scan goes on after the last key of its page, whatever bytes that has.
func TestScanPassesKeysThatCannotBeDecoded(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "TEMPLATE template0 ENCODING SQL_ASCII").startNode()
	f.fill(510, rawText("caf", "351")+` || '\' || i`)
	f.commit(order("z", "last"))
	f.startRelay(outboxrelay.Options{}, nil)
	f.awaitRows(510, "parked_at IS NOT NULL")
	f.awaitRows(1, "published_at IS NOT NULL")
}
