import { api } from "../api/client";
import { usePart, useQuery } from "../api/query";
import type { Attempt, Destination, Generation, GetMessageResponse, Message, Waiting } from "../api/schema";
import { useTargets } from "../api/targets";
import { classOfAnswer, resultText } from "../lib/failures";
import { duration } from "../lib/format";
import { indentJson } from "../lib/payload";
import { link } from "../lib/router";
import { Actions } from "../ui/Actions";
import { AttemptList } from "../ui/AttemptList";
import { toneOf } from "../ui/Badge";
import { Card, Facts, PageHeader } from "../ui/layout";
import { PayloadCard } from "../ui/PayloadCard";
import { Step } from "../ui/Step";
import { Loaded, Notice } from "../ui/states";
import { Copyable, FoldedCode, Time } from "../ui/values";
import { isChat } from "./Chat";
import { ResendDialog, SendNowDialog, useStopOffers } from "./dialogs";
import { useMay } from "./session";
import { waitText } from "./stops";
import { coveredText, DeliveryBadge, failureText, laneErrorText, resendText } from "./words";

export function EventPage({ id }: { id: string }) {
  return (
    <Loaded query={useQuery<GetMessageResponse>(api(["messages", id], { include_request_headers: true }))}>
      {({ message }) => message && <EventView message={message} />}
    </Loaded>
  );
}

function EventView({ message }: { message: Message }) {
  const { id, state, destination, receiver_key, waiting } = message;
  const lastClass = message.generations.at(-1)?.attempts.at(-1)?.outcome?.evidence?.error_class;
  const resendable = ["DEAD_LETTERED", "EXPIRED", "DELIVERED"].includes(state) && !message.payload_removed_at;
  const chat = isChat(usePart(useQuery<Destination>(api(["destinations", destination]), { live: false })));
  const stops = waiting?.stops ?? [];
  const hastens =
    ["SCHEDULED", "RETRY_WAIT", "UNCERTAIN"].includes(state) && stops.every(({ cause }) => cause === "DISABLED");
  const operates = useMay("operate") && !message.withdrawn_at;
  const offers = [
    ...useStopOffers(destination, stops),
    operates &&
      resendable && { label: "Resend", opens: <ResendDialog name={destination} id={id} chat={chat} />, fits: true },
    operates && hastens && { label: "Send now", opens: <SendNowDialog name={destination} id={id} />, fits: true },
  ];
  return (
    <>
      <PageHeader
        title={message.event_type || "Event"}
        parent={{ href: link(["endpoints", destination]), text: "Endpoint" }}
        badge={<DeliveryBadge of={message} />}
      >
        <Actions offers={offers} />
      </PageHeader>
      {message.withdrawn_at && (
        <Notice tone="info">The provider has withdrawn this event, so you cannot resend it.</Notice>
      )}
      {resendText(message) && (
        <Notice tone="info">
          The endpoint accepted this event on <Time at={message.earlier_delivery_at} exact />. {resendText(message)}.
        </Notice>
      )}
      {message.covered_by && !resendText(message) && (
        <Notice tone="info">
          <a href={link(["events", message.covered_by])}>{coveredText}</a>.
        </Notice>
      )}
      {message.had_receiver_error && !chat && (
        <Notice tone="info">
          The endpoint answered with an error. If it had already acted on the event, it should drop a request with the
          same webhook-id.
        </Notice>
      )}
      {waiting && (
        <Notice tone={waiting.lane_error || stops.length ? "warn" : "info"}>
          {waitText(waiting, lastClass, chat)}{" "}
          {waiting.behind_message_id && <a href={link(["events", waiting.behind_message_id])}>Open that event</a>}
        </Notice>
      )}
      <div class="halves">
        <Card title="Attempts" padded>
          <ol class="timeline">
            {message.generations.map((generation) => (
              <Attempts key={generation.number} destination={destination} generation={generation} waiting={waiting} />
            ))}
          </ol>
        </Card>
        <div class="stack">
          <Card title="Details" padded>
            <Facts
              of={{
                "Event ID": message.event_id && <Copyable text={message.event_id} />,
                ...(receiver_key &&
                  receiver_key.value !== message.event_id && {
                    [receiver_key.name]: <Copyable text={receiver_key.value} />,
                  }),
                Created: <Time at={message.accepted_at} exact />,
              }}
            />
          </Card>
          <PayloadCard message={message} />
        </div>
      </div>
    </>
  );
}

const endings: Record<string, string> = { DEAD_LETTERED: "Given up", EXPIRED: "Expired", CANCELLED: "Cancelled" };

type AttemptsProps = { destination: string; generation: Generation; waiting?: Waiting };

function Attempts({ destination, generation, waiting }: AttemptsProps) {
  const { origin, attempts, state, next_attempt_at } = generation;
  const laneError = generation.ended_at ? generation.lane_error : waiting?.lane_error;
  const targets = useTargets(destination, generation);
  return (
    <>
      <Step tone="plain" title={origin === "REPLAY" ? "Resent" : "Queued"} at={generation.created_at} />
      <AttemptList
        attempts={attempts}
        step={(attempt) => (
          <AttemptStep attempt={attempt} target={targets.of(attempt)} open={attempt === attempts.at(-1)} />
        )}
      />
      {laneError && (
        <Step tone="bad" title="Could not be sent">
          {targets.current && <code class="muted">{targets.current}</code>}
          <p>{laneErrorText(laneError)}.</p>
        </Step>
      )}
      {next_attempt_at && <NextAttempt at={next_attempt_at} />}
      {endings[state] && <Step tone={toneOf(state)} title={endings[state]} at={generation.ended_at} />}
    </>
  );
}

function NextAttempt({ at }: { at: string }) {
  const due = Date.parse(at) <= Date.now();
  return <Step tone="info" title={due ? "Waiting" : "Next attempt"} at={due ? undefined : at} />;
}

type AttemptProps = { attempt: Attempt; target?: string; open: boolean };

function AttemptStep({
  attempt: { number, outcome, admitted_at, request_headers, chat_text },
  target,
  open,
}: AttemptProps) {
  const result = outcome?.side_effect ?? "IN_FLIGHT";
  const evidence = outcome?.evidence;
  const answered = Object.entries(evidence?.details ?? {}).map((header) => header.join(": "));
  const response = [answered.join("\n"), indentJson(evidence?.response_body ?? "")].filter(Boolean).join("\n\n");
  const redirect = evidence?.details.Location;
  const what = failureText(classOfAnswer(evidence?.status, evidence?.error_class));
  return (
    <Step tone={toneOf(result)} title={`Attempt ${number}: ${resultText(result)}`} at={admitted_at}>
      {target && <code class="muted">{target}</code>}
      <p>{[what, duration(evidence?.duration)].filter(Boolean).join(" · ")}</p>
      {redirect && result !== "PUBLISHED" && (
        <p>
          It redirects to <code>{redirect}</code>. Redirects are not followed, so use that as the URL.
          {redirect.includes("[redacted]") && " [redacted] stands for a part of your present URL."}
        </p>
      )}
      {chat_text && <FoldedCode title="Text for the channel" text={chat_text} open={open} />}
      {request_headers.length > 0 && (
        <FoldedCode title="Request headers" text={request_headers.join("\n")} open={open} />
      )}
      {response && <FoldedCode title="Response" text={response} open={open} />}
    </Step>
  );
}
