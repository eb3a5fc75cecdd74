import { clearInterval, performance, setImmediate, setInterval } from "./clock.js";
import { fromStatus, ofCall, SealaneError } from "./errors.js";
import {
  Abandoned,
  Delivery,
  describe,
  endLease,
  type Handler,
  NotHandled,
  Permanent,
  RetryAfter,
  WrongHandler,
} from "./handler.js";
import { blockFor, final, maxBatch, renewalTimeout, Subscriber, type SubscriberOptions } from "./subscriber.js";
import { Throttle } from "./throttle.js";
import { hasResults, longestPause, type Transport } from "./transport.js";
import type * as types from "./types.js";
import { bothEnds, checkRange, duration, milliseconds, sleep } from "./values.js";

const maxReads = 4;
const maxLeases = 10_000;
const maxHeldBytes = 64 << 20;
const maxGrownBatch = 250; // lets several fast members share the default max_in_flight
const maxRetryDelay = 30 * 24 * 3_600_000;
const aheadFor = 100; // how much work a member leases ahead
const stallAfter = 1000; // a wait in the queue which shows that the handlers have become slower
// Results gather while these calls are under way, so batches grow with the load and no timer delays an ack. Nacks share
// a call only if their texts are equal, so they may use more.
const ackCalls = 2;
const nackCalls = 32;
const leaseIsGone = new Set(["LEASE_ENDED", "INVALID_RECEIPT"]);

export interface ConsumeOptions extends SubscriberOptions {
  /** Handlers at once, 1 to 10,000. Default: 1. */
  concurrency?: number;
  /** Messages to lease beyond those, 0 to 10,000. Default: what the handlers finish in 100 ms. */
  prefetch?: number;
}

/** What to report for a lease: "" for an ack, or else the fields of a nack as JSON, so that equal ones share a call. */
type Outcome = string;
const nack = (fields: Omit<types.NackBody, "receipts">): Outcome => JSON.stringify(fields);
const released = nack({ release: true });

/** Returns milliseconds, or NaN. JavaScript can pass anything, such as the text of a Retry-After header. */
function delayOf(delay: unknown): number {
  if (typeof delay === "string") return delay.trim() ? Number(delay) : Number.NaN;
  return typeof delay === "number" || typeof delay === "bigint" ? Number(delay) : Number.NaN;
}

const resultsFor = (batch: Lease[]) => hasResults(batch.length, (result) => "ok" in result);

/** One message that a member holds. */
class Lease {
  /** Undefined once it has a result. */
  delivery: Delivery | undefined;
  readonly entryId: string;
  readonly receipt: string;
  readonly size: number;
  length = 0;
  ends = 0;
  due = 0;
  lost = false;

  constructor(
    fields: types.Delivery,
    readonly arrived: number,
  ) {
    this.delivery = new Delivery(fields);
    this.entryId = fields.entry_id;
    this.receipt = fields.receipt;
    this.size = this.delivery.payload.length;
    this.renewed(arrived, milliseconds(fields.lease));
  }

  renewed(at: number, length: number): void {
    this.length = length;
    this.ends = at + length;
    this.due = at + length / 3; // leaves time to find another node
  }

  lose(): void {
    this.lost = true;
    this.due = Infinity;
    endLease(this.delivery);
  }
}

/** A response of 200 says nothing about a receipt: each has its own result. */
function failures(batch: Lease[], { results }: types.AckResponse): Map<Lease, SealaneError> {
  const failed = new Map<Lease, SealaneError>();
  for (const [i, lease] of batch.entries()) {
    if (!results[i]?.ok) failed.set(lease, fromStatus(results[i]?.error));
  }
  return failed;
}

/**
 * One running consume. A lease moves from the queue to a handler and then to the results, and is extended until its
 * result is confirmed.
 */
export class Member extends Subscriber {
  protected readonly kind = "stream";
  private readonly concurrency: number;
  private readonly prefetch: number | undefined;
  private readonly tasks = new Set<Promise<void>>();
  private readonly throttle: Throttle;
  private failure?: { error: unknown };

