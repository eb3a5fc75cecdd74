import type { ComponentChildren } from "preact";
import type { SendStatus, Stop, StopCause, WaitCause, Waiting } from "../api/schema";
import { useSummary } from "../api/summaries";
import { exactTime, words } from "../lib/format";
import { Badge, type Tone } from "../ui/Badge";
import { Notice } from "../ui/states";
import { failureAndCause, laneErrorText } from "./words";

const causes: Partial<Record<StopCause, { state: string; tone: Tone; text: string }>> = {
  ON_HOLD: { state: "On hold", tone: "warn", text: "The provider has paused the endpoint, or closed it." },
  SWITCHED_OFF: { state: "Off", tone: "plain", text: "The endpoint is switched off." },
  PAUSED: { state: "Paused", tone: "warn", text: "The endpoint is paused." },
  DISABLED: { state: "Disabled", tone: "bad", text: "The endpoint was disabled{on} because it kept failing." },
  FAILING: { state: "Failing", tone: "bad", text: "Nothing has been delivered{since}." },
  UNCERTAIN: {
    state: "Unconfirmed",
    tone: "warn",
    text: "Some events were not confirmed. They, and any that must follow them, wait until they are sent again.",
  },
};

export const lookOf = ({ cause }: Stop) =>
  causes[cause] ?? {
    state: words(cause),
    tone: "warn" as const,
    text: `The endpoint is ${words(cause).toLowerCase()}.`,
  };

export const hasStop = (stops: Stop[], ...wanted: StopCause[]) => stops.some(({ cause }) => wanted.includes(cause));

/** A failing endpoint is still tried, and an unconfirmed event holds back only some others. */
export const sendsDespite = (stops: Stop[]) => stops.every((stop) => hasStop([stop], "FAILING", "UNCERTAIN"));

export function stopText(stop: Stop, chat = false) {
  const at = stop.since && exactTime(stop.since);
  const text = lookOf(stop)
    .text.replace("{on}", at ? ` on ${at}` : "")
    .replace("{since}", at ? ` since ${at}` : " lately");
  return `${text} ${failureAndCause(stop, chat)}`.trim();
}

export const newEventsTexts: Record<string, string> = {
  WAIT: "New events wait.",
  SKIPPED: "New events are skipped.",
  REFUSED: "New events are refused.",
};

export function StatusBadges({ of }: { of?: SendStatus }) {
  if (!of) return null;
  const looks = of.stops.length ? of.stops.map(lookOf) : [{ state: "Active", tone: "good" as const }];
  return (
    <span class="inline badges">
      {looks.map(({ state, tone }) => (
        <Badge key={state} tone={tone}>
          {state}
        </Badge>
      ))}
    </span>
  );
}

const waitTexts: Partial<Record<WaitCause, string>> = {
  ANSWER: "It is being sent, and waits for the endpoint's answer.",
  DECISION: "The endpoint may have it, but did not confirm that. It is sent again only on request.",
  ORDERING_KEY: "It waits for an earlier event that must arrive first.",
  SCHEDULE: "It is scheduled for a later time.",
  RETRY: "It waits for its next attempt.",
  CIRCUIT: "The endpoint is tried again from time to time, and the event waits until that succeeds.",
  BLOCKED: "The event waits until the endpoint can be reached.",
  TURN: "It waits for its turn.",
};

const afterFailure: WaitCause[] = ["DECISION", "RETRY", "CIRCUIT"];

/** What a delivery waits for, in words for the owner of the receiver. `lastClass` is that of its last attempt. */
export function waitText({ cause, lane_error, stops }: Waiting, lastClass = "", chat = false) {
  if (stops.length) return `The event waits. ${stops.map((stop) => stopText(stop, chat)).join(" ")}`;
  const own = afterFailure.includes(cause) ? failureAndCause({ error_class: lastClass }, chat) : "";
  const failure = lane_error ? failureAndCause(lane_error, chat, laneErrorText(lane_error)) : own;
  return `${failure} ${waitTexts[cause] ?? ""}`.trim();
}

type OutcomeProps = { name: string; ends?: StopCause[]; children?: ComponentChildren };

/** Names the stops that an action leaves. Its promise, the children, is shown only if those do not rule it out. */
export function Outcome({ name, ends = [], children }: OutcomeProps) {
  const left = useSummary(name)?.send_status?.stops.filter(({ cause }) => !ends.includes(cause));
  if (!left) return null;
  return (
    <>
      {sendsDespite(left) && children}
      {left.length > 0 && (
        <Notice tone="warn">
          {!sendsDespite(left) && "Even after this, nothing is sent. "}
          {left.map((stop) => stopText({ ...stop, error_class: "", error_subclass: "" })).join(" ")}
        </Notice>
      )}
    </>
  );
}
