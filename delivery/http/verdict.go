package webhook

import (
	"net/http"

	"github.com/sealane/sealane/policy"
)

// Verdict is a destination's own reading of a status.
type Verdict string

// The verdicts of status rules.
const (
	VerdictDelivered  Verdict = "delivered"
	VerdictRetry      Verdict = "retry"
	VerdictDeadLetter Verdict = "dead_letter"
	VerdictLane       Verdict = "lane"
	VerdictUncertain  Verdict = "uncertain"
	// VerdictLaneOrMessage reads a status as 404 is read.
	VerdictLaneOrMessage Verdict = "lane_or_message"
)

const (
	statusRuleID = "HTTP_STATUS_RULE"
	// classRuleLane replaces HTTP_<status>, by which the engine could still blame the message.
	classRuleLane = "STATUS_RULE_LANE"
)

var verdictRules = map[Verdict]rule{
	VerdictDelivered:     {statusRuleID, policy.Published, policy.OK},
	VerdictRetry:         {statusRuleID, policy.NotPublished, policy.MessageRetriable},
	VerdictDeadLetter:    {statusRuleID, policy.NotPublished, policy.MessagePermanent},
	VerdictLane:          {statusRuleID, policy.NotPublished, policy.LaneUnavailable},
	VerdictLaneOrMessage: {statusRuleID, policy.NotPublished, policy.LaneUnavailable},
	VerdictUncertain:     {statusRuleID, policy.Unknown, policy.MessageRetriable},
}

// verdictOf returns the destination's own reading of a status, if it has one. A receiver that may answer 400 to
// everything may do so with any other status that refuses a message for good, so lane_or_message for 400 covers those.
func (s *Spec) verdictOf(status int) (Verdict, bool) {
	if verdict, ok := s.StatusRules[status]; ok {
		return verdict, true
	}
	refuses := statusRule(status, false, s.Strict).disposition == policy.MessagePermanent
	if refuses && s.StatusRules[http.StatusBadRequest] == VerdictLaneOrMessage {
		return VerdictLaneOrMessage, true
	}
	return "", false
}
