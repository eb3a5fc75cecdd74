package httpkind

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/mapping/adapter"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/test/support/deliverytest"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const anyURL = "https://a.example/"

// parse reads the fields of a webhook from JSON in which REF stands for a valid secret reference.
func parse(t *testing.T, url, fields string) (in *sealanev1.Destination, out catalog.Destination, c request.Checker) {
	t.Helper()
	in = &sealanev1.Destination{}
	fields = strings.ReplaceAll(fields, "REF", `{"env":"SEALANE_SECRET_X"}`)
	if err := protojson.Unmarshal(fmt.Appendf(nil, `{"http":{"url":%q,%s}}`, url, fields), in); err != nil {
		t.Fatal(err)
	}
	Kind{}.Parse(&c, in, &out)
	return in, out, c
}

func stored(t *testing.T, url, fields string) ([]byte, *definition) {
	t.Helper()
	_, out, c := parse(t, url, fields)
	target, err := out.AdapterTarget()
	if err != nil || c.Err() != nil {
		t.Fatal(err, c.Err())
	}
	d, err := decode(target.Spec)
	if err != nil {
		t.Fatal(err)
	}
	return target.Spec, d
}

func TestDefaultsKeepTheOldForm(t *testing.T) {
	_, out, c := parse(t, anyURL, `"method":"post","webhook_id":"generation","status_rules":{},"forward_headers":[],"tls":{}`)
	if c.Err() != nil || out.Target != nil || out.HTTP == nil {
		t.Errorf("%+v, %v", out, c.Err())
	}
}

func TestEachSettingIsStoredAndShown(t *testing.T) {
	for _, fields := range []string{
		`"method":"PUT"`, `"version":"1.1"`, `"webhook_id":"message"`, `"omit_response_body":true`,
		`"forward_headers":["ce-*"]`, `"health_check":{"url":"http://b.example"}`, `"tls":{"ca":REF}`,
		`"tls":{"client_cert":REF,"client_key":REF}`, `"basic_auth":{"username":"u","password":REF}`,
		`"status_rules":{"301":"retry","404":"dead_letter","405":"lane","409":"delivered","500":"uncertain"}`,
		`"oauth2":{"token_url":"https://b.example","client_id":"c","client_secret":REF,"scopes":["s"],"params":{"a":"b"}}`,
	} {
		want, _, _ := parse(t, anyURL, fields+`,"timeout":"15s","status_verdicts":"receiver"`)
		_, d := stored(t, anyURL, fields)
		got := &sealanev1.Destination{}
		d.Show(got)
		if !proto.Equal(got, want) || len(d.Secrets()) != strings.Count(fields, "REF") || d.Key() != anyURL+" " {
			t.Errorf("%s: %v with %v", fields, got, d.Secrets())
		}
	}
}

func TestBadFieldIsNamed(t *testing.T) {
	const oauth = `"oauth2":{"token_url":"https://b.example","client_id":"c","client_secret":`
	for _, row := range [][2]string{
		{"method", `"method":"GET"`}, {"version", `"version":"2"`}, {"webhook_id", `"webhook_id":9`},
		{"status_rules.200", `"status_rules":{"200":"retry"}`}, {"status_rules.4xx", `"status_rules":{"4xx":"retry"}`},
		{"status_rules.404", `"status_rules":{"404":0}`}, {"status_rules.0404", `"status_rules":{"0404":"lane"}`},
		{"health_check.url", `"health_check":{}`}, {"health_check.url", `"health_check":{"url":"http://a:0"}`},
		{"forward_headers[0]", `"forward_headers":["Cookie"]`}, {"forward_headers[1]", `"forward_headers":["*","*-id"]`},
		{"forward_headers", `"forward_headers":[` + strings.Repeat(`"a",`, 32) + `"a"]`},
		{"headers.Host", `"method":"PUT","headers":{"Host":"a"}`}, {"timeout", `"method":"PUT","timeout":"9999s"`},
		{"secret_headers.A", `"method":"PUT","secret_headers":{"A":{"file":"/a"}}`},
		{"secret_headers.A.encrypted", `"secret_headers":{"A":{"encrypted":"sealed:00000000:` + strings.Repeat("A", 6000) + `"}}`},
		{"basic_auth.username", `"basic_auth":{"username":"a:b","password":REF}`},
		{"basic_auth.password", `"basic_auth":{"username":"a"}`},
		{"basic_auth.password", `"basic_auth":{"username":"a","password":{"env":"HOME"}}`},
		{"basic_auth", `"basic_auth":{"username":"a","password":REF},` + oauth + `REF}`},
		{"oauth2", oauth + `REF},"secret_headers":{"authorization":REF}`},
		{"oauth2.client_secret", oauth + `{"file":"/a"}}`}, {"oauth2.scopes[0]", oauth + `REF,"scopes":[""]}`},
		{"oauth2.params.client_secret", oauth + `REF,"params":{"client_secret":"a"}}`},
		{"oauth2.token_url", `"oauth2":{"token_url":"https://u:p@b.example","client_id":"c","client_secret":REF}`},
		{"tls.ca", `"tls":{"ca":{}}`}, {"tls.client_key", `"tls":{"client_cert":REF}`},
		{"tls.client_key", `"tls":{"client_cert":REF,"client_key":{"file":"/node.key"}}`},
		{"tls.client_cert", `"tls":{"client_cert":{"file":"/node.pem"},"client_key":REF}`},
	} {
		if _, _, c := parse(t, anyURL, row[1]); len(c.Violations) != 1 || c.Violations[0].Field != "http."+row[0] {
			t.Errorf("%.100s: %v", row[1], c.Violations)
		}
	}
}

