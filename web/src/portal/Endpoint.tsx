import { useContext } from "preact/hooks";
import { RotateDialog, Verification } from "../actions/Secret";
import { api } from "../api/client";
import { usePart, useQuery } from "../api/query";
import type { Destination, DestinationSummary, ListMessagesResponse, SendStatus, Stop } from "../api/schema";
import { useSummary } from "../api/summaries";
import { addressOf } from "../api/targets";
import { History } from "../history/History";
import { chatName } from "../lib/chat";
import { exactTime } from "../lib/format";
import { link } from "../lib/router";
import { Actions } from "../ui/Actions";
import { Card, Facts, PageHeader } from "../ui/layout";
import { Loaded, Notice } from "../ui/states";
import { Time } from "../ui/values";
import { isChat } from "./Chat";
import { DeleteDialog, PauseDialog, RecoverDialog, RevealDialog, switchOffer, useStopOffers } from "./dialogs";
import { eventTypesText } from "./Endpoints";
import { Events } from "./Events";
import { filterRows } from "./Filters";
import { Link, reason, useCatalog, useMay } from "./session";
import { hasStop, lookOf, newEventsTexts, StatusBadges, sendsDespite, stopText } from "./stops";
import { CurlDialog, TestDialog } from "./TestEvent";
import { byType, receivedBy } from "./versions";
import { hasFailed } from "./words";

export const toEndpoints = { href: link([]), text: "Endpoints" };

export function EndpointPage({ name }: { name: string }) {
  const query = useQuery<Destination>(api(["destinations", name]));
  const summary = useSummary(name);
  const status = summary?.send_status;
  const first = status?.stops[0];
  const operates = useMay("operate");
  return (
    <Loaded query={query}>
      {(endpoint) => (
        <>
          <PageHeader
            title={endpoint.http?.format ? `${chatName(endpoint.http.format)} channel` : (addressOf(endpoint) ?? name)}
            parent={toEndpoints}
            badge={<StatusBadges of={status} />}
            about={endpoint.description}
          >
            {status && <EndpointActions endpoint={endpoint} stops={status.stops} />}
          </PageHeader>
          {status && <StopsNotice endpoint={endpoint} status={status} />}
          {operates && first?.cause === "DISABLED" && (
            <Notice tone="info">
              Newer events are kept but not listed. When it works again, recover it to get them and the listed ones that
              it missed.
            </Notice>
          )}
          <DeprecationNotice endpoint={endpoint} />
          <History destination={name} summary={summary} noun="event" />
          <Events endpoint={endpoint} waiting={summary?.waiting} />
          <Settings endpoint={endpoint} summary={summary} />
        </>
      )}
    </Loaded>
  );
}

type Props = { endpoint: Destination };

function StopsNotice({ endpoint, status: { stops, new_events } }: Props & { status: SendStatus }) {
  const list = api(["messages"], { destination: endpoint.name, newest_first: true, page_size: 20 });
  const recent = usePart(useQuery<ListMessagesResponse>(hasStop(stops, "FAILING") ? list : ""));
  if (!stops[0]) return null;
  return (
    <Notice tone={lookOf(stops[0]).tone}>
      {stops.map((stop) => stopText(stop, isChat(endpoint))).join(" ")}{" "}
      {recent?.messages.find(hasFailed)?.earlier_delivery_at && "That was a resend of an event that it already has. "}
      {newEventsTexts[new_events]}
    </Notice>
  );
}

function DeprecationNotice({ endpoint: { subscribe } }: Props) {
  const catalog = byType(useCatalog(subscribe?.stream));
  // A type that the endpoint has not chosen, and that has no other version, leaves the customer nothing to do.
  const open = catalog.filter((versions) => versions.length > 1 || subscribe?.event_types.includes(versions[0].name));
  const received = subscribe ? open.flatMap((versions) => receivedBy(subscribe, versions) ?? []) : [];
  const names = received.filter(({ deprecated, retired }) => deprecated && !retired).map(({ name }) => name);
  if (!names.length) return null;
  return (
    <Notice tone="warn">
      This endpoint gets {names.join(", ")}, which the provider has deprecated.{" "}
      <a href={link(["types"])}>See the event types</a>
    </Notice>
  );
}

function EndpointActions({ endpoint, stops }: Props & { stops: Stop[] }) {
  const { name, verification } = endpoint;
  const { reveal_secrets } = useContext(Link);
  const edits = useMay("edit");
  const editsSecret = edits && Boolean(verification) && !isChat(endpoint);
  const held = hasStop(stops, "ON_HOLD", "CLOSED");
  // A link that may edit is offered the switch, unless the provider has switched the endpoint off.
  const locked = stops.some(({ cause, action }) => cause === "ON_HOLD" || (cause === "SWITCHED_OFF" && !action));
  const operates = useMay("operate") && !held;
  const sends = sendsDespite(stops);
  const fails = hasStop(stops, "DISABLED", "FAILING", "UNCERTAIN");
  const offers = [
    useMay("test") && sends && { label: "Send a test event", opens: <TestDialog endpoint={endpoint} />, fits: true },
    ...useStopOffers(name, stops),
    operates && !hasStop(stops, "DISABLED") && { label: "Recover", opens: <RecoverDialog name={name} />, fits: fails },
    operates && sends && { label: "Pause", opens: <PauseDialog name={name} /> },
    edits && !hasStop(stops, "SWITCHED_OFF") && switchOffer(name, false),
    edits && { label: "Edit", opens: link(["endpoints", name, "edit"]) },
    useMay("test") &&
      endpoint.http &&
      !isChat(endpoint) && { label: "Copy as curl", opens: <CurlDialog endpoint={endpoint} /> },
    editsSecret && reveal_secrets && { label: "Show secret", opens: <RevealDialog name={name} /> },
    editsSecret && {
      label: "Rotate secret",
      opens: <RotateDialog destination={name} reason={reason} revealable={reveal_secrets} />,
    },
    edits && !locked && { label: "Delete", opens: <DeleteDialog name={name} />, danger: true },
  ];
  return <Actions offers={offers} />;
}

function Settings({ endpoint, summary }: Props & { summary?: DestinationSummary }) {
  const { http, sqs, subscribe } = endpoint;
  const { certificate_expires_at: expiry = "", previous_secret_expires_at: overlap } = summary ?? {};
  return (
    <Card title="Settings" padded>
      <Facts
        of={{
          URL: http?.format && http.url,
          Receives: eventTypesText(endpoint, summary),
          Versions: subscribe?.opt_in.join(", "),
          Filters: filterRows(subscribe)
            .map(({ name, values }) => `${name}: ${values}`)
            .join("; "),
          "IAM role": sqs?.role_arn,
          "Access key": sqs?.access_key_id,
          Encoding: sqs?.encoding,
          OAuth2: http?.oauth2 && `${http.oauth2.client_id} at ${http.oauth2.token_url}`,
          "Client certificate": http?.tls?.client_cert && (summary?.certificate_subject || "Set"),
          [Date.parse(expiry) < Date.now() ? "Certificate expired" : "Certificate expires"]:
            expiry && exactTime(expiry),
          "Old secret signs until": overlap && exactTime(overlap),
          Headers: Object.keys({ ...http?.headers, ...http?.secret_headers })
            .sort()
            .join(", "),
          Changed: <Time at={endpoint.created_at} exact />,
        }}
      />
      <Verification of={endpoint} />
      <p>{endpoint.retry_pace}</p>
    </Card>
  );
}
