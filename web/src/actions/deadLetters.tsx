import { useState } from "preact/hooks";
import type { DeadLetterFilter } from "../api/schema";
import { useSummaries } from "../api/summaries";
import { explainError } from "../lib/failures";
import { exactTime, plural, words } from "../lib/format";
import { isDestination } from "../lib/router";
import { CheckField, SelectField, TextField } from "../ui/controls";
import { Notice } from "../ui/states";
import { prose } from "../ui/values";
import { counting, DryRun, useDryRun } from "./DryRun";
import { OperationDialog } from "./OperationDialog";
import { useLateChoice } from "./Recover";

type Scope = { message_ids: string[] } | { filter: Partial<DeadLetterFilter> };
type Props = { scope: Scope; onCreated?: () => void };

function FilterNote({ scope }: Props) {
  if (!("filter" in scope)) return null;
  const { error, error_class, event_type, selector, reason, failed_after, failed_before } = scope.filter;
  return (
    <small>
      {selector && "Only those of the chosen cause. "}
      {error && `Only those with the error “${explainError(error.replace(/^=/, ""))}”. `}
      {error_class && `Only those with the error “${explainError(error_class)}”. `}
      {reason && `Only those with the reason “${words(reason)}”. `}
      {failed_after && `Only those that failed from ${exactTime(failed_after)}. `}
      {failed_before && `Only those that failed before ${exactTime(failed_before)}. `}
      {event_type && `Only those of the type ${event_type}. `}
      Dead letters that were already replayed are left out. To include one, select it in the list.
    </small>
  );
}

function describe(scope: Scope) {
  if ("message_ids" in scope) return plural(scope.message_ids.length, "message");
  const { destination, subscription, state } = scope.filter;
  return `${state === "EXPIRED" ? "expired messages" : "dead letters"} of ${destination || subscription || "all destinations"}`;
}

const versions = {
  latest: "The current settings",
  pinned: "The settings that each message had, unless the target has changed",
};

/** Names the destinations at which a replayed message would wait. */
function Obstacles({ destinations }: { destinations: string[] }) {
  const names = [...new Set(destinations.filter(isDestination))].slice(0, 100);
  const summaryOf = useSummaries(names);
  return names.map((name) => {
    const stops = summaryOf(name)?.send_status?.stops.filter(({ new_events }) => new_events !== "SENT") ?? [];
    return (
      stops.length > 0 && (
        <Notice key={name} tone="warn">
          Nothing is sent to {name} now. {prose(...stops.map(({ explanation }) => explanation))}
        </Notice>
      )
    );
  });
}

type ReplayProps = Props & { destinations: string[]; expired: boolean; withdrawn?: boolean };

export function ReplayDialog({ scope, onCreated, destinations, expired, withdrawn }: ReplayProps) {
  const [version, setVersion] = useState("latest");
  const [duplicates, setDuplicates] = useState(false);
  const [rate, setRate] = useState("100");
  const late = useLateChoice();
  const options = { version, allow_duplicate: duplicates, ...late.parameters };
  const dryRun = useDryRun({ replay: { ...scope, ...options, ...counting } });
  const validRate = /^[1-9]\d*$/.test(rate);
  return (
    <OperationDialog
      title={`Replay ${describe(scope)}`}
      label="Replay"
      disabled={!dryRun.total || !validRate}
      onCreated={onCreated}
      order={{
        confirms: dryRun.confirms,
        replay: { ...scope, ...options, rate_per_second: Number(rate) },
      }}
    >
      {withdrawn && <Notice tone="warn">The event is withdrawn. This replay sends it all the same.</Notice>}
      <DryRun result={dryRun} noun="message" verb="sent again" />
      <Obstacles destinations={destinations} />
      <FilterNote scope={scope} />
      <div class="fields">
        <SelectField label="Send with" options={versions} value={version} onValue={setVersion} />
        {"filter" in scope && (
          <TextField
            label="Messages per second"
            hint={validRate ? "" : "Enter a whole number from 1."}
            value={rate}
            onValue={setRate}
          />
        )}
      </div>
      <CheckField
        label="Include messages that were delivered, or whose outcome is unknown"
        value={duplicates}
        onValue={setDuplicates}
      />
      <small>
        A message that got an error such as 500 is always included, although the receiver may have acted on it.
      </small>
      {duplicates && <small>A receiver that drops a repeated webhook-id ignores those that it has.</small>}
      {late.field(dryRun.operation)}
      {"filter" in scope && scope.filter.reason === "EXPIRE_AT" && (
        <Notice tone="warn">They are sent although their sender's expiry time has passed.</Notice>
      )}
      {expired && "message_ids" in scope && (
        <small>An expired message that you have selected is sent even after its sender's expiry time.</small>
      )}
    </OperationDialog>
  );
}

export function PurgeDialog({ scope, onCreated, replayed = 0 }: Props & { replayed?: number }) {
  const dryRun = useDryRun({ purge: { ...scope, ...counting } });
  return (
    <OperationDialog
      title={`Purge ${describe(scope)}`}
      label="Purge"
      danger
      disabled={!dryRun.total}
      onCreated={onCreated}
      order={{ confirms: dryRun.confirms, purge: scope }}
    >
      <DryRun result={dryRun} noun="message" verb="purged" />
      <FilterNote scope={scope} />
      {replayed > 0 && (
        <Notice tone="warn">
          The selection has {plural(replayed, "replayed dead letter")}. Purging removes the whole message, including the
          record of its replay and any delivery.
        </Notice>
      )}
      <p>Purging removes payloads and attempts. It cannot be undone.</p>
    </OperationDialog>
  );
}
