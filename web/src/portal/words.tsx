import type { Fate, GenerationState, LaneError, MessageSummary } from "../api/schema";
import { classOfAnswer, explainFailure, failureSentences } from "../lib/failures";
import { words } from "../lib/format";
import { Badge, type Tone } from "../ui/Badge";

/** Explains an error class to the endpoint's owner. The receiver may be a server of theirs, a chat or a queue. */
export const failureText = (errorClass: string) => explainFailure(errorClass, "the endpoint");

type Failure = { error_class: string; error_subclass?: string };

const classOf = ({ error_class, error_subclass }: Failure) => error_subclass || error_class;

export const failureAndCause = (failure: Failure, chat: boolean, text = failureText(classOf(failure))) =>
  failureSentences(failure.error_class, text, chat);

/** The classes of an event that expired although nothing had failed. */
const holds = ["ORDERING_KEY", "PAUSED", "SWITCHED_OFF"];

export const hasFailed = ({ state, last_error_class }: MessageSummary) =>
  state !== "DELIVERED" && !!last_error_class && !holds.includes(last_error_class);

const deliveries: Partial<Record<GenerationState, [string, Tone]>> = {
  SCHEDULED: ["Waiting", "plain"],
  IN_FLIGHT: ["Sending", "info"],
  RETRY_WAIT: ["Retrying", "info"],
  UNCERTAIN: ["Unconfirmed", "warn"],
  DELIVERED: ["Delivered", "good"],
  DEAD_LETTERED: ["Failed", "bad"],
  EXPIRED: ["Expired", "bad"],
};

type Delivery = Pick<MessageSummary, "state" | "earlier_delivery_at" | "covered_by">;

/** An event that has arrived once is delivered, whatever becomes of a resend. */
export function DeliveryBadge({ of }: { of: Delivery }) {
  if (of.covered_by && !of.earlier_delivery_at) return <Badge tone="plain">Covered</Badge>;
  const state = of.earlier_delivery_at ? "DELIVERED" : of.state;
  const [text, tone] = deliveries[state] ?? [words(state), "plain"];
  return <Badge tone={tone}>{text}</Badge>;
}

const resendTexts: Partial<Record<GenerationState, string>> = {
  DELIVERED: "",
  UNCERTAIN: "A resend was not confirmed",
  DEAD_LETTERED: "A resend failed",
  EXPIRED: "A resend expired",
  CANCELLED: "A resend was cancelled",
};

/** What became of the resend of a delivered event. It is empty if there was none, or if it was delivered too. */
export const resendText = ({ state, earlier_delivery_at }: Delivery) =>
  earlier_delivery_at ? (resendTexts[state] ?? "A resend is pending") : "";

export const coveredText = "Another delivery of this event counts in its place";

/** Why a listed event has not arrived. */
export function causeText({ state, covered_by, lane_error, last_status, last_error_class }: MessageSummary) {
  if (covered_by) return coveredText;
  if (lane_error) return laneErrorText(lane_error);
  return state === "DELIVERED" ? "" : failureText(classOfAnswer(last_status, last_error_class));
}

/** Explains a failure that is not among an event's attempts. A status was the answer to another event. */
export const laneErrorText = (error: LaneError) =>
  `${failureText(classOf(error))}${/^HTTP_\d+$/.test(error.error_class) ? " to another event" : ""}`;

const absenceTexts: Partial<Record<Fate, string>> = {
  DELIVERED: "The endpoint accepted it. Its attempts are no longer kept.",
  FAILED: "It could not be delivered. Its attempts are no longer kept.",
  EXPIRED: "Its time ran out before it was delivered.",
  CANCELLED: "It was cancelled before it was delivered.",
  FILTERED_OUT: "The endpoint's filter did not include this event.",
  OTHER_VERSION: "The endpoint gets another version of this event type.",
  WITHDRAWN: "The provider has withdrawn this event.",
  SWITCHED_OFF: "The endpoint was switched off.",
  CREATED_LATER: "The endpoint was added after this event.",
  SKIPPED: "It was skipped on request.",
  ERASED: "Its content was erased, and it is not sent any more.",
  NOT_KNOWN: "There is no record of whether it was delivered.",
};

/** What became of an event of which an endpoint has no listed delivery. */
export const absenceText = (fate: Fate, entryRemoved: boolean) =>
  `${absenceTexts[fate] ?? ""}${entryRemoved ? " The event is no longer kept." : ""}`;
