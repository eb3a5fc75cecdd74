package messages

import (
	"cmp"
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/phrase/failure"
	"github.com/sealane/sealane/internal/stream"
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
	sealanev1.GenerationState_SUPERSEDED:    "it was rescheduled or replayed",
}

// groupStateMeans overrides stateMeans for the messages of a consumer group.
var groupStateMeans = map[sealanev1.GenerationState_Value]string{
	sealanev1.GenerationState_IN_FLIGHT:  "a consumer holds its lease",
	sealanev1.GenerationState_RETRY_WAIT: "a consumer gave it back; it is delivered again",
	sealanev1.GenerationState_UNCERTAIN:  "a lease ran out, and nobody can tell whether its consumer handled it",
	sealanev1.GenerationState_DELIVERED:  "a consumer handled it",
	sealanev1.GenerationState_CANCELLED:  "it ended without being handled",
}

// delayedStateMeans overrides stateMeans for a delayed publish.
var delayedStateMeans = map[sealanev1.GenerationState_Value]string{
	sealanev1.GenerationState_SCHEDULED:  "it waits to be appended to the stream",
	sealanev1.GenerationState_RETRY_WAIT: "it waits to be appended to the stream",
	sealanev1.GenerationState_DELIVERED:  "it was appended to the stream; `sealane trace` follows it from there",
}

// doubtfulStateMeans overrides the texts that deny a delivery, for a message that the receiver may have acted on.
var doubtfulStateMeans = map[sealanev1.GenerationState_Value]string{
	sealanev1.GenerationState_RETRY_WAIT: "it is tried again, though the receiver may already have it",
	sealanev1.GenerationState_CANCELLED:  "it is not sent any more, but the receiver may already have it",
	sealanev1.GenerationState_EXPIRED:    "its time ran out, but the receiver may already have it",
}

func isDoubtful(m *sealanev1.Message) bool {
	return m.GetPossibleDuplicate() || m.GetHadReceiverError()
}

func stateText(m *sealanev1.Message) string {
	if at := m.GetEarlierDeliveryAt(); at != nil && m.GetState() != sealanev1.GenerationState_DELIVERED {
		return "this is the state of a resend; the message was delivered at " + cli.Time(at)
	}
	if m.GetReason() == sealanev1.TerminalReason_ERASED {
		return "it is not sent any more; its attempts show whether the receiver may have it"
	}
	if text := delayedStateMeans[m.GetState()]; text != "" && stream.IsStream(m.GetDestination()) {
		return text
	}
	if text := doubtfulStateMeans[m.GetState()]; text != "" && isDoubtful(m) {
		return text
	}
	if text := groupStateMeans[m.GetState()]; text != "" && groupOf(m.GetDestination()) != "" {
		return text
	}
	return explain(stateMeans, m.GetState())
}

// endingText says why a message has ended.
func endingText(reason sealanev1.TerminalReason_Value, verbose cli.Verbosity) string {
	return cmp.Or(failure.Reason(reason.String()), explain(nil, reason)) + verbose.Detail(" (%s)", reason)
}

var resultMeans = map[sealanev1.SideEffect_Value]string{
	sealanev1.SideEffect_PUBLISHED:     "delivered",
	sealanev1.SideEffect_NOT_PUBLISHED: "not delivered",
	sealanev1.SideEffect_UNKNOWN:       "outcome unknown",

	sealanev1.SideEffect_RECEIVER_ERROR: "failed, but may have been acted on",
}

// outcomeText says whether an attempt has delivered the message, and how the receiver answered.
func outcomeText(o *sealanev1.Outcome) string {
	class := o.GetEvidence().GetErrorClass()
	if status := o.GetEvidence().GetStatus(); class == "" && status != 0 {
		class = fmt.Sprint("HTTP_", status)
	}
	return explain(resultMeans, o.GetSideEffect()) + cli.Prefixed(": ", cli.Printable(failure.Text(class)))
}

