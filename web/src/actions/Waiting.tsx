import { useSummaryQuery } from "../api/summaries";
import { mayBeAny, plural, sentence } from "../lib/format";
import { Notice } from "../ui/states";

type Props = { name: string; noun: "message" | "event"; tone: "info" | "warn"; outcome: string };

/** Says in a dialog how much waits for a destination, and what the action does with it. */
export function WaitingNotice({ name, noun, tone, outcome }: Props) {
  const { data, error } = useSummaryQuery(name);
  const waiting = data?.destinations[0]?.waiting;
  if (error) return <Notice tone="warn">Its waiting {noun}s could not be counted.</Notice>;
  if (!mayBeAny(waiting)) return null;
  return (
    <Notice tone={tone}>
      <strong>{sentence(plural(waiting, `waiting ${noun}`))}</strong> {outcome}.
    </Notice>
  );
}
