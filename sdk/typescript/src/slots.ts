import { clearTimeout, setTimeout } from "./clock.js";
import { onAbort } from "./values.js";

const maxRequests = 64;

/** Bounds the requests under way, so that a burst of calls does not open a connection for each. */
export class Slots {
  private free = maxRequests;
  /** These go first: a call that is in doubt must not run out of time behind new ones. */
  private readonly retries = new Set<() => void>();
  private readonly firstTries = new Set<() => void>();

  /** Resolves to false, without a slot, if the time passes or the signal aborts first. */
  async take(retry: boolean, patience: number, signal?: AbortSignal): Promise<boolean> {
    if (this.free > 0) {
      this.free--;
      return true;
    }
    const queue = retry ? this.retries : this.firstTries;
    let timer: NodeJS.Timeout | undefined;
    let forget = () => {};
    const taken = await new Promise<boolean>((resolve) => {
      const admit = () => resolve(true);
      const leave = () => {
        queue.delete(admit);
        resolve(false);
      };
      queue.add(admit);
      timer = setTimeout(leave, Math.max(patience, 0));
      forget = onAbort(signal, leave);
    });
    clearTimeout(timer);
    forget();
    return taken;
  }

  release(): void {
    const queue = this.retries.size ? this.retries : this.firstTries;
    const [admit] = queue;
    if (admit) {
      queue.delete(admit);
      admit();
    } else this.free++;
  }
}
