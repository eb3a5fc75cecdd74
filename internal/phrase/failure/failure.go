// Package failure puts error classes, and the reasons for which messages end, into words. The node's explanations, the
// command line, the console and the portal share them.
package failure

import (
	"cmp"
	"regexp"
	"strings"
)

const (
	checkAddress = "check that the receiver runs, and that the destination has its address"
	checkLog     = "look at the receiver's log"
	checkQueue   = "check the queue's URL"
	permitEgress = "use a public one, or permit it in an egress rule"
	permitKMS    = "permit kms:GenerateDataKey and kms:Decrypt"
	lowerRate    = "lower the destination's lane.rate_per_second"
)

var statusClass = regexp.MustCompile(`^HTTP_\d+$`)

// Words explain an error class. A customer may read all but check, so they name neither Sealane nor a node.
type Words struct {
	// Text says what happened. Each reader has its own words for {receiver} and {destination}.
	Text string `json:"text"`
	// Fix is what the owner of the receiver can do.
	Fix string `json:"fix"`
	// check is what an operator can do instead.
	check string
}

// Classes has the words of each class. `make sdk` copies them to the console and the portal.
var Classes = map[string]Words{
	"DNS":              {"the host name could not be resolved", "", "check the host name in the destination"},
	"DIAL_REFUSED":     {"{receiver} refused the connection", "", checkAddress},
	"DIAL_UNREACHABLE": {"{receiver} could not be reached", "", checkAddress},
	"DIAL_FAILED":      {"the connection to {receiver} failed", "", checkAddress},
	"DIAL_TIMEOUT":     {"{receiver} did not accept the connection in time", "", checkAddress},
	"PROXY":            {"the proxy made no connection", "", "check the proxy of the nodes"},
	"HEALTH_CHECK":     {"{receiver}'s health check failed", "", checkLog},

	"ADDRESS_NOT_PERMITTED": {"{receiver} has a private address", "use a public one", permitEgress},
	"CONNECTIONS_EXHAUSTED": {"the sender had no connection to spare", "", "raise the node's limit of open files"},

	"TLS": {
		"the TLS handshake failed", "check the certificate, the TLS version and the cipher suites",
		"check the certificate; a port without TLS needs http://",
	},
	"TLS_CLIENT_CERTIFICATE": {"{receiver} did not accept the client certificate", "", "check the destination's tls"},
	"TLS_IDENTITY_CHANGED":   {"{receiver}'s key is not the pinned one", "", "check the destination's tls.pin"},
	"TLS_RENEGOTIATION":      {"{receiver} asked for TLS renegotiation", "turn that off at {receiver}", ""},
	"SECRET_MISSING":         {"a secret of the destination is unusable", "", "give every node the variable or file"},

	"OAUTH2_TOKEN":      {"the OAuth2 server gave no token", "check the token URL, the client ID and the secret", ""},
	"AUTHENTICATION":    {"{receiver} did not accept the credentials", "", "check those of the destination"},
	"RESOURCE_UNUSABLE": {"the topic or stream is missing or unsuitable", "create or correct it at {receiver}", ""},
	"MESSAGE_TOO_LARGE": {"the message is too large for {receiver}", "raise {receiver}'s limit", ""},

	// These are the subclasses of TLS.
	"TLS_EXPIRED":    {"{receiver}'s certificate has expired, or is not valid yet", "", ""},
	"TLS_PLAIN_PORT": {"{receiver} does not speak TLS on this port", "check the URL's port", ""},
	"TLS_WRONG_NAME": {"{receiver}'s certificate is for another host name than the URL's", "", ""},
	"TLS_UNTRUSTED": {
		"{receiver}'s certificate lacks an intermediate certificate, or is not from a trusted authority", "", "",
	},

	"TIMEOUT": {"{receiver} did not answer in time", "", "speed it up, or raise the timeout of the destination"},

	"CONNECTION_LOST":               {"the connection was lost before an answer came", "", checkLog},
	"CONNECTION_CLOSED_BEFORE_SEND": {"{receiver} closed the connection before the request was sent", "", ""},
	"RESPONSE_GARBLED":              {"the answer was not valid HTTP", "", checkAddress},
	"RESTORED":                      {"the attempt was under way when the backup was taken", "", ""},
	"RECOVERY":                      {"the attempt was interrupted on the sender's side", "", ""},
	"WITHDRAWN":                     {"the sender withdrew the attempt before it was sent", "", ""},
	"NACK":                          {"a consumer gave it back", "", ""},
	"RELEASED":                      {"a consumer released it", "", ""},
	"LEASE_ENDED":                   {"its lease ended without an ack", "", ""},

	"CHAT_CHANNEL_ARCHIVED": {"the Slack channel is archived", "unarchive it, or enter the URL of another channel", ""},
	"CHAT_THREAD_MISSING":   {"the Discord channel is a forum", "add ?thread_id= and the ID of a post to the URL", ""},
	"CHAT_WEBHOOK_DELETED": {
		"the chat's webhook was deleted", "create a new one, and enter its URL",
		"create a new one, set its URL, and run recover",
	},

	"SQS_ACCESS_DENIED":     {"SQS denied access", "permit sqs:SendMessage on the queue", ""},
	"SQS_CREDENTIALS":       {"SQS did not accept the credentials", "check the access key and its secret", ""},
	"SQS_EMPTY_PAYLOAD":     {"SQS takes no empty message", "", ""},
	"SQS_INVALID_CHARACTER": {"the payload has bytes that SQS does not take", "have {destination} send base64", ""},
	"SQS_KMS":               {"SQS could not use the queue's KMS key", permitKMS, ""},
	"SQS_MESSAGE_REFUSED":   {"SQS refused the message", "", ""},
	"SQS_NODE_IDENTITY":     {"the sender has no AWS credentials", "", "look at the node's log"},
	"SQS_QUEUE_MISSING":     {"the queue was not found", checkQueue, ""},
	"SQS_REFUSED":           {"the request to SQS was refused", checkQueue, ""},
	"SQS_ROLE":              {"the role could not be assumed", "check its ARN and its trust policy", ""},
	"SQS_ROLE_UNGUARDED":    {"the role does not demand the external ID", "add the ID to its trust policy", ""},
	"SQS_SERVER_ERROR":      {"SQS answered with an error of its own", "", ""},
	"SQS_THROTTLED":         {"SQS asked for fewer requests", "", lowerRate},
	"SQS_TOO_LARGE":         {"the message is larger than SQS allows", "", ""},
	"SQS_WRONG_DIGEST":      {"the answer did not confirm the message", checkQueue, ""},

	// A message can expire behind these, although nothing has failed.
	"PAUSED":       {"{destination} was paused", "", ""},
	"SWITCHED_OFF": {"{destination} was switched off", "", ""},
	"ORDERING_KEY": {"it waited behind an earlier message with the same ordering key", "", ""},
}

