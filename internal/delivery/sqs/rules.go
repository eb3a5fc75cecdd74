package sqs

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"encoding/xml"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/policy"
)

// The error classes of failed sends, beside those that the HTTP adapter has for a request without a response.
const (
	classEmpty       = "SQS_EMPTY_PAYLOAD"
	classCharacter   = "SQS_INVALID_CHARACTER"
	classTooLarge    = "SQS_TOO_LARGE"
	classMessage     = "SQS_MESSAGE_REFUSED"
	classThrottled   = "SQS_THROTTLED"
	classNoQueue     = "SQS_QUEUE_MISSING"
	classCredentials = "SQS_CREDENTIALS"
	classDenied      = "SQS_ACCESS_DENIED"
	classKMS         = "SQS_KMS"
	classRefused     = "SQS_REFUSED"
	classServer      = "SQS_SERVER_ERROR"
	classDigest      = "SQS_WRONG_DIGEST"
)

// rule is one row of the table that classifies responses. Evidence records carry its ID.
type rule struct {
	id          string
	side        policy.SideEffect
	disposition policy.Disposition
	statement   string
}

var (
	ruleSent      = rule{"SQS_SENT", policy.Published, policy.OK, delivery.StatementAccepted}
	ruleUnfit     = rule{"SQS_UNFIT", policy.NotPublished, policy.MessagePermanent, delivery.StatementBefore}
	ruleUnsigned  = rule{"SQS_LANE", policy.NotPublished, policy.LaneUnavailable, delivery.StatementBefore}
	ruleMessage   = rule{"SQS_MESSAGE", policy.NotPublished, policy.MessagePermanent, delivery.StatementReceiver}
	ruleLane      = rule{"SQS_LANE", policy.NotPublished, policy.LaneUnavailable, delivery.StatementReceiver}
	ruleThrottled = rule{"SQS_THROTTLE", policy.NotPublished, policy.LaneThrottled, delivery.StatementReceiver}
	ruleUnknown   = rule{"SQS_UNKNOWN", policy.Unknown, policy.MessageRetriable, delivery.StatementNone}
)

// errorRules classifies the errors of SendMessage and those that all calls of SQS have, by their codes without the
// ending "Exception". The codes of the older query protocol are listed too, because other servers use them.
var errorRules = []struct {
	rule  rule
	class string
	codes []string
}{
	{ruleMessage, classMessage, []string{"InvalidMessageContents", "InvalidParameterValue"}},
	{ruleThrottled, classThrottled, []string{"RequestThrottled", "Throttling", "KmsThrottled", "KMS.Throttling"}},
	{ruleLane, classNoQueue, []string{
		"QueueDoesNotExist", "AWS.SimpleQueueService.NonExistentQueue", "InvalidAddress",
	}},
	{ruleLane, classCredentials, []string{
		"InvalidClientTokenId", "UnrecognizedClient", "ExpiredToken", "InvalidSecurity", "IncompleteSignature",
		"InvalidSignature", "SignatureDoesNotMatch", "MissingAuthenticationToken", "RequestExpired",
	}},
	{ruleLane, classDenied, []string{"AccessDenied", "NotAuthorized", "OptInRequired"}},
	{ruleLane, classKMS, []string{
		"KmsAccessDenied", "KmsDisabled", "KmsInvalidKeyUsage", "KmsInvalidState", "KmsNotFound", "KmsOptInRequired",
		"KMS.AccessDenied", "KMS.Disabled", "KMS.InvalidKeyUsage", "KMS.InvalidState", "KMS.NotFound",
		"KMS.OptInRequired",
	}},
}

// errorRule finds the rule for a response that is not a success. A refusal that the table does not know counts against
// the lane, so that a wrong URL or a new error of SQS turns no message into a dead letter.
func errorRule(status int, code string) (rule, string) {
	// A 408 may come from a proxy that has passed the request on.
	if status < 300 || status >= 500 || status == http.StatusRequestTimeout {
		return ruleUnknown, classServer
	}
	for _, row := range errorRules {
		if slices.Contains(row.codes, strings.TrimSuffix(code, "Exception")) {
			return row.rule, row.class
		}
	}
	switch status {
	case http.StatusTooManyRequests:
		return ruleThrottled, classThrottled
	case http.StatusRequestEntityTooLarge:
		return ruleMessage, classTooLarge
	}
	return ruleLane, classRefused
}

