import { DestinationButtons } from "../actions/DestinationButtons";
import { LaneButtons } from "../actions/LaneButtons";
import { RepinNotice } from "../actions/Repin";
import { TestMessageDialog } from "../actions/TestMessage";
import { api } from "../api/client";
import { useQuery } from "../api/query";
import type { Destination, Lane, TerminalReason } from "../api/schema";
import { duration, plural, rate, sum } from "../lib/format";
import { link } from "../lib/router";
import { useRights } from "../shell/session";
import { State } from "../ui/Badge";
import { Button } from "../ui/controls";
import { openDialog } from "../ui/Dialog";
import { Card, Facts, PageHeader, Stat } from "../ui/layout";
import { Empty, Loaded } from "../ui/states";
import { Code, Time } from "../ui/values";
import { deadLetterReasons } from "./DeadLetters";
import { LaneCard, useLanes } from "./Lanes";
import { RecentMessages } from "./Messages";

export function DestinationPage({ name }: { name: string }) {
  const query = useQuery<Destination>(api(["destinations", name]));
  const state = useLanes(name);
  const { hasRole } = useRights();
  return (
    <Loaded query={query}>
      {(destination) => (
        <>
          <PageHeader
            title={name}
            parent="destinations"
            badge={destination.switched_off && <State of="SWITCHED_OFF" />}
            about={<code>{destination.target_description}</code>}
          >
            {state.data && <LaneButtons destination={name} lanes={state.data.lanes} />}
            {state.data && <DestinationButtons destination={destination} lanes={state.data.lanes} />}
            {hasRole("admin") && (
              <a class="button" href={link(["destinations", name, "edit"])}>
                Edit
              </a>
            )}
            {hasRole("submitter") && !destination.switched_off && (
              <Button look="primary" onClick={() => openDialog(<TestMessageDialog destination={name} />)}>
                Send a test message
              </Button>
            )}
          </PageHeader>
          <Loaded query={state}>
            {({ lanes }) => (
              <>
                <RepinNotice destination={destination} lanes={lanes} />
                <Totals destination={name} lanes={lanes.filter((lane) => !lane.exports)} />
                <div class="halves">
                  <div class="stack">
                    {lanes.map((lane) => (
                      <LaneCard key={lane.slot} lane={lane} />
                    ))}
                    {!lanes.length && (
                      <Card>
                        <Empty icon="waves" title="No lanes yet">
                          The first message opens one.
                        </Empty>
                      </Card>
                    )}
                  </div>
                  <Settings destination={destination} />
                </div>
              </>
            )}
          </Loaded>
          <RecentMessages destination={name} />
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
    <div class="stats">
      <Stat
        label="Delivered"
        value={sum(lanes, (lane) => lane.kept?.delivered)}
        href={link(["messages"], { destination, state: "DELIVERED" })}
      />
      <Stat label="Pending" value={sum(lanes, (lane) => lane.pending)} href={link(["messages"], { destination })} />
      <Stat
        label="Uncertain"
        value={sum(lanes, (lane) => lane.uncertain)}
        href={link(["uncertain"], { destination })}
      />
      <Stat
        label="Dead letters"
        value={notReplayed(deadLetterReasons)}
        href={link(["dead-letters"], { destination })}
      />
      <Stat
        label="Expired"
        value={notReplayed(expiryReasons)}
        href={link(["dead-letters"], { destination, state: "EXPIRED" })}
      />
    </div>
  );
}

const schemes: Record<string, string> = { standard_webhooks: "Standard Webhooks", hmac: "HMAC" };

function Settings({ destination }: { destination: Destination }) {
  const { http, retry, lane, uncertainty, subscribe } = destination;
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
          Profile: destination.profile !== "none" && destination.profile,
          Retries: `${plural(retry?.max_attempts, "attempt")} over ${duration(destination.retry_span)}`,
          "If uncertain": uncertainty?.on_uncertain === "retry" ? "Send again" : "Hold for a decision",
          Signing:
            http &&
            (Object.keys(http.signing ?? {})
              .map((scheme) => schemes[scheme] ?? scheme)
              .join(" and ") ||
              "None"),
          "Rate limit": rate(lane),
          Retention: `${duration(destination.retention)}; dead letters ${duration(destination.dead_letter?.retention)}`,
        }}
      />
      <details>
        <summary>Full definition</summary>
        <Code>{JSON.stringify(destination, null, 2)}</Code>
      </details>
    </Card>
  );
}