func TestWarnings(t *testing.T) {
	const sealed = `{"encrypted":"sealed:00000000:A"}`
	for _, row := range [][3]string{
		{anyURL, `"signing":{"standard_webhooks":{"secret":REF,"previous_secret":` + sealed + `}}`, "previous_secret is shorter"},
		{anyURL, `"tls":{"ca":` + sealed + `}`, "http.tls.ca "},
		{anyURL, `"tls":{"client_cert":` + sealed + `,"client_key":` + sealed + `}`, "http.tls.client_cert "},
		{"http://a.example", `"basic_auth":{"username":"a","password":REF}`, "http.url "},
	} {
		_, d := stored(t, row[0], row[1])
		got := d.Warnings(func(catalog.SecretRef) (string, bool) { return "whsec_QQ", true })
		if len(got) != 1 || !strings.Contains(got[0], row[2]) {
			t.Errorf("%s: %q", row[1], got)
		}
	}
}

func openerOf(n adapter.Node) delivery.Opener {
	n.HTTP = NewAdapter(n)
	return Kind{}.Opener(n)
}

func TestNewerCredentialsNeedTheSameURL(t *testing.T) {
	open := openerOf(adapter.Node{
		Config: &config.Config{AllowLoopbackDestinations: true},
		Secret: func(string, catalog.SecretRef) (string, error) { return "abcd", nil },
	})
	for suffix, want := range map[string]string{"": "POST[Basic dTphYmNk] [] 2", "?moved": "POST[] [abcd] 0"} {
		r := deliverytest.NewReceiver(t, deliverytest.Answer("200 OK"))
		pinned, _ := stored(t, r.URL(), `"secret_headers":{"X-Old":REF}`)
		newer, _ := stored(t, r.URL()+suffix, `"method":"PUT","basic_auth":{"username":"u","password":REF},
			"signing":{"standard_webhooks":{"secret":REF,"previous_secret":REF}}`)
		target, err := open(delivery.Source{Spec: pinned, Credentials: newer})
		if err != nil {
			t.Fatal(err)
		}
		conn := deliverytest.Claim(t, target)
		conn.Send(t.Context(), deliverytest.Message(), func() error { return nil })
		conn.Release()
		target.Close()
		q := r.Requests()[0]
		signatures := strings.Count(q.Header.Get("Webhook-Signature"), "v1,")
		if got := fmt.Sprint(q.Method, q.Header["Authorization"], q.Header["X-Old"], signatures); got != want {
			t.Errorf("%q: %s, want %s", suffix, got, want)
		}
	}
}

func TestOpenerUsesTheProxy(t *testing.T) {
	proxy, r := deliverytest.NewReceiver(t, deliverytest.Answer("403 No")), deliverytest.NewReceiver(t)
	cfg := &config.Config{AllowLoopbackDestinations: true, EgressProxy: strings.TrimSuffix(proxy.URL(), "/hook")}
	spec, _ := stored(t, r.URL(), `"tls":{}`)
	target, err := openerOf(adapter.Node{Config: cfg})(delivery.Source{Spec: spec})
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	if _, err := target.Connect(t.Context()); !strings.Contains(fmt.Sprint(err), "CONNECT got status 403") || r.Conns() != 0 {
		t.Errorf("%v, %d direct connections", err, r.Conns())
	}
}

func TestReceiverKey(t *testing.T) {
	r := &delivery.Request{MessageID: "m", Generation: 2}
	for word, want := range map[string]string{"generation": "m-2", "message": "m"} {
		if _, d := stored(t, anyURL, `"webhook_id":"`+word+`"`); d.ReceiverKey(r).GetValue() != want {
			t.Errorf("%s: %v", word, d.ReceiverKey(r))
		}
	}
}
