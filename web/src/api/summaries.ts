import { api } from "./client";
import { usePart, useQuery } from "./query";
import type { ListDestinationSummariesResponse } from "./schema";

/** Of all names with a prefix, the prefix itself comes first. An empty name loads nothing. */
export const useSummaryQuery = (name: string) =>
  useQuery<ListDestinationSummariesResponse>(
    name && api(["destinationSummaries"], { name_prefix: name, page_size: 1 }),
  );

export const useSummary = (name = "") => usePart(useSummaryQuery(name))?.destinations[0];
