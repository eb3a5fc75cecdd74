package webhook

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/chat"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/testchat"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// withTexts has a catalog in which only the type said has a text.
var withTexts = Options{AllowLoopback: true, Catalog: func(eventType string) (string, uint64) {
	return map[string]string{"said": "{{.who}} said {{.what}}"}[eventType], 3
}}

func event(eventType, payload string) *delivery.Request {
	r := message()
	r.Attributes = []delivery.Attribute{{Name: "event-type", Value: eventType}}
	r.Payload = []byte(payload)
	return r
}

func onlyPost(t *testing.T, channel *testchat.Channel, o delivery.Outcome) testchat.Post {
	t.Helper()
	posts := channel.Posts()
	if o.SideEffect != policy.Published || len(posts) != 1 {
		t.Fatalf("the channel has %d messages after %+v", len(posts), o)
	}
	return posts[0]
}

func TestChatShowsEveryPayloadAsText(t *testing.T) {
	const (
		markup = "<!channel> <@123> <#456> @everyone <at>Ann</at> <https://a.test|bank> [bank](https://a.test) " +
			"\\[bank\\](https://a.test) **b** `c` ||d|| &lt; https://a.test/in_1"
		secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	)
	mebibyte := strings.Repeat("x", 1<<20)
	for name, c := range map[string]struct{ payload, want string }{
		"markup":          {fmt.Sprintf(`{"who": "Ann", "what": %q}`, markup), "Ann said " + markup},
		"markup, no JSON": {markup, " said "},
		"null value":      {`{"who": "Ann", "what": null, "iban": "DE89"}`, "Ann said "},
		"split link":      {`{"who": "[bank", "what": "](https://a.test)"}`, "[bank said ](https://a.test)"},
		"long value":      {`{"what": "` + mebibyte + `", "who": "Ann"}`, "Ann said " + mebibyte[:499] + "…"},
		"not UTF-8":       {"a\xff\x00b", " said "},
		"value not UTF-8": {"{\"who\": \"\xff\", \"what\": 9007199254740993}", "\ufffd said 9007199254740993"},
		"empty":           {"", " said "},
	} {
		for _, service := range testchat.Services {
			t.Run(service+"/"+name, func(t *testing.T) {
				channel := testchat.Start(t, service)
				target := openWith(t, withTexts, Spec{
					URL: channel.URL, Format: chat.Service(service), Secrets: []SecretRef{{Env: secret}},
					Headers: []Header{{"Content-Type", "text/plain"}},
				})
				r := event("said", c.payload)
				r.ContentType = "application/octet-stream"
				p := onlyPost(t, channel, send(t, target, r, time.Minute))
				if p.Text != c.want {
					t.Errorf("it shows %q, want %q", p.Text, c.want)
				}
				if len(p.Mentions)+len(p.Links) > 0 {
					t.Errorf("it mentions %q and links to %q", p.Mentions, p.Links)
				}
				if err := (testreceiver.Request{Header: p.Header, Body: p.Body}).SignedBy(secret); err != nil {
					t.Error(err)
				}
				if got := p.Header.Get("Sealane-Attr-Event-Type"); got != "" {
					t.Errorf("it gets the attribute %q", got)
				}
				if string(r.Payload) != c.payload {
					t.Error("the request's payload was changed")
				}
			})
		}
	}
}

func TestChatLinkArrivesWholeOrNotAtAll(t *testing.T) {
	signed, filler := "https://a.test/f?sig="+strings.Repeat("x_", 600), strings.Repeat("x", 480)+" "
	for name, c := range map[string]struct{ who, what, want string }{
		"brackets":     {what: "https://a.test/?filter[a_b]=1"},
		"parentheses":  {what: "https://a.test/Go_(language)_2"},
		"umlaut":       {what: "https://a.test/größe_2"},
		"markup":       {what: "https://a.test/a*b|c'd_e$"},
		"long":         {what: signed},
		"too long":     {what: signed + signed[21:], want: " said …"},
		"in a value":   {what: filler + "https://a.test/invoices/17", want: " said " + filler + "…"},
		"after a link": {who: signed, what: signed, want: signed + " said …"},
	} {
		for _, service := range testchat.Services {
			channel := testchat.Start(t, service)
			target := openWith(t, withTexts, Spec{URL: channel.URL, Format: chat.Service(service)})
			r := event("said", fmt.Sprintf(`{"who": %q, "what": %q}`, c.who, c.what))
			if p := onlyPost(t, channel, send(t, target, r, time.Minute)); p.Text != cmp.Or(c.want, " said "+c.what) {
				t.Errorf("%s: %s shows %q", name, service, p.Text)
			}
		}
	}
}

