import { useState } from "preact/hooks";
import type { EventFate, EventTrace, Fate, Operation } from "../api/schema";
import { CheckField } from "../ui/controls";
import { counting, DryRun, useDryRun } from "./DryRun";
import { usePeriod, useTypeField } from "./fields";
import { RecoverSummary, recoverResult } from "./RecoverSummary";

/** An operator's choice to lift expire_at. Its field appears once a count has left something out for that reason. */
export function useLateChoice() {
  const [late, setLate] = useState(false);
  const leftOut = (counted?: Operation) =>
    counted?.targets.some(({ refusals }) => refusals.some(({ reason }) => reason === "EXPIRE_AT_PASSED"));
  const field = (counted?: Operation) =>
    (late || leftOut(counted)) && <CheckField label="Ignore the sender's expiry time" value={late} onValue={setLate} />;
  return { parameters: { ignore_expire_at: late }, field };
}

const neverHad: Fate[] = ["SWITCHED_OFF", "CREATED_LATER", "FILTERED_OUT", "SKIPPED", "FAILED", "EXPIRED", "CANCELLED"];
const mayHaveHad: Fate[] = ["DELIVERED", "NOT_KNOWN"];
const minuteMs = 60_000;

/** The choices with which a dialog begins that was opened for one event. */
export type Preset = { since: Date; until: Date; type: string; skipped: boolean; delivered: boolean };

/** Selects an event that has no message, by its type and its minute. There is no result if no recover can send it. */
export function presetFor(trace: EventTrace, { fate, message, destination }: EventFate): Preset | undefined {
  const skipped = neverHad.includes(fate);
  const delivered = mayHaveHad.includes(fate);
  const gone = trace.entry_removed || trace.erased_at || trace.withdrawn_at;
  if (gone || message || !destination || !trace.published_at || !(skipped || delivered)) return undefined;
  const minute = Math.floor(Date.parse(trace.published_at) / minuteMs) * minuteMs;
  return { since: new Date(minute), until: new Date(minute + minuteMs), type: trace.event_type, skipped, delivered };
}

type Options = { preset?: Preset; knownTypes?: string[]; byOperator?: boolean };

/** The choices of a recover, with their fields and a count of what they would send. */
export function useRecover(destination: string, noun: string, { preset, knownTypes, byOperator }: Options) {
  const { since, until, fields: period } = usePeriod("Period", preset);
  const types = useTypeField("Event types", "invoice.paid, user.*", preset?.type, knownTypes);
  const [skipped, setSkipped] = useState(preset?.skipped ?? false);
  const [delivered, setDelivered] = useState(preset?.delivered ?? false);
  const [duplicates, setDuplicates] = useState(false);
  const late = useLateChoice();
  const recover = {
    destination,
    since,
    until,
    event_types: types.text.split(/[\s,]+/).filter(Boolean),
    include_skipped: skipped,
    include_delivered: delivered,
    allow_duplicate: duplicates,
    ...late.parameters,
  };
  const valid = since !== null && until !== null;
  const dryRun = useDryRun(valid ? { recover: { ...recover, ...counting } } : undefined);
  const result = dryRun.operation && recoverResult(dryRun.operation);
  const fields = (
    <>
      {period}
      {types.field}
      <CheckField
        label="Include events that it was never sent"
        hint="It was off, had another filter or did not exist yet. Its present filter applies."
        value={skipped}
        onValue={setSkipped}
      />
      <CheckField
        label={`Include ${noun}s that were delivered`}
        hint="Also those without a record. A receiver may drop a repeated ID."
        value={delivered}
        onValue={setDelivered}
      />
      {(duplicates || Number(result?.left_out?.uncertain) > 0) && (
        <CheckField label={`Include ${noun}s that may have arrived`} value={duplicates} onValue={setDuplicates} />
      )}
      {byOperator && late.field(dryRun.operation)}
      {valid &&
        (result ? (
          <RecoverSummary result={result} noun={noun} verb="would be sent" />
        ) : (
          <DryRun result={dryRun} noun={noun} verb="sent" />
        ))}
      <small>What still waits is sent whatever its age or type. More may match by the time that you confirm.</small>
    </>
  );
  return { order: { recover }, ready: Boolean(result) && types.settled, fields };
}
