import { isCompleted } from "../api/operations";
import type { Operation, RecoverResult } from "../api/schema";
import { listed, plural, sentence } from "../lib/format";
import { Notice } from "../ui/states";
import { Time } from "../ui/values";

export const recoverResult = (operation: Operation) =>
  operation.recover && isCompleted(operation) ? operation.progress?.recover : undefined;

/** A recover hands out only as much as the receiver takes, so it is no fault that it stays open for long. */
export const RecoverProgress = ({ operation, noun }: { operation: Operation; noun: string }) => (
  <Notice tone="info">
    <strong>{plural(operation.progress?.applied ?? 0, noun)}</strong> queued so far.
    <small>The rest follow as fast as the receiver takes them. This goes on if you leave the page.</small>
  </Notice>
);

export function RecoverSummary({ result, noun, verb }: { result: RecoverResult; noun: string; verb: string }) {
  const sent = {
    "that had failed": result.dead_lettered,
    "that had expired": result.expired,
    "that were waiting": String(Number(result.waiting) + Number(result.unrelayed)),
    "that had no answer": result.uncertain,
    "that it was never sent": result.skipped,
    "that were delivered before": result.delivered,
    "without a record of delivery": result.not_known,
  };
  const total = Object.values(sent).reduce((sum, n) => sum + Number(n), 0);
  const leftOut = listed({
    "that may have arrived": result.left_out?.uncertain,
    "without a record of delivery": result.left_out?.not_known,
    "withdrawn or cancelled by the provider": result.left_out?.withdrawn,
    "past the sender's expiry time": result.left_out?.past_expire_at,
    "without a payload": result.left_out?.payload_removed,
    erased: result.left_out?.erased,
    "no longer kept": result.left_out?.dropped,
    "for other reasons": result.left_out?.other,
  });
  return (
    <Notice tone="info">
      <strong>{sentence(plural({ count: total, at_least: result.at_least }, noun))}</strong> {verb}.
      {total > 0 && <small>Among them: {listed(sent)}</small>}
      {leftOut && <small>Left out: {leftOut}</small>}
      {result.at_least && <small>There are too many to count them all. Every number may be higher.</small>}
      {result.kept_since && (
        <small>
          The period begins before the oldest event that is kept, which is from <Time at={result.kept_since} exact />.
        </small>
      )}
      {result.paused && <small>It is paused, so nothing is sent until it is resumed.</small>}
      {result.switched_off && <small>It is switched off, so nothing is sent until it is switched on.</small>}
    </Notice>
  );
}
