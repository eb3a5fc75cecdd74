// How JavaScript's values are written in requests.
import { randomUUID } from "node:crypto";
import { setMaxListeners } from "node:events";
import { types } from "node:util";
import { clearTimeout, setTimeout } from "./clock.js";
import { checkFields, toJson } from "./json.js";
import type { Instant, Payload, PublishRequest, Time } from "./types.js";

/** Returns a version 7 UUID. Consecutive keys are adjacent in a node's tables, which is cheaper than random ones. */
export function newKey(): string {
  const now = Date.now().toString(16).padStart(12, "0");
  return `${now.slice(0, 8)}-${now.slice(8)}-7${randomUUID().slice(15)}`;
}

/** Returns the bytes of a payload and its content type. */
export function encodePayload(payload: Payload | undefined, contentType = "", path = "payload"): [Buffer, string] {
  if (payload === undefined || payload === null) return [Buffer.alloc(0), contentType];
  if (typeof payload === "string") return [Buffer.from(payload), contentType];
  if (ArrayBuffer.isView(payload))
    return [Buffer.from(payload.buffer, payload.byteOffset, payload.byteLength), contentType];
  if (types.isAnyArrayBuffer(payload)) return [Buffer.from(payload), contentType];
  // JSON.stringify would turn a Map, a Blob or a promise into {}.
  if (Symbol.toStringTag in Object(payload) && !("toJSON" in payload)) {
    throw new TypeError(`a payload cannot be ${Object.prototype.toString.call(payload)}; pass bytes, text or JSON`);
  }
  return [Buffer.from(toJson(payload, path)), contentType || "application/json"];
}

/** Encodes each version like a payload, and then in base64. A version that is undefined is left out. */
export function encodeVersions(versions: Record<string, Payload>): Record<string, string> {
  const kind = Object.prototype.toString.call(versions);
  if (kind !== "[object Object]") throw new TypeError(`versions is ${kind}, want an object of payloads by event type`);
  const encoded: Record<string, string> = {};
  for (const [name, payload] of Object.entries(versions)) {
    if (payload !== undefined) encoded[name] = encodePayload(payload, "", `versions.${name}`)[0].toString("base64");
  }
  return encoded;
}

/** Returns the fields of a submit, a publish or an outbox row, with the payloads in base64. */
export function encodeMessage<T extends Partial<PublishRequest>>(message: T) {
  const fields = respelled(message);
  checkFields(fields);
  const [payload, content_type] = encodePayload(fields.payload, fields.content_type);
  const versions = fields.versions && encodeVersions(fields.versions);
  return { ...fields, payload: payload.toString("base64"), content_type, versions };
}

const warned = new Set<string>();

/** Reports a mistake that does not stop a call, once in a process. */
function warnOnce(message: string): void {
  if (warned.has(message)) return;
  warned.add(message);
  process.emitWarning(message, "SealaneWarning");
}

/** Warns of a misspelt option, which no compiler finds in JavaScript. */
export function checkOptions(options: object, known: readonly string[]): void {
  for (const name of Object.keys(options)) {
    if (!known.includes(name)) warnOnce(`the unknown option ${name} is ignored; there are ${known.join(", ")}`);
  }
}

/** The fields that the client fills in. A node reads both spellings of a name, and would find these twice. */
const ownFields = Object.entries({
  idempotencyKey: "idempotency_key",
  contentType: "content_type",
  submitBy: "submit_by",
  operationId: "operation_id",
  requestId: "request_id",
});

export function respelled<T extends object>(fields: T): T {
  let result = fields as Record<string, unknown>;
  for (const [other, name] of ownFields) {
    if (result[other] === undefined) continue;
    if (result[name] !== undefined) throw new TypeError(`${other} and ${name} are the same field; pass one`);
    const { [other]: value, ...rest } = result;
    result = { ...rest, [name]: value };
  }
  return result as T;
}

function isInstant(value: unknown): value is Instant {
  return Object.prototype.toString.call(value) === "[object Temporal.Instant]";
}

/** Throws for an invalid Date, which JSON.stringify would write as null. */
export function timestamp(value: Time | undefined): string | undefined {
  if (types.isDate(value)) return value.toISOString();
  return isInstant(value) ? value.toJSON() : value;
}

/** Reads a duration of a response, such as 1.500s. */
export function milliseconds(duration: string | undefined): number {
  return duration ? Number.parseFloat(duration) * 1000 : 0;
}

export function duration(milliseconds: number): string {
  return `${(milliseconds / 1000).toFixed(3)}s`;
}

/** Cuts text to at most size bytes of valid UTF-8. */
export function clipped(text: string, size: number): string {
  const bytes = Buffer.alloc(size);
  return bytes.toString("utf8", 0, bytes.write(text));
}

/** Shortens an error to its first and last 4 KiB, where a stack trace says most. A node keeps less than that. */
export function bothEnds(error: string): string {
  const half = 4096;
  const bytes = Buffer.from(error);
  if (bytes.length <= 2 * half) return bytes.toString();
  return `${bytes.subarray(0, half).toString()}\n${bytes.subarray(-half).toString()}`;
}

export function checkRange(name: string, value: number | undefined, low: number, high: number): void {
  if (value !== undefined && !(Number.isInteger(value) && value >= low && value <= high)) {
    throw new RangeError(`${name} is ${value}, want a whole number from ${low} to ${high}`);
  }
}

/** Calls listener when the signal aborts, or at once if it has. Returns the function that stops listening. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal?.aborted) listener();
  else if (signal) {
    setMaxListeners(0, signal); // any number of calls may share one
    signal.addEventListener("abort", listener, { once: true });
  }
  return () => signal?.removeEventListener("abort", listener);
}

/** Resolves to false, and early, if the signal aborts. */
export async function sleep(milliseconds: number, signal?: AbortSignal): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined;
  let forget = () => {};
  await new Promise<void>((resolve) => {
    timer = setTimeout(resolve, Math.max(milliseconds, 0));
    forget = onAbort(signal, resolve);
  });
  clearTimeout(timer);
  forget();
  return !signal?.aborted;
}
