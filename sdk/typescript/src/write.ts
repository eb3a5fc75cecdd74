// Submits and publishes: their retries, and the three answers.
import {
  BatchError,
  better,
  Code,
  fromStatus,
  hopeless,
  MaybeAcceptedError,
  NotAcceptedError,
  ofCall,
  SealaneError,
  transient,
} from "./errors.js";
import { currentTrace, traced } from "./trace.js";
import { type CallOptions, hasResults, type Nodes, Pace, type Transport } from "./transport.js";
import type { PublishRequest, PublishResponse, Status, SubmitRequest, SubmitResponse } from "./types.js";
import { encodeMessage, newKey, timestamp } from "./values.js";

const submitBy = 300_000; // leaves room for clocks that differ between client and node
const maxItems = 1000;
const maxBytes = 4 << 20;
const maxCorrections = 3; // of one submit_by: the clock, the window, and a node whose own clock is off

// A shard decides these refusals after it has looked up the key, so they also settle earlier tries with that key. Every
// other refusal concerns only its own try.
const decidedAtApply = new Set([
  "IDEMPOTENCY_CONFLICT",
  "SUBMIT_BY_PASSED",
  "INVALID_DELIVERY_WINDOW",
  "ORDERING_KEY_NOT_SUPPORTED",
  "LANE_CLOSED",
  "SWITCHED_OFF",
  "LANE_BACKLOG_FULL",
  "STREAM_FULL",
]);

/** A message is durable, and Sealane is responsible for it. */
export type Accepted = SubmitResponse & { idempotency_key: string };
/** An entry is durable. A delayed publish has an event_id and a message_id, and an empty entry_id. */
export type Published = PublishResponse & { idempotency_key: string };
/** The answer for one item of a batch. */
export type Answer<T> = T | NotAcceptedError | MaybeAcceptedError;
/** The answers of a batch. They include errors only with the option returnErrors. */
export type Batch<T, ReturnErrors extends boolean> = (ReturnErrors extends true ? Answer<T> : T)[];

export interface BatchOptions<ReturnErrors extends boolean = boolean> extends CallOptions {
  /** Resolves to the errors among the answers, instead of rejecting with a BatchError. */
  returnErrors?: ReturnErrors;
}

type Request = Partial<SubmitRequest & PublishRequest>;
type Results = { results: { submitted?: object; published?: object; error?: Status }[] };

/** One message, and what its tries have shown so far. */
class Item {
  readonly request: Request & { payload: string; idempotency_key: string; submit_by: string };
  /** The length of the payload in all its versions, in base64. */
  readonly payloadSize: number;
  /** submit_by is the client's choice. */
  readonly chosen: boolean;
  /** A try ended without a verdict, and nothing has settled it since. */
  maybe = false;
  last?: SealaneError;
  corrections = 0;
  /** The last try was refused only for a submit_by that has been corrected since. */
  corrected = false;
  response?: object;

  constructor(message: Request) {
    const fields = encodeMessage(message);
    this.chosen = !fields.submit_by;
    this.request = {
      ...fields,
      idempotency_key: fields.idempotency_key || newKey(),
      submit_by: timestamp(fields.submit_by) ?? "",
      deliver_at: timestamp(fields.deliver_at),
      expire_at: timestamp(fields.expire_at),
      created_at: timestamp(fields.created_at),
    };
    const versions = Object.values<string>(fields.versions ?? {});
    this.payloadSize = versions.reduce((sum, version) => sum + version.length, fields.payload.length);
  }

  /** Records the error of a try, and returns whether another try is worthwhile. */
  take(error: SealaneError): boolean {
    this.last = better(this.last, error);
    if (!error.noEffect) {
      this.maybe = true;
      return !hopeless.has(error.code);
    }
    if (decidedAtApply.has(error.reason)) {
      this.maybe = false;
      return false;
    }
    return transient.has(error.code) || error.code === Code.aborted;
  }

  size(): number {
    return Buffer.byteLength(JSON.stringify(this.request));
  }

  answer<T>(): Answer<T> {
    const { idempotency_key, submit_by } = this.request;
    if (this.response) return Object.assign(this.response, { idempotency_key }) as T;
    const last = this.last as SealaneError;
    return this.maybe ? new MaybeAcceptedError(last, idempotency_key, submit_by) : new NotAcceptedError(last);
  }
}

function* chunks(items: Item[], nodes: Nodes): Generator<Item[]> {
  let chunk: Item[] = [];
  let size = 0;
  for (const item of items) {
    const own = nodes.maxBody < Infinity ? item.size() : item.payloadSize; // the exact size is dear
    size += own;
    // A node may refuse a submit_by that the client chose and accept the caller's, which would then overtake it.
    const mayPass = chunk.at(-1)?.chosen && !item.chosen;
    if (chunk.length && (chunk.length === maxItems || size > Math.min(maxBytes, nodes.maxBody) || mayPass)) {
      yield chunk;
      chunk = [];
      size = own;
    }
    chunk.push(item);
  }
  if (chunk.length) yield chunk;
}

/** Reads a duration such as 1h30m0s. */
function windowOf(refusal: SealaneError): number {
  let window = 0;
  for (const [, number, unit] of (refusal.metadata.idempotency_window ?? "").matchAll(/([\d.]+)([hms])/g)) {
    window += Number(number) * (unit === "h" ? 3_600_000 : unit === "m" ? 60_000 : 1000);
  }
  return window;
}

