import { useState } from "preact/hooks";
import { usePage } from "../api/query";
import type { Backlog, Destination, MessageSummary } from "../api/schema";
import { addressOf, useRowTargets } from "../api/targets";
import { ChosenBar, NoneKept, useBarList } from "../history/ChosenBar";
import { plural } from "../lib/format";
import { link, useParams } from "../lib/router";
import { Badge } from "../ui/Badge";
import { PeriodFilter, Tabs, TextFilter } from "../ui/filters";
import { Icon } from "../ui/Icon";
import { Card, PageHeader } from "../ui/layout";
import { Empty, Notice } from "../ui/states";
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

/** `sentTo` gives a row's URL, unless the page names it already. */
const columnsFor = (sentTo: (row: MessageSummary) => string | undefined): Column<MessageSummary>[] => [
  {
    title: "Event",
    cell: (row) => (
      <>
        <a href={link(["events", row.id])}>{row.event_type || "Event"}</a> {row.test && <Badge tone="info">Test</Badge>}
        <small class="mono minor whole-id">{row.event_id || row.id}</small>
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

/** An endpoint's list is short, so that its settings stay within reach below it. */
const endpointPageSize = 20;

export function Events({ endpoint, waiting }: { endpoint?: Destination; waiting?: Backlog }) {
  const { state, type = "", find = "", after, before } = useParams();
  const { bar, rowsOf } = useBarList();
  const searching = Boolean(type || find || after || before);
  const [unfolded, setUnfolded] = useState(searching || !endpoint);
  const types = useCatalog().map(({ name }) => name);
  const filters = {
    ...(state === "pending" ? { pending: true } : { state }),
    ...(isId(find) ? { event_id: find } : { idempotency_key: find }),
    event_type: !type || types.includes(type) ? type : `*${type.replace(/^\*/, "")}`,
    accepted_after: after,
    accepted_before: before,
  };
  const query = usePage(
    "messages",
    {
      ...(endpoint && { destination: endpoint.name, page_size: endpointPageSize }),
      newest_first: true,
      ...filters,
      ...bar,
    },
    rowsOf,
  );
  const targetOf = useRowTargets(query.data?.rows);
  const columns = columnsFor((row) => (targetOf(row) === addressOf(endpoint) ? undefined : targetOf(row)));
  // The count knows no filter, so beside one it would contradict the list.
  const counts = searching || bar ? {} : { pending: waiting };
  const unlisted = state === "pending" ? Number(counts.pending?.in_stream) : 0;
  const filtered = searching || Boolean(state);
  const empty =
    bar && !filtered ? (
      <NoneKept noun="event" />
    ) : (
      <Empty icon="mail" title="No events">
        {filtered ? "None match these filters." : "Events appear here as soon as they are sent."}
      </Empty>
    );
  return (
    <>
      <div class={unfolded ? "filters" : "filters folded"}>
        <Tabs param="state" options={states} counts={counts} />
        <button
          type="button"
          class="icon-button unfold"
          aria-label="Filters"
          aria-expanded={unfolded}
          onClick={() => setUnfolded(!unfolded)}
        >
          <Icon name="search" />
        </button>
        <TextFilter param="type" label="Event type" suggestions={types} />
        <TextFilter param="find" label="Event ID or key" />
        {!bar && <PeriodFilter event="Created" />}
      </div>
      {unlisted > 0 && <Notice tone="plain">Not listed until their turn comes: {plural(unlisted, "event")}.</Notice>}
      {find && <Absences idOrKey={find} endpoint={endpoint?.name} />}
      <Card>
        {bar && <ChosenBar noun="event" />}
        <PagedTable query={query} id={(row) => row.id} columns={columns} empty={empty} />
      </Card>
    </>
  );
}
