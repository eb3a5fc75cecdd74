import { cancelAction } from "../actions/Cancel";
import { ReplayDialog } from "../actions/deadLetters";
import { hasStop, useLaneActions } from "../actions/laneActions";
import { api } from "../api/client";
import { pageSize, usePage, usePart, useQuery } from "../api/query";
import type {
  DestinationSummary,
  ListSubscriptionsResponse,
  Subscription,
  SubscriptionConsumer,
  SubscriptionPosition,
} from "../api/schema";
import { useSummaries } from "../api/summaries";
import { count, duration, mayBeAny, rate } from "../lib/format";
import { link, useParams } from "../lib/router";
import { useRights } from "../shell/session";
import { Actions } from "../ui/Actions";
import { Badge, SendBadge } from "../ui/Badge";
import { Tabs, TextFilter } from "../ui/filters";
import { Card, Facts, PageHeader, Stat } from "../ui/layout";
import { Empty, Loaded, Notice } from "../ui/states";
import { type Column, PagedTable, Table } from "../ui/Table";
import { Amount, FoldedCode, LaneLink, prose, Time } from "../ui/values";
import { useLanes } from "./Lanes";
import { unreplayedLink } from "./links";
import { RecentMessages, WaitingStat } from "./Messages";
import { Stops } from "./Stops";

const types: Record<string, string> = {
  stream: "Consumer group",
  event_store: "Event store reader",
  push: "Push subscription",
};

type Row = Omit<Subscription, "dlq_depth"> & { dlq_depth?: string };

/** A push subscription only makes messages for its destination, so it has the state and the counts of that. */
function withDestination(subscription: Subscription, summaryOf: (name: string) => DestinationSummary | undefined): Row {
  if (!subscription.destination) return subscription;
  const { send_status, waiting, totals } = summaryOf(subscription.destination) ?? {};
  return { ...subscription, send_status, waiting, dlq_depth: totals?.dead_letters };
}

const behind = ({ lag_seconds }: Row) => (lag_seconds ? `${duration(lag_seconds)} behind` : "");
const age = (seconds?: number) =>
  seconds ? duration(seconds) : <span class="muted">{seconds === 0 ? "0" : "–"}</span>;

const statusBadge = ({ send_status, status, blocked, dlq_depth }: Row) => (
  <div class="inline">
    {status === "unknown" ? <Badge tone="warn">Unknown</Badge> : <SendBadge of={send_status} />}
    {blocked && !send_status?.stops.length && <Badge tone="bad">Blocked</Badge>}
    {Number(dlq_depth) > 0 && <Badge tone="bad">Has dead letters</Badge>}
  </div>
);

const columns: Column<Row>[] = [
  {
    title: "Subscription",
    cell: ({ name, type }) => (
      <>
        <a href={link(["subscriptions", name])}>{name}</a>
        <small>{types[type]}</small>
      </>
    ),
  },
  { title: "Stream", minor: true, cell: ({ stream }) => <a href={link(["streams", stream])}>{stream}</a> },
  { title: "Status", cell: statusBadge },
  {
    title: "Lag",
    numeric: true,
    cell: (row) => (
      <>
        <Amount of={row.lag} />
        <small>{behind(row)}</small>
      </>
    ),
  },
  { title: "Oldest unsettled", numeric: true, minor: true, cell: (row) => age(row.oldest_unsettled_seconds) },
  { title: "Waiting", numeric: true, minor: true, cell: (row) => <Amount of={row.waiting} /> },
  { title: "Dead letters", numeric: true, minor: true, cell: (row) => <Amount of={row.dlq_depth} /> },
  { title: "Consumers", numeric: true, minor: true, cell: (row) => <Amount of={row.consumer_count} /> },
];

export function SubscriptionTable({ stream }: { stream?: string }) {
  const { name, order } = useParams();
  const query = usePage(
    "subscriptions",
    { stream, name_contains: name, order_by: order },
    (page: ListSubscriptionsResponse) => page.subscriptions,
  );
  const summaryOf = useSummaries(query.data?.rows.flatMap((row) => row.destination || []) ?? []);
  const data = query.data && { ...query.data, rows: query.data.rows.map((row) => withDestination(row, summaryOf)) };
  const empty = (
    <Empty icon="fork" title="No subscriptions">
      {name ? (
        `No name contains “${name}”.`
      ) : (
        <>
          Create one with <code>sealane subscription apply</code>.
        </>
      )}
    </Empty>
  );
  return (
    <>
      <PagedTable query={{ ...query, data }} id={(row) => row.name} columns={columns} empty={empty} />
      {order === "lag" && query.data?.rows.length === pageSize && (
        <Notice tone="plain">These are the {pageSize} that are furthest behind.</Notice>
      )}
    </>
  );
}

export const SubscriptionsPage = () => (
  <>
    <PageHeader title="Subscriptions" about="The readers of streams, and how far behind they are." />
    <div class="filters">
      <Tabs param="order" options={{ "": "By name", lag: "By lag" }} />
      <TextFilter param="name" label="Name contains" />
    </div>
    <Card>
      <SubscriptionTable />
    </Card>
  </>
);

