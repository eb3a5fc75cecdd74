import { DestinationActions } from "../actions/DestinationActions";
import { RepinNotice } from "../actions/Repin";
import { api } from "../api/client";
import { usePart, useQuery } from "../api/query";
import type { Destination, DestinationSummary, Subscribe } from "../api/schema";
import { useSummaries } from "../api/summaries";
import { useChosenPeriod } from "../history/ChosenBar";
import { History } from "../history/History";
import { chatName } from "../lib/chat";
import { duration, rate } from "../lib/format";
import { link } from "../lib/router";
import { SendBadge } from "../ui/Badge";
import { Card, Facts, PageHeader, Stat } from "../ui/layout";
import { Loaded } from "../ui/states";
import { FoldedCode, prose, Time } from "../ui/values";
import { LaneCard, useLanes } from "./Lanes";
import { unreplayedLink } from "./links";
import { RecentMessages, WaitingStat } from "./Messages";
import { Stops } from "./Stops";

export function DestinationPage({ name }: { name: string }) {
  const query = useQuery<Destination>(api(["destinations", name]));
  const state = useLanes(name);
  const chosenPeriod = useChosenPeriod();
  const lanes = usePart(state)?.lanes ?? [];
  const summary = useSummaries([name])(name);
  const status = summary?.send_status;
  return (
    <Loaded query={query}>
      {(destination) => (
        <>
          <PageHeader
            title={name}
            parent="destinations"
            badge={<SendBadge of={status} />}
            about={<code>{destination.target_description}</code>}
          >
            {(state.data || state.error) && (
              <DestinationActions destination={destination} summary={summary} lanes={lanes} />
            )}
          </PageHeader>
          <Stops
            of={status}
            waiting={summary?.waiting}
            subject={{ destination: name, subscribes: !!destination.subscribe }}
          />
          <RepinNotice destination={destination} lanes={lanes} />
          <History destination={name} summary={summary} noun="message" />
          {!chosenPeriod && <Totals destination={name} summary={summary} />}
          <RecentMessages destination={name} />
          <div class="halves">
            {lanes.length > 0 && (
              <div class="stack">
                {lanes.map((lane) => (
                  <LaneCard key={lane.slot} lane={lane} among={lanes} />
                ))}
              </div>
            )}
            <Settings destination={destination} />
          </div>
        </>
      )}
    </Loaded>
  );
}

function Totals({ destination, summary }: { destination: string; summary?: DestinationSummary }) {
  const { totals, waiting } = summary ?? {};
  const expired = unreplayedLink({ destination, state: "EXPIRED", reason: "EXPIRE_AT" });
  return (
    <div class="stats small">
      <Stat
        label="Delivered"
        value={totals?.delivered}
        href={link(["messages"], { destination, state: "DELIVERED" })}
      />
      <WaitingStat of={waiting} lane={destination} />
      <Stat label="Uncertain" value={totals?.uncertain} href={link(["uncertain"], { destination })} />
      <Stat label="Dead letters" value={totals?.dead_letters} href={unreplayedLink({ destination })} />
      <Stat label="Expired" value={totals?.expired} href={expired} />
    </div>
  );
}

const schemes: Record<string, string> = { standard_webhooks: "Standard Webhooks", hmac: "HMAC" };

function receivesText({ stream, event_types, attributes = {} }: Subscribe) {
  const filters = Object.entries(attributes).map(([name, values]) => `${name} is ${values.join(" or ")}`);
  const types = event_types.join(", ") || (filters.length ? "Entries" : "Every entry");
  return `${types} of ${stream}${filters.length ? ` whose ${filters.join(", and ")}` : ""}`;
}

function Settings({ destination }: { destination: Destination }) {
  const { lane, uncertainty, subscribe } = destination;
  const signable = destination.http ?? destination.sqs;
  return (
    <Card
      title="Settings"
      aside={
        <small>
          Version {destination.version}, by {destination.created_by}, <Time at={destination.created_at} />
        </small>
      }
      padded
    >
      <Facts
        of={{
          Description: destination.description,
          Receives: subscribe && receivesText(subscribe),
          Versions: subscribe?.opt_in.join(", "),
          Format: chatName(destination.http?.format),
          Profile: destination.profile !== "none" && destination.profile,
          "If uncertain": uncertainty?.on_uncertain === "retry" ? "Send again" : "Hold for a decision",
          Signing:
            signable &&
            (Object.keys(signable.signing ?? {})
              .map((scheme) => schemes[scheme] ?? scheme)
              .join(" and ") ||
              "None"),
          "Rate limit": rate(lane),
          Retention: `${duration(destination.retention)}; dead letters ${
            destination.dead_letter?.retention
              ? duration(destination.dead_letter.retention)
              : "until replayed or purged"
          }`,
        }}
      />
      <p>{prose(destination.retry_pace)}</p>
      <FoldedCode title="Full definition" text={JSON.stringify(destination, null, 2)} />
    </Card>
  );
}