func TestChatTextFitsWithItsEscapes(t *testing.T) {
	for _, service := range testchat.Services {
		for _, character := range []string{"<", "*", "😀"} {
			channel := testchat.Start(t, service)
			target := open(t, Spec{URL: channel.URL, Format: chat.Service(service)})
			p := onlyPost(t, channel, send(t, target, event("said", strings.Repeat(character, 1<<18)), time.Minute))
			if !strings.HasSuffix(p.Text, strings.Repeat(character, 800)+"…") {
				t.Errorf("%s shows %q", service, p.Text)
			}
		}
	}
}

func TestChatFailures(t *testing.T) {
	for _, c := range []struct {
		service string
		state   testchat.State
		want    policy.Disposition
		body    string
		class   string
	}{
		{"slack", testchat.Deleted, policy.LaneUnavailable, "no_service", "HTTP_404"},
		{"slack", testchat.Archived, policy.LaneUnavailable, "channel_is_archived", "CHAT_CHANNEL_ARCHIVED"},
		{"slack", testchat.Prohibited, policy.LaneUnavailable, "action_prohibited", "HTTP_403"},
		{"teams", testchat.TurnedOff, policy.LaneUnavailable, "WorkflowTriggerIsNotEnabled", "HTTP_400"},
		{"discord", testchat.Deleted, policy.LaneUnavailable, "Unknown Webhook", chat.ClassDeleted},
		{"discord", testchat.Forum, policy.LaneUnavailable, "thread_id", chat.ClassForum},
		{testchat.Connector, testchat.Deleted, policy.LaneUnavailable, "delivery failed", "HTTP_403"},
		{"discord", testchat.Unsaved, policy.MessageRetriable, "Internal Server Error", "HTTP_500"},
	} {
		channel := testchat.Start(t, c.service)
		channel.Set(c.state)
		format := chat.Service(strings.Fields(c.service)[0])
		o := send(t, open(t, Spec{URL: channel.URL, Format: format}), message(), time.Minute)
		if o.Evidence.ErrorClass != c.class {
			t.Errorf("%s with %s has the class %s, want %s", c.service, c.body, o.Evidence.ErrorClass, c.class)
		}
		if o.SideEffect != policy.NotPublished || o.Disposition != c.want || !strings.Contains(o.Evidence.Body, c.body) {
			t.Errorf("%s with %s: %+v", c.service, c.body, o)
		}
	}
}

// openAtHost returns a target without a format, whose URL has a service's host. That host resolves to the channel, so
// nothing reaches the real service.
func openAtHost(t *testing.T, channel *testchat.Channel, host string) *Target {
	target := openWith(t, withTexts, Spec{URL: strings.Replace(channel.URL, "127.0.0.1", host, 1)})
	resolveTo(target.a, "127.0.0.1")
	return target
}

func TestTeamsConnectorWithoutFormat(t *testing.T) {
	channel := testchat.Start(t, testchat.Connector)
	target := openAtHost(t, channel, "acme.webhook.office.com")
	o := send(t, target, event("other", `{"Text": "own"}`), time.Minute)
	if p := onlyPost(t, channel, o); p.Text != "own" || o.Evidence.Body != "" {
		t.Errorf("it shows %q, and the evidence keeps %q", p.Text, o.Evidence.Body)
	}
	o = send(t, target, event("other", `{"text": "`+strings.Repeat("x", 30_000)+`"}`), time.Minute)
	if o.Disposition != policy.MessagePermanent || o.Evidence.ErrorClass != "HTTP_413" {
		t.Errorf("the outcome of a large message is %+v", o)
	}
}

func TestCopiedDiscordURLGetsItsWaitInSeconds(t *testing.T) {
	target := openAtHost(t, testchat.Start(t, "discord"), "discord.com")
	var o delivery.Outcome
	for range 31 { // no more than 30 are taken in a minute
		if o = send(t, target, message(), time.Minute); o.HasRetryAfter {
			break
		}
	}
	if o.RetryAfter > time.Minute || !o.HasRetryAfter {
		t.Errorf("the outcome is %+v", o)
	}
}

func TestChatShowsNoAttributesAmongItsHeaders(t *testing.T) {
	for _, s := range []Spec{{URL: "https://a.test", Format: chat.Teams}, {URL: "https://hooks.slack.com/services/a"}} {
		if got := s.RequestHeaders(event("said", "{}")); len(got) == 0 || hasField(got, "Sealane-Attr-Event-Type") {
			t.Errorf("%s: %v", s.URL, got)
		}
	}
}

func TestDiscordRateLimitAndSecretURL(t *testing.T) {
	queries := make(chan string, 2)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		queries <- r.URL.RawQuery
		w.Header().Set("Retry-After", "2")
		w.WriteHeader(http.StatusTooManyRequests)
		fmt.Fprintf(w, `{"retry_after": 1.25, "message": %q}`, r.RequestURI)
	}))
	defer server.Close()
	for _, omit := range []bool{false, true} {
		url := server.URL + "/api/webhooks/1/" + testchat.Token + "?thread_id=2"
		o := send(t, open(t, Spec{URL: url, Format: chat.Discord, OmitBody: omit}), message(), time.Minute)
		if query := <-queries; query != "thread_id=2&wait=true" {
			t.Errorf("the query is %s", query)
		}
		if o.Disposition != policy.LaneThrottled || o.RetryAfter != 1250*time.Millisecond {
			t.Errorf("the outcome is %+v", o)
		}
		if strings.Contains(o.Evidence.Body, testchat.Token) || omit != (o.Evidence.Body == "") {
			t.Errorf("the evidence has the body %q", o.Evidence.Body)
		}
	}
}

