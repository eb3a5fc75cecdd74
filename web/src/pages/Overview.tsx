import type { ComponentChildren } from "preact";
import { useContext } from "preact/hooks";
import { api, hasStatus } from "../api/client";
import { type Query, useQuery } from "../api/query";
import type { ActivityStep, Cluster, Finding, GetOverviewResponse, Lane, OldBacklog } from "../api/schema";
import { bytes, count, plural, relativeTime, words } from "../lib/format";
import { laneLink, laneName, link } from "../lib/router";
import { chosenNamespace, namespaceLink } from "../shell/namespace";
import { Caller, NamespaceOverview, useRights } from "../shell/session";
import { SendBadge, type Tone, toneOf } from "../ui/Badge";
import { Chart } from "../ui/Chart";
import { Icon, type IconName } from "../ui/Icon";
import { Card, PageHeader, Stat } from "../ui/layout";
import { Empty, Loaded } from "../ui/states";
import { Table } from "../ui/Table";
import { prose } from "../ui/values";
import { Nodes, otherNodes, useCluster } from "./Cluster";
import { findingTitle, findingTone, Health, isImpaired, missingReports } from "./Findings";
import { laneSuffix, useLaneBacklogs } from "./Lanes";
import { pendingLink, unreplayedLink } from "./links";
import { StopList, Stops } from "./Stops";

export function OverviewPage() {
  const cluster = useCluster();
  return (
    <>
      <PageHeader title="Overview" />
      <Loaded query={useContext(NamespaceOverview)}>
        {(overview) => (
          <>
            <Stops of={overview} pending={overview.totals?.pending} />
            <Attention overview={overview} cluster={cluster} />
            <Totals overview={overview} />
            {!overview.unreadable_shards.length && <Charts overview={overview} />}
            <div class="halves">
              <Card title="Most dead letters">
                <Table
                  rows={overview.most_dead_letters}
                  id={(row) => row.destination}
                  empty={
                    <p class="padded muted">{overview.unreadable_shards.length ? "Not known." : "There are none."}</p>
                  }
                  columns={[
                    {
                      title: "Destination",
                      cell: ({ destination }) => <a href={unreplayedLink({ destination })}>{laneName(destination)}</a>,
                    },
                    { title: "Not replayed", numeric: true, cell: (row) => count(row.count) },
                  ]}
                />
              </Card>
              <Card
                title="Cluster"
                aside={
                  cluster.data &&
                  !cluster.error && (
                    <a href={link(["cluster"])}>
                      <Health cluster={cluster.data} />
                    </a>
                  )
                }
              >
                <Loaded query={cluster}>{(data) => <Nodes cluster={data} />}</Loaded>
              </Card>
            </div>
          </>
        )}
      </Loaded>
    </>
  );
}

type Props = { overview: GetOverviewResponse };
type Item = {
  icon: IconName;
  tone: Tone;
  title: string;
  detail: ComponentChildren;
  href: string;
  badge?: ComponentChildren;
};

const shownFindings = 3;

/** `stopped` names the namespace whose stops the page shows, so that their findings are not repeated. */
function* clusterItems({ data: cluster, error }: Query<Cluster>, enters: boolean, stopped = ""): Generator<Item> {
  const common = { icon: "servers", href: link(["cluster"]) } as const;
  if (error && !hasStatus(error, 403))
    yield {
      ...common,
      tone: "warn",
      title: "The cluster's health cannot be read",
      detail: prose(error.message, otherNodes(cluster)),
    };
  if (!cluster) return;
  const { health } = cluster;
  const isShown = ({ kind, namespace }: Finding) => kind.startsWith("paused") || namespace === stopped;
  const findings = cluster.findings.filter((finding) => !(stopped && isShown(finding)));
  const more = findings.length - shownFindings;
  const detail = missingReports(cluster);
  if (isImpaired(cluster) && !(stopped && health === "PAUSED"))
    yield { ...common, tone: "bad", title: `The cluster is ${words(health).toLowerCase()}`, detail };
  else if (detail) yield { ...common, tone: "warn", title: "Reports are missing", detail };
  for (const finding of findings.slice(0, shownFindings))
    yield {
      ...common,
      tone: findingTone(finding),
      title: findingTitle(finding),
      detail: prose(finding.cause, finding.next_step),
      href: enters && finding.namespace ? namespaceLink(finding.namespace, link(["customer"])) : common.href,
    };
  if (more > 0) yield { ...common, tone: "plain", title: plural(more, "more finding"), detail: "" };
}

