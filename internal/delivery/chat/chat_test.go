package chat

import (
	"bytes"
	"encoding/json"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
)

func TestFill(t *testing.T) {
	const payload = `{"skipped": {"id": [1, {}]}, "id": 12345678901234567890123, "price": 1.50, "paid": false, "none": null,
		"empty": "", "größe": "a\u00e9\ud800\u0007\r\n", "items": [{"name": "x"}, {"name": "{{.id}}"}], "by": {"0": "key"}}`
	for _, c := range []struct{ template, want, fails string }{
		{template: "No values }} {here}", want: "No values }} {here}"},
		{template: "{{.id}} {{ .price }} {{.paid}}", want: "12345678901234567890123 1.50 false"},
		{template: "{{.items.1.name}} {{.by.0}} {{.items.0}}", want: `{{.id}} key {"name": "x"}`},
		{template: "{{.größe}}", want: "aé\ufffd\ufffd\n"},
		{template: "a {{.none}}", want: "a "},
		{template: "a {{.ID}}{{.paid}}{{.other}}", want: "a false", fails: ".ID is missing"},
		{template: "a {{.items.2}}", want: "a ", fails: ".items.2 is missing"},
		{template: "a {{.items.name}}", want: "a ", fails: ".items.name is missing"},
		{template: "a {{.id.price}}", want: "a ", fails: ".id.price is missing"},
		{template: "{{.empty}} ", want: " ", fails: "the text is blank"},
	} {
		template, err := Parse(c.template)
		if err != nil {
			t.Fatalf("%s: %v", c.template, err)
		}
		got, err := template.Fill([]byte(payload))
		if got != c.want {
			t.Errorf("%s gives %q, want %q", c.template, got, c.want)
		}
		if c.fails != "" && (err == nil || err.Error() != c.fails) {
			t.Errorf("%s fails with %v, want %s", c.template, err, c.fails)
		}
	}
}

func TestLongValueLeavesRoom(t *testing.T) {
	got := Preview("{{.body}} {{.link}}", "a", `{"body": "`+strings.Repeat("語", 5000)+`", "link": "end"}`)
	if want := strings.Repeat("語", maxValue-1) + "… end"; got != want {
		t.Errorf("got %q", got)
	}
}

func TestPreviewWithoutAnExampleShowsThePayload(t *testing.T) {
	if got := Preview("", "a", ""); got != "a: (the event's payload)" {
		t.Errorf("got %q", got)
	}
}

func TestHiddenStatus(t *testing.T) {
	const failed = "Webhook message delivery failed with error: "
	for body, want := range map[string]int{
		"1": 0, "": 0,
		failed + "Microsoft Teams endpoint returned HTTP error 413 with ContextId 500": 413,
		failed + "Error contacting Microsoft Teams endpoint":                           502,
		"Microsoft Teams endpoint returned HTTP error 429":                             429,
	} {
		if got := Teams.HiddenStatus([]byte(body)); got != want {
			t.Errorf("%q gives %d, want %d", body, got, want)
		}
	}
}

func TestCompleteURL(t *testing.T) {
	for given, want := range map[string]string{
		"https://discord.com/api/webhooks/1/x":               "https://discord.com/api/v10/webhooks/1/x?wait=true",
		"https://discord.com/api/v9/webhooks/1/x?wait=false": "https://discord.com/api/v9/webhooks/1/x?wait=false",
		"https://proxy.example/api/webhooks/1/x":             "https://proxy.example/api/webhooks/1/x?wait=true",
	} {
		u, err := url.Parse(given)
		if err != nil {
			t.Fatal(err)
		}
		if Discord.CompleteURL(u); u.String() != want {
			t.Errorf("%s becomes %s, want %s", given, u, want)
		}
	}
}

func TestParseRefuses(t *testing.T) {
	for template, want := range map[string]string{
		"{{.a":                       "has {{ without }}",
		"{{.a {{.b}}":                "has {{ without }}",
		"{{a}}":                      `has "{{a}}", want a path`,
		"{{.}}":                      "want a path",
		"{{.a..b}}":                  "want a path",
		"{{.a[0]}}":                  "want a path",
		"{{if .a}}":                  "want a path",
		"{{.a | upper}}":             "want a path",
		strings.Repeat("a", 1025):    "has 1025 bytes, the limit is 1024",
		strings.Repeat("{{.a}}", 33): "has 33 placeholders, the limit is 32",
	} {
		if _, err := Parse(template); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: %v, want %s", template, err, want)
		}
	}
}

