import type { Attempt, Generation, Message, Resolution } from "../api/schema";
import { useTargets } from "../api/targets";
import { classOfAnswer, explainFailure, resultText } from "../lib/failures";
import { bytes, duration, sentence, words } from "../lib/format";
import { indentJson } from "../lib/payload";
import { delayedTo, link } from "../lib/router";
import { AttemptList } from "../ui/AttemptList";
import { State, toneOf } from "../ui/Badge";
import { Card, Facts } from "../ui/layout";
import { Step } from "../ui/Step";
import { Code, FoldedCode, Time } from "../ui/values";

const origins: Record<string, string> = { SUBMIT: "Accepted", RESCHEDULE: "Rescheduled", REPLAY: "Replayed" };
const endings: Record<string, string> = {
  PUBLISHED: "The receiver accepted it",
  EVIDENCE: "Later evidence showed that it had arrived",
  EXHAUSTED: "Its retries were used up",
  EXPIRE_AT: "The expiry time that its sender set has passed",
  LIFETIME: "Its lifetime has ended",
  CANCELLED: "Who cancelled it was not recorded",
};

const extraCauses: Record<string, string> = {
  WAKE: "The receiver was expected to work again",
  KEY_QUEUE: "A message waits behind its ordering key",
};

export function Timeline({
  generation,
  message: { destination, history, generations },
}: {
  generation: Generation;
  message: Message;
}) {
  const targets = useTargets(destination, generation);
  const { number, state, origin, origin_id, attempts, next_attempt_at, ended_at, lane_error } = generation;
  const delayed = delayedTo(destination);
  const end = history.find((entry) => entry.generation === number && entry.event === "ENDED");
  const cancelledBy = generation.reason === "CANCELLED" && [end?.actor, end?.reason].filter(Boolean).join(": ");
  const witness = attempts
    .flatMap(({ resolutions }) => resolutions)
    .find(({ actor, side_effect }) => generation.reason === "EVIDENCE" && actor && side_effect === "PUBLISHED")?.actor;
  const told = cancelledBy ? `By ${cancelledBy}` : witness && `${witness} said that it had arrived`;
  return (
    <Card
      title={number > 1 || generations.length > 1 ? `Delivery ${number}` : "Delivery"}
      aside={<State of={state} />}
      padded
    >
      <ol class="timeline">
        <Step tone="plain" title={origins[origin] ?? "Created"} at={generation.created_at}>
          <small>
            {delayed ? "For the stream" : `For version ${generation.destination_version} of the destination`}
            {origin === "REPLAY" && (
              <>
                , by <a href={link(["operations", origin_id])}>{origin_id}</a>
              </>
            )}
          </small>
          {!attempts.length && targets.current && <code>{targets.current}</code>}
        </Step>
        <AttemptList
          attempts={attempts}
          step={(attempt) => <AttemptStep attempt={attempt} target={targets.of(attempt)} />}
        />
        {next_attempt_at && (
          <Step tone="info" title="Next attempt" at={next_attempt_at}>
            <small>
              Due <Time at={next_attempt_at} />
              {!delayed && ", and sent when its destination is ready"}
            </small>
          </Step>
        )}
        {lane_error && (
          <Step tone="bad" title="Could not be sent">
            <p>{explainFailure(lane_error.error_subclass || lane_error.error_class)}</p>
            <small class="breakable">
              {lane_error.detail || "The message waited for this reason until it expired."}
            </small>
          </Step>
        )}
        {ended_at && (
          <Step tone={toneOf(state)} title={words(state)} at={ended_at}>
            <small>
              {told || (endings[generation.reason] ?? words(generation.reason))}
              {end?.actor && !told && `, by ${end.actor}`}
            </small>
            {end?.operation_id && <a href={link(["operations", end.operation_id])}>View the operation</a>}
          </Step>
        )}
      </ol>
    </Card>
  );
}

function AttemptStep({ attempt, target }: { attempt: Attempt; target?: string }) {
  const { outcome } = attempt;
  const evidence = outcome?.evidence;
  const result = outcome?.side_effect ?? "IN_FLIGHT";
  const summary = [
    explainFailure(classOfAnswer(evidence?.status, evidence?.error_class)),
    duration(evidence?.duration),
  ];
  return (
    <>
      <Step tone={toneOf(result)} title={`Attempt ${attempt.number}: ${resultText(result)}`} at={attempt.admitted_at}>
        {target && <code class="muted">{target}</code>}
        <p>{summary.filter(Boolean).join(" · ")}</p>
        {evidence?.response_body ? (
          <Code>{indentJson(evidence.response_body)}</Code>
        ) : (
          evidence?.detail && <small>{sentence(evidence.detail)}</small>
        )}
        <details>
          <summary>Evidence</summary>
          <Facts
            of={{
              Decision: words(attempt.decision.replace(" ", ": ")),
              Disposition: words(outcome?.disposition),
              Statement: words(evidence?.statement),
              "Error class": evidence?.error_class,
              Rule: evidence?.rule,
              Detail: evidence?.detail,
              Address: evidence?.remote_address,
              Written: evidence && bytes(evidence.bytes_written),
              "Extra attempt": extraCauses[attempt.extra],
              Node: attempt.owner?.node,
              Consumer: attempt.consumer,
              Position: attempt.admitted_position,
              "Request SHA-256": attempt.request_sha256 && <code>{attempt.request_sha256}</code>,
            }}
          />
          <Facts of={evidence?.details ?? {}} />
        </details>
        {attempt.chat_text && <FoldedCode title="Text for the channel" text={attempt.chat_text} open />}
        {attempt.request_headers.length > 0 && (
          <FoldedCode title="Request headers" text={attempt.request_headers.join("\n")} />
        )}
      </Step>
      {attempt.resolutions.map((resolution) => (
        <ResolutionStep key={resolution.position} resolution={resolution} />
      ))}
    </>
  );
}

function ResolutionStep({
  resolution: { side_effect, actor, reason, operation_id, evidence, recorded_at, override, effect },
}: {
  resolution: Resolution;
}) {
  return (
    <Step
      tone={toneOf(side_effect)}
      title={`${actor ? `Decision by ${actor}` : "Later evidence"}: ${resultText(side_effect)}`}
      at={recorded_at}
    >
      <Facts
        of={{
          Reason: reason,
          Evidence: evidence?.detail,
          Effect: words(effect) + (override ? " (an unverified override)" : ""),
          Operation: operation_id && <a href={link(["operations", operation_id])}>{operation_id}</a>,
        }}
      />
    </Step>
  );
}
