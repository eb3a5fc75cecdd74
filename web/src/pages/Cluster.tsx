import { useClusterPause } from "../actions/pauses";
import { api, hasStatus } from "../api/client";
import { useQuery } from "../api/query";
import type { Cluster, Node, RecoveryPoint, Replica, Shard } from "../api/schema";
import { count, duration, plural, words } from "../lib/format";
import { useRights } from "../shell/session";
import { ActionButton } from "../ui/Actions";
import { Badge } from "../ui/Badge";
import { Card, PageHeader } from "../ui/layout";
import { Loaded, Notice } from "../ui/states";
import { type Column, Table } from "../ui/Table";
import { Amount, prose, Time } from "../ui/values";
import { Findings, Health } from "./Findings";
import { UndoneChanges } from "./UndoneChanges";

type Props = { cluster: Cluster };
type Group = Shard & { name: string };

export const useCluster = () => useQuery<Cluster>(api(["cluster"]));

const groupsOf = ({ control_group, shards }: Cluster): Group[] => [
  ...(control_group ? [{ ...control_group, name: "Control group" }] : []),
  ...shards.map((shard) => ({ ...shard, name: `Shard ${shard.number}` })),
];

/** Says where else the console is served, by the last answer of a node that no longer answers. */
export function otherNodes(last?: Cluster) {
  const others = last?.nodes.filter(({ id, state }) => id !== last.answered_by && state !== "REMOVED") ?? [];
  return others.length ? `The other nodes are at ${others.map((node) => node.http_address).join(", ")}` : "";
}

export function ClusterPage() {
  const pause = useClusterPause();
  const query = useCluster();
  if (query.data && query.error && !hasStatus(query.error, 403))
    return (
      <>
        <PageHeader title="Cluster" badge={<Badge tone="warn">Unknown</Badge>} />
        <Notice tone="warn">{prose(query.error.message, otherNodes(query.data))}</Notice>
      </>
    );
  return (
    <Loaded query={query}>
      {(cluster) => (
        <>
          <PageHeader
            title="Cluster"
            badge={<Health cluster={cluster} />}
            about={`As node ${cluster.answered_by} sees it. Replication factor ${cluster.replication_factor}, apply version ${cluster.apply_version}.`}
          >
            <ActionButton action={pause(cluster)} />
          </PageHeader>
          <Findings cluster={cluster} />
          {cluster.paused && cluster.restored && <UndoneChanges restored={cluster.restored} />}
          {cluster.upgrade_status && <Notice tone="info">{prose(cluster.upgrade_status)}</Notice>}
          {cluster.recovery_point && <RecoveryCard point={cluster.recovery_point} />}
          <Card title="Nodes">
            <Nodes cluster={cluster} />
          </Card>
          <Card title="Shards">
            <Shards cluster={cluster} />
          </Card>
        </>
      )}
    </Loaded>
  );
}

function RecoveryCard({ point: { age, detail } }: { point: RecoveryPoint }) {
  const seconds = Math.round(Number.parseFloat(age ?? ""));
  let loss = `the last ${duration(`${seconds}s`)}`;
  if (!age) loss = "everything";
  else if (seconds === 0) loss = "less than a second";
  return (
    <Card title="Recovery point" padded>
      <p>
        Losing the whole cluster now would lose <strong>{loss}</strong>. {prose(detail)}
      </p>
    </Card>
  );
}

const nodeName = ({ id, zone }: Node) => (
  <>
    <strong>{id}</strong>
    {zone && <small class="clipped">Zone {zone}</small>}
  </>
);

function nodeState({ state, reachable }: Node) {
  if (!reachable && state !== "REMOVED") return <Badge tone="bad">Unreachable</Badge>;
  return <Badge tone={state === "ACTIVE" ? "good" : "plain"}>{words(state) || "Unknown"}</Badge>;
}

export function Nodes({ cluster }: Props) {
  const columns: Column<Node>[] = [
    { title: "Node", cell: nodeName },
    { title: "State", cell: nodeState },
    { title: "Address", minor: true, cell: (node) => <code>{node.http_address}</code> },
    { title: "Version", minor: true, cell: (node) => node.version },
    { title: "Started", minor: true, cell: (node) => <Time at={node.started_at} /> },
    { title: "Leads", numeric: true, cell: (node) => plural(node.leading, "shard") },
  ];
  return <Table rows={cluster.nodes} id={(node) => node.id} columns={columns} />;
}

function replicaBadge({ node_id, role, lag, quarantined }: Replica) {
  if (quarantined) return <Badge tone="bad">{node_id}: quarantined</Badge>;
  return (
    <Badge tone={role === "LEADER" ? "info" : "plain"}>
      {node_id}: {words(role).toLowerCase() || "unknown"}
      {Number(lag) > 0 && `, ${count(lag)} behind`}
    </Badge>
  );
}

function Shards({ cluster }: Props) {
  const columns: Column<Group>[] = [
    { title: "Group", cell: (group) => <strong>{group.name}</strong> },
    {
      title: "State",
      cell: ({ available, trouble }) => (
        <>
          <Badge tone={available ? "good" : "bad"}>{available ? "Available" : "Unavailable"}</Badge>
          <small>{prose(trouble)}</small>
        </>
      ),
    },
    { title: "Replicas", cell: (group) => <div class="inline">{group.replicas.map(replicaBadge)}</div> },
    { title: "Position", minor: true, cell: (group) => <code>{group.applied_position}</code> },
    { title: "Verified", minor: true, cell: (group) => <Time at={group.verified_at} /> },
    { title: "Term", minor: true, numeric: true, cell: (group) => group.term },
  ];
  // The counts cover all namespaces, so a node gives them only to those who may also read its disk usage.
  if (useRights().mayCall("GetDiskUsage"))
    columns.push({ title: "Pending", minor: true, numeric: true, cell: (group) => <Amount of={group.pending} /> });
  return <Table rows={groupsOf(cluster)} id={(group) => group.name} columns={columns} />;
}
