import { useContext } from "preact/hooks";
import { api } from "../api/client";
import { usePage, useQuery } from "../api/query";
import type {
  DestinationSummary,
  GetOverviewResponse,
  Lane,
  ListDestinationSummariesResponse,
  TroubledReader,
} from "../api/schema";
import { link, useParams } from "../lib/router";
import { NamespaceOverview, useRights } from "../shell/session";
import { SendBadge } from "../ui/Badge";
import { Tabs, TextFilter } from "../ui/filters";
import { Card, PageHeader } from "../ui/layout";
import { Empty, LeftOut, Loaded, Notice } from "../ui/states";
import { type Column, PagedTable, Table } from "../ui/Table";
import { Amount, LaneLink } from "../ui/values";
import { laneSuffix, useLaneBacklogs } from "./Lanes";
import { StopList, Stops } from "./Stops";

export function DestinationsPage() {
  const troubled = useParams().show === "troubled";
  const overview = useContext(NamespaceOverview).data;
  return (
    <>
      <PageHeader title="Destinations" about="Each has its own queue, limits and circuit.">
        {useRights().mayCall("ApplyDestination") && (
          <a class="button primary" href={link(["new-destination"])}>
            New destination
          </a>
        )}
      </PageHeader>
      <Stops of={overview} pending={overview?.totals?.pending} />
      <div class="filters">
        <Tabs param="show" options={{ "": "All", troubled: "In trouble" }} />
        {!troubled && <TextFilter param="name" label="Name contains" />}
      </div>
      <Card>{troubled ? <TroubledLanes /> : <AllDestinations />}</Card>
    </>
  );
}

const columns: Column<DestinationSummary>[] = [
  {
    title: "Destination",
    cell: (row) => (
      <>
        <LaneLink name={row.name} />
        <small class="clipped">{row.target_description}</small>
      </>
    ),
  },
  { title: "State", cell: (row) => <SendBadge of={row.send_status} /> },
  { title: "Waiting", numeric: true, cell: (row) => <Amount of={row.waiting} /> },
  { title: "Uncertain", numeric: true, minor: true, cell: (row) => <Amount of={row.totals?.uncertain} /> },
  { title: "Dead letters", numeric: true, minor: true, cell: (row) => <Amount of={row.totals?.dead_letters} /> },
  { title: "Delivered", numeric: true, minor: true, cell: (row) => <Amount of={row.totals?.delivered} /> },
];

export function AllDestinations() {
  const { name } = useParams();
  const query = usePage(
    "destinationSummaries",
    { name_contains: name },
    (page: ListDestinationSummariesResponse) => page.destinations,
  );
  const empty = (
    <Empty icon="send" title="No destinations">
      {name ? `No name contains “${name}”.` : "A destination is a webhook, broker or service that receives messages."}
    </Empty>
  );
  return <PagedTable query={query} id={(row) => row.name} columns={columns} empty={empty} />;
}

const laneColumns = (lanes: Lane[], backlogOf: (lane: Lane) => string): Column<Lane>[] => [
  {
    title: "Destination",
    cell: (lane) => (
      <>
        <LaneLink name={lane.destination} />
        {laneSuffix(lane, lanes)}
        <StopList stops={lane.send_status?.stops} subject={{ destination: lane.destination }} />
      </>
    ),
  },
  { title: "State", cell: (lane) => <SendBadge of={lane.send_status} /> },
  { title: "Backlog", numeric: true, cell: backlogOf },
];

const readerColumns: Column<TroubledReader>[] = [
  {
    title: "Reader",
    cell: ({ subscription, send_status }) => (
      <>
        <a href={link(["subscriptions", subscription])}>{subscription}</a>
        <StopList stops={send_status?.stops} />
      </>
    ),
  },
  { title: "State", cell: (row) => <SendBadge of={row.send_status} /> },
];

const onlyTheNamespace = <p class="padded muted">All destinations are stopped, for the reason above.</p>;

function TroubledLanes() {
  const query = useQuery<GetOverviewResponse>(api(["overview"], { max_troubled_lanes: 100 }));
  const backlogOf = useLaneBacklogs(query.data?.troubled_lanes ?? []);
  const empty = (
    <Empty icon="check" title="Nothing is in trouble">
      Destinations and subscriptions that are paused, failing or behind appear here.
    </Empty>
  );
  return (
    <Loaded query={query}>
      {(overview) => (
        <>
          <Table
            rows={overview.troubled_lanes}
            id={(lane) => `${lane.destination}/${lane.slot}`}
            columns={laneColumns(overview.troubled_lanes, backlogOf)}
            empty={
              !overview.troubled_readers?.length &&
              (overview.stops.length ? onlyTheNamespace : !overview.unreadable_shards.length && empty)
            }
          />
          <Table rows={overview.troubled_readers ?? []} id={(row) => row.subscription} columns={readerColumns} />
          <LeftOut count={overview.unreadable_shards.length} noun="shard" />
          {overview.troubled_lanes_capped && (
            <Notice tone="plain">
              There may be more. <code>sealane lane list --troubled</code> examines them all.
            </Notice>
          )}
        </>
      )}
    </Loaded>
  );
}