function laneItem(lane: Lane, among: Lane[], backlog = `${count(lane.pending)} pending`): Item {
  const { state = "", stops } = lane.send_status ?? {};
  return {
    icon: state === "PAUSED" ? "pause" : "warning",
    tone: toneOf(state),
    title: laneName(lane.destination) + laneSuffix(lane, among),
    detail: <StopList stops={stops} />,
    href: laneLink(lane.destination),
    badge: (
      <div class="inline">
        <small>{backlog}</small>
        <SendBadge of={lane.send_status} />
      </div>
    ),
  };
}

function oldBacklogItem({ kind, name, since = "", next_step, ...size }: OldBacklog): Item {
  return {
    icon: "clock",
    tone: "warn",
    title: `${name} has old ${kind.replace("_", " ")}`,
    detail: prose(`${count(size.count)} take ${bytes(size.bytes)}, the oldest from ${relativeTime(since)}`, next_step),
    href:
      kind === "unread_entries"
        ? link(["subscriptions", name])
        : unreplayedLink({ destination: name, state: kind === "expired_messages" ? "EXPIRED" : "" }),
  };
}

function* attentionItems(overview: GetOverviewResponse, backlogOf: (lane: Lane) => string): Generator<Item> {
  const { totals, troubled_lanes, unreadable_shards, old_backlogs = [] } = overview;
  if (unreadable_shards.length)
    yield {
      icon: "servers",
      tone: "bad",
      title: "The numbers are incomplete",
      detail: `They leave out ${plural(unreadable_shards.length, "shard")} that cannot be read.`,
      href: link(["cluster"]),
    };
  if (Number(totals?.uncertain))
    yield {
      icon: "question",
      tone: "warn",
      title: plural(totals?.uncertain, "uncertain message"),
      detail: "Sent without a definite answer. The receiver may or may not have them.",
      href: link(["uncertain"]),
    };
  yield* troubled_lanes.map((lane) => laneItem(lane, troubled_lanes, backlogOf(lane)));
  for (const { subscription, send_status } of overview.troubled_readers ?? [])
    yield {
      icon: "clock",
      tone: "warn",
      title: subscription,
      detail: <StopList stops={send_status?.stops} />,
      href: link(["subscriptions", subscription]),
      badge: <SendBadge of={send_status} />,
    };
  if (Number(totals?.dead_letters))
    yield {
      icon: "failed",
      tone: "bad",
      title: plural(totals?.dead_letters, "dead letter"),
      detail: "Refused by the receiver, or out of retries or time.",
      href: unreplayedLink(),
    };
  if (Number(totals?.expired))
    yield {
      icon: "clock",
      tone: "bad",
      title: plural(totals?.expired, "expired message"),
      detail: "Past their sender's expiry time, or their consumer group's lifetime.",
      href: unreplayedLink({ state: "EXPIRED" }),
    };
  yield* old_backlogs.map(oldBacklogItem);
}

const toAll = link(["namespaces"]);
const shownCustomers = 10;

/** The lanes of other namespaces, for a caller who runs the platform and has little in its own. */
function* customerItems(lanes: Lane[]): Generator<Item> {
  for (const lane of lanes.slice(0, shownCustomers))
    yield {
      ...laneItem(lane, lanes),
      title: `${lane.namespace} / ${lane.destination}${laneSuffix(lane, lanes)}`,
      href: namespaceLink(lane.namespace, laneLink(lane.destination)),
    };
  if (lanes.length > shownCustomers)
    yield { icon: "tenants", tone: "plain", title: "More in other namespaces", detail: "", href: toAll };
}

