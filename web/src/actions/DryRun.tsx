import { useEffect, useState } from "preact/hooks";
import { asError } from "../api/client";
import { operationError } from "../api/errors";
import { createOperation, follow, isCompleted, isOpen, newId, type Order } from "../api/operations";
import type { Operation } from "../api/schema";
import { count, plural } from "../lib/format";
import { Notice } from "../ui/states";
import { prose } from "../ui/values";
import { ProgressBar, Refusals } from "./Progress";

/** Parameters that make an operation only count, at the highest rate. */
export const counting = { dry_run: true, rate_per_second: 100_000 };

type Result = { operation?: Operation; error?: Error };

const counted = ({ progress }: Operation) => Number(progress?.applied ?? 0) + Number(progress?.held_cancelled ?? 0);
const hasRefusals = ({ targets }: Operation) => targets.some(({ refusals }) => refusals.length);

/**
 * Runs a dry run, and cancels it when it is no longer wanted. `total` is 0 unless it has completed. `confirms` limits
 * the real operation to what was counted.
 */
export function useDryRun(order: Order | undefined) {
  const key = JSON.stringify(order);
  const [state, setState] = useState<Result & { key?: string }>({});
  useEffect(() => {
    if (!key) return;
    let wanted = true;
    let latest: Operation | undefined;
    async function run() {
      const created = await createOperation(newId(), "Count before confirming", JSON.parse(key));
      const last = await follow(created, (operation) => {
        latest = operation;
        if (wanted) setState({ key, operation });
        return wanted;
      });
      if (isOpen(last))
        await createOperation(newId(), "The count is no longer needed", {
          cancel_operation: { operation_id: last.operation_id },
        });
    }
    run().catch((error) => wanted && setState({ key, operation: latest, error: asError(error) }));
    return () => {
      wanted = false;
    };
  }, [key]);
  const { operation, error }: Result = state.key === key ? state : {};
  const total = operation && isCompleted(operation) ? counted(operation) : 0;
  const confirms = operation?.confirmable ? operation.operation_id : undefined;
  return { operation, error, total, confirms };
}

export function DryRun({ result: { operation, error }, noun, verb }: { result: Result; noun: string; verb: string }) {
  if (operation?.state === "REJECTED") {
    return (
      <Notice tone="warn">
        <strong>Nothing</strong> would be {verb}.<Refusals operation={operation} />
        {operation.error && !hasRefusals(operation) && <small>{prose(operationError(operation))}</small>}
      </Notice>
    );
  }
  if (operation?.state === "CANCELLED") return <Notice tone="warn">The count was cancelled.</Notice>;
  if (error) return <Notice tone="bad">The count failed. {prose(error.message)}</Notice>;
  const applied = operation ? counted(operation) : 0;
  if (!operation || isOpen(operation))
    return (
      <Notice tone="plain">
        Counting… {count(applied)} so far{operation && <ProgressBar operation={operation} />}
      </Notice>
    );
  // If a shard has refused all its matches, the error only repeats one of the refusals.
  const remainder = operation.targets.every((target) => !target.error) && operation.error;
  return (
    <Notice tone="info">
      <strong>{plural(applied, noun)}</strong> would be {verb}.<Refusals operation={operation} />
      {remainder && <small>Some are left as they are. {prose(operationError(operation))}</small>}
      {!operation.confirmable && <small>More may match by the time that you confirm.</small>}
    </Notice>
  );
}
