import { blockedAfter } from "./clock.js";

const firstLimit = 8;

/**
 * Limits the running handlers to as many as the event loop can bear.
 *
 * Leases are extended from the event loop. Handlers that wait for something and then compute are resumed one after
 * another, with no turn for a renewal between them, so enough of them outlast any lease. What a handler costs is not
 * known beforehand. The limit therefore starts low and doubles with each tick at which it was reached. A late tick
 * lowers it to the number of handlers that would block the loop for a quarter of a lease.
 */
export class Throttle {
  limit: number;
  /** The most handlers that ran at once since the last tick. */
  peak = 0;
  private lastTick = Infinity;
  private holdUntil = 0;

  constructor(private readonly concurrency: number) {
    this.limit = Math.min(concurrency, firstLimit);
  }

  /** Is called once in each period. */
  tick(now: number, period: number, lease: number, running: number): void {
    const blocked = now - this.lastTick - period;
    const bearable = blocked > blockedAfter && this.peak ? Math.floor((this.peak * lease) / 4 / blocked) : Infinity;
    if (bearable < 2 * this.limit) {
      this.limit = Math.max(Math.min(this.limit, bearable), 1);
      this.holdUntil = now + lease;
    } else if (this.peak >= this.limit && now >= this.holdUntil) {
      this.limit = Math.min(2 * this.limit, this.concurrency);
    }
    this.lastTick = now;
    this.peak = running;
  }
}
