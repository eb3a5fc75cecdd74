import { api } from "../api/client";
import { useQuery } from "../api/query";
import type { CountDeadLettersResponse } from "../api/schema";
import { plural } from "../lib/format";
import { withParams } from "../lib/router";
import type { Params } from "../lib/url";
import { Notice } from "../ui/states";

/** Points from the dead letters to the expired messages, which after a long outage may be all that failed. */
export function ExpiredNote({ filter }: { filter: Params }) {
  const params = Object.entries({ ...filter, state: "EXPIRED" }).map(([name, value]) => [`filter.${name}`, value]);
  const { data } = useQuery<CountDeadLettersResponse>(api(["deadLetterCounts"], Object.fromEntries(params)), {
    live: false,
  });
  const unreplayed = data?.groups.reduce((sum, group) => sum + Number(group.kept) - Number(group.replayed), 0);
  if (!unreplayed) return null;
  return (
    <Notice tone="info">
      Not listed here: {data?.next_page_token && "at least "}
      <a href={withParams({ state: "EXPIRED" })}>{plural(unreplayed, "expired message")}</a>.
    </Notice>
  );
}
