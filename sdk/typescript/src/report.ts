import type { SealaneError } from "./errors.js";
import { type Delivery, describe } from "./handler.js";

/** console, pino, Bunyan, winston and their like. */
export interface Logger {
  warn(message: string, ...details: unknown[]): unknown;
}

export interface Health {
  /** Whether the worker reaches the cluster. */
  healthy: boolean;
  /** Of the last call that failed, if one has. */
  error?: SealaneError | undefined;
}

export interface ReportOptions {
  /** Where outages, failed handlers and lost leases are reported. Default: console. */
  logger?: Logger;
  /** Is called for each failed handler, with its delivery, and for each failed call that the worker survives. */
  onError?: (error: unknown, delivery?: Delivery) => unknown;
  /** Is called once it is known whether the worker reaches the cluster, and whenever that changes. */
  onHealth?: (health: Health) => unknown;
}

/** Tells the logger and the hooks of one worker what happens. Whatever they throw does not reach the worker. */
export class Reporter {
  private healthy?: boolean;
  private lastError?: SealaneError;
  /** The nodes that have failed since the last answer of any. One node that is down is no outage. */
  private readonly failing = new Set<number>();

  constructor(
    private readonly name: string,
    private readonly options: ReportOptions,
  ) {
    for (const hook of ["onError", "onHealth"] as const) {
      if (options[hook] && typeof options[hook] !== "function") throw new TypeError(`${hook} is not a function`);
    }
  }

  warn(message: string, ...details: [] | [unknown]): void {
    const line = `sealane: ${this.name}: ${message}`;
    const logger: { warn(...parts: unknown[]): unknown } = this.options.logger ?? console;
    // Many loggers drop an argument for which the message has no placeholder, so the text must be complete.
    const whole = [line, ...details.map((detail) => describe(detail))].join(" ");
    try {
      const takesFieldsFirst = "bindings" in logger || "fields" in logger; // pino and Bunyan
      if (logger === console) logger.warn("%s", line, ...details);
      else if (!details.length) logger.warn(whole);
      else if (takesFieldsFirst) logger.warn({ err: details[0] }, whole);
      else logger.warn(whole, details[0]);
    } catch {
      console.warn(whole);
    }
  }

  error(error: unknown, delivery?: Delivery): void {
    const { onError } = this.options;
    if (onError) void this.guard("onError", () => onError(error, delivery));
  }

  reached(): void {
    if (this.failing.size) this.failing.clear();
    this.setHealth(true);
  }

  missed(node: number, nodes: number, error: SealaneError): void {
    this.lastError = error;
    this.failing.add(node);
    if (this.failing.size === nodes) this.setHealth(false);
  }

  private setHealth(healthy: boolean): void {
    if (this.healthy === healthy) return;
    this.healthy = healthy;
    const { onHealth } = this.options;
    if (onHealth) void this.guard("onHealth", () => onHealth({ healthy, error: this.lastError }));
  }

  private async guard(hook: string, call: () => unknown): Promise<void> {
    try {
      await call();
    } catch (error) {
      this.warn(`${hook} failed:`, error);
    }
  }
}
