import { useContext, useState } from "preact/hooks";
import { api } from "../api/client";
import { usePage, useQuery } from "../api/query";
import type { GetOverviewResponse, Lane, ListNamespacesResponse, Namespace } from "../api/schema";
import { laneLink, link, useParams } from "../lib/router";
import { namespaceLink } from "../shell/namespace";
import { Caller, useRights } from "../shell/session";
import { Badge, SendBadge } from "../ui/Badge";
import { Button } from "../ui/controls";
import { Dialog, openDialog } from "../ui/Dialog";
import { LiveInput, TextFilter } from "../ui/filters";
import { Card, PageHeader } from "../ui/layout";
import { Empty, LeftOut, Loaded, Notice } from "../ui/states";
import { type Column, PagedTable, Table } from "../ui/Table";
import { Amount, prose, Time } from "../ui/values";
import { laneSuffix } from "./Lanes";
import { ClusterAttention } from "./Overview";
import { StopList } from "./Stops";

const searchLabel = "Name, description or label";
export const namespaceFilter = (text = "") => (text.includes("=") ? { label: text.trim() } : { search: text.trim() });

export function NamespaceState({ namespace: { active, deletion_id, suspended, paused } }: { namespace: Namespace }) {
  if (deletion_id) return <Badge tone="warn">Being deleted</Badge>;
  if (suspended) return <Badge tone="warn">Deleted, can be restored</Badge>;
  if (!active) return <Badge tone="warn">Revoked</Badge>;
  return paused ? <Badge tone="warn">Paused</Badge> : null;
}

export const labelsText = ({ labels }: Namespace) =>
  Object.entries(labels)
    .map((label) => label.join("="))
    .join(", ");

/** The default namespace is no customer's, so its link always leads to the overview. */
const customerView = link(["customer"]);

const nameColumn = (view?: string): Column<Namespace> => ({
  title: "Namespace",
  cell: (row) => (
    <>
      <a href={namespaceLink(row.name, row.name === "default" && view === customerView ? undefined : view)}>
        {row.name}
      </a>{" "}
      <NamespaceState namespace={row} />
      <small class="clipped">{row.description}</small>
    </>
  ),
});

const columns: Column<Namespace>[] = [
  nameColumn(customerView),
  { title: "Labels", minor: true, cell: (row) => <small class="clipped">{labelsText(row)}</small> },
  { title: "Created", numeric: true, cell: (row) => <Time at={row.created?.at} /> },
];

const noMatch = (
  <Empty icon="search" title="No such namespace">
    A label that is written as key=value must be complete, and its case matters.
  </Empty>
);

export function NamespacesPage() {
  const { find, deleted } = useParams();
  const query = usePage("namespaces", namespaceFilter(find), (page: ListNamespacesResponse) => page.namespaces);
  return (
    <>
      <PageHeader title="All namespaces" about="Who is in trouble, across the cluster." />
      {deleted && <Notice tone="info">“{deleted}” was deleted for good, and cannot be restored.</Notice>}
      <ClusterAttention />
      {useRights().mayCall("GetOverview") && <Troubled />}
      <div class="filters wide">
        <TextFilter param="find" label={searchLabel} />
      </div>
      <Card>
        <PagedTable query={query} id={(row) => row.name} columns={columns} empty={noMatch} />
      </Card>
    </>
  );
}

const laneColumns = (lanes: Lane[]): Column<Lane>[] => [
  {
    title: "Destination",
    cell: (lane) => (
      <>
        <a href={namespaceLink(lane.namespace, laneLink(lane.destination))}>
          {lane.namespace} / {lane.destination}
        </a>
        {laneSuffix(lane, lanes)}
        <StopList stops={lane.send_status?.stops} />
      </>
    ),
  },
  { title: "State", cell: (lane) => <SendBadge of={lane.send_status} /> },
  { title: "Pending", numeric: true, cell: (lane) => <Amount of={lane.pending} /> },
];

function Troubled() {
  const query = useQuery<GetOverviewResponse>(api(["overview"], { all_namespaces: true, max_troubled_lanes: 50 }));
  return (
    <Card title="In trouble">
      <Loaded query={query}>
        {({ troubled_lanes, troubled_lanes_capped, unreadable_shards, paused }) => (
          <>
            {paused && <Notice tone="warn">{prose(paused)}</Notice>}
            <Table
              rows={troubled_lanes}
              id={(lane) => `${lane.namespace}/${lane.destination}/${lane.slot}`}
              columns={laneColumns(troubled_lanes)}
              empty={
                !unreadable_shards.length &&
                !paused && <p class="padded muted">No destination is paused, blocked or failing.</p>
              }
            />
            {troubled_lanes_capped && <Notice tone="plain">There may be more. These have the largest backlogs.</Notice>}
            <LeftOut count={unreadable_shards.length} noun="shard" />
          </>
        )}
      </Loaded>
    </Card>
  );
}

export const showNamespaceSwitch = () => openDialog(<NamespaceSwitch />);

/** Says where a search has looked, and offers to repeat it elsewhere. Only a platform has other namespaces. */
export function SearchedNamespace() {
  const { namespace } = useContext(Caller);
  const { entersNamespaces, mayCall } = useRights();
  if (!entersNamespaces || !mayCall("SearchNames")) return null;
  return (
    <Notice tone="plain">
      <div class="spread">
        <span>
          Keys and names were searched only in the namespace <strong>{namespace}</strong>.
        </span>
        <Button onClick={() => openDialog(<NamespaceSwitch view={location.hash} />)}>Search another namespace</Button>
      </div>
    </Notice>
  );
}

/** It asks the server for a few matches, since a cluster may have tens of thousands of namespaces. */
function NamespaceSwitch({ view }: { view?: string }) {
  const [text, setText] = useState("");
  const query = useQuery<ListNamespacesResponse>(api(["namespaces"], { ...namespaceFilter(text), page_size: 8 }), {
    live: false,
  });
  return (
    <Dialog title="Switch namespace">
      <LiveInput label={searchLabel} focused value={text} onSettled={setText} />
      <Loaded query={query}>
        {({ namespaces, next_page_token }) => (
          <>
            <Table rows={namespaces} id={(row) => row.name} columns={[nameColumn(view)]} empty={noMatch} />
            {next_page_token && <small>There are more. Type to narrow the list.</small>}
          </>
        )}
      </Loaded>
    </Dialog>
  );
}