var forOperator = strings.NewReplacer("{receiver}", "the receiver", "{destination}", "its destination")

// Text says what happened, in a clause such as "the receiver answered 401". It is empty for an empty class.
func Text(class string) string {
	if statusClass.MatchString(class) {
		return "the receiver answered " + strings.TrimPrefix(class, "HTTP_")
	}
	if known, ok := Classes[class]; ok || class == "" {
		return forOperator.Replace(known.Text)
	}
	return "the error was " + class
}

// Advice says what to check or change, or returns "" if the class suggests nothing.
func Advice(class string) string {
	switch strings.TrimPrefix(statusClass.FindString(class), "HTTP_") {
	case "":
		return forOperator.Replace(cmp.Or(Classes[class].check, Classes[class].Fix))
	case "301", "302", "303", "307", "308":
		return "redirects are not followed, so give the destination the final URL"
	case "401", "403":
		return "check that the receiver has the current signing secret, and that the credentials are right"
	case "404", "405", "410":
		return "check the destination's URL"
	case "429":
		return lowerRate
	}
	return checkLog
}

// reasons has the words for why a message has ended, and for why an attempt is not repeated.
var reasons = map[string]string{
	"PUBLISHED":            "the receiver accepted it",
	"EVIDENCE":             "an operator or later evidence said that it had arrived",
	"PERMANENT_FAILURE":    "the receiver refused it for good",
	"EXHAUSTED":            "its retry policy allowed no further attempt",
	"UNCERTAINTY_GIVEN_UP": "it never got a definite answer",
	"OPERATOR_GAVE_UP":     "an operator gave up on it",
	"LANE_CLOSED":          "its destination was closed or deleted",
	"EXPIRE_AT":            "its expire_at passed",
	"LIFETIME":             "its retry.lifetime passed",
	"CANCELLED":            "it was cancelled",
	"RESCHEDULED":          "it was rescheduled",
	"REPLAYED":             "it was replayed",
	"DISCARDED":            "it failed in a consumer group that keeps no dead letters",
	"ERASED":               "erasing its entry cancels it",
	"HOLD_POLICY":          "the destination does not repeat an attempt that may have arrived",
	"RETRIES_USED":         "the permitted repetitions were used up",
	"DEDUP_WINDOW_CLOSED":  "the receiver would no longer recognize a repetition",
	"ATTEMPTS_USED":        "its attempts were used up",
	"DEADLINE":             "a repetition would come after its deadline",
	"ORDERING_NEEDS_DEDUP": "it has an ordering key, and the receiver is not known to ignore repetitions",
	"RETRY_AFTER":          "the receiver asked for a pause",
}

// Reason explains a terminal reason, or a decision, which is a list of codes with the reason last. It returns "" for an
// unknown one.
func Reason(codes string) string { return reasons[codes[strings.LastIndexByte(codes, ' ')+1:]] }
