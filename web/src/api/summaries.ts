import { api } from "./client";
import { usePart, useQuery } from "./query";
import type { ListDestinationSummariesResponse } from "./schema";

/** Of all names with a prefix, the prefix itself comes first. An empty name loads nothing. */
export const useSummaryQuery = (name: string) =>
  useQuery<ListDestinationSummariesResponse>(
    name && api(["destinationSummaries"], { name_prefix: name, page_size: 1 }),
  );

export const useSummary = (name = "") => usePart(useSummaryQuery(name))?.destinations[0];

/** Loads the state and the counts of some destinations, and returns the function that finds one of them. */
export function useSummaries(names: string[]) {
  const url = names.length ? api(["destinationSummaries"], { names }) : "";
  const summaries = usePart(useQuery<ListDestinationSummariesResponse>(url))?.destinations;
  return (name: string) => summaries?.find((summary) => summary.name === name);
}
