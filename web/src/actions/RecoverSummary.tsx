import { isCompleted } from "../api/operations";
import type { Operation, RecoverResult } from "../api/schema";
import { count, listed, plural } from "../lib/format";
import { Notice } from "../ui/states";

export const recoverResult = (operation: Operation) =>
  operation.recover && isCompleted(operation) ? operation.progress?.recover : undefined;

export function RecoverSummary({ result, noun, verb }: { result: RecoverResult; noun: string; verb: string }) {
  const sent = {
    "that had failed": result.dead_lettered,
    "that had expired": result.expired,
    "that were waiting": result.waiting,
    "that had no answer": result.uncertain,
    "that were delivered before": result.delivered,
  };
  const total = Object.values(sent).reduce((sum, n) => sum + Number(n), 0);
  const leftOut = listed({
    "that may have arrived": result.left_out?.uncertain,
    "past the sender's expiry time": result.left_out?.past_expire_at,
    "without a payload": result.left_out?.payload_removed,
    erased: result.left_out?.erased,
    "no longer kept": result.left_out?.dropped,
    "for other reasons": result.left_out?.other,
  });
  return (
    <Notice tone="info">
      <strong>{plural(total, noun)}</strong> {verb}.{total > 0 && <small>Among them: {listed(sent)}</small>}
      {Number(result.unrelayed) > 0 && <small>Up to {count(result.unrelayed)} more that waited follow.</small>}
      {leftOut && <small>Left out: {leftOut}</small>}
      {result.paused && <small>It is paused, so nothing is sent until it is resumed.</small>}
      {result.switched_off && <small>It is switched off, so nothing is sent until it is switched on.</small>}
    </Notice>
  );
}
