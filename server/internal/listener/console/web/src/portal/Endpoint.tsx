import { useContext } from "preact/hooks";
import { RotateDialog } from "../actions/Secret";
import { SwitchButton } from "../actions/Switch";
import { api } from "../api/client";
import { useQuery } from "../api/query";
import type { Destination, DestinationSummary, ListMessagesResponse } from "../api/schema";
import { link } from "../lib/router";
import { Button } from "../ui/controls";
import { openDialog } from "../ui/Dialog";
import { Card, Facts, PageHeader, Stat } from "../ui/layout";
import { Loaded, Notice } from "../ui/states";
import { Time } from "../ui/values";
import {
  DeleteDialog,
  EarlierDialog,
  PauseDialog,
  RecoverDialog,
  ResumeDialog,
  RevealDialog,
  TestDialog,
} from "./dialogs";
import { eventTypesText, useSummary } from "./Endpoints";
import { EndpointEvents } from "./Events";
import { KeptEvents } from "./KeptEvents";
import { Link, reason, useMay } from "./session";
import { type Health, HealthBadge, hasFailed, healthOf } from "./words";

export const toEndpoints = { href: link([]), text: "Endpoints" };

export function EndpointPage({ name }: { name: string }) {
  const query = useQuery<Destination>(api(["destinations", name]));
  const summary = useSummary(name);
  const recent = useQuery<ListMessagesResponse>(
    summary?.lane?.failing_since ? api(["messages"], { destination: name, newest_first: true, page_size: 20 }) : "",
  );
  const lastFailed = recent.data?.messages.find(hasFailed);
  const health = summary && healthOf(summary, lastFailed);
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
          {health?.state === "Disabled" && <KeptEvents endpoint={endpoint} disabledAt={summary?.lane?.disabled?.at} />}
          <div class="stats small">
            <Stat label="Deliveries" value={summary?.totals?.delivered} />
            <Stat label="Waiting" value={summary?.totals?.pending} />
            <Stat label="Failed" value={summary?.totals?.dead_letters} />
            <Stat label="Expired" value={summary?.totals?.expired} />
          </div>
          <Settings endpoint={endpoint} summary={summary} />
          <EndpointEvents endpoint={endpoint} />
        </>
      )}
    </Loaded>
  );
}

type Props = { endpoint: Destination };

function SendingButtons({ endpoint, health: { state } }: Props & { health: Health }) {
  const { name } = endpoint;
  const operates = useMay("operate") && state !== "On hold" && state !== "Off";
  const sends = state === "Active" || state === "Failing";
  return (
    <>
      {useMay("edit") && <SwitchButton destination={endpoint} noun="endpoint" />}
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
      {operates && state !== "Disabled" && (
        <Button onClick={() => openDialog(<EarlierDialog name={name} />)}>Send earlier events</Button>
      )}
      {useMay("test") && sends && (
        <Button look="primary" onClick={() => openDialog(<TestDialog endpoint={endpoint} />)}>
          Send a test event
        </Button>
      )}
    </>
  );
}

function Settings({ endpoint, summary }: Props & { summary?: DestinationSummary }) {
  const { name, http } = endpoint;
  const { reveal_secrets } = useContext(Link);
  const buttons = useMay("edit") && (
    <div class="inline">
      <a class="button" href={link(["endpoints", name, "edit"])}>
        Edit
      </a>
      {reveal_secrets && <Button onClick={() => openDialog(<RevealDialog name={name} />)}>Show secret</Button>}
      <Button
        onClick={() => openDialog(<RotateDialog destination={name} reason={reason} revealable={reveal_secrets} />)}
      >
        Rotate secret
      </Button>
      <Button look="danger" onClick={() => openDialog(<DeleteDialog name={name} />)}>
        Delete
      </Button>
    </div>
  );
  return (
    <Card title="Settings" aside={buttons} padded>
      <Facts
        of={{
          Receives: eventTypesText(endpoint, summary),
          Headers: Object.keys({ ...http?.headers, ...http?.secret_headers })
            .sort()
            .join(", "),
          Changed: <Time at={endpoint.created_at} exact />,
        }}
      />
    </Card>
  );
}