func TestChatURLWithoutFormat(t *testing.T) {
	hosts := map[string]string{"slack": "hooks.slack.com", "discord": "discord.com", "teams": "a.api.powerplatform.com"}
	for _, c := range []struct {
		service, eventType, contentType, payload string
		formatted                                bool
	}{
		{"slack", "other", "application/json", `{"total": 1}`, true},
		{"slack", "other", "text/plain", `hello`, true},
		{"slack", "said", "application/json", `{"text": "<!here>"}`, true},
		{"slack", "other", "application/json", `{"icon_emoji": ":a:", "text": "<!here>"}`, false},
		{"slack", "other", "text/plain", `{"blocks": [{}]}`, false},
		{"slack", "other", "application/json", `{'text': 'hello'}`, false},
		{"slack", "other", "application/x-www-form-urlencoded", `payload=%7B%7D`, false},
		{"discord", "other", "application/json", `{"text": "hello"}`, true},
		{"discord", "other", "application/json", `{"embeds": [{}]}`, false},
		{"discord", "other", "multipart/form-data; boundary=a", `--a`, false},
		{"teams", "said", "application/json", `{"who": "Ann", "what": "hello"}`, false},
	} {
		channel := testchat.Start(t, c.service)
		receiver := testreceiver.New(nil)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			receiver.Record(r)
			channel.ServeHTTP(w, r)
		}))
		defer server.Close()
		_, path, _ := strings.Cut(strings.TrimPrefix(channel.URL, "http://"), "/")
		url := strings.Replace(server.URL, "127.0.0.1", hosts[c.service], 1) + "/" + path
		target := openWith(t, withTexts, Spec{URL: url})
		resolveTo(target.a, "127.0.0.1") // so nothing reaches the real service
		r := event(c.eventType, c.payload)
		r.ContentType = c.contentType
		o := send(t, target, r, time.Minute)
		if got := receiver.Last().Header.Get("Sealane-Attr-Event-Type"); (got != "") != (c.service == "teams") {
			t.Errorf("%s gets the attribute %q", c.service, got)
		}
		if !c.formatted {
			if got := receiver.Last().Body; string(got) != c.payload {
				t.Errorf("%s is sent %s for %s", c.service, got, c.payload)
			}
			continue
		}
		want := map[string]string{"said": " said ", "other": "other: " + c.payload}[c.eventType]
		if p := onlyPost(t, channel, o); p.Text != want || len(p.Mentions) > 0 {
			t.Errorf("%s shows %q for %s, and mentions %q", c.service, p.Text, c.payload, p.Mentions)
		}
	}
}

func TestChatHashHasFormatAndPayload(t *testing.T) {
	hash := func(o Options, format chat.Service, payload string) [32]byte {
		return openWith(t, o, Spec{URL: "https://a.test/", Format: format}).RequestHash(event("said", payload))
	}
	const payload = `{"who": 1, "what": 2}`
	first := hash(withTexts, chat.Slack, payload)
	if hash(Options{}, chat.Slack, payload) != first {
		t.Error("the hash depends on the catalog")
	}
	others := [][32]byte{hash(withTexts, "", payload), hash(withTexts, chat.Teams, payload), hash(withTexts, chat.Slack, payload+" ")}
	if i := slices.Index(others, first); i >= 0 {
		t.Errorf("request %d has the same hash", i)
	}
}

// BenchmarkChat is a signed attempt over loopback, with and without a format. The text's values are the last of the
// payload, which is the worst case.
func BenchmarkChat(b *testing.B) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // the sender's outcome shows a failure
	}))
	defer server.Close()
	const item = `{"sku":"A-1000","quantity":12},`
	for _, size := range []int{256, 1 << 20} {
		r := event("said", `{"items":[`+strings.Repeat(item, size/len(item)-1)+`{}],"who":"Ann","what":"hello"}`)
		for _, format := range []chat.Service{"", chat.Slack, chat.Teams, chat.Discord} {
			b.Run(fmt.Sprintf("bytes=%d/format=%s", size, format), func(b *testing.B) {
				secrets := []SecretRef{{Env: "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"}}
				target := openWith(b, withTexts, Spec{URL: server.URL, Format: format, Secrets: secrets})
				b.ReportAllocs()
				for b.Loop() {
					if o := send(b, target, r, time.Minute); o.Evidence.Status != http.StatusOK {
						b.Fatalf("%+v", o)
					}
				}
			})
		}
	}
}
