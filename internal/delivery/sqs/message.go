package sqs

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	"github.com/sealane/sealane/internal/delivery/exportbody"

	webhook "github.com/sealane/sealane/internal/delivery/http"
)

// Limits of SQS.
const (
	maxMessageBytes = 1 << 20 // the body, and the name, type and value of each attribute
	maxAttributes   = 10
	maxGroupBytes   = 128
)

const (
	stringType = "String"
	// restAttribute holds, as a JSON object, the message's attributes that are not attributes in SQS.
	restAttribute = "sealane-attributes"
)

// message is the input of SendMessage.
type message struct {
	QueueURL        string               `json:"QueueUrl"`
	Body            string               `json:"MessageBody"`
	Attributes      map[string]attribute `json:"MessageAttributes"`
	DeduplicationID string               `json:"MessageDeduplicationId,omitempty"`
	GroupID         string               `json:"MessageGroupId,omitempty"`
}

type attribute struct {
	DataType    string
	StringValue string
}

// newMessage returns the message of an attempt, or the outcome of one that SQS would refuse.
// tooLarge says that the queue has refused the message for its size.
func newMessage(s *Spec, from *webhook.APIMessage, tooLarge bool) (*message, *delivery.Outcome) {
	m := messageWith(s, from, from.Payload)
	// Drop the payload of a dead letter's export that is too large for SQS, or the export would be retried forever.
	if (tooLarge || m.size() > maxMessageBytes) && exportbody.IsExport(from.MessageID) {
		m = messageWith(s, from, exportbody.WithoutPayload(from.Payload))
	}
	return m, m.check()
}

func messageWith(s *Spec, from *webhook.APIMessage, payload []byte) *message {
	m := &message{QueueURL: s.Queue.URL, Attributes: attributesOf(from, from.Sign(payload), s.Base64)}
	if s.Base64 {
		m.Body = base64.StdEncoding.EncodeToString(payload)
	} else {
		m.Body = string(payload)
	}
	if s.Queue.FIFO {
		// Do not use the webhook ID: it may stay the same in a replay, which SQS would then drop as a duplicate.
		m.DeduplicationID = endpoint.ID(from.MessageID, from.Generation)
		m.GroupID = groupOf(from.Request)
	}
	return m
}

// groupOf returns the message group. A message without an ordering key has its own, so that it holds up no other.
func groupOf(r *delivery.Request) string {
	switch key := r.OrderingKey; {
	case key == "":
		return r.MessageID
	case len(key) > maxGroupBytes || strings.ContainsFunc(key, isNotGraphicASCII):
		sum := sha256.Sum256([]byte(key))
		return hex.EncodeToString(sum[:])
	}
	return r.OrderingKey
}

// promotedNames are the message attributes that always become SQS attributes, because consumers dispatch on them.
var promotedNames = []string{"event-type", "test-event"}

// attributesOf returns the attributes that SQS gets: first the adapter's own, then as many of the message's as fit.
func attributesOf(from *webhook.APIMessage, signature string, inBase64 bool) map[string]attribute {
	encoding := ""
	if inBase64 {
		encoding = "base64"
	}
	own := []delivery.Attribute{
		{Name: "webhook-id", Value: from.WebhookID},
		{Name: "webhook-timestamp", Value: strconv.FormatInt(from.Now.Unix(), 10)},
		{Name: "webhook-signature", Value: signature},
		{Name: "content-type", Value: from.ContentType},
		{Name: "content-encoding", Value: encoding},
		{Name: "traceparent", Value: from.TraceParent},
		{Name: restAttribute},
	}
	out := map[string]attribute{}
	for _, a := range own {
		if a.Value != "" {
			out[a.Name] = attribute{stringType, a.Value}
		}
	}
	var waiting []delivery.Attribute
	rest := map[string]string{}
	for _, a := range from.Attributes {
		// The adapter's attribute names are reserved even when unused. Otherwise a sender could forge a signature.
		reserved := slices.ContainsFunc(own, func(o delivery.Attribute) bool { return o.Name == a.Name })
		switch {
		case reserved || !fitsAttribute(a):
			rest[a.Name] = a.Value
		case slices.Contains(promotedNames, a.Name):
			out[a.Name] = attribute{stringType, a.Value}
		default:
			waiting = append(waiting, a)
		}
	}
	room := maxAttributes - len(out)
	if len(rest) > 0 || len(waiting) > room {
		room-- // for restAttribute
	}
	for i, a := range waiting {
		if i < room {
			out[a.Name] = attribute{stringType, a.Value}
		} else {
			rest[a.Name] = a.Value
		}
	}
	if len(rest) > 0 {
		text, _ := json.Marshal(rest) // a map of strings cannot fail
		out[restAttribute] = attribute{stringType, escapeNoncharacters.Replace(string(text))}
	}
	return out
}

// escapeNoncharacters escapes the two characters that SQS refuses and json.Marshal leaves as they are.
var escapeNoncharacters = strings.NewReplacer("\ufffe", `\ufffe`, "\uffff", `\uffff`)

var attributeName = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$`)

// fitsAttribute reports whether SQS accepts an attribute's name and value.
func fitsAttribute(a delivery.Attribute) bool {
	lower := strings.ToLower(a.Name)
	if strings.HasPrefix(lower, "aws.") || strings.HasPrefix(lower, "amazon.") {
		return false
	}
	return len(a.Name) <= 256 && attributeName.MatchString(a.Name) && a.Value != "" && firstInvalid(a.Value) < 0
}

// firstInvalid returns the offset of the first byte that SQS refuses, or -1. SQS accepts the characters of XML 1.0.
func firstInvalid(text string) int {
	for i, r := range text {
		control := r < ' ' && r != '\t' && r != '\n' && r != '\r'
		notUTF8 := r == utf8.RuneError && !strings.HasPrefix(text[i:], string(utf8.RuneError))
		if control || notUTF8 || r == 0xfffe || r == 0xffff {
			return i
		}
	}
	return -1
}

// size returns the bytes that count against the limit of SQS.
func (m *message) size() int {
	size := len(m.Body)
	for name, a := range m.Attributes {
		size += len(name) + len(a.DataType) + len(a.StringValue)
	}
	return size
}

// check returns the outcome of a message that SQS would refuse, or nil.
func (m *message) check() *delivery.Outcome {
	if m.Body == "" {
		return unsendable(classEmpty, "the payload is empty, and SQS takes no message without a body")
	}
	if at := firstInvalid(m.Body); at >= 0 {
		const text = "byte %d of the payload begins no character that SQS takes; set sqs.encoding to base64"
		return unsendable(classCharacter, fmt.Sprintf(text, at+1))
	}
	if size := m.size(); size > maxMessageBytes {
		const text = "the body and the attributes have %d bytes, and SQS takes at most %d"
		return unsendable(classTooLarge, fmt.Sprintf(text, size, maxMessageBytes))
	}
	return nil
}
