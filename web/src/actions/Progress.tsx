import { operationError, refusalText } from "../api/errors";
import { isOpen, kindOf } from "../api/operations";
import type { FileErasure, Operation, OperationTarget } from "../api/schema";
import { count, listed, sum, words } from "../lib/format";
import { toneOf } from "../ui/Badge";
import { Notice } from "../ui/states";
import { prose, Time } from "../ui/values";
import { RecoverProgress, RecoverSummary, recoverResult } from "./RecoverSummary";

export const groupName = (target: OperationTarget) =>
  target.control_group ? "Control group" : `Shard ${target.shard}`;

function appliedLabel(operation: Operation) {
  // These operations count every replica that they compared and found sound, and not what they changed.
  if (operation.repair_replicas || operation.verify_digests) return "replicas agree";
  return kindOf(operation).parameters.dry_run ? "would change" : "applied";
}

export function progressText(operation: Operation) {
  const { applied, held_cancelled, skipped, failed } = operation.progress ?? {};
  return listed({
    [appliedLabel(operation)]: applied,
    "waiting in a stream and included": held_cancelled,
    skipped,
    refused: failed,
  });
}

export function ProgressBar({ operation: { progress } }: { operation: Operation }) {
  const total = Number(progress?.total);
  return total ? (
    <progress aria-label="Progress" max={total} value={Number(progress?.matched)} />
  ) : (
    <progress aria-label="Progress" />
  );
}

/** Says why things were skipped or refused, summed over the shards. */
export function Refusals({ operation }: { operation: Operation }) {
  const all = operation.targets.flatMap((target) => target.refusals);
  const held = Number(operation.progress?.held_left);
  // The control group has the number of refusals, but only a shard that can be read has their reasons.
  const unexplained = sum(operation.targets, ({ refusals, progress }) => (refusals.length ? 0 : progress?.failed));
  return (
    <>
      {[...Map.groupBy(all, ({ reason }) => reason)].map(([reason, refusals]) => (
        <small key={reason}>
          {count(sum(refusals, (refusal) => refusal.count))} left out: {refusalText(reason)}
        </small>
      ))}
      {unexplained > 0 && <small>{count(unexplained)} left out for reasons that could not be read</small>}
      {held > 0 && <small>{count(held)} left out: waiting in a stream</small>}
    </>
  );
}

/** The three stages of an operation and what it has done. */
export function Progress({ operation }: { operation: Operation }) {
  const { state, targets, error } = operation;
  const open = isOpen(operation);
  const recovered = recoverResult(operation);
  // A recover finds its events as it goes, so its total is no measure for a bar.
  const recovering = open && operation.recover && !operation.recover.dry_run;
  const repairs = operation.repair_replicas ? targets.filter(({ note }) => note) : [];
  const erasedSome = Number(operation.progress?.applied) + Number(operation.progress?.skipped) > 0;
  const foundNothing =
    state === "COMPLETED" && Boolean(operation.replay ?? operation.purge ?? operation.cancel_messages);
  const finished = targets.filter((target) => target.state === "COMPLETED").length;
  return (
    <>
      <ol class="stages">
        <li class="good">
          Registered
          <small>
            <Time at={operation.registered_at} />
          </small>
        </li>
        <li class={state === "REGISTERED" ? "" : toneOf(state)}>
          Applying<small>{targets.length > 1 && `${finished} of ${targets.length} shards done`}</small>
        </li>
        <li class={open ? "" : toneOf(state)}>
          {open ? "Completion" : words(state)}
          <small>
            <Time at={operation.completed_at} />
          </small>
        </li>
      </ol>
      {open && !recovering && <ProgressBar operation={operation} />}
      {operation.file_erasure && erasedSome && <FileErasureNote erasure={operation.file_erasure} />}
      {recovering && <RecoverProgress operation={operation} noun="message" />}
      {recovered && (
        <RecoverSummary
          result={recovered}
          noun="message"
          verb={operation.recover?.dry_run ? "would be sent" : "queued"}
        />
      )}
      {!recovering && !recovered && (
        <div role="status">
          <strong>{progressText(operation) || (foundNothing && "Nothing matched.")}</strong>
          {repairs.map((target) => (
            <small key={groupName(target)}>
              {groupName(target)}: {prose(target.note)}
            </small>
          ))}
          <Refusals operation={operation} />
        </div>
      )}
      {error && <Notice tone="bad">{prose(operationError(operation))}</Notice>}
    </>
  );
}

function FileErasureNote({ erasure: { pending_nodes, deadline } }: { erasure: FileErasure }) {
  if (pending_nodes.length === 0) {
    return <p>The erased bytes have left the files of every node.</p>;
  }
  return (
    <p>
      The erased bytes are still in the files of {pending_nodes.join(", ")}. Deadline: <Time at={deadline} />
    </p>
  );
}