  private readonly leases = new Set<Lease>();
  private readonly queue: Lease[] = [];
  /** Given back after a stall, and perhaps not confirmed yet. */
  private returned: Lease[] = [];
  private workers = 0;
  private handling = 0;
  private heldBytes = 0;
  private reads = 0;
  /** The sum of the counts of those reads. */
  private requested = 0;
  /** The last read came back full. */
  private backlog = false;
  /** Of recent handler calls. */
  private mean = 0;
  private samples = 0;
  private stalls = 0;
  /** All messages so far. */
  private leased = 0;
  /** Not sent yet. */
  private readonly results = new Map<Outcome, Lease[]>();
  private senders = 0;

  constructor(transport: Transport, name: string, handler: Handler, options: ConsumeOptions) {
    super(transport, name, handler, options, ["concurrency", "prefetch"]);
    checkRange("concurrency", options.concurrency, 1, maxLeases);
    checkRange("prefetch", options.prefetch, 0, maxLeases);
    this.concurrency = options.concurrency ?? 1;
    this.prefetch = options.prefetch;
    this.throttle = new Throttle(this.concurrency);
  }

  protected async subscribe(): Promise<void> {
    if (!(await this.load())) return;
    let flushBy = Infinity;
    const period = Math.min(100, this.lease / 8);
    const timer = setInterval(() => {
      const now = performance.now();
      if (this.stopping && this.handling === 0) flushBy = Math.min(flushBy, now + this.transport.nodes.timeout);
      if (now >= flushBy) this.deadline.abort();
      if (this.deadline.signal.aborted) return;
      this.checkStall(now);
      this.renew(now);
      this.throttle.tick(now, period, this.lease, this.handling);
      this.startWorkers();
      this.fill();
    }, period);
    this.fill();
    while (await sleep(3_600_000, this.stop.signal));
    this.giveBack(0);
    while (this.tasks.size) await Promise.all(this.tasks);
    clearInterval(timer);
    if (this.failure) throw this.failure.error;
  }

  /** The work begins after the present step, so that it never sees a change half made. */
  private start(work: () => Promise<void>): void {
    const task: Promise<void> = Promise.resolve()
      .then(work)
      .catch((error: unknown) => this.fail(error))
      .finally(() => this.tasks.delete(task));
    this.tasks.add(task);
  }

  private fail(error: unknown): void {
    this.failure ??= { error };
    this.stopInTime();
  }

  /** Returns the largest read, how many messages may wait for a handler, and the least room worth a read. */
  private sizes(): { batch: number; ahead: number; least: number } {
    const { prefetch } = this;
    if (prefetch !== undefined)
      return { batch: this.batch, ahead: prefetch, least: Math.min(this.batch, prefetch + 1) };
    // At most the number of calls observed, so that a few quick calls do not lease a whole backlog.
    const paced = Math.min(Math.floor((this.throttle.limit * aheadFor) / (this.mean || 1e-6)), this.samples);
    const batch = this.batchMayGrow ? Math.max(this.batch, Math.min(paced >> 1, maxGrownBatch)) : this.batch;
    const ahead = Math.min(paced, 2 * batch);
    return { batch, ahead, least: Math.min(batch, (ahead >> 1) + 1) };
  }

  /** Starts reads. They overlap only under a backlog, and never for a single handler, which keeps the order. */
  private fill(): void {
    while (this.reads === 0 || (this.backlog && this.reads < Math.min(maxReads, this.concurrency))) {
      const { batch, ahead, least } = this.sizes();
      const expected = this.queue.length + this.requested;
      const room = this.throttle.limit + ahead - this.handling - expected;
      const count = Math.min(room, batch, this.remaining - expected);
      const full = room < least || this.heldBytes >= maxHeldBytes || this.leases.size >= maxLeases;
      if (full || count < 1 || this.stopping || this.returning()) return;
      this.reads++;
      this.requested += count;
      this.start(() => this.fetch(count));
    }
  }

