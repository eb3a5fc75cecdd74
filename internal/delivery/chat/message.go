package chat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/exportbody"
	"github.com/sealane/sealane/shard/record"
)

// Catalog returns an event type's template in the newest version of the platform's definition, and that version. The
// template may be empty only if channels may see the type's payloads. It must be safe for concurrent use.
type Catalog func(eventType string) (template string, version uint64)

// Message is the text of one attempt.
type Message struct {
	Text string
	// Declared says that the catalog has a template for the event's type.
	Declared bool
	// Details say for the attempt's evidence how the text was made, because the text itself is not stored.
	Details []delivery.Attribute
}

// The names of a Message's details: where the text came from, and the version of the platform's definition.
const (
	SourceDetail  = "text"
	VersionDetail = "platform_version"
)

// TestType is the event type of a test event for which the customer has chosen none.
const TestType = "webhook.test"

// originAttribute is the attribute in which a push subscription passes on an entry's origin.
const originAttribute = "origin-stream"

const exportTemplate = "The message {{.message_id}} to {{.namespace}}/{{.destination}} was not delivered: {{.reason}}."

const aboutDestination = "The destination {{.namespace}}/{{.destination}} "

// notificationTemplates has the text of each of stream.NotificationTypes.
var notificationTemplates = map[string]string{
	"destination.failing":   aboutDestination + "is failing: {{.cause}}.",
	"destination.disabled":  aboutDestination + "was disabled: {{.cause}}. It gets nothing until it is resumed.",
	"destination.recovered": aboutDestination + "has recovered.",
	"destination.created":   aboutDestination + "was created in the portal.",
	"destination.updated":   aboutDestination + "was changed in the portal.",
	"destination.deleted":   aboutDestination + "was deleted in the portal.",
	"messages.failed": "Messages to {{.namespace}}/{{.destination}} have failed: {{.cause}}. " +
		"Dead letters: {{.messages.dead_lettered}}, expired: {{.messages.expired}}, " +
		"uncertain: {{.messages.uncertain}}. The first is {{.messages.first_id}}.",
	"quota.exceeded":        "The namespace {{.namespace}} has reached its quota {{.cause}}.",
	"cluster.findings":      "The cluster is {{.cause}}.",
	"cluster.member_joined": "The node {{.node}} has joined the cluster.",
}

// Compose returns the message for a request. It never fails. Only an event without a template shows its payload.
func Compose(r *delivery.Request, catalog Catalog) *Message {
	eventType := attribute(r, record.AttributeEventType)
	isTest := attribute(r, record.AttributeTest) == "true"
	isNotification := attribute(r, originAttribute) == record.NotificationOrigin
	template, version := catalog(eventType)
	m := &Message{Declared: template != ""}
	source, addition := "built-in", ""
	switch {
	case exportbody.IsExport(r.MessageID):
		template = exportTemplate
	case isNotification && notificationTemplates[eventType] != "":
		template = notificationTemplates[eventType]
		addition = notificationDetails(r.Payload)
	case isTest && eventType == TestType && !m.Declared:
		template = "Events will arrive here."
	default:
		source = "catalog"
	}
	text, err := textOf(template, eventType, r.Payload)
	if template == "" {
		source = "fallback, because the type has no text"
	} else if err != nil {
		source += ", but " + err.Error()
	}
	if isTest {
		text = "Test: " + text // readers must not take an example for something that has happened
	}
	m.Text = shorten(text+addition, maxText)
	m.Details = []delivery.Attribute{{Name: SourceDetail, Value: source}}
	if version > 0 {
		number := strconv.FormatUint(version, 10)
		m.Details = append(m.Details, delivery.Attribute{Name: VersionDetail, Value: number})
	}
	return m
}

// Preview returns the text that a chat shows for an event type's example. The template and the example may be empty.
func Preview(template, eventType, example string) string {
	text, _ := textOf(template, eventType, []byte(cmp.Or(example, "(the event's payload)"))) // there is always a text
	return text
}

// textOf returns an event's text. The error says what is lacking in that text. A template is its author's choice of
// what readers may see, so the payload never stands in for one that does not fit.
func textOf(template, eventType string, payload []byte) (string, error) {
	if template == "" {
		return fallback(eventType, payload), nil
	}
	t, err := Parse(template)
	if err != nil {
		return fallback(eventType, nil), fmt.Errorf("the text %w", err)
	}
	text, err := t.Fill(payload)
	if isBlank(text) {
		return fallback(eventType, nil), err
	}
	return text, err
}

// fallback returns an event's type and the beginning of its payload.
func fallback(eventType string, payload []byte) string {
	heading := shorten(eventType, maxValue)
	body := shortenBytes(payload, maxPayload)
	switch {
	case isBlank(heading) && isBlank(body):
		return "(empty message)"
	case isBlank(heading) || isBlank(body):
		return heading + body
	}
	return heading + ": " + body
}

// notificationDetails returns the lines for the parts of a notification that are optional or repeated.
func notificationDetails(payload []byte) string {
	var n struct {
		Detail   string
		Findings []struct {
			Severity, Cause string
			NextStep        string `json:"next_step"`
		}
	}
	if err := json.Unmarshal(payload, &n); err != nil {
		return ""
	}
	var lines strings.Builder
	if n.Detail != "" {
		lines.WriteString("\n" + n.Detail)
	}
	for _, f := range n.Findings {
		fmt.Fprintf(&lines, "\n%s: %s. Next step: %s", f.Severity, f.Cause, f.NextStep)
	}
	return lines.String()
}

func attribute(r *delivery.Request, name string) string {
	i := slices.IndexFunc(r.Attributes, func(a delivery.Attribute) bool { return a.Name == name })
	if i < 0 {
		return ""
	}
	return r.Attributes[i].Value
}
