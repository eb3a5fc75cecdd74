// The token of an identity provider, which is renewed before it expires.
import { readFile } from "node:fs/promises";
import { clearTimeout, setTimeout } from "./clock.js";
import { Code, SealaneError } from "./errors.js";
import { onAbort } from "./values.js";

export type TokenSource = () => string | Promise<string>;

const maxTokenBytes = 16 << 10;
/** The least time between two requests for a token, and how often a file is read. */
const pause = 1000;
/** After this time, a source that has not answered is asked again. */
const patience = 30_000;

/** Even by a clock that is behind, this is at most the token's whole life. */
function lifeLeft(token: string, now: number): number {
  try {
    if (token.length <= maxTokenBytes && /^[\w-]+\.[\w-]+\.[\w-]+$/.test(token)) {
      const payload = Buffer.from(token.split(".")[1] as string, "base64url").toString();
      const { exp, iat = 0 } = JSON.parse(payload) as { exp?: number; iat?: number };
      if (typeof exp === "number") return exp * 1000 - Math.max(now, iat * 1000);
    }
  } catch {
    // Its text may quote the token.
  }
  throw new Error("the text is not a JSON Web Token of at most 16 KiB with an expiry");
}

/** The renewal runs in the background, so no call waits for it or fails with it while the old token lasts. */
export class Tokens {
  private token = "";
  private expires = 0;
  private renewAt = 0;
  private failure: Error | undefined;
  private renewing: Promise<void> | undefined;

  constructor(private readonly source: TokenSource | string) {}

  /** Fails like a node that cannot be reached, so that a consumer outlasts an outage of the provider. */
  async get(timeout: number, signal?: AbortSignal): Promise<string> {
    if (Date.now() >= this.renewAt) {
      this.renewAt = Date.now() + patience;
      this.renewing = this.renew().finally(() => (this.renewing = undefined));
    }
    if (Date.now() < this.expires) return this.token;
    const ended = await this.renewed(timeout, signal);
    const cause = ended ? this.failure : new Error("the wait for it timed out");
    // By a clock that is ahead, even a new token has expired. It is sent all the same, since the node decides.
    if (!cause) return this.token;
    throw new SealaneError(`there is no token: ${cause.message}`, { code: Code.unavailable, cause, noEffect: true });
  }

  private renewed(timeout: number, signal?: AbortSignal): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => end(false), timeout);
      const forget = onAbort(signal, () => end(false));
      const end = (renewed: boolean) => {
        clearTimeout(timer);
        forget();
        resolve(renewed);
      };
      void Promise.resolve(this.renewing).then(() => end(true));
    });
  }

  private async renew(): Promise<void> {
    const { source } = this;
    try {
      const token = (await (typeof source === "string" ? readFile(source, "utf8") : source())).trim();
      const now = Date.now();
      const left = lifeLeft(token, now);
      this.token = token;
      this.expires = now + left;
      this.failure = undefined;
      this.renewAt = now + (typeof source === "string" ? pause : Math.max(left / 2, pause));
    } catch (failure) {
      this.failure = failure instanceof Error ? failure : new Error(String(failure));
      this.renewAt = Date.now() + pause;
    }
  }
}