  /** Makes one read and queues what it leased. */
  private async fetch(count: number): Promise<void> {
    const { stalls, leased } = this;
    // An ack can make the next message of its key available, so only a read after the last result shows idleness.
    const settled = this.leases.size === 0;
    const begun = performance.now();
    const lost: string[] = [];
    let response: types.ReadResponse | undefined;
    try {
      response = await this.read({ count }, blockFor(this.definition.blocking_timeout_ms), lost, this.stop.signal);
    } catch (error) {
      if (final.has(ofCall(error).code)) throw error;
      // A last read at the stop, so that what failed reads leased need not wait for its lease to end.
      const signal = this.within(this.transport.nodes.tryTimeout);
      if (lost.length) response = await this.read({ count: 1 }, 0, lost, signal).catch(() => undefined);
    }
    if (response?.owner_token) this.checkType("event_store"); // the name now belongs to a subscription of another type
    const deliveries = response?.deliveries ?? [];
    if (!deliveries.length) await this.pauseIfEarly(begun);
    this.reads--;
    this.requested -= count;
    this.leased += deliveries.length;
    if (this.untilIdle && settled && this.leased === leased) this.stop.abort();
    this.backlog = deliveries.length === count;
    const now = performance.now();
    for (const fields of deliveries) {
      const lease = new Lease(fields, now);
      this.leases.add(lease);
      this.queue.push(lease);
      this.heldBytes += lease.size;
    }
    // A read from before a stall was sized for handlers that were faster.
    if (this.stopping || this.returning()) this.giveBack(0);
    else if (stalls !== this.stalls) this.giveBack(this.throttle.limit + this.sizes().ahead - this.handling);
    this.startWorkers();
    this.fill();
  }

  private startWorkers(): void {
    for (; this.workers < Math.min(this.throttle.limit, this.handling + this.queue.length); this.workers++) {
      this.start(() => this.work());
    }
  }

  private checkStall(now: number): void {
    if (this.prefetch !== undefined || now - (this.queue[0]?.arrived ?? now) < stallAfter) return;
    this.samples = 0;
    this.stalls++;
    this.giveBack(0);
  }

  /** Returns all but the first messages of the queue to the group, which uses no retry. */
  private giveBack(keep: number): void {
    const surplus = this.queue.splice(keep);
    this.returned.push(...surplus);
    for (const lease of surplus) this.finish(lease, released);
  }

  /** Whether a single handler must wait until the group has taken messages back, so as not to overtake them. */
  private returning(): boolean {
    if (this.returned.length) this.returned = this.returned.filter((lease) => this.leases.has(lease));
    return this.concurrency === 1 && this.returned.length > 0;
  }

  /** Runs one handler at a time until the queue is empty. */
  private async work(): Promise<void> {
    while (this.workers <= this.throttle.limit) {
      while (this.mustYield) await this.nextTurn();
      const lease = this.stopping ? undefined : this.queue.shift();
      if (!lease?.delivery) break;
      const begun = performance.now();
      if (lease.lost || begun >= lease.ends) {
        this.finish(lease, released); // another consumer may have moved on to the next entry of this ordering key
        continue;
      }
      this.handling++;
      this.throttle.peak = Math.max(this.throttle.peak, this.handling);
      if (--this.remaining === 0) this.stop.abort();
      const thrown = await this.handle(lease.delivery);
      this.samples = Math.min(this.samples + 1, maxLeases);
      this.mean += (performance.now() - begun - this.mean) / Math.min(this.samples, 8);
      this.handling--;
      if (thrown?.error instanceof WrongHandler) this.fail(thrown.error);
      this.finish(lease, thrown ? this.nackFor(lease.delivery, thrown.error) : "");
    }
    this.workers--;
  }

  private nackFor(delivery: Delivery, thrown: unknown): Outcome {
    if (thrown instanceof NotHandled) return nack({ release: true, delay: this.delayFor(thrown) });
    if (thrown instanceof WrongHandler) return released;
    this.report.error(thrown, delivery);
    const error = bothEnds(describe(thrown));
    if (thrown instanceof RetryAfter) return nack({ error, delay: this.delayFor(thrown) });
    this.report.warn(`the handler failed for entry ${delivery.entry_id}:`, thrown);
    return thrown instanceof Abandoned ? released : nack({ error, permanent: thrown instanceof Permanent });
  }

  private delayFor({ name, delay }: RetryAfter | NotHandled): string | undefined {
    if (delay === undefined) return undefined;
    const time = delayOf(delay);
    if (!Number.isNaN(time)) return duration(Math.min(Math.max(time, 0), maxRetryDelay));
    this.report.warn(`the delay of ${name} is ignored, since it is not a number of milliseconds: ${describe(delay)}`);
    return undefined;
  }

