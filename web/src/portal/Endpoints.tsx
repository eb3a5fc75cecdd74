import { useContext } from "preact/hooks";
import { api, get } from "../api/client";
import { usePart, useQuery } from "../api/query";
import type { Destination, DestinationSummary } from "../api/schema";
import { addressOf } from "../api/targets";
import { chatName } from "../lib/chat";
import { count, mayBeAny, plural } from "../lib/format";
import { link } from "../lib/router";
import { Card, PageHeader } from "../ui/layout";
import { Empty, Loaded } from "../ui/states";
import { type Column, Table } from "../ui/Table";
import { Amount } from "../ui/values";
import { Link, useMay } from "./session";
import { StatusBadges } from "./stops";

type Row = { endpoint: Destination; summary?: DestinationSummary };

async function loadAll<T>(listing: string) {
  const rows: T[] = [];
  for (let page_token = ""; ;) {
    const page = await get<{ destinations: T[]; next_page_token: string }>(api([listing], { page_token }));
    rows.push(...page.destinations);
    page_token = page.next_page_token;
    if (!page_token) return rows;
  }
}

async function load(): Promise<Row[]> {
  const [endpoints, summaries] = await Promise.all([
    loadAll<Destination>("destinations"),
    loadAll<DestinationSummary>("destinationSummaries"),
  ]);
  return endpoints
    .map((endpoint) => ({ endpoint, summary: summaries.find(({ name }) => name === endpoint.name) }))
    .sort((a, b) => (addressOf(a.endpoint) ?? "").localeCompare(addressOf(b.endpoint) ?? ""));
}

export function eventTypesText({ subscribe }: Destination, summary?: DestinationSummary) {
  const types = subscribe?.event_types.join(", ");
  const filtered = summary?.attribute_filter || Object.keys(subscribe?.attributes ?? {}).length > 0;
  return filtered ? `${types || "All types"}, with a filter on attributes` : types || "All events";
}

export const useEndpoints = () => usePart(useQuery("destinations", { load: loadAll<Destination>, live: false }));
export const useSummaries = () =>
  usePart(useQuery("destinationSummaries", { load: loadAll<DestinationSummary>, live: false }));

const failedCount = (summary?: DestinationSummary) =>
  Number(summary?.totals?.dead_letters ?? 0) + Number(summary?.totals?.expired ?? 0);

const columns: Column<Row>[] = [
  {
    title: "Endpoint",
    cell: ({ endpoint }) => (
      <>
        <a href={link(["endpoints", endpoint.name])}>{addressOf(endpoint)}</a>
        <small>{[chatName(endpoint.http?.format), endpoint.description].filter(Boolean).join(" · ")}</small>
      </>
    ),
  },
  {
    title: "Receives",
    minor: true,
    cell: ({ endpoint, summary }) => <div class="clipped">{eventTypesText(endpoint, summary)}</div>,
  },
  { title: "Waiting", numeric: true, minor: true, cell: ({ summary }) => <Amount of={summary?.waiting} /> },
  { title: "Failed", numeric: true, minor: true, cell: ({ summary }) => <Amount of={failedCount(summary)} /> },
  {
    title: "State",
    numeric: true,
    cell: ({ summary }) => (
      <>
        <StatusBadges of={summary?.send_status} />
        {mayBeAny(summary?.waiting) && <small class="for-minor">{count(summary?.waiting)} waiting</small>}
        {failedCount(summary) > 0 && <small class="for-minor">{count(failedCount(summary))} failed</small>}
      </>
    ),
  },
];

export function EndpointsPage() {
  const { max_endpoints } = useContext(Link);
  const query = useQuery("endpoints", { load });
  const full = query.data && query.data.length >= max_endpoints;
  const empty = (
    <Empty icon="send" title="No endpoints yet">
      An endpoint is a URL of yours that receives events.
    </Empty>
  );
  return (
    <>
      <PageHeader
        title="Endpoints"
        about={
          full ? `You have reached the limit of ${plural(max_endpoints, "endpoint")}.` : "Where your events are sent."
        }
      >
        {useMay("edit") && !full && (
          <a class="button primary" href={link(["new"])}>
            Add endpoint
          </a>
        )}
      </PageHeader>
      <Card>
        <Loaded query={query}>
          {(rows) => <Table rows={rows} id={(row) => row.endpoint.name} columns={columns} empty={empty} />}
        </Loaded>
      </Card>
    </>
  );
}