/**
 * Sends one request at a time, and repeats what is open in it before the next. That keeps the order of each key, because
 * a node that cannot propose an item refuses the later ones of its key in the same request.
 */
export class Writer<T extends Accepted | Published> {
  private readonly timeout: number;
  /** How far ahead submit_by is, unless the idempotency window is shorter. */
  private readonly usual: number;

  constructor(
    private readonly transport: Transport,
    private readonly kind: "messages" | "entries",
    private readonly options: CallOptions = {},
  ) {
    this.timeout = transport.nodes.timeoutOf(options);
    this.usual = Math.max(submitBy, this.timeout);
  }

  async one(request: Request): Promise<T> {
    const [answer] = await this.many([request]);
    if (answer instanceof SealaneError) throw answer;
    return answer as T;
  }

  async batch<E extends boolean>(requests: Iterable<Request>, returnErrors?: E): Promise<Batch<T, E>> {
    const results = await this.many(requests);
    const failed = results.filter((answer) => answer instanceof SealaneError);
    const [cause] = failed;
    if (cause && !returnErrors) {
      const message = `${failed.length} of ${results.length} ${this.kind} failed; the first: ${cause.message}`;
      throw Object.assign(new BatchError(message, { cause }), { results });
    }
    return results as Batch<T, E>;
  }

  private async many(requests: Iterable<Request>): Promise<Answer<T>[]> {
    const trace = currentTrace();
    // A bad value throws before anything is sent.
    const items = Array.from(requests, (fields) => new Item(traced(fields, trace)));
    await this.sendAll(items);
    return items.map((item) => item.answer<T>());
  }

  /** Returns the last error if the time ran out without one answer, so that further chunks need not wait too. */
  private async sendAll(items: Item[]): Promise<SealaneError | undefined> {
    let outage: SealaneError | undefined;
    for (const chunk of chunks(items, this.transport.nodes)) {
      if (outage) for (const item of chunk) item.last = outage;
      else outage = await this.send(chunk);
    }
    return outage;
  }

  private async send(chunk: Item[]): Promise<SealaneError | undefined> {
    const { nodes } = this.transport;
    this.setSubmitBy(chunk.filter((item) => !item.request.submit_by));
    const pace = new Pace(nodes, this.timeout, this.options.signal);
    for (let waiting = chunk; waiting.length;) {
      try {
        waiting = await this.try(waiting, pace);
      } catch (caught) {
        const error = ofCall(caught);
        if (error.httpStatus === 413 && error.noEffect && waiting.length > 1) {
          nodes.maxBody = Math.min(nodes.maxBody, waiting.reduce((sum, item) => sum + item.size(), 0) / 2);
          return this.sendAll(waiting);
        }
        waiting = waiting.filter((item) => this.take(item, error));
      }
      const error = waiting.find((item) => !item.corrected)?.last;
      if (error && !(await pace.again(error))) return waiting.length === chunk.length ? error : undefined;
      this.setSubmitBy(waiting.filter((item) => item.corrected));
    }
    return undefined;
  }

  /** Returns the items to send again, or throws the error of the whole request. */
  private async try(items: Item[], pace: Pace): Promise<Item[]> {
    const { transport, kind } = this;
    const success = kind === "entries" ? "published" : "submitted";
    let node = transport.nodes.current;
    const { results } = await pace.inTurn(transport.nodes.slots, () => {
      node = transport.nodes.current;
      return transport.once<Results>({
        method: "POST",
        path: `/v1/${kind}:batch`,
        body: JSON.stringify({ [kind]: items.map((item) => item.request) }),
        fits: hasResults(items.length, (result) => result[success] ?? Array.isArray((result.error as Status)?.details)),
        timeout: pace.tryTimeout(),
        signal: this.options.signal,
      });
    });
    return items.filter((item, i) => {
      item.response = results[i]?.[success];
      if (item.response) return false;
      const again = this.take(item, fromStatus(results[i]?.error));
      if (again && !item.corrected) transport.nodes.leave(node);
      return again;
    });
  }

  private take(item: Item, error: SealaneError): boolean {
    const again = item.take(error);
    item.corrected = this.correct(item, error);
    return again || item.corrected;
  }

  private target({ request }: Item): string {
    return `${this.transport.namespace}/${this.kind}/${request.stream ?? request.destination}`;
  }

  private setSubmitBy(items: Item[]): void {
    if (!items.length) return;
    const { nodes } = this.transport;
    const now = nodes.now();
    const usual = new Date(now + this.usual).toISOString();
    for (const item of items) {
      const window = nodes.windows.size ? nodes.windows.get(this.target(item)) : undefined;
      item.request.submit_by = window ? new Date(now + window / 2).toISOString() : usual;
    }
  }

  /**
   * Learns the time and the idempotency window from the refusal of a submit_by that the client chose. Returns whether
   * the item gets a new one. It does not while a try is in doubt: the old one is what bounds that try.
   */
  private correct(item: Item, refusal: SealaneError): boolean {
    if (!item.chosen || !refusal.noEffect || !refusal.field.endsWith("submit_by")) return false;
    const { nodes } = this.transport;
    nodes.learnTime(refusal);
    const window = windowOf(refusal);
    if (window && window <= this.usual) {
      if (window / 2 < this.timeout) return false;
      nodes.windows.set(this.target(item), window);
    }
    return !item.maybe && ++item.corrections <= maxCorrections;
  }
}
