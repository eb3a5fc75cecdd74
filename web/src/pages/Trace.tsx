import { useFateRemedy } from "../actions/remedies";
import { api } from "../api/client";
import { usePart, useQuery } from "../api/query";
import type { EventFate, EventTrace, Subscription } from "../api/schema";
import { useTraces } from "../api/traces";
import { link, useParams } from "../lib/router";
import { ActionButton, type Offer } from "../ui/Actions";
import { State } from "../ui/Badge";
import { TextFilter } from "../ui/filters";
import { Card, Facts, PageHeader } from "../ui/layout";
import { Empty, Loaded, Notice } from "../ui/states";
import { type Column, Table } from "../ui/Table";
import { Copyable, LaneLink, MessageLink, prose, Time } from "../ui/values";
import { SearchedNamespace } from "./Namespaces";
import { StopList } from "./Stops";

/** A push subscription is named too, because a destination may have several, and a seek needs that name. */
function receiverOf({ destination, subscription, message }: EventFate) {
  if (!destination && !subscription) {
    return <LaneLink name={message?.destination ?? ""} />;
  }
  const subscriptionLink = <a href={link(["subscriptions", subscription])}>{subscription}</a>;
  if (!destination) {
    return subscriptionLink;
  }
  return (
    <>
      <LaneLink name={destination} />
      {subscription && subscription !== destination && <small>Subscription {subscriptionLink}</small>}
    </>
  );
}

function Why({ fate, stream }: { fate: EventFate; stream: string }) {
  const { waiting, explanation, destination, subscription, message } = fate;
  const stops = waiting?.stops ?? fate.stops;
  // An event that a group has not read has no message, so only the group can name its lane.
  const named = message?.destination || destination;
  const url = stops.length && !named ? api(["subscriptions", subscription]) : "";
  const group = usePart(useQuery<Subscription>(url, { live: false }));
  if (!stops.length) return <div class="breakable">{prose(explanation)}</div>;
  const subject = named || group ? { destination: named || group?.lane, subscribes: !!stream } : undefined;
  return (
    <>
      {!waiting && <div class="breakable">{prose(explanation)}</div>}
      <StopList stops={stops} subject={subject} />
    </>
  );
}

const columnsWith = (stream: string, remedy: (row: EventFate) => Offer): Column<EventFate>[] => [
  { title: "Receiver", cell: receiverOf },
  {
    title: "Fate",
    cell: ({ fate, message }) => <State of={message?.covered_by && fate !== "DELIVERED" ? "COVERED" : fate} />,
  },
  {
    title: "Why",
    cell: (row) => (
      <div class="spread">
        <div>
          <Why fate={row} stream={stream} />
          {row.waiting?.until && (
            <small>
              Until <Time at={row.waiting.until} exact />
            </small>
          )}
          {row.message && <MessageLink id={row.message.id} />}
        </div>
        <ActionButton action={remedy(row)} />
      </div>
    ),
  },
];

export function TracePage() {
  const { event = "", destination } = useParams();
  const query = useTraces(event, destination);
  const nothing = (
    <Card>
      <Empty icon="search" title={event ? "No such event" : "Enter an event ID or key"}>
        {event &&
          "It was not published in this namespace, or retention or a restore has removed it. IDs and keys must be complete."}
      </Empty>
    </Card>
  );
  return (
    <>
      <PageHeader title="What became of an event" parent="messages" />
      <div class="filters wide">
        <TextFilter param="event" label="Event ID or key" />
        <TextFilter param="destination" label="Destination" />
      </div>
      {query.data?.length === 0 && <SearchedNamespace />}
      {event ? (
        <Loaded query={query}>
          {(traces) => (traces.length ? traces.map((trace) => <Trace key={trace.event_id} trace={trace} />) : nothing)}
        </Loaded>
      ) : (
        nothing
      )}
    </>
  );
}

function Trace({ trace }: { trace: EventTrace }) {
  const { event_id, stream, idempotency_key, erased_at, delayed_message_id, expire_at, withdrawn_at } = trace;
  const appended = stream && !trace.fates.some(({ message }) => message?.id === delayed_message_id);
  const columns = columnsWith(stream, useFateRemedy(trace));
  const entry = trace.entry_removed ? (
    `Retention has removed it from ${stream}`
  ) : (
    <a href={link(["streams", stream, event_id])}>In {stream}</a>
  );
  return (
    <Card title={trace.event_type || "Event"}>
      <div class="padded">
        <Facts
          of={{
            "Event ID": <Copyable text={event_id} />,
            "Idempotency key": idempotency_key && <Copyable text={idempotency_key} />,
            [appended ? "Published" : "Submitted"]: <Time at={trace.published_at} exact />,
            "Delayed publish": delayed_message_id && <MessageLink id={delayed_message_id} />,
            Entry: appended && entry,
            Expires: expire_at && <Time at={expire_at} exact />,
            Withdrawn: withdrawn_at && <Time at={withdrawn_at} exact />,
            Erased: erased_at && <Time at={erased_at} exact />,
          }}
        />
      </div>
      <Table
        rows={trace.fates}
        id={(row) => row.message?.id ?? row.subscription}
        columns={columns}
        empty={<p class="padded muted">None of these receivers reads its stream.</p>}
      />
      {trace.fates_capped && (
        <Notice tone="plain">There are more receivers. Name a destination to see its fate.</Notice>
      )}
    </Card>
  );
}
