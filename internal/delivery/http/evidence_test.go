package webhook

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/sealane/sealane/internal/secrecy/redact"
	"github.com/sealane/sealane/test/support/deliverytest"
)

func TestResponseBody(t *testing.T) {
	s := serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("X-Request-Id", strings.Repeat(".", maxHeaderShown-10)+r.Header.Get("X-Key")[6:])
		if string(body) != "fine" {
			w.WriteHeader(http.StatusBadRequest)
		}
		_, _ = w.Write(body)
	})
	dots := strings.Repeat(".", maxBodyShown-3)
	for _, http1 := range []bool{false, true} {
		spec := Spec{
			URL: s.URL, HTTP1Only: http1, BasicAuth: &BasicAuth{"u", SecretRef{Env: "hunter2"}},
			Secrets:       []SecretRef{{Env: "whsec_c2lnbmluZy1rZXkh"}},
			SecretHeaders: []SecretHeader{{"X-Key", SecretRef{Env: "Token 0123456789abcdef"}}},
		}
		for _, c := range [][2]string{
			{"fine", ""}, {"a\r\n\tü\x1b[0m\xff\x00\u202e", "a\n\tü?[0m???"}, {dots + "..ü", dots + "..?"},
			{dots + "hunter2", dots + "[re"}, {strings.Repeat(".", 2*MaxResponseBody), dots + "..."},
			{"dTpodW50ZXIy 0123456789abcdef c2lnbmluZy1rZXkh signing-key! ", strings.Repeat("[redacted] ", 4)},
		} {
			target, m := openWith(t, trusting(s), spec), message()
			m.Payload = []byte(c[0])
			e := send(t, target, m, time.Minute).Evidence
			if e.Body != c[1] || (target.Stats().Idle == 1) != (len(c[0]) <= MaxResponseBody) {
				t.Errorf("got %q, want %q; %+v", e.Body, c[1], target.Stats())
			}
			picked := fmt.Sprint(e.Headers)
			if !strings.Contains(picked, ".[redacted]") || strings.Contains(picked, "Date") == (e.Status == 200) {
				t.Errorf("%d: %s", e.Status, picked)
			}
		}
		spec.OmitBody = true
		if e := send(t, openWith(t, trusting(s), spec), message(), time.Minute).Evidence; e.Body != "" || e.Status != 400 {
			t.Errorf("%+v", e)
		}
	}
}

func TestBodyThatStopsInASecret(t *testing.T) {
	const response = "HTTP/1.1 500 X\r\nContent-Length: 99\r\n\r\ngot hunte"
	for _, step := range []deliverytest.Step{deliverytest.Say(response), deliverytest.SayAndClose(response)} {
		target := open(t, Spec{URL: deliverytest.NewReceiver(t, step).URL(), BasicAuth: &BasicAuth{"u", SecretRef{Env: "hunter2"}}})
		o := send(t, target, message(), time.Minute)
		if resultWord(o) != "retry" || o.Evidence.Body != "got [redacted]" || target.Stats().Open != 0 {
			t.Errorf("%+v", o)
		}
	}
}

func TestCompressedBodyIsNotShown(t *testing.T) {
	step := deliverytest.Say("HTTP/1.1 500 X\r\nContent-Encoding: gzip\r\nContent-Length: 3\r\n\r\n\x1f\x8b\x08")
	target := open(t, Spec{URL: deliverytest.NewReceiver(t, step).URL()})
	if got := send(t, target, message(), time.Minute).Evidence.Body; got != "[compressed body]" {
		t.Errorf("got %q", got)
	}
}

func TestRedactEncodings(t *testing.T) {
	const secret = `s3/cr+t "<ü>&'=?~~`
	var p redact.Patterns
	p.Add(secret)
	inJSON := func(s string) string { b, _ := json.Marshal(s); return string(b[1 : len(b)-1]) }
	b64 := base64.RawStdEncoding.EncodeToString([]byte(secret))
	for _, form := range []string{
		secret, url.QueryEscape(secret), strings.ToLower(url.PathEscape(secret)), html.EscapeString(secret),
		inJSON(secret), inJSON(inJSON(secret)), inJSON(html.EscapeString(secret)), hex.EncodeToString([]byte(secret)),
		strings.NewReplacer("/", `\/`, "ü", `\u00FC`).Replace(inJSON(secret)), b64, url.QueryEscape(b64),
		b64[:9] + "\r\n" + b64[9:], base64.RawURLEncoding.EncodeToString([]byte(secret)),
	} {
		if got := redact.Text("%41 "+form+" &lt;", 999, false, p); got != "%41 [redacted] &lt;" {
			t.Errorf("%s: %s", form, got)
		}
		for n := 1; n < len(form); n++ {
			if got := redact.Text(form, n, false, p); got != "[redacted]" {
				t.Errorf("%s, limit %d: %s", form, n, got)
			}
		}
	}
	for _, before := range []string{"", "a", "ab"} {
		got := redact.Text(base64.RawStdEncoding.EncodeToString([]byte(before+secret+"z")), 999, false, p)
		if len(strings.Replace(got, "[redacted]", "", 1)) > 6 {
			t.Errorf("inside base64: %s", got)
		}
	}
}

func TestShortSecretIsHiddenAsAWholeWord(t *testing.T) {
	var p redact.Patterns
	for _, value := range []string{"prod", "1", "-x-", "eight888"} {
		p.AddHeader(value)
	}
	for text, want := range map[string]string{
		"product 12 of 310 is nonprod":   "product 12 of 310 is nonprod",
		`{"env":"prod","n":1}`:           `{"env":"*","n":*}`,
		`a%20prod\nprod env_prod 是prod了`: `a%20*\n* env_* 是*了`,
		"a-x-b weight8889":               "a*b w*9",
		"cHJvZA== and cHJvZDpwYXNz":      "*== and *DpwYXNz",
	} {
		if got := redact.Text(text, 999, false, p); got != strings.ReplaceAll(want, "*", "[redacted]") {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
	for cutOff, want := range map[string]string{"in pro": "in [redacted]", "a repro": "a repro"} {
		if got := redact.Text(cutOff, 999, true, p); got != want {
			t.Errorf("%s: got %s, want %s", cutOff, got, want)
		}
	}
}

func FuzzRedact(f *testing.F) {
	f.Add("a%4", `\ud83d\ude00&#x41;&`, uint16(9), false)
	f.Add("\x00\\", "\xff%", uint16(3000), true)
	const secret = "ZQ/hunter2"
	var p redact.Patterns
	p.Add(secret)
	f.Fuzz(func(t *testing.T, before, after string, limit uint16, broken bool) {
		got := printable(redact.Text(before+secret+after, int(limit), broken, p))
		if strings.Count(got, "Z") > strings.Count(before+after, "Z") || !utf8.ValidString(got) || len(got) > maxBodyShown {
			t.Errorf("%q", got)
		}
	})
}

func TestRedirectShowsItsLocation(t *testing.T) {
	r := deliverytest.NewReceiver(t, deliverytest.Answer("308 X", "Location: https://example.com/new?p=hunter2"))
	o := send(t, open(t, Spec{URL: r.URL(), BasicAuth: &BasicAuth{"u", SecretRef{Env: "hunter2"}}}), message(), time.Minute)
	if got := o.Evidence.Headers; len(got) != 1 || got[0].Name != "Location" || got[0].Value != "https://example.com/new?p=[redacted]" {
		t.Errorf("%+v", got)
	}
}
