package testchat

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

type service struct {
	path, query string
	limits      []limit
	answer      func(request) answer
}

type limit struct {
	posts int
	per   time.Duration
}

type request struct {
	*http.Request
	body  []byte
	state State
	wait  time.Duration // positive while a rate limit is reached
}

type answer struct {
	status           int
	body, retryAfter string
	post             *Post
}

var services = map[string]service{
	// One message a second, with short bursts of a size that Slack does not state.
	"slack": {path: "/services/T0AB12CD3/B0EF45GH6/" + Token, limits: []limit{{5, 5 * time.Second}}, answer: slack},
	"teams": {
		path:   "/powerautomate/automations/direct/workflows/0f3a9c/triggers/manual/paths/invoke",
		query:  "?api-version=1&sp=%2Ftriggers%2Fmanual%2Frun&sv=1.0&sig=" + Token,
		limits: []limit{{25, 300 * time.Second}},
		answer: teams,
	},
	Connector: {path: "/webhookb2/8cc4@0742/IncomingWebhook/477b/" + Token, answer: connector},
	// Discord's staff name these limits in issue 367 of github.com/discord/discord-api-docs.
	"discord": {
		path:   "/api/webhooks/1234567890123456789/" + Token,
		limits: []limit{{5, 2 * time.Second}, {30, time.Minute}},
		answer: discord,
	},
}

func (q request) decode(into any) bool {
	return utf8.Valid(q.body) && json.Unmarshal(q.body, into) == nil
}

func (q request) isJSON() bool {
	return strings.HasPrefix(q.Header.Get("Content-Type"), "application/json")
}

func (q request) wholeSeconds() string { return fmt.Sprint(math.Ceil(q.wait.Seconds())) }

func captured(pattern *regexp.Regexp, text string) (found []string) {
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	return found
}

var (
	slackMention = regexp.MustCompile(`<([@!#][^>]*)>`)
	slackLink    = regexp.MustCompile(`<([^@!#|>][^|>]*)\|[^>]*>`)
	slackName    = regexp.MustCompile(`(@(?:here|channel|everyone))`)
	markdownLink = regexp.MustCompile(`\[[^\]]*\]\(([^)]*)\)`)
)

// slack follows api.slack.com: "Improving error conditions for Incoming Webhooks", the page on formatting messages, and
// the rate limits.
func slack(q request) answer {
	var m struct {
		Text                string
		Blocks, Attachments []any
		LinkNames           any `json:"link_names"`
	}
	switch {
	case q.state == Archived:
		return answer{status: 410, body: "channel_is_archived"}
	case q.state == Prohibited:
		return answer{status: 403, body: "action_prohibited"}
	case q.state != Working:
		return answer{status: 404, body: "no_service"}
	case q.Method != http.MethodPost || !q.decode(&m):
		return answer{status: 400, body: "invalid_payload"}
	case m.Text == "" && len(m.Blocks)+len(m.Attachments) == 0:
		return answer{status: 400, body: "no_text"}
	case q.wait > 0:
		return answer{status: 429, body: "rate_limited", retryAfter: q.wholeSeconds()}
	}
	characters := []rune(m.Text)
	text := string(characters[:min(len(characters), 40_000)])
	p := &Post{
		Text:     strings.NewReplacer("&lt;", "<", "&gt;", ">", "&amp;", "&").Replace(text),
		Mentions: captured(slackMention, text),
		Links:    captured(slackLink, text),
	}
	if m.LinkNames != nil {
		p.Mentions = append(p.Mentions, captured(slackName, text)...)
	}
	return answer{status: 200, body: "ok", post: p}
}

var (
	// discordToken matches a bare URL, in which a backslash is no escape, or an escaped character. The URL's rule is
	// that of simple-markdown, on which Discord's client is built.
	discordToken   = regexp.MustCompile(`https?://[^\s\pZ<]+[^<.,:;"')\]\s\pZ]|\\[^0-9A-Za-z\s]`)
	discordVersion = regexp.MustCompile(`^/api/v(8|9|10)/`) // those that count retry_after in seconds
	discordMention = regexp.MustCompile(`<(@[!&]?\d+|#\d+)>`)
	discordCrowd   = regexp.MustCompile(`(@(?:here|everyone))`)
)