func (r rule) outcome(status int, class, detail string) delivery.Outcome {
	e := delivery.Evidence{Rule: r.id, Statement: r.statement, Status: status, ErrorClass: class, Detail: detail}
	return delivery.Outcome{SideEffect: r.side, Disposition: r.disposition, Evidence: e}
}

func unsent(r rule, class, detail string) *delivery.Outcome { return new(r.outcome(0, class, detail)) }

func unsendable(class, detail string) *delivery.Outcome { return unsent(ruleUnfit, class, detail) }

// classifyError returns the outcome of a response that is not a 2xx.
func classifyError(status int, h http.Header, body []byte) delivery.Outcome {
	var e struct {
		Type    string `json:"__type"`
		Message string
	}
	_ = json.Unmarshal(body, &e) // the status decides for a body that is not JSON
	code := cmp.Or(e.Type, h.Get("X-Amzn-Errortype"), xmlText(body, "Code"))
	code, _, _ = strings.Cut(code, ":")
	code = code[strings.LastIndexByte(code, '#')+1:]
	r, class := errorRule(status, code)
	detail := code
	if text := cmp.Or(e.Message, xmlText(body, "Message")); text != "" {
		detail += ": " + text
	}
	if r == ruleMessage && strings.Contains(detail, "must be shorter than") {
		class = classTooLarge // the queue has a lower limit than SQS
	}
	o := r.outcome(status, class, detail)
	if r == ruleLane {
		// This detail tells the shard that new credentials may help, so changing them ends the lane's wait at once.
		o.Evidence.Headers = []delivery.Attribute{{Name: policy.FaultDetail, Value: policy.FaultLaneOrMessage}}
	}
	return o
}

// xmlText returns the text of the first element with a name, or "". Some servers refuse a JSON request in the XML of
// the query protocol, and they differ in how deeply they nest the error.
func xmlText(body []byte, element string) (text string) {
	decoder := xml.NewDecoder(bytes.NewReader(body))
	decoder.Strict = false // a message may quote an ampersand without escaping it
	for {
		token, err := decoder.Token()
		if err != nil {
			return ""
		}
		if start, ok := token.(xml.StartElement); ok && start.Name.Local == element {
			_ = decoder.DecodeElement(&text, &start) // an element that is cut off has no text
			return text
		}
	}
}

// classifySuccess returns the outcome of a 2xx. It proves a delivery only if the response has the digests of what was
// sent, since any web server may answer 200.
func classifySuccess(status int, body []byte, m *message, skipAttributes bool) delivery.Outcome {
	var answer struct {
		MessageID              string `json:"MessageId"`
		SequenceNumber         string
		MD5OfMessageBody       string
		MD5OfMessageAttributes string
	}
	err := json.Unmarshal(body, &answer)
	ofAttributes := answer.MD5OfMessageAttributes
	var o delivery.Outcome
	switch {
	case err != nil || answer.MessageID == "":
		return ruleUnknown.outcome(status, classDigest, "the response is not that of SendMessage")
	case !strings.EqualFold(answer.MD5OfMessageBody, digest([]byte(m.Body))):
		o = ruleUnknown.outcome(status, classDigest, "the response has the MD5 of another body")
	case ofAttributes != "" && !skipAttributes && !strings.EqualFold(ofAttributes, m.attributesDigest()):
		o = ruleUnknown.outcome(status, classDigest, "the response has the MD5 of other attributes")
	default:
		o = ruleSent.outcome(status, "", "")
	}
	o.Evidence.Headers = []delivery.Attribute{{Name: "MessageId", Value: answer.MessageID}}
	if answer.SequenceNumber != "" {
		number := delivery.Attribute{Name: "SequenceNumber", Value: answer.SequenceNumber}
		o.Evidence.Headers = append(o.Evidence.Headers, number)
	}
	return o
}

func digest(b []byte) string {
	sum := md5.Sum(b)
	return hex.EncodeToString(sum[:])
}

// attributesDigest returns the MD5 of the attributes as SQS computes it: in the order of their names, and with the
// length before each text.
func (m *message) attributesDigest() string {
	const textValue = 1 // marks a value that is not binary
	b := make([]byte, 0, 512)
	text := func(s string) {
		b = binary.BigEndian.AppendUint32(b, uint32(len(s)))
		b = append(b, s...)
	}
	for _, name := range slices.Sorted(maps.Keys(m.Attributes)) {
		text(name)
		text(m.Attributes[name].DataType)
		b = append(b, textValue)
		text(m.Attributes[name].StringValue)
	}
	return digest(b)
}
