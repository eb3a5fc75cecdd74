import { EraseButton } from "../actions/Erase";
import { usePage } from "../api/query";
import type { Backlog, GenerationState, ListMessagesResponse, MessageSummary } from "../api/schema";
import { ChosenBar, NoneKept, useBarList } from "../history/ChosenBar";
import { explainFailure } from "../lib/failures";
import { count, relativeTime } from "../lib/format";
import { link, useParams } from "../lib/router";
import type { Params } from "../lib/url";
import { State } from "../ui/Badge";
import { PeriodFilter, SelectFilter, TextFilter } from "../ui/filters";
import { Card, PageHeader, Stat } from "../ui/layout";
import { Empty, Loaded } from "../ui/states";
import { type Column, PagedTable, Table } from "../ui/Table";
import { LaneLink, MessageLink, Time } from "../ui/values";
import { pendingLink, traceLink } from "./links";

/** PENDING stands for the four states that follow it. */
const states: (GenerationState | "PENDING")[] = [
  "PENDING",
  "SCHEDULED",
  "IN_FLIGHT",
  "RETRY_WAIT",
  "UNCERTAIN",
  "DELIVERED",
  "DEAD_LETTERED",
  "EXPIRED",
  "CANCELLED",
];

/** The list behind it has only the messages, so it says how many events have none yet. */
export function WaitingStat({ of, lane }: { of?: Backlog; lane: string }) {
  const note = Number(of?.in_stream) > 0 ? `${count(of?.in_stream)} of them still in a stream` : "";
  return <Stat label="Waiting" value={of} note={note} href={pendingLink(lane)} />;
}

const messageColumns: Column<MessageSummary>[] = [
  { title: "Message", cell: (row) => <MessageLink id={row.id} note={row.idempotency_key} /> },
  { title: "Destination", minor: true, cell: (row) => <LaneLink name={row.destination} /> },
  { title: "Event type", minor: true, cell: (row) => row.event_type },
  {
    title: "State",
    cell: (row) => (
      <>
        <State of={row.state} />
        {row.state === "SCHEDULED" && row.deliver_at && <small>Due {relativeTime(row.deliver_at)}</small>}
        {row.earlier_delivery_at && <small>Resend of a delivered message</small>}
        {row.covered_by && !row.earlier_delivery_at && <small>Covered by another message of its event</small>}
      </>
    ),
  },
  {
    title: "Last error",
    minor: true,
    cell: (row) => <small>{explainFailure(row.lane_error?.error_class ?? row.last_error_class)}</small>,
  },
  { title: "Attempts", numeric: true, minor: true, cell: (row) => row.attempts },
  { title: "Accepted", numeric: true, cell: (row) => <Time at={row.accepted_at} /> },
];

const useMessages = (filters: Params) => usePage("messages", filters, (page: ListMessagesResponse) => page.messages);

export function MessagesPage() {
  const { delayed, state, key, type, event, attribute, after, before, ...params } = useParams();
  const destination = delayed ? `${delayed}:` : params.destination;
  const empty = (
    <Empty icon="mail" title="No messages">
      {destination || state || key || type || event || attribute || after || before
        ? "None match these filters. "
        : "Messages appear here as soon as they are accepted."}
      {(event || key) && <a href={traceLink(event || key || "")}>What became of this event?</a>}
    </Empty>
  );
  return (
    <>
      <PageHeader
        title={delayed ? `Delayed publishes to ${delayed}` : "Messages"}
        about={destination ? "Newest first." : "Grouped by destination, with the newest of each group first."}
      >
        {attribute && <EraseButton attribute={attribute} />}
        <a class="button" href={traceLink(event || key || "")}>
          Trace an event
        </a>
      </PageHeader>
      <div class="filters">
        {!delayed && <TextFilter param="destination" label="Destination" />}
        <TextFilter param="key" label="Idempotency key" />
        <TextFilter param="type" label="Event type" />
        <TextFilter param="event" label="Event ID" />
        <TextFilter param="attribute" label="Attribute: name=value" />
        {!delayed && <SelectFilter param="state" all="Any state" values={states} />}
        <PeriodFilter event="Accepted" />
      </div>
      <Card>
        <PagedTable
          query={useMessages({
            destination,
            state: state !== "PENDING" && state,
            pending: Boolean(delayed) || state === "PENDING",
            attribute,
            idempotency_key: key,
            event_type: type,
            event_id: event,
            newest_first: Boolean(destination),
            accepted_after: after,
            accepted_before: before,
          })}
          id={(row) => row.id}
          columns={messageColumns}
          empty={empty}
        />
      </Card>
    </>
  );
}

export function RecentMessages({ destination }: { destination: string }) {
  const columns = messageColumns.filter(({ title }) => title !== "Destination");
  const { bar, rowsOf } = useBarList();
  const query = usePage("messages", { destination, newest_first: true, ...(bar ?? { page_size: 10 }) }, rowsOf);
  if (bar)
    return (
      <Card>
        <ChosenBar noun="message" />
        <PagedTable query={query} id={(row) => row.id} columns={columns} empty={<NoneKept noun="message" />} />
      </Card>
    );
  return (
    <Card title="Recent messages" aside={<a href={link(["messages"], { destination })}>View all</a>}>
      <Loaded query={query}>
        {({ rows, next }) => (
          <Table
            rows={rows}
            id={(row) => row.id}
            columns={columns}
            empty={<p class="padded muted">{next ? "None were found so far." : "There are none."}</p>}
          />
        )}
      </Loaded>
    </Card>
  );
}
