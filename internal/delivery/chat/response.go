package chat

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strconv"
	"time"

	"github.com/sealane/sealane/policy"
)

// The error classes of refusals whose cause only the body of the response tells.
const (
	ClassDeleted  = policy.ClassWebhookDeleted
	ClassForum    = "CHAT_THREAD_MISSING"
	ClassArchived = "CHAT_CHANNEL_ARCHIVED"
)

// discordClasses has the error class for some of Discord's error codes.
var discordClasses = map[int]string{10015: ClassDeleted, 220001: ClassForum}

// ErrorClass returns the class of a refusal by its body, or "" if the status says all.
func (s Service) ErrorClass(body []byte) string {
	if s == Slack && string(body) == "channel_is_archived" {
		return ClassArchived
	}
	var refusal struct{ Code int }
	if s != Discord || json.Unmarshal(body, &refusal) != nil {
		return ""
	}
	return discordClasses[refusal.Code]
}

// connectorFailure matches the body in which a connector of Teams reports a failure. Its group is Teams's own status.
var connectorFailure = regexp.MustCompile(
	`^(?:Webhook message delivery failed|Microsoft Teams endpoint returned)(?:.*? HTTP error ([45]\d\d))?`)

// HiddenStatus returns the status of a failure that the body of a 200 reports, or 0.
func (s Service) HiddenStatus(body []byte) int {
	match := connectorFailure.FindSubmatch(body)
	if s != Teams || match == nil {
		return 0
	}
	status, err := strconv.Atoi(string(match[1]))
	if err != nil {
		return http.StatusBadGateway // the connector has got no response from Teams
	}
	return status
}

// maxRetryAfter bounds the wait that a response body can ask for. Old versions of Discord's API, which a URL may name,
// give it in milliseconds.
const maxRetryAfter = 5 * time.Minute

// RetryAfter returns the wait that the body of a 429 asks for. Discord gives it there, with a fraction of a second.
func (s Service) RetryAfter(body []byte) (time.Duration, bool) {
	var limit struct {
		Seconds float64 `json:"retry_after"`
	}
	if s != Discord || json.Unmarshal(body, &limit) != nil || limit.Seconds <= 0 {
		return 0, false
	}
	return time.Duration(min(limit.Seconds, maxRetryAfter.Seconds()) * float64(time.Second)), true
}
