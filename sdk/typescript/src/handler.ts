// What a handler gets, and what it can throw.
import { inspect, types as kinds } from "node:util";
import type * as types from "./types.js";

/** Handles one delivery. It may see an entry more than once. */
export type Handler = (delivery: Delivery) => unknown;

const losses = new WeakMap<Delivery, AbortController>();

function lossOf(delivery: Delivery): AbortController {
  const loss = losses.get(delivery) ?? new AbortController();
  losses.set(delivery, loss);
  return loss;
}

export function endLease(delivery: Delivery | undefined, reason?: Error): void {
  if (delivery) lossOf(delivery).abort(reason ?? new Error("the lease has ended"));
}

/** An entry as a handler gets it. */
export class Delivery {
  readonly entry_id: string;
  readonly event_id: string;
  readonly event_type: string;
  readonly payload: Buffer;
  /** Under follow, the payload of each newer version of event_type. consume gets only one version. */
  readonly versions: Record<string, Buffer> = {};
  /** Under follow, the event is withdrawn. consume gets no such event. */
  readonly withdrawn: boolean;
  readonly content_type: string;
  readonly ordering_key: string;
  readonly origin_stream: string;
  readonly attributes: Record<string, string>;
  readonly traceparent: string;
  readonly tracestate: string;
  /** In RFC 3339. */
  readonly published_at: string;
  /** As published, in RFC 3339. consume gets no entry after this time, but follow does. */
  readonly expire_at: string | undefined;
  readonly message_id: string;
  readonly generation: number;
  readonly attempt: number;
  readonly redelivered: boolean;

  constructor(fields: types.Delivery) {
    this.entry_id = fields.entry_id;
    this.event_id = fields.event_id ?? "";
    this.event_type = fields.event_type;
    this.payload = Buffer.from(fields.payload, "base64");
    for (const [name, text] of Object.entries(fields.versions ?? {})) this.versions[name] = Buffer.from(text, "base64");
    this.withdrawn = fields.withdrawn ?? false;
    this.content_type = fields.content_type;
    this.ordering_key = fields.ordering_key;
    this.origin_stream = fields.origin_stream;
    this.attributes = fields.attributes;
    this.traceparent = fields.traceparent;
    this.tracestate = fields.tracestate;
    this.published_at = fields.published_at;
    this.expire_at = fields.expire_at ?? undefined;
    this.message_id = fields.message_id;
    this.generation = fields.generation;
    this.attempt = fields.attempt;
    this.redelivered = fields.redelivered;
  }

  /**
   * Aborts once another consumer may get the entry: the lease or the ownership is lost, or handlerTimeout or stopTimeout
   * has passed. A stop alone does not abort it.
   */
  get signal(): AbortSignal {
    return lossOf(this).signal;
  }

  /** Parses the payload. */
  json<T = unknown>(): T {
    return JSON.parse(this.payload.toString()) as T;
  }
}

/** Under consume, the message fails at once, without retries. */
export class Permanent extends Error {
  override name = "Permanent";
}

/** Is logged, and the entry counts as handled. */
export class Skip extends Error {
  override name = "Skip";
}

/** Under consume, the retry waits for so many milliseconds, at most 30 days. */
export class RetryAfter extends Error {
  override name = "RetryAfter";

  constructor(
    readonly delay: number,
    message?: string,
  ) {
    super(message);
  }
}

/**
 * Under consume, gives the message back without using a retry. Without a delay in milliseconds it can be read again at
 * once, so stop consuming too.
 */
export class NotHandled extends Error {
  override name = "NotHandled";

  constructor(readonly delay?: number) {
    super("the entry was not handled");
  }
}

/** Says at which entry follow stopped. The next follow gets it again. The cause is what the handler threw. */
export class HandlerError extends Error {
  override name = "HandlerError";

  constructor(
    readonly entry_id: string,
    cause: unknown,
  ) {
    super(`entry ${entry_id}: ${describe(cause)}`, { cause });
  }
}

/** A handler ran for longer than handlerTimeout. */
export class HandlerTimeout extends Error {
  override name = "HandlerTimeout";
}

/** A handler was still running when stopTimeout was nearly over. */
export class Abandoned extends Error {
  override name = "Abandoned";
}

/** The handler cannot be run at all. */
export class WrongHandler extends TypeError {
  constructor() {
    super("a handler cannot be a generator or return one, because its body would never run");
  }
}

/** Returns one line for any thrown value, with its first causes. */
export function describe(error: unknown, causes = 3): string {
  try {
    if (typeof error === "string") return error;
    if (!(error instanceof Error || kinds.isNativeError(error)))
      return inspect(error, { breakLength: Infinity, compact: true });
    if (error.cause === undefined || causes === 0) return String(error);
    return `${String(error)}; caused by ${describe(error.cause, causes - 1)}`;
  } catch {
    return "an error without a text";
  }
}
