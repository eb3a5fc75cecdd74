import { api, get, request } from "./client";
import { errorText } from "./errors";
import type { CreateOperationRequest, Operation } from "./schema";

type Loose<T> = T extends string[] ? T : { [Field in keyof T]?: Loose<T[Field]> };

/** The kind of an operation with its parameters, for example `{ pause_lane: { destination } }`. */
export type Order = Loose<Omit<CreateOperationRequest, "operation_id" | "reason">>;

const leastPollMs = 200;
const mostPollMs = 3000;

export const randomHex = () =>
  Array.from(crypto.getRandomValues(new Uint8Array(8)), (byte) => byte.toString(16).padStart(2, "0")).join("");
export const newId = () => `console-${randomHex()}`;

export const isOpen = (operation: Operation) => operation.state === "REGISTERED" || operation.state === "APPLYING";

/** A completed operation can have an `error` too, which says what it has left undone. */
export const isCompleted = (operation: Operation) => operation.state.startsWith("COMPLETED");

export const createOperation = (id: string, reason: string, order: Order) =>
  request<Operation>("POST", api(["operations"]), { operation_id: id, reason, ...order });

/** Polls until an operation is done, or `watch` returns false. It throws if it is rejected or cancelled. */
export async function follow(created: Operation, watch: (operation: Operation) => boolean = () => true) {
  const began = Date.now();
  let operation = created;
  while (watch(operation) && isOpen(operation)) {
    // A recover for a slow receiver can take hours, so the pauses grow.
    const pollMs = Math.min(mostPollMs, Math.max(leastPollMs, (Date.now() - began) / 10));
    await new Promise((resolve) => setTimeout(resolve, pollMs));
    operation = await get<Operation>(api(["operations", operation.operation_id]));
  }
  if (operation.error && !isCompleted(operation)) throw new Error(errorText(operation.error));
  return operation;
}

/** Finds the one parameter field that is set. */
export function kindOf(operation: Operation) {
  const { targets, progress, error, ...rest } = operation;
  const [kind = "operation", parameters] = Object.entries(rest).find(([, value]) => typeof value === "object") ?? [];
  return { kind, parameters: Object.fromEntries<unknown>(Object.entries(parameters ?? {})) };
}
