import { RotateDialog } from "../actions/Secret";
import { api } from "../api/client";
import { usePage, useQuery } from "../api/query";
import type {
  Destination,
  ListDestinationSummariesResponse,
  ListMessagesResponse,
  MessageSummary,
} from "../api/schema";
import { shortId } from "../lib/format";
import { link, useParams } from "../lib/router";
import { Button } from "../ui/controls";
import { openDialog } from "../ui/Dialog";
import { Tabs, TextFilter } from "../ui/filters";
import { Card, Facts, PageHeader, Stat } from "../ui/layout";
import { Empty, Loaded, Notice } from "../ui/states";
import { type Column, PagedTable } from "../ui/Table";
import { Time } from "../ui/values";
import { DeleteDialog, PauseDialog, RecoverDialog, ResumeDialog, TestDialog } from "./dialogs";
import { eventTypesText } from "./Endpoints";
import { reason, useMay } from "./session";
import { DeliveryBadge, type Health, HealthBadge, healthOf } from "./words";

export const toEndpoints = { href: link([]), text: "Endpoints" };

export function EndpointPage({ name }: { name: string }) {
  const query = useQuery<Destination>(api(["destinations", name]));
  const summaries = useQuery<ListDestinationSummariesResponse>(
    api(["destinationSummaries"], { name_prefix: name, page_size: 1 }),
  );
  const summary = summaries.data?.destinations[0];
  const recent = useQuery<ListMessagesResponse>(
    summary?.lane?.failing_since ? api(["messages"], { destination: name, newest_first: true, page_size: 20 }) : "",
  );
  const lastError = recent.data?.messages.find(
    (row) => row.state !== "DELIVERED" && row.last_error_class,
  )?.last_error_class;
  const health = summary && healthOf(summary.lane, lastError);
  return (
    <Loaded query={query}>
      {(endpoint) => (
        <>
          <PageHeader
            title={endpoint.http?.url ?? name}
            parent={toEndpoints}
            badge={health && <HealthBadge health={health} />}
            about={endpoint.description}
          >
            {health && <SendingButtons endpoint={endpoint} health={health} />}
          </PageHeader>
          {health?.why && <Notice tone={health.tone}>{health.why}</Notice>}
          <div class="stats small">
            <Stat label="Deliveries" value={summary?.totals?.delivered} />
            <Stat label="Waiting" value={summary?.totals?.pending} />
            <Stat label="Failed" value={summary?.totals?.dead_letters} />
            <Stat label="Expired" value={summary?.totals?.expired} />
          </div>
          <Settings endpoint={endpoint} />
          <Events endpoint={name} />
        </>
      )}
    </Loaded>
  );
}

type Props = { endpoint: Destination };

function SendingButtons({ endpoint, health: { state } }: Props & { health: Health }) {
  const { name } = endpoint;
  const operates = useMay("operate") && state !== "On hold";
  const sends = state === "Active" || state === "Failing";
  return (
    <>
      {operates && sends && <Button onClick={() => openDialog(<PauseDialog name={name} />)}>Pause</Button>}
      {operates && !sends && (
        <Button
          look={state === "Paused" ? "primary" : undefined}
          onClick={() => openDialog(<ResumeDialog name={name} disabled={state === "Disabled"} />)}
        >
          {state === "Disabled" ? "Enable" : "Resume"}
        </Button>
      )}
      {operates && (
        <Button
          look={state === "Disabled" ? "primary" : undefined}
          onClick={() => openDialog(<RecoverDialog name={name} />)}
        >
          Recover
        </Button>
      )}
      {useMay("test") && sends && (
        <Button look="primary" onClick={() => openDialog(<TestDialog name={name} />)}>
          Send a test event
        </Button>
      )}
    </>
  );
}

function Settings({ endpoint }: Props) {
  const { name, http } = endpoint;
  const buttons = useMay("edit") && (
    <div class="inline">
      <a class="button" href={link(["endpoints", name, "edit"])}>
        Edit
      </a>
      <Button onClick={() => openDialog(<RotateDialog destination={name} reason={reason} />)}>Rotate secret</Button>
      <Button look="danger" onClick={() => openDialog(<DeleteDialog name={name} />)}>
        Delete
      </Button>
    </div>
  );
  return (
    <Card title="Settings" aside={buttons} padded>
      <Facts
        of={{
          Receives: eventTypesText(endpoint),
          Headers: Object.keys({ ...http?.headers, ...http?.secret_headers })
            .sort()
            .join(", "),
          Changed: <Time at={endpoint.created_at} exact />,
        }}
      />
    </Card>
  );
}

const columns: Column<MessageSummary>[] = [
  {
    title: "Event",
    cell: (row) => (
      <>
        <a href={link(["events", row.id])}>{row.event_type || "Event"}</a>
        <small class="id">{shortId(row.event_id || row.id)}</small>
      </>
    ),
  },
  { title: "State", cell: (row) => <DeliveryBadge state={row.state} /> },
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

function Events({ endpoint }: { endpoint: string }) {
  const { state, find = "" } = useParams();
  const filter = /^(evt|msg)_\w{40,}$/.test(find)
    ? { event_id: find }
    : { event_type: find && `${find.replace(/\*$/, "")}*` };
  const tab = state === "pending" ? { pending: true } : { state };
  const query = usePage(
    "messages",
    { destination: endpoint, ...tab, newest_first: true, ...filter },
    (page: ListMessagesResponse) => page.messages,
  );
  const empty = (
    <Empty icon="mail" title="No events">
      {state || find ? "None match these filters." : "Events appear here as soon as they are sent."}
    </Empty>
  );
  return (
    <>
      <div class="filters">
        <Tabs param="state" options={states} />
        <TextFilter param="find" label="Event type or ID" />
      </div>
      <Card title="Events">
        <PagedTable query={query} id={(row) => row.id} columns={columns} empty={empty} />
      </Card>
    </>
  );
}
