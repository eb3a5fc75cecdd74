import { type Subject, useStopAction } from "../actions/remedies";
import type { Backlog, NewEvents, Stop } from "../api/schema";
import { type Count, exactTime, mayBeAny, plural, sentence } from "../lib/format";
import { ActionButton } from "../ui/Actions";
import { Notice } from "../ui/states";
import { prose } from "../ui/values";

function originOf({ since, actor, reason }: Stop) {
  const hidden = actor === "(hidden)";
  const origin = [since && `since ${exactTime(since)}`, actor && `by ${hidden ? "the provider" : actor}`];
  return sentence(origin.filter(Boolean).join(", ")) + (reason && !hidden ? `: ${reason}` : "");
}

/** The server's reasons why nothing is sent. With a subject, each has the button that ends it. */
export function StopList({ stops = [], subject }: { stops?: Stop[]; subject?: Subject }) {
  const actionFor = useStopAction(stops);
  return stops.map((stop) => (
    <div key={stop.cause} class="spread stop">
      <div class="breakable">
        {prose(stop.explanation)}
        <small>{originOf(stop)}</small>
      </div>
      <ActionButton action={subject && actionFor(stop, subject)} look="primary" />
    </div>
  ));
}

const newEvents: Partial<Record<NewEvents, string>> = {
  SENT: "New events are still sent.",
  WAIT: "New events are kept, and wait.",
  SKIPPED: "New events are skipped.",
  REFUSED: "New events are refused.",
};

type Props = {
  of?: { stops: Stop[]; new_events?: NewEvents };
  waiting?: Backlog;
  /** For a namespace, whose count has no events that wait in a stream. */
  pending?: Count;
  subject?: Subject;
};

/** Shows why a namespace, a destination or a subscription is not sending. A namespace's first stop is its worst. */
export function Stops({ of, waiting, pending, subject = {} }: Props) {
  if (!of?.stops[0]) return null;
  return (
    <Notice tone="warn">
      <StopList stops={of.stops} subject={subject} />
      <p class="stop">
        {mayBeAny(waiting) && <strong>{sentence(plural(waiting, "message"))} waiting. </strong>}
        {mayBeAny(pending) && <strong>{plural(pending, "message")} pending. </strong>}
        {newEvents[of.new_events ?? of.stops[0].new_events]}
      </p>
    </Notice>
  );
}