function Attention({ overview, cluster }: Props & { cluster: Query<Cluster> }) {
  const { entersNamespaces, mayCall } = useRights();
  const { namespace } = useContext(Caller);
  const seesAll = entersNamespaces && !chosenNamespace;
  const all = useQuery<GetOverviewResponse>(
    seesAll ? api(["overview"], { all_namespaces: true, max_troubled_lanes: 50 }) : "",
  );
  const elsewhere = all.data?.troubled_lanes.filter((lane) => lane.namespace !== namespace) ?? [];
  const backlogOf = useLaneBacklogs(overview.troubled_lanes);
  const stopped = overview.stops.length ? namespace : "";
  const items = [
    ...clusterItems(cluster, entersNamespaces, stopped),
    ...attentionItems(overview, backlogOf),
    ...customerItems(elsewhere),
  ];
  // Only some roles get the finding that names a paused namespace.
  if (all.data?.paused && !stopped && !cluster.data?.findings.some((finding) => finding.namespace))
    items.push({
      icon: "pause",
      tone: "warn",
      title: "Namespaces paused",
      detail: prose(all.data.paused),
      href: toAll,
    });
  if (all.error || all.data?.unreadable_shards.length)
    items.push({
      icon: "tenants",
      tone: "warn",
      title: "Other namespaces cannot be read",
      detail: prose(all.error?.message ?? "Some of their shards do not answer."),
      href: toAll,
    });
  const loading = (seesAll && !all.data) || !(cluster.data || cluster.error);
  if ((loading || stopped) && !items.length) return null;
  if (!items.length && ![overview.entries, ...Object.values(overview.totals ?? {})].some(Number)) {
    return (
      <Card>
        <Empty icon="send" title="No messages yet">
          <p>Send one to a destination and follow it here.</p>
          {mayCall("ApplyDestination") && (
            <a class="button primary" href={link(["new-destination"])}>
              New destination
            </a>
          )}
        </Empty>
      </Card>
    );
  }
  if (!items.length) {
    const detail = overview.troubled_lanes_capped
      ? "The 500 largest backlogs were examined."
      : "No destination is in trouble, and no message needs a decision.";
    items.push({ icon: "check", tone: "good", title: "All clear", detail, href: link(["destinations"]) });
  }
  return (
    <Card
      title="Needs attention"
      aside={overview.troubled_lanes_capped && <a href={link(["destinations"], { show: "troubled" })}>View more</a>}
    >
      {items.map(itemLink)}
    </Card>
  );
}

const itemLink = ({ icon, tone, title, detail, href, badge }: Item, i: number) => (
  <a key={`${href} ${i}`} class={`attention ${tone}`} href={href}>
    <Icon name={icon} />
    <strong>{title}</strong>
    <div class="muted">{detail}</div>
    {badge}
  </a>
);

/** What is wrong with the cluster itself, for a page that may be opened in place of the overview. */
export function ClusterAttention() {
  const items = [...clusterItems(useCluster(), useRights().entersNamespaces)];
  return items.length ? <Card title="Needs attention">{items.map(itemLink)}</Card> : null;
}

function Totals({ overview: { totals } }: Props) {
  return (
    <div class="stats">
      <Stat
        label="Delivered"
        value={totals?.delivered}
        note="within retention"
        href={link(["messages"], { state: "DELIVERED" })}
      />
      <Stat
        label="Pending"
        value={totals?.pending}
        note={`${count(totals?.in_flight)} in flight`}
        href={pendingLink()}
      />
      <Stat label="Uncertain" value={totals?.uncertain} note="outcome unknown" href={link(["uncertain"])} />
      <Stat label="Dead letters" value={totals?.dead_letters} note="not replayed" href={unreplayedLink()} />
    </div>
  );
}

const fewestSteps = 12;

function Charts({ overview: { activity, step } }: Props) {
  // The last step is incomplete, and the quiet before the first message would only squeeze the rest.
  const firstBusy = activity.findIndex(({ start, ...counts }) => Object.values(counts).some(Number));
  const steps = activity.slice(Math.max(0, Math.min(firstBusy - 1, activity.length - fewestSteps)), -1);
  const times = steps.map(({ start = "" }) => start);
  const rate = (field: keyof ActivityStep) => steps.map((counts) => Number(counts[field]) / Number.parseFloat(step));
  return (
    <div class="charts">
      <Chart
        title="Throughput"
        unit="messages per second"
        times={times}
        series={[
          { name: "Queued", tone: "info", values: rate("created") },
          { name: "Delivered", tone: "good", values: rate("delivered") },
        ]}
      />
      <Chart
        title="Backlog"
        unit="messages"
        times={times}
        series={[{ name: "Pending", tone: "info", values: steps.map(({ pending }) => Number(pending)) }]}
      />
      <Chart
        title="Outcomes"
        unit="attempts per second"
        times={times}
        series={[
          { name: "Delivered", tone: "good", values: rate("published") },
          { name: "Not delivered", tone: "bad", values: rate("not_published") },
          { name: "Unknown", tone: "warn", values: rate("unknown") },
        ]}
      />
    </div>
  );
}