// discord follows Discord's developer documentation: "Execute Webhook", "Allowed Mentions" and "Rate Limits".
func discord(q request) answer {
	var m struct {
		Content         string
		Embeds          []any
		AllowedMentions *struct{ Parse []string } `json:"allowed_mentions"`
	}
	waits := q.URL.Query().Get("wait") == "true"
	switch {
	case q.state != Working && q.state != Unsaved && q.state != Forum:
		return answer{status: 404, body: `{"message": "Unknown Webhook", "code": 10015}`}
	case q.Method != http.MethodPost:
		return answer{status: 405, body: `{"message": "405: Method Not Allowed", "code": 0}`}
	case q.wait > 0:
		const body = `{"message": "You are being rate limited.", "retry_after": %.3f, "global": false}`
		wait := q.wait.Seconds()
		if strings.HasPrefix(q.Host, "discord") && !discordVersion.MatchString(q.URL.Path) {
			wait *= 1000 // the default version, 6, counts milliseconds; under another host this stands for a proxy
		}
		return answer{status: 429, body: fmt.Sprintf(body, wait), retryAfter: q.wholeSeconds()}
	case !q.isJSON() || !q.decode(&m):
		return answer{status: 400, body: `{"message": "The request body contains invalid JSON.", "code": 50109}`}
	case strings.TrimSpace(m.Content) == "" && len(m.Embeds) == 0:
		return answer{status: 400, body: `{"message": "Cannot send an empty message", "code": 50006}`}
	case utf8.RuneCountInString(m.Content) > 2000:
		return answer{status: 400, body: `{"message": "Invalid Form Body", "code": 50035}`}
	case q.state == Forum && !q.URL.Query().Has("thread_id"):
		const text = "Webhooks posted to forum channels must have a thread_name or thread_id"
		return answer{status: 400, body: `{"message": "` + text + `", "code": 220001}`}
	case q.state == Unsaved && waits:
		return answer{status: 500, body: `{"message": "500: Internal Server Error", "code": 0}`}
	case q.state == Unsaved:
		return answer{status: 204}
	}
	replaceEscapes := func(with func(escape string) string) string {
		return discordToken.ReplaceAllStringFunc(m.Content, func(token string) string {
			if token[0] != '\\' {
				return token
			}
			return with(token)
		})
	}
	markup := replaceEscapes(func(string) string { return "." })
	p := &Post{
		Text:     replaceEscapes(func(escape string) string { return escape[1:] }),
		Mentions: captured(discordMention, markup),
		Links:    captured(markdownLink, markup),
	}
	if m.AllowedMentions == nil || slices.Contains(m.AllowedMentions.Parse, "everyone") {
		p.Mentions = append(p.Mentions, captured(discordCrowd, markup)...)
	}
	if !waits {
		return answer{status: 204, post: p}
	}
	return answer{status: 200, body: `{"id": "1300000000000000001", "type": 0}`, post: p}
}

type card struct {
	Type, Version string
	Body          []struct {
		Type, Text string
		Inlines    []struct{ Type, Text string }
	}
	MSTeams struct{ Entities []struct{ Text string } }
}

// teams follows learn.microsoft.com: the trigger "When a Teams webhook request is received" and the limits in the Teams
// connector's reference, and "Text features" of Adaptive Cards. The workflow posts the card after it has answered, so a
// card that cannot be posted is lost.
func teams(q request) answer {
	var anything any
	switch {
	case q.state == TurnedOff:
		return answer{status: 400, body: `{"error": {"code": "WorkflowTriggerIsNotEnabled"}}`}
	case q.state != Working:
		return answer{status: 404, body: `{"error": {"code": "WorkflowNotFound"}}`}
	case q.URL.Query().Get("sig") != Token || q.Header.Get("Authorization") != "":
		return answer{status: 401, body: `{"error": {"code": "AuthorizationFailed"}}`}
	case q.Method != http.MethodPost || q.isJSON() && !q.decode(&anything):
		return answer{status: 400, body: `{"error": {"code": "InvalidRequestContent"}}`}
	case !q.isJSON() || len(q.body) > 28_000 || q.wait > 0:
		return answer{status: 202}
	}
	var m struct {
		Type        string
		Attachments []struct {
			ContentType string
			Content     card
		}
	}
	if !q.decode(&m) || m.Type != "message" || len(m.Attachments) != 1 ||
		m.Attachments[0].ContentType != "application/vnd.microsoft.card.adaptive" {
		return answer{status: 202}
	}
	return answer{status: 202, post: m.Attachments[0].Content.post()}
}

// connector follows issues 400 and 1810 of github.com/MicrosoftDocs/msteams-docs: it answers 200 also after Teams has
// refused the message.
func connector(q request) answer {
	const failed = "Webhook message delivery failed with error: Microsoft Teams endpoint returned HTTP error %d with ContextId 01=2.."
	var m struct {
		Text        string
		Attachments []struct{ Content card }
	}
	switch {
	case !q.decode(&m) || m.Text == "" && len(m.Attachments) == 0:
		return answer{status: 400, body: "Summary or Text is required."}
	case q.state != Working:
		return answer{status: 200, body: fmt.Sprintf(failed, 403)}
	case len(q.body) > 28_000:
		return answer{status: 200, body: fmt.Sprintf(failed, 413)}
	case m.Text != "":
		return answer{status: 200, body: "1", post: &Post{Text: m.Text}}
	}
	return answer{status: 200, body: "1", post: m.Attachments[0].Content.post()}
}

// post returns what a card shows, or nil if it is invalid.
func (c card) post() *Post {
	if c.Type != "AdaptiveCard" || len(c.Body) == 0 {
		return nil
	}
	p := &Post{}
	for _, element := range c.Body {
		switch {
		case element.Type == "TextBlock":
			p.Text += element.Text
			p.Links = append(p.Links, captured(markdownLink, element.Text)...)
		case element.Type == "RichTextBlock" && c.Version >= "1.2":
			for _, run := range element.Inlines {
				p.Text += run.Text
			}
		default:
			return nil
		}
	}
	for _, mention := range c.MSTeams.Entities {
		p.Mentions = append(p.Mentions, mention.Text)
	}
	return p
}