func TestCompose(t *testing.T) {
	catalog := func(eventType string) (string, uint64) {
		return map[string]string{"paid": "Paid {{.n}}.", "noted": "{{.note}}", "destination.created": "Ours."}[eventType], 7
	}
	const notification = query.AttributeOrigin + "=sealane.notifications "
	for _, c := range []struct{ id, attributes, payload, want, source string }{
		{"msg_1", "event-type=paid", `{"n":1}`, "Paid 1.", "catalog"},
		{"msg_1", "event-type=paid", `{"m":1}`, "Paid .", "catalog, but .n is missing"},
		{"msg_1", "event-type=paid", `{"n":null,"iban":"DE89"}`, "Paid .", "catalog"},
		{"msg_1", "event-type=paid", `DE89`, "Paid .", "catalog, but .n is missing"},
		{"msg_1", "event-type=noted", `{"note":null,"iban":"DE89"}`, "noted", "catalog, but the text is blank"},
		{"exp_1", "", `{"payload":"REU4OQ=="}`, "The message  to / was not delivered: .", "built-in, but .message_id is missing"},
		{"msg_1", "event-type=other", "", "other", "fallback, because the type has no text"},
		{"msg_1", "", "hello", "hello", "fallback, because the type has no text"},
		{"msg_1", "", " \u200b", "(empty message)", "fallback, because the type has no text"},
		{"msg_1", "event-type=paid test-event=true", `{"n":1}`, "Test: Paid 1.", "catalog"},
		{"msg_1", "event-type=webhook.test test-event=true", `{}`, "Test: Events will arrive here.", "built-in"},
		{"msg_1", "event-type=destination.created", `{}`, "Ours.", "catalog"},
		{
			"msg_1", notification + "event-type=destination.created", `{"namespace":"a","destination":"b"}`,
			"The destination a/b was created in the portal.", "built-in",
		},
		{
			"msg_1", notification + "event-type=quota.exceeded", `{"namespace":"a","cause":"streams","detail":"It has 3."}`,
			"The namespace a has reached its quota streams.\nIt has 3.", "built-in",
		},
		{
			"msg_1", notification + "event-type=cluster.findings",
			`{"cause":"DEGRADED","findings":[{"severity":"problem","cause":"n3 is down","next_step":"start it"}]}`,
			"The cluster is DEGRADED.\nproblem: n3 is down. Next step: start it", "built-in",
		},
		{
			"exp_1", "", `{"message_id":"msg_1","namespace":"a","destination":"b","reason":"PERMANENT"}`,
			"The message msg_1 to a/b was not delivered: PERMANENT.", "built-in",
		},
	} {
		r := &delivery.Request{MessageID: c.id, Payload: []byte(c.payload)}
		for pair := range strings.FieldsSeq(c.attributes) {
			name, value, _ := strings.Cut(pair, "=")
			r.Attributes = append(r.Attributes, delivery.Attribute{Name: name, Value: value})
		}
		m := Compose(r, catalog)
		if m.Text != c.want {
			t.Errorf("%s %s: %q, want %q", c.attributes, c.payload, m.Text, c.want)
		}
		want := []delivery.Attribute{{Name: "text", Value: c.source}, {Name: "platform_version", Value: "7"}}
		if !slices.Equal(m.Details, want) {
			t.Errorf("%s %s: the details are %v, want %v", c.attributes, c.payload, m.Details, want)
		}
	}
}

func TestEveryNotificationHasAText(t *testing.T) {
	for _, name := range stream.NotificationTypes {
		if _, err := Parse(notificationTemplates[name]); err != nil || notificationTemplates[name] == "" {
			t.Errorf("%s has no valid text: %v", name, err)
		}
	}
}