var originMeans = map[sealanev1.GenerationOrigin_Value]string{
	sealanev1.GenerationOrigin_SUBMIT:     "Accepted",
	sealanev1.GenerationOrigin_RESCHEDULE: "Rescheduled",
	sealanev1.GenerationOrigin_REPLAY:     "Replayed",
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
	sealanev1.NextAttemptReason_BACKOFF:                         "the retry backoff",
	sealanev1.NextAttemptReason_SCHEDULE:                        "the retry schedule",
	sealanev1.NextAttemptReason_RETRY_AFTER:                     "the receiver's Retry-After",
	sealanev1.NextAttemptReason_RETRY_AFTER_CAPPED:              "the receiver's Retry-After, cut to max_backoff",
	sealanev1.NextAttemptReason_LANE:                            "the trouble of its destination",
	sealanev1.NextAttemptReason_UNCERTAIN_RETRY:                 "the uncertainty policy",
	sealanev1.NextAttemptReason_OPERATOR:                        "an operator's order",
	sealanev1.NextAttemptReason_RECOVER:                         "a recover, which sends it sooner when its turn comes",
	sealanev1.NextAttemptReason_WAKE:                            "a sign that the receiver works again",
	sealanev1.NextAttemptReason_KEY_QUEUE:                       "a message that waits behind its ordering key",
}

var deadlineMeans = map[sealanev1.DeadlineReason_Value]string{
	sealanev1.DeadlineReason_DEADLINE_REASON_UNSPECIFIED: "its deadline",
	sealanev1.DeadlineReason_EXPIRE_AT:                   "the client's expire_at",
	sealanev1.DeadlineReason_LIFETIME:                    "its retry.lifetime",
}

// decisionMeans describes what followed an attempt, by the first code of its decision.
var decisionMeans = map[string]string{
	"DELIVERED":               "the message counts as delivered",
	"RETRY":                   "another attempt is planned",
	"UNCERTAIN_RETRY":         "it is repeated, although the receiver may have it",
	"HOLD":                    "it waits for an operator",
	"DEAD_LETTER":             "the message became a dead letter",
	"EXPIRE":                  "the message expired",
	"CANCEL":                  "the message was cancelled",
	"ENDED":                   "nothing: the message had ended before",
	"OTHER_ATTEMPT_IN_FLIGHT": "another attempt, which was in flight, decides",
}

// decisionText puts the codes of an attempt's decision into words. Codes of a later release are shown as they are.
func decisionText(decision string) string {
	first, _, _ := strings.Cut(decision, " ")
	if decisionMeans[first] == "" {
		return cli.Printable(decision)
	}
	return decisionMeans[first] + cli.Prefixed(", because ", failure.Reason(decision))
}

// groupOf returns the subscription in the name of a consumer group's lane, which is stream:subscription. It returns ""
// for an ordinary destination.
func groupOf(destination string) string {
	_, subscription, _ := strings.Cut(destination, ":")
	return subscription
}

// printOrigin names the entry that a message was made of, if any.
func printOrigin(line func(string, ...any), of, entry, subscription string) {
	if entry != "" {
		line("  entry      %s of stream %s%s", entry, of, cli.Prefixed(", for subscription ", subscription))
	}
}

// keyed is a message, a dead letter or an uncertain attempt.
type keyed interface {
	GetGeneration() uint32
	GetReceiverKey() *sealanev1.ReceiverKey
}

// receiverKey returns the name and value by which the receiver knows a message. There is no ReceiverKey if the shard
// lacks the message's destination version.
func receiverKey(id string, of keyed) string {
	if k := of.GetReceiverKey(); k != nil {
		return cli.Printable(k.GetName() + " " + k.GetValue())
	}
	return fmt.Sprintf("webhook-id %s-%d", id, of.GetGeneration())
}

// stateName returns the name of a message's state or fate. A failure that another message has made good is COVERED.
func stateName(state fmt.Stringer, m *sealanev1.MessageSummary) string {
	if m.GetCoveredBy() != "" && m.GetEarlierDeliveryAt() == nil {
		return "COVERED"
	}
	return state.String()
}
