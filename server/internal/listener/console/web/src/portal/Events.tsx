import { usePage } from "../api/query";
import type { Destination, ListMessagesResponse, MessageSummary } from "../api/schema";
import { useRowTargets } from "../api/targets";
import { link, useParams } from "../lib/router";
import { Badge } from "../ui/Badge";
import { PeriodFilter, Tabs, TextFilter } from "../ui/filters";
import { Card, PageHeader } from "../ui/layout";
import { Empty } from "../ui/states";
import { type Column, PagedTable } from "../ui/Table";
import { Time } from "../ui/values";
import { Absences } from "./Absences";
import { useCatalog } from "./session";
import { causeText, DeliveryBadge, resendText } from "./words";

export const EventsPage = () => (
  <>
    <PageHeader title="Events" about="One row for each endpoint that an event is sent to." />
    <Events />
  </>
);

export const EndpointEvents = ({ endpoint }: { endpoint: Destination }) => <Events endpoint={endpoint} />;

/** `sentTo` gives a row's URL, unless the page names it already. */
const columnsFor = (sentTo: (row: MessageSummary) => string | undefined): Column<MessageSummary>[] => [
  {
    title: "Event",
    cell: (row) => (
      <>
        <a href={link(["events", row.id])}>{row.event_type || "Event"}</a> {row.test && <Badge tone="info">Test</Badge>}
        <small class="mono">{row.event_id || row.id}</small>
        {sentTo(row) && <small class="breakable">To {sentTo(row)}</small>}
      </>
    ),
  },
  {
    title: "State",
    cell: (row) => (
      <>
        <DeliveryBadge of={row} />
        <small>{resendText(row) || causeText(row)}</small>
      </>
    ),
  },
  { title: "Status code", numeric: true, minor: true, cell: (row) => row.last_status || <span class="muted">–</span> },
  { title: "Attempts", numeric: true, minor: true, cell: (row) => row.attempts },
  { title: "Created", numeric: true, cell: (row) => <Time at={row.accepted_at} /> },
];

const states = {
  "": "All",
  DELIVERED: "Delivered",
  pending: "Waiting",
  DEAD_LETTERED: "Failed",
  EXPIRED: "Expired",
};

const isId = (text: string) => /^(evt_\w{40}|msg_\w{48}(-\d+)?)$/.test(text);

function Events({ endpoint }: { endpoint?: Destination }) {
  const { state, type = "", find = "", after, before } = useParams();
  const types = useCatalog().map(({ name }) => name);
  const filters = {
    ...(state === "pending" ? { pending: true } : { state }),
    ...(isId(find) ? { event_id: find } : { idempotency_key: find }),
    event_type: !type || types.includes(type) ? type : `${type.replace(/\*$/, "")}*`,
    accepted_after: after,
    accepted_before: before,
  };
  const query = usePage(
    "messages",
    { destination: endpoint?.name, newest_first: true, ...filters },
    (page: ListMessagesResponse) => page.messages,
  );
  const targetOf = useRowTargets(query.data?.rows);
  const columns = columnsFor((row) => (targetOf(row) === endpoint?.http?.url ? undefined : targetOf(row)));
  const empty = (
    <Empty icon="mail" title="No events">
      {Object.values(filters).some(Boolean)
        ? "None match these filters."
        : "Events appear here as soon as they are sent."}
    </Empty>
  );
  return (
    <>
      <div class="filters">
        <Tabs param="state" options={states} />
        <TextFilter param="type" label="Event type" suggestions={types} />
        <TextFilter param="find" label="Event ID or key" />
        <PeriodFilter event="Created" />
      </div>
      {find && <Absences idOrKey={find} endpoint={endpoint?.name} />}
      <Card title={endpoint && "Events"}>
        <PagedTable query={query} id={(row) => row.id} columns={columns} empty={empty} />
      </Card>
    </>
  );
}
