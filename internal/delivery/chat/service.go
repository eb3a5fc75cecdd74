// Package chat turns an event into a message for the incoming webhook of Slack, Teams or Discord. It does no I/O: the
// HTTP adapter sends the result.
//
// A message is plain text, so it reads the same in every service, and no value of a payload can mention anybody or
// label a link. Read message.go for which text an event gets, template.go for the placeholders, service.go for what each
// service takes, and response.go for what it answers.
package chat

import (
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
)

// Service is a chat service, named as in a destination's http.format. The zero value is none.
type Service string

// The services.
const (
	Slack   Service = "slack"
	Teams   Service = "teams"
	Discord Service = "discord"
)

// ContentType is the content type of every body.
const ContentType = "application/json"

// Known reports whether s is one of the services.
func (s Service) Known() bool { return s == Slack || s == Teams || s == Discord }

// Named returns the service of an http.format, in any case of letters. It may not be Known.
func Named(format string) Service { return Service(strings.ToLower(format)) }

// RatePerMinute returns how many messages a minute a webhook of the service takes, or 0 for no service.
func (s Service) RatePerMinute() uint32 {
	switch s {
	case Slack:
		return 60
	case Discord:
		return 30
	case Teams:
		// A workflow may post 25 cards in five minutes. It accepts more requests than that, and fails on them later.
		return 5
	}
	return 0
}

// webhookURLs match the host and path of each service's webhooks. They leave out Slack's workflow triggers and
// Discord's routes for the formats of others, which take other bodies.
var webhookURLs = map[Service]*regexp.Regexp{
	Slack:   regexp.MustCompile(`^hooks\.slack(-gov)?\.com/services/`),
	Discord: regexp.MustCompile(`^(\w+\.)?discord(app)?\.com/api(/v\d+)?/webhooks/\d+/[^/]+/?$`),
	// These are the connectors, which workflows have replaced.
	Teams: regexp.MustCompile(`^([^/]+\.webhook|outlook)\.office(365)?\.(com|us)/webhook(b2)?/`),
}

// workflowURL matches the host and path of a flow of Power Automate, also in the clouds of the US government and China.
var workflowURL = regexp.MustCompile(`^[^/]+\.(logic\.azure\.(com|us|cn)|api\.(powerplatform\.com|appsplatform\.us|` +
	`(gov|high)\.powerplatform\.microsoft\.us|powerplatform\.partner\.microsoftonline\.cn))/(.+/)?workflows/`)

// At returns the service that a URL belongs to, if any. That includes Teams for every URL that IsWorkflow.
func At(address string) Service {
	for service, pattern := range webhookURLs {
		if pattern.MatchString(hostAndPath(address)) {
			return service
		}
	}
	if IsWorkflow(address) {
		return Teams
	}
	return ""
}

// IsWorkflow reports whether a URL is that of a flow of Power Automate, which may post to Teams or do anything else.
func IsWorkflow(address string) bool { return workflowURL.MatchString(hostAndPath(address)) }

func hostAndPath(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return strings.ToLower(u.Hostname()) + u.Path
}

// CompleteURL adds what the service needs in a webhook's URL.
func (s Service) CompleteURL(u *url.URL) {
	// Without wait=true, Discord reports success for a message that it has not saved.
	if s == Discord && !u.Query().Has("wait") {
		u.RawQuery = strings.TrimPrefix(u.RawQuery+"&wait=true", "&")
	}
	// The URL that Discord shows has no version, and so reaches a deprecated one. A proxy may have no other path.
	if rest, ok := strings.CutPrefix(u.Path, "/api/webhooks/"); ok && At(u.String()) == Discord {
		u.Path = "/api/v10/webhooks/" + rest
	}
}

// contentFields are the fields of which a service's message needs at least one.
var contentFields = map[Service][]string{
	Slack:   {"text", "blocks", "attachments", "fallback"},
	Discord: {"content", "embeds", "components", "poll"},
}

// MayTake reports whether a payload could be a message in the service's own format. It errs towards true: a form is not
// examined, and neither is a malformed object, which the service's parser may tolerate, or a payload for Teams.
func (s Service) MayTake(contentType string, payload []byte) bool {
	contentType = strings.ToLower(contentType)
	if s == Teams || strings.Contains(contentType, "form-urlencoded") || strings.Contains(contentType, "form-data") {
		return true
	}
	has := func(field string) bool {
		value := find(payload, []string{field})
		return value != nil && value.Kind() != 'n'
	}
	return slices.ContainsFunc(contentFields[s], has) || isBrokenObject(payload)
}

// Body returns the request body that makes the service show a text as it is.
func (s Service) Body(text string) []byte {
	switch s {
	case Slack:
		const settings = `,"mrkdwn":false,"unfurl_links":false,"unfurl_media":false}`
		return around(`{"text":`, slackEscapes.Replace(text), settings)
	case Discord:
		// The flag 4 suppresses the previews of links.
		return around(`{"content":`, discordContent(text), `,"allowed_mentions":{"parse":[]},"flags":4}`)
	}
	// Teams reads Markdown in a TextBlock, but not in a RichTextBlock.
	const card = `{"type":"message","attachments":[{"contentType":"application/vnd.microsoft.card.adaptive",` +
		`"contentUrl":null,"content":{"$schema":"http://adaptivecards.io/schemas/adaptive-card.json",` +
		`"type":"AdaptiveCard","version":"1.2","body":[{"type":"RichTextBlock","inlines":[{"type":"TextRun","text":`
	return around(card, text, `}]}]}}]}`)
}

// around returns text as a JSON string between two pieces of JSON.
func around(before, text, after string) []byte {
	quoted, _ := json.Marshal(text) // every string can be encoded
	return slices.Concat([]byte(before), quoted, []byte(after))
}

// slackEscapes has the three characters with which Slack writes mentions and links.
var slackEscapes = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// discordMarkup matches a bare URL, or text that ends in a character of Discord's markup. For Discord, a URL ends only
// at white space or <, and a backslash before that would become a part of it.
var discordMarkup = regexp.MustCompile(`https?://[^\s\pZ\x{feff}<]+<?|[\\*_~\x60|<>\[\]]|(?m:^[ \t]*[#-])`)

// linkEscapes keeps a URL from labelling another link, and separates it from the escape of a < that follows.
var linkEscapes = strings.NewReplacer("](", "]%28", "<", ` \<`)

// maxDiscordContent is Discord's limit in characters, which includes the escapes.
const maxDiscordContent = 2000

func discordContent(text string) string {
	for {
		content := discordMarkup.ReplaceAllStringFunc(text, func(match string) string {
			if strings.HasPrefix(match, "http") {
				return linkEscapes.Replace(match)
			}
			last := len(match) - 1
			return match[:last] + `\` + match[last:]
		})
		// Discord does not say how it counts a character outside the basic plane, so it counts as two here.
		if len(utf16.Encode([]rune(content))) <= maxDiscordContent {
			return content
		}
		text = shorten(text, len([]rune(text))*9/10)
	}
}
