import { api } from "../api/client";
import { usePart, useQuery } from "../api/query";
import type { CountDeadLettersResponse, DeadLetterGroup } from "../api/schema";
import { plural, sum } from "../lib/format";
import { isDestination, withParams } from "../lib/router";
import type { Params } from "../lib/url";
import { Notice } from "../ui/states";

const isDeadLetter = ({ reason, destination }: DeadLetterGroup) => reason === "LIFETIME" && isDestination(destination);

/** Points from the dead letters to the expired messages that are not among them. */
export function ExpiredNote({ filter }: { filter: Params }) {
  const params = Object.entries({ ...filter, state: "EXPIRED" }).map(([name, value]) => [`filter.${name}`, value]);
  const url = api(["deadLetterCounts"], Object.fromEntries(params));
  const data = usePart(useQuery<CountDeadLettersResponse>(url, { live: false }));
  const others = data?.groups.filter((group) => !isDeadLetter(group)) ?? [];
  const unreplayed = sum(others, (group) => Number(group.kept) - Number(group.replayed));
  // The state alone would list the expired dead letters again.
  const narrows = data?.groups.some(isDeadLetter) && others.every((group) => group.reason === "EXPIRE_AT");
  if (!unreplayed && !data?.next_page_token) return null;
  return (
    <Notice tone="info">
      Not listed here: {data?.next_page_token && (unreplayed ? "at least " : "any ")}
      <a href={withParams({ state: "EXPIRED", reason: narrows ? "EXPIRE_AT" : undefined })}>
        {unreplayed ? plural(unreplayed, "expired message") : "expired messages"}
      </a>
      .
    </Notice>
  );
}