func TestAt(t *testing.T) {
	for address, want := range map[string]Service{
		"https://hooks.slack.com/services/T1/B2/x":                                           Slack,
		"https://HOOKS.slack.com:443/services/T1/B2/x":                                       Slack,
		"https://hooks.slack.com/triggers/T1/2/x":                                            "",
		"https://hooks.slack.com.example.com/services/T1/B2/x":                               "",
		"https://example.com/hooks.slack.com/services/T1":                                    "",
		"https://discord.com/api/webhooks/1/x?thread_id=2":                                   Discord,
		"https://canary.discordapp.com/api/v10/webhooks/1/x":                                 Discord,
		"https://discord.com/api/webhooks/1/x/slack":                                         "",
		"https://a.b.environment.api.powerplatform.com/powerautomate/automations/workflows/": Teams,
		"https://prod-1.westus.logic.azure.com:443/workflows/1/triggers/manual/paths/invoke": Teams,
		"https://prod-1.usgovtexas.logic.azure.us/workflows/1":                               Teams,
		"https://prod-1.chinaeast2.logic.azure.cn:443/workflows/1":                           Teams,
		"https://a.environment.api.gov.powerplatform.microsoft.us/a/workflows/1":             Teams,
		"https://a.environment.api.high.powerplatform.microsoft.us/a/workflows/1":            Teams,
		"https://a.environment.api.appsplatform.us/a/workflows/1":                            Teams,
		"https://a.environment.api.powerplatform.partner.microsoftonline.cn/a/workflows/1":   Teams,
		"https://acme.webhook.office.com/webhookb2/1/IncomingWebhook/2":                      Teams,
		"https://acme.webhook.office365.us/webhookb2/1/IncomingWebhook/2":                    Teams,
		"https://outlook.office.com/webhook/1/IncomingWebhook/2":                             Teams,
		"https://prod-1.logic.azure.us.example.com/workflows/1":                              "",
		"://": "",
	} {
		if got := At(address); got != want {
			t.Errorf("%s is of %q, want %q", address, got, want)
		}
	}
}

func TestDiscordContent(t *testing.T) {
	for text, want := range map[string]string{
		"# a\n - b-c #d":                "\\# a\n \\- b-c #d",
		"see https://a.test/in_1?x=~_2": "see https://a.test/in_1?x=~_2",
		"https://a.test/[b](c) **d**":   `https://a.test/[b]%28c) \*\*d\*\*`,
		"https://a.test<@1>":            `https://a.test \<@1\>`,
		"https://a.test\u00a0[b](c)":    "https://a.test\u00a0\\[b\\](c)",
		`\[b](c)`:                       `\\\[b\](c)`,
	} {
		if got := discordContent(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}

func TestRetryAfter(t *testing.T) {
	for body, want := range map[string]time.Duration{
		`{"retry_after": 0.25}`: 250 * time.Millisecond, `{"retry_after": 1e300}`: maxRetryAfter,
		`{"retry_after": -1}`: 0, `{"retry_after": "1"}`: 0, `<html>`: 0,
	} {
		if got, ok := Discord.RetryAfter([]byte(body)); got != want || ok != (want > 0) {
			t.Errorf("%s: %v and %t, want %v", body, got, ok, want)
		}
	}
}

// Whatever the template and the payload are, there is a text that every service takes.
func FuzzText(f *testing.F) {
	f.Add("Invoice {{.a.b}} {{ .c.1 }}", []byte(`{"a":{"b":"<!here> [x](y)"},"c":[1,2e3]}`))
	f.Add("{{.a}}{{", []byte("\xff\x00"))
	f.Add("{{.0}}{{.0}}{{.0}}{{.0}}{{.0}}", []byte(`["`+strings.Repeat("<", 600)+`"]`))
	f.Fuzz(func(t *testing.T, template string, payload []byte) {
		before := bytes.Clone(payload)
		text, _ := textOf(template, "a.b", payload)
		if !bytes.Equal(payload, before) {
			t.Fatal("the payload was changed")
		}
		if !utf8.ValidString(text) || isBlank(text) || utf8.RuneCountInString(text) > maxText {
			t.Fatalf("the text is %q", text)
		}
		for _, s := range []Service{Slack, Teams, Discord} {
			var m struct{ Text, Content string }
			body := s.Body(text)
			if err := json.Unmarshal(body, &m); err != nil {
				t.Fatalf("%s: %v", s, err)
			}
			if len(body) > 28_000 || utf8.RuneCountInString(m.Content) > 2000 || strings.ContainsAny(m.Text, "<>") {
				t.Fatalf("%s is sent %s", s, body)
			}
		}
	})
}
