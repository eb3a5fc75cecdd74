package messages

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func terminal(s sealanev1.GenerationState_Value) bool {
	return s >= sealanev1.GenerationState_DELIVERED && !cli.IsUnknown(s)
}

// explain returns the description of an enum value from words, or a general one for a value of a later release.
func explain[E interface {
	comparable
	protoreflect.Enum
}](words map[E]string, value E) string {
	if cli.IsUnknown(value) {
		return fmt.Sprintf("a value that this CLI does not know (%d)", value.Number())
	}
	return words[value]
}

var stateMeans = map[sealanev1.GenerationState_Value]string{
	sealanev1.GenerationState_SCHEDULED:     "it waits for its first attempt",
	sealanev1.GenerationState_IN_FLIGHT:     "a request is under way, and its answer is not here yet",
	sealanev1.GenerationState_RETRY_WAIT:    "the receiver does not have it; it is tried again",
	sealanev1.GenerationState_UNCERTAIN:     "nobody can tell whether the receiver has it",
	sealanev1.GenerationState_DELIVERED:     "the receiver has it",
	sealanev1.GenerationState_DEAD_LETTERED: "it failed for good and is kept as a dead letter",
	sealanev1.GenerationState_CANCELLED:     "it was cancelled before it was sent",
	sealanev1.GenerationState_EXPIRED:       "its time ran out before it was delivered",
	sealanev1.GenerationState_SUPERSEDED:    "a later generation took its place",
}

// groupStateMeans overrides stateMeans for the messages of a consumer group.
var groupStateMeans = map[sealanev1.GenerationState_Value]string{
	sealanev1.GenerationState_IN_FLIGHT:  "a consumer holds its lease",
	sealanev1.GenerationState_RETRY_WAIT: "a consumer gave it back; it is delivered again",
	sealanev1.GenerationState_UNCERTAIN:  "a lease ran out, and nobody can tell whether its consumer handled it",
	sealanev1.GenerationState_DELIVERED:  "a consumer handled it",
	sealanev1.GenerationState_CANCELLED:  "it ended without being handled",
}

// doubtfulStateMeans overrides the texts that deny a delivery, for a possible duplicate such as a restored message.
var doubtfulStateMeans = map[sealanev1.GenerationState_Value]string{
	sealanev1.GenerationState_RETRY_WAIT: "it is tried again, though the receiver may already have it",
	sealanev1.GenerationState_CANCELLED:  "it is not sent any more, but the receiver may already have it",
	sealanev1.GenerationState_EXPIRED:    "its time ran out, but the receiver may already have it",
}

func stateText(m *sealanev1.Message) string {
	if at := m.GetEarlierDeliveryAt(); at != nil && m.GetState() != sealanev1.GenerationState_DELIVERED {
		return "this is the state of a resend; the message was delivered at " + cli.Time(at)
	}
	if m.GetReason() == sealanev1.TerminalReason_ERASED {
		return "it is not sent any more; its attempts show whether the receiver may have it"
	}
	if text := doubtfulStateMeans[m.GetState()]; text != "" && m.GetPossibleDuplicate() {
		return text
	}
	if text := groupStateMeans[m.GetState()]; text != "" && groupOf(m.GetDestination()) != "" {
		return text
	}
	return explain(stateMeans, m.GetState())
}

var reasonMeans = map[sealanev1.TerminalReason_Value]string{
	sealanev1.TerminalReason_PUBLISHED:            "the receiver accepted an attempt",
	sealanev1.TerminalReason_EVIDENCE:             "later evidence showed that an unknown attempt had been accepted",
	sealanev1.TerminalReason_PERMANENT_FAILURE:    "the receiver refused the message for good",
	sealanev1.TerminalReason_EXHAUSTED:            "the attempts that the policy allows are used up",
	sealanev1.TerminalReason_UNCERTAINTY_GIVEN_UP: "the policy gave up on an unknown attempt",
	sealanev1.TerminalReason_OPERATOR_GAVE_UP:     "an operator gave up on an unknown attempt",
	sealanev1.TerminalReason_LANE_CLOSED:          "its lane was closed before it was sent",
	sealanev1.TerminalReason_EXPIRE_AT:            "expire_at passed",
	sealanev1.TerminalReason_LIFETIME:             "the lifetime of the retry policy passed",
	sealanev1.TerminalReason_CANCELLED:            "a client cancelled it",
	sealanev1.TerminalReason_RESCHEDULED:          "a client gave it another time",
	sealanev1.TerminalReason_REPLAYED:             "a replay made the next generation",
	sealanev1.TerminalReason_DISCARDED:            "it failed for good in a consumer group that keeps no dead letters",
	sealanev1.TerminalReason_ERASED:               "the entry that it was made of was erased",
}