export function SubscriptionPage({ name }: { name: string }) {
  return (
    <Loaded query={useQuery<Subscription>(api(["subscriptions", name]))}>
      {(subscription) => <SubscriptionView stored={subscription} />}
    </Loaded>
  );
}

const positionColumns: Column<SubscriptionPosition>[] = [
  { title: "Partition", cell: (row) => row.partition },
  { title: "Position", numeric: true, cell: (row) => count(row.position) },
  { title: "Head", numeric: true, cell: (row) => count(row.head) },
  { title: "Lag", numeric: true, cell: (row) => <Amount of={row.lag} /> },
];

const consumerColumns: Column<SubscriptionConsumer>[] = [
  {
    title: "Consumer",
    cell: ({ name }) => (
      <div class="clipped" title={name}>
        {name}
      </div>
    ),
  },
  { title: "Leases", numeric: true, cell: (row) => <Amount of={row.leases} /> },
  { title: "Oldest lease", numeric: true, cell: (row) => age(row.oldest_lease_seconds) },
  { title: "Last call", minor: true, cell: (row) => <Time at={row.last_call_at} /> },
];

function SubscriptionView({ stored }: { stored: Subscription }) {
  const subscription = withDestination(stored, useSummaries(stored.destination ? [stored.destination] : []));
  const { name, stream, type, destination, totals, blocked, status_reason, consumers, send_status } = subscription;
  const { waiting } = subscription;
  const lane = subscription.lane || destination;
  const deadLetters = destination ? { destination } : { subscription: name };
  const lanes = usePart(useLanes(subscription.lane))?.lanes;
  const { may } = useRights();
  const uncertain = lanes?.some((one) => Number(one.uncertain)) && !hasStop(send_status, "UNCERTAIN");
  const backlog = type === "stream" && mayBeAny(waiting);
  const failed = Number(subscription.dlq_depth) > 0;
  const offers = [
    ...useLaneActions(lane, type === "stream" ? send_status : undefined),
    may("resolve") && uncertain && { label: "Resolve", opens: link(["uncertain"], { destination: lane }) },
    may("replay") &&
      failed && {
        label: "Replay dead letters",
        opens: <ReplayDialog scope={{ filter: deadLetters }} destinations={[destination]} expired={false} />,
        fits: true,
      },
    may("cancel_messages") && backlog && cancelAction({ subscription: name, waiting }),
  ];
  return (
    <>
      <PageHeader
        title={name}
        parent="subscriptions"
        badge={statusBadge(subscription)}
        about={
          <>
            {types[type]} on <a href={link(["streams", stream])}>{stream}</a>
          </>
        }
      >
        <Actions offers={offers} />
      </PageHeader>
      <Stops of={send_status} waiting={waiting} subject={{ destination: lane, subscribes: true }} />
      {blocked && !send_status?.stops.length && <Notice tone="warn">{prose(blocked)}</Notice>}
      {status_reason && (
        <Notice tone={failed ? "warn" : "plain"}>
          <p>{prose(status_reason)}</p>
        </Notice>
      )}
      <div class="stats">
        <Stat label="Lag" value={subscription.lag} note={behind(subscription)} />
        <div class="card stat">
          <span class="muted">Oldest unsettled</span>
          <strong>{age(subscription.oldest_unsettled_seconds)}</strong>
        </div>
        {!destination && <Stat label="Consumers" value={subscription.consumer_count} note={subscription.owner} />}
        {lane && <WaitingStat of={waiting} lane={lane} />}
        {lane && <Stat label="Dead letters" value={subscription.dlq_depth} href={unreplayedLink(deadLetters)} />}
      </div>
      {consumers.length > 0 && (
        <Card title="Consumers">
          <Table rows={consumers} id={(row) => row.name} columns={consumerColumns} />
        </Card>
      )}
      <div class="halves">
        <Card title="Positions">
          <Table rows={subscription.positions} id={(row) => row.partition} columns={positionColumns} />
        </Card>
        <Card title="Details" padded>
          <Facts
            of={{
              Destination: destination && <LaneLink name={destination} />,
              "Event types": subscription.event_types.join(", ") || "All",
              Versions: subscription.opt_in.join(", "),
              "Rate limit": type === "stream" && rate(subscription),
              Lease: duration(subscription.lease),
              Retries: subscription.max_retries === 2 ** 32 - 1 ? "Unlimited" : subscription.max_retries,
              "Leases so far":
                totals &&
                `${count(totals.acked)} acknowledged, ${count(totals.nacked)} given back, ${count(totals.leases_ended)} ran out`,
              Retention: subscription.holds_retention && "It keeps old entries from being trimmed",
            }}
          />
          <FoldedCode title="Full definition" text={JSON.stringify(stored, null, 2)} />
        </Card>
      </div>
      {lane && <RecentMessages destination={lane} />}
    </>
  );
}