  /** Drops a lease's payload and queues its result. */
  private finish(lease: Lease, outcome: Outcome): void {
    lease.delivery = undefined;
    this.heldBytes -= lease.size;
    const waiting = this.results.get(outcome);
    if (waiting) waiting.push(lease);
    else {
      this.results.set(outcome, [lease]);
      if (this.senders < (this.results.size === 1 ? ackCalls : nackCalls)) {
        this.senders++;
        this.start(() => this.sendResults());
      }
    }
    this.fill();
  }

  /** Runs until no result waits. */
  private async sendResults(): Promise<void> {
    await setImmediate(); // handlers that end together share a call
    for (const [outcome, batch] of this.results) {
      this.results.delete(outcome);
      if (batch.length > maxBatch) this.results.set(outcome, batch.splice(maxBatch));
      try {
        await this.settle(outcome, batch, this.transport.nodes.tryTimeout);
      } catch {
        // In another task, so that a partition without a leader does not delay the others.
        this.start(() => this.resend(outcome, batch));
      }
    }
    this.senders--;
  }

  private async resend(outcome: Outcome, batch: Lease[]): Promise<void> {
    try {
      await this.retry((timeout) => this.settle(outcome, batch, timeout), this.deadline.signal);
    } catch (caught) {
      const error = ofCall(caught);
      throw new SealaneError(
        `results were not confirmed, so their messages may be delivered again: ${error.message}`,
        error,
      );
    }
  }

  /** Makes one call. If it throws, batch is left with the leases whose result must be sent again. */
  private async settle(outcome: Outcome, batch: Lease[], timeout: number): Promise<void> {
    const { nodes } = this.transport;
    const node = nodes.current;
    const body = { ...(JSON.parse(outcome || "{}") as object), receipts: batch.map((lease) => lease.receipt) };
    const failed = failures(batch, await this.post(outcome ? "nack" : "ack", body, resultsFor(batch), timeout));
    const late = batch.filter((lease) => leaseIsGone.has(failed.get(lease)?.reason ?? ""));
    for (const error of failed.values()) this.report.error(error);
    if (late[0]) this.report.warn(`${late.length} leases ended before their results arrived: ${late[0].entryId}`);
    for (const lease of late) failed.delete(lease);
    for (const lease of batch) if (!failed.has(lease)) this.leases.delete(lease);
    this.fill();
    batch.splice(0, batch.length, ...failed.keys());
    const [error] = failed.values();
    if (!error) return;
    nodes.leave(node);
    throw error;
  }

  /** Once a lease is due, extends all that are at least halfway there, so that one call serves many. */
  private renew(now: number): void {
    const nearlyDue = [...this.leases].filter((lease) => lease.due - lease.length / 6 <= now);
    if (!nearlyDue.some((lease) => lease.due <= now)) return;
    const byLength = new Map<number, Lease[]>();
    for (const lease of nearlyDue) {
      lease.due = Infinity;
      // A lease may have arrived partly used. Rounding lets such leases share a call.
      const length = Math.max(Math.floor(lease.length / 100) * 100, this.lease);
      if (!byLength.get(length)?.push(lease)) byLength.set(length, [lease]);
    }
    for (const [length, due] of byLength) {
      for (let i = 0; i < due.length; i += maxBatch) this.start(() => this.extend(due.slice(i, i + maxBatch), length));
    }
  }

  /** Makes one call. The next renew retries the leases that failed. */
  private async extend(batch: Lease[], length: number): Promise<void> {
    const sent = performance.now();
    let failed: Map<Lease, SealaneError>;
    try {
      const body = { receipts: batch.map((lease) => lease.receipt), lease: duration(length) };
      failed = failures(batch, await this.post("extend", body, resultsFor(batch), renewalTimeout(length)));
    } catch (caught) {
      const error = ofCall(caught);
      if (final.has(error.code)) {
        for (const lease of batch) lease.lose();
        throw error;
      }
      failed = new Map(batch.map((lease) => [lease, error]));
    }
    for (const lease of batch) {
      const error = failed.get(lease);
      if (!error) lease.renewed(sent, length);
      else if (leaseIsGone.has(error.reason)) lease.lose();
      else lease.due = performance.now() + Math.min(length / 10, longestPause);
    }
  }
}