var dispositionMeans = map[sealanev1.Disposition_Value]string{
	sealanev1.Disposition_DISPOSITION_UNSPECIFIED: "with nothing to say about message or lane",
	sealanev1.Disposition_OK:                      "the receiver accepted it",
	sealanev1.Disposition_MESSAGE_RETRIABLE:       "a later attempt may succeed (MESSAGE_RETRIABLE)",
	sealanev1.Disposition_MESSAGE_PERMANENT:       "no later attempt will succeed (MESSAGE_PERMANENT)",
	sealanev1.Disposition_LANE_UNAVAILABLE:        "the target would have taken no message (LANE_UNAVAILABLE)",
	sealanev1.Disposition_LANE_THROTTLED:          "the target asked for a pause (LANE_THROTTLED)",
	sealanev1.Disposition_FENCED: "the connection had ended, the sender had lost the right to send, " +
		"or a batch was refused as a whole (FENCED)",
	sealanev1.Disposition_ADAPTER_BUG: "the adapter reported something impossible (ADAPTER_BUG)",
}

var originMeans = map[sealanev1.GenerationOrigin_Value]string{
	sealanev1.GenerationOrigin_SUBMIT:     "made by its submit",
	sealanev1.GenerationOrigin_RESCHEDULE: "made by a reschedule",
	sealanev1.GenerationOrigin_REPLAY:     "made by a replay",
}

func originText(m *sealanev1.Message, g *sealanev1.Generation) string {
	if m.GetStream() != "" && g.GetOrigin() == sealanev1.GenerationOrigin_SUBMIT {
		return "made from its entry"
	}
	return explain(originMeans, g.GetOrigin())
}

// workMeans describes what permitted an attempt, unless it was an ordinary first attempt or retry.
var workMeans = map[sealanev1.Work_Value]string{
	sealanev1.Work_WORK_UNSPECIFIED: "",
	sealanev1.Work_INITIAL:          "",
	sealanev1.Work_RETRY:            "",
	sealanev1.Work_UNCERTAIN_RETRY:  " as a repetition that the policy permits",
	sealanev1.Work_OPERATOR_RETRY:   " as a repetition that an operator ordered",
	sealanev1.Work_EXPORT:           " as an export of the dead letter",
}

var workNext = map[sealanev1.Work_Value]string{
	sealanev1.Work_WORK_UNSPECIFIED: "an attempt",
	sealanev1.Work_INITIAL:          "the first attempt",
	sealanev1.Work_RETRY:            "another attempt",
	sealanev1.Work_UNCERTAIN_RETRY:  "a repetition of the unknown attempt",
	sealanev1.Work_OPERATOR_RETRY:   "the repetition that an operator ordered",
	sealanev1.Work_EXPORT:           "an export of the dead letter",
}

var nextMeans = map[sealanev1.NextAttemptReason_Value]string{
	sealanev1.NextAttemptReason_NEXT_ATTEMPT_REASON_UNSPECIFIED: "no stated reason",
	sealanev1.NextAttemptReason_DELIVER_AT:                      "its deliver_at",
	sealanev1.NextAttemptReason_BACKOFF:                         "the policy's backoff",
	sealanev1.NextAttemptReason_SCHEDULE:                        "the policy's schedule",
	sealanev1.NextAttemptReason_RETRY_AFTER:                     "the receiver's Retry-After",
	sealanev1.NextAttemptReason_RETRY_AFTER_CAPPED:              "the receiver's Retry-After, cut to max_backoff",
	sealanev1.NextAttemptReason_LANE:                            "the trouble of its lane",
	sealanev1.NextAttemptReason_UNCERTAIN_RETRY:                 "the uncertainty policy",
	sealanev1.NextAttemptReason_OPERATOR:                        "an operator's order",
	sealanev1.NextAttemptReason_RECOVER:                         "a recover, which sends it sooner when its turn comes",
	sealanev1.NextAttemptReason_WAKE:                            "a sign that the receiver works again",
	sealanev1.NextAttemptReason_KEY_QUEUE:                       "a message that waits behind its ordering key",
}

