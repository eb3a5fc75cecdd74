package testchat

import (
	"net/http"
	"slices"
	"strings"
	"testing"
)

// The tests of the product prove something only if the stand-ins notice a body that is wrong or unescaped.
func TestStandInsNoticeMistakes(t *testing.T) {
	const cardOf = `{"type":"message","attachments":[{"contentType":"application/vnd.microsoft.card.adaptive",` +
		`"content":{"type":"AdaptiveCard","version":"1.2","body":[{"type":"TextBlock","text":"TEXT"}]}}]}`
	for _, c := range []struct {
		service, body string
		status, lost  int
		markup        []string
	}{
		{service: "slack", body: `{"total":1}`, status: 400},
		{service: "slack", body: "{\"text\":\"\xff\"}", status: 400},
		{service: "slack", body: `{"text":"<!here> <https://a.test|b>"}`, status: 200, markup: []string{"!here", "https://a.test"}},
		{service: "discord", body: `{"total":1}`, status: 400},
		{service: "discord", body: `{"content":"` + strings.Repeat("a", 2001) + `"}`, status: 400},
		{service: "discord", body: `{"content":"<@1> @here [b](https://a.test)"}`, status: 204, markup: []string{"@1", "@here", "https://a.test"}},
		{service: "discord", body: `{"content":"https://a.test\\<@1>"}`, status: 204, markup: []string{"@1"}},
		{service: Connector, body: `{"total":1}`, status: 400},
		{service: Connector, body: `{"text":"` + strings.Repeat("a", 28_000) + `"}`, status: 200, lost: 1},
		{service: "teams", body: `{`, status: 400},
		{service: "teams", body: `{"total":1}`, status: 202, lost: 1},
		{service: "teams", body: strings.Replace(cardOf, "TEXT", strings.Repeat("a", 28_000), 1), status: 202, lost: 1},
		{service: "teams", body: strings.Replace(cardOf, "TEXT", "[b](https://a.test)", 1), status: 202, markup: []string{"https://a.test"}},
	} {
		channel := Start(t, c.service)
		resp, err := http.Post(channel.URL, "application/json", strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != c.status {
			t.Errorf("%s answers %d to %.60s, want %d", c.service, resp.StatusCode, c.body, c.status)
		}
		if channel.Lost() != c.lost {
			t.Errorf("%s has lost %d of %.60s, want %d", c.service, channel.Lost(), c.body, c.lost)
		}
		var markup []string
		for _, p := range channel.Posts() {
			markup = slices.Concat(p.Mentions, p.Links)
		}
		if !slices.Equal(markup, c.markup) {
			t.Errorf("%s finds %q in %.60s, want %q", c.service, markup, c.body, c.markup)
		}
	}
}
