import { DestinationActions } from "../actions/DestinationActions";
import { RepinNotice } from "../actions/Repin";
import { api } from "../api/client";
import { usePart, useQuery } from "../api/query";
import type { Destination, Lane, TerminalReason } from "../api/schema";
import { useChosenPeriod } from "../history/ChosenBar";
import { History } from "../history/History";
import { useHeld } from "../history/held";
import { chatName } from "../lib/chat";
import { duration, rate, sum } from "../lib/format";
import { link } from "../lib/router";
import { SendBadge } from "../ui/Badge";
import { Card, Facts, PageHeader, Stat } from "../ui/layout";
import { Loaded } from "../ui/states";
import { FoldedCode, prose, Time } from "../ui/values";
import { deadLetterReasons, unreplayedLink } from "./DeadLetters";
import { LaneCard, useLanes, useSummaries } from "./Lanes";
import { pendingLink, RecentMessages } from "./Messages";
import { Stops } from "./Stops";

export function DestinationPage({ name }: { name: string }) {
  const query = useQuery<Destination>(api(["destinations", name]));
  const state = useLanes(name);
  const chosenPeriod = useChosenPeriod();
  const lanes = usePart(state)?.lanes ?? [];
  const own = lanes.filter((lane) => !lane.exports);
  const summary = useSummaries([name])(name);
  const { send_status: status, totals } = summary ?? {};
  const held = usePart(useHeld(status?.new_events === "WAIT" ? name : ""));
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
              <DestinationActions destination={destination} status={status} lanes={lanes} counted={!state.error} />
            )}
          </PageHeader>
          <Stops
            of={status}
            waiting={Number(totals?.pending ?? 0) + Number(held ?? 0)}
            subject={{ destination: name, subscribes: !!destination.subscribe }}
          />
          <RepinNotice destination={destination} lanes={lanes} />
          <History destination={name} summary={summary} noun="message" />
          {!chosenPeriod && <Loaded query={state}>{() => <Totals destination={name} lanes={own} />}</Loaded>}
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

const expiryReasons: TerminalReason[] = ["EXPIRE_AT", "LIFETIME"];

function Totals({ destination, lanes }: { destination: string; lanes: Lane[] }) {
  const failed = lanes.flatMap((lane) => lane.kept?.failed ?? []);
  const notReplayed = (reasons: TerminalReason[]) =>
    sum(failed, ({ reason, kept, replayed }) => (reasons.includes(reason) ? Number(kept) - Number(replayed) : 0));
  return (
    <div class="stats small">
      <Stat
        label="Delivered"
        value={sum(lanes, (lane) => lane.kept?.delivered)}
        href={link(["messages"], { destination, state: "DELIVERED" })}
      />
      <Stat label="Pending" value={sum(lanes, (lane) => lane.pending)} href={pendingLink(destination)} />
      <Stat
        label="Uncertain"
        value={sum(lanes, (lane) => lane.uncertain)}
        href={link(["uncertain"], { destination })}
      />
      <Stat label="Dead letters" value={notReplayed(deadLetterReasons)} href={unreplayedLink({ destination })} />
      <Stat
        label="Expired"
        value={notReplayed(expiryReasons)}
        href={unreplayedLink({ destination, state: "EXPIRED" })}
      />
    </div>
  );
}

const schemes: Record<string, string> = { standard_webhooks: "Standard Webhooks", hmac: "HMAC" };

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
          Receives: subscribe && `${subscribe.event_types.join(", ") || "Every entry"} of ${subscribe.stream}`,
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
