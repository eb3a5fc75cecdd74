import { api, hasStatus } from "../api/client";
import { useQuery } from "../api/query";
import type { ListDestinationSummariesResponse } from "../api/schema";
import { useSummaryQuery } from "../api/summaries";
import { duration, mayBeAny, plural, sentence } from "../lib/format";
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

/** Names the destinations whose messages expire during a pause. Without a name it looks at all of the namespace. */
export function LifetimeNotice({ name }: { name?: string }) {
  const url = api(["destinationSummaries"], { name_prefix: name, page_size: name ? 1 : 1000 });
  const { data, error } = useQuery<ListDestinationSummariesResponse>(url, { live: false });
  if (error && !hasStatus(error, 403)) return <Notice tone="warn">The lifetimes could not be read.</Notice>;
  const limited = data?.destinations.filter(({ written_lifetime }) => written_lifetime) ?? [];
  if (!limited.length) return null;
  const list = limited.map((one) => (name ? "" : `${one.name} after `) + duration(one.written_lifetime)).join(", ");
  return (
    <Notice tone="warn">
      A lifetime that was set keeps running, so what waits will expire{name ? " after" : ": for"} {list}.
      {!name && data?.next_page_token && " Only the first 1,000 destinations were examined."}
    </Notice>
  );
}