var deadlineMeans = map[sealanev1.DeadlineReason_Value]string{
	sealanev1.DeadlineReason_DEADLINE_REASON_UNSPECIFIED: "its deadline",
	sealanev1.DeadlineReason_EXPIRE_AT:                   "the client's expire_at",
	sealanev1.DeadlineReason_LIFETIME:                    "the policy's lifetime",
}

// decisionMeans describes what followed an attempt, by the first code of its decision.
var decisionMeans = map[string]string{
	"DELIVERED":               "the message counts as delivered",
	"RETRY":                   "another attempt is planned",
	"UNCERTAIN_RETRY":         "it is repeated, although the receiver may have it",
	"HOLD":                    "it is held until evidence comes or an operator decides",
	"DEAD_LETTER":             "the message became a dead letter",
	"EXPIRE":                  "the message expired",
	"CANCEL":                  "the message was cancelled",
	"ENDED":                   "nothing: the message had ended before",
	"OTHER_ATTEMPT_IN_FLIGHT": "another attempt, which was in flight, decides",
}

// decisionCauses describes why, by the last code of a decision.
var decisionCauses = map[string]string{
	"HOLD_POLICY":          "the destination does not repeat an attempt that may have arrived",
	"RETRIES_USED":         "the permitted repetitions are used up",
	"DEDUP_WINDOW_CLOSED":  "the receiver would no longer recognize a repetition",
	"ATTEMPTS_USED":        "the permitted attempts are used up",
	"EXHAUSTED":            "the permitted attempts are used up",
	"DEADLINE":             "a repetition would come after the message's deadline",
	"ORDERING_NEEDS_DEDUP": "it has an ordering key, and the receiver is not known to ignore repetitions",
	"PERMANENT_FAILURE":    "it was refused for good",
	"LANE_CLOSED":          "its lane is closed",
	"ERASED":               "its entry was erased",
	"EVIDENCE":             "later evidence showed that it had arrived",
	"RETRY_AFTER":          "the receiver asked for a pause",
}

// decisionText puts the codes of an attempt's decision into words. Codes of a later release are shown as they are.
func decisionText(decision string) string {
	first, _, _ := strings.Cut(decision, " ")
	if decisionMeans[first] == "" {
		return cli.Printable(decision)
	}
	last := decision[strings.LastIndexByte(decision, ' ')+1:]
	return decisionMeans[first] + cli.Prefixed(", because ", decisionCauses[last])
}

// groupOf returns the subscription in the name of a consumer group's lane, which is stream:subscription. It returns ""
// for an ordinary destination.
func groupOf(destination string) string {
	_, subscription, _ := strings.Cut(destination, ":")
	return subscription
}

// printOrigin names the entry that a message was made of, if any.
func printOrigin(line func(string, ...any), stream, entry, subscription string) {
	if stream != "" {
		line("  entry      %s of stream %s, for subscription %s", entry, stream, subscription)
	}
}

// keyed is a message, a dead letter or an uncertain attempt.
type keyed interface {
	GetGeneration() uint32
	GetReceiverKey() *sealanev1.ReceiverKey
}

// receiverKey returns the name and value by which the receiver knows a message. Nodes of the first release send no
// ReceiverKey, and deliver only to webhooks.
func receiverKey(id string, of keyed) string {
	if k := of.GetReceiverKey(); k != nil {
		return cli.Printable(k.GetName() + " " + k.GetValue())
	}
	return fmt.Sprintf("webhook-id %s-%d", id, of.GetGeneration())
}

// from formats a time relative to now: `in 3s` or `3s ago`.
func from(t *timestamppb.Timestamp, now time.Time) string {
	d := t.AsTime().Sub(now)
	if d > 0 {
		return "in " + cli.Duration(d)
	}
	return cli.Duration(-d) + " ago"
}
