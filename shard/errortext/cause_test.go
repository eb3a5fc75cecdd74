package errortext

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/sealane/sealane/shard/record"
)

func answered(body string) *record.Generation {
	a := &record.Attempt{Settled: true}
	a.Outcome.Evidence = record.Evidence{ErrorClass: "HTTP_400", Body: body}
	return &record.Generation{Newest: a}
}

var causeCases = []struct{ body, want string }{
	{`{"timestamp":"2026-03-02T09:10:11.5Z","status":400,"error":"Bad Request","path":"/a"}`, "Bad Request"},
	{`{"title":"Invalid","detail":"no order 81723","instance":"/x"}`, "Invalid; no order *"},
	{`{"error":{"request":"req_aB","code":"card_declined","Message":"No"}}`, "card_declined; No"},
	{`{"errors":{"email":["is blank"],"name":"is long"}}`, "email: is blank; name: is long"},
	{`{"errors":[{"id":"x","message":"a"},{"message":"a"},"b"]}`, "a; b"},
	{`{"data":{"title":"an echo"},"message":"gr\u00fc\u00df\n\"\ud83d\ude00\""}`, `grüß "😀"`},
	{`{"pad":"` + strings.Repeat("x", 200) + `","message":"cut o`, "cut o"},
	{`{"code": 50006, "at": "2026-03-02T09:10:11+01:00"}`, `{"code": *, "at": "*"}`},
	{`["a"] is not a list of orders`, `["a"] is not a list of orders`},
	{"late at 9:10:11, and at 23:59:59.120", "late at *, and at *"},
	{"<html><title>502 Bad Gateway</title>\n<h1>502 Bad Gateway</h1><hr>nginx</html>", "502 Bad Gateway; nginx"},
	{`<STYLE>a>b{}</STYLE><!-- > --><p>A <b>bad</b> &lt;id&gt;</p><script>x</script><p>cut o`, "A bad <id>"},
	{"no user 'a.b+c@example.org', nor d@example.com.", "no user '*', nor *."},
	{"@odata.type is wrong for a@b", "@odata.type is wrong for a@b"},
	{"<nil> is no order", "<nil> is no order"},
}

func TestCauseOf(t *testing.T) {
	for _, c := range causeCases {
		if got := Cause(answered(c.body)); got != "HTTP_400: "+c.want {
			t.Errorf("the cause of %s is %q, want %q", c.body, got, c.want)
		}
	}
}

func TestLongCausesStayApart(t *testing.T) {
	padding := strings.Repeat("ü ", 100)
	if cause := Cause(answered(padding + "a" + padding)); cause == Cause(answered(padding+"b"+padding)) {
		t.Errorf("two errors have the cause %q", cause)
	}
}

func FuzzCauseOf(f *testing.F) {
	for _, c := range causeCases {
		f.Add(c.body)
	}
	f.Fuzz(func(t *testing.T, body string) {
		cause := Cause(answered(body))
		if len(cause) > maxCauseBytes || strings.ContainsAny(cause, "\n\r\x1b") {
			t.Errorf("the cause %q is not one short line", cause)
		}
		if !utf8.ValidString(body) {
			return
		}
		if !utf8.ValidString(cause) {
			t.Errorf("the cause %q is not UTF-8", cause)
		}
		document, err := json.Marshal(map[string]any{"echo": []string{body, "x"}, "message": body})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(jsonMessages(string(document)), ""); got != oneLine(body) {
			t.Errorf("the message of %s is %q", document, got)
		}
	})
}
