// Calls: the choice of a node, retries, and the namespace header.
import { better, Code, fromStatus, ofCall, SealaneError, transient } from "./errors.js";
import { type Fetch, fetchWithTls, type TlsOptions } from "./https.js";
import { Slots } from "./slots.js";
import type { Cluster, ReadMetadata, Status } from "./types.js";
import { checkRange, newKey, onAbort, respelled, sleep, timestamp, toJson } from "./values.js";
import { version } from "./version.js";

export const defaultUrl = "http://127.0.0.1:7451";
export const longestPause = 2000;
const firstPause = 50;
const longestTimeout = 3_600_000;
const namespaceHeaderVersion = 9;

/** These refusals prove that a call had no effect, so that any call may be repeated. */
const changedNothing = new Set([
  "NO_LEADER",
  "LEADERSHIP_TRANSFER",
  "QUEUE_FULL",
  "NODE_STOPPING",
  "LEADER_UNREACHABLE",
]);

export interface ClientOptions {
  /** Identifies the caller, and needs https. Without it, the certificate in tls does. */
  apiKey?: string | undefined;
  /** Sends apiKey to http: addresses too, where a service mesh or a local proxy encrypts the connections. */
  allowPlaintext?: boolean;
  tls?: TlsOptions;
  /** Milliseconds for a call with all its retries, up to an hour. Default: 30,000. */
  timeout?: number;
  /** Milliseconds for the first try, after which another node is asked. It doubles with each try. Default: 3,000. */
  tryTimeout?: number;
  /** Replaces the global fetch, for example to use a proxy. It must not repeat requests. Excludes tls. */
  fetch?: Fetch;
}

export interface CallOptions {
  signal?: AbortSignal | undefined;
  /** Replaces the client's timeout. */
  timeout?: number;
}

interface Call {
  method: string;
  path: string;
  variables: string[];
  fields: object;
  definition?: object;
  idempotent?: boolean;
  /** With a value in this field, the call is idempotent. */
  idField?: string;
  generateId?: boolean;
}

/** What all views of a client share. */
export class Nodes {
  readonly urls: string[];
  readonly headers: Record<string, string> = {
    "content-type": "application/json",
    "user-agent": `sealane-typescript/${version}`,
  };
  readonly timeout: number;
  readonly tryTimeout: number;
  readonly fetch: Fetch;
  /** Idempotency windows that are too short for the usual submit_by. */
  readonly windows = new Map<string, number>();
  /** Consume and follow bound their own requests, and take no slot: no burst may delay an ack or a renewal. */
  readonly slots = new Slots();
  /** For calls that wait at the node, which would otherwise hold up the rest. */
  readonly waitingSlots = new Slots();
  current = 0;
  /** The cluster's, as last reported. Every node supports at least this. */
  applyVersion = 0;

  constructor(urls: string | readonly string[], options: ClientOptions) {
    const { apiKey, tls, timeout = 30_000, tryTimeout = 3000 } = options;
    this.urls = (typeof urls === "string" ? urls.split(",") : urls).map((url) => url.trim().replace(/\/$/, ""));
    if (
      !this.urls.length ||
      !this.urls.every((url) => /^https?:\/\/[^/?#@]+(\/[^?#]*)?$/i.test(url) && URL.canParse(url))
    ) {
      throw new TypeError(`each address must be the URL of a node's REST port, such as ${defaultUrl}`);
    }
    if (((apiKey && !options.allowPlaintext) || tls) && !this.urls.every((url) => /^https:/i.test(url))) {
      throw new TypeError("apiKey and tls need https; allowPlaintext lets apiKey travel in clear");
    }
    if (apiKey && !/^[!-~]+$/.test(apiKey)) {
      throw new TypeError("apiKey has a character that keys do not have, perhaps a line break");
    }
    if (tls && options.fetch) throw new TypeError("fetch excludes tls");
    checkRange("timeout", timeout, 1, longestTimeout);
    checkRange("tryTimeout", tryTimeout, 1, longestTimeout);
    if (apiKey) this.headers.authorization = `Bearer ${apiKey}`;
    this.timeout = timeout;
    this.tryTimeout = tryTimeout;
    this.fetch = tls ? fetchWithTls(tls) : (options.fetch ?? ((url, init) => fetch(url, init)));
  }

  /** Moves on from a node, unless another call has done so. */
  leave(index: number): void {
    if (this.current === index) this.current = (index + 1) % this.urls.length;
  }

  timeoutOf(options: CallOptions): number {
    checkRange("timeout", options.timeout, 1, longestTimeout);
    return options.timeout ?? this.timeout;
  }
}

/** The backoff of one call. The first retry goes to another node at once, if there is one. */
export class Pace {
  tries = 0;
  private deadline: number;
  private lastTry: number;
  /** How much longer the call may wait for slots. */
  private patience: number;

  constructor(
    private readonly nodes: Nodes,
    timeout: number,
    private readonly signal?: AbortSignal,
  ) {
    this.deadline = performance.now() + timeout;
    this.lastTry = this.deadline - Math.min(timeout / 4, 500); // a try that is cut off at once would only add doubt
    this.patience = timeout;
  }

  /** Makes a try once it has a slot. The call's clock stands still until then, so that waiting cuts no try short. */
  async inTurn<T>(slots: Slots, attempt: () => Promise<T>): Promise<T> {
    const begun = performance.now();
    if (!(await slots.take(this.tries > 0, this.patience, this.signal))) {
      this.lastTry = -Infinity;
      if (this.signal?.aborted) throw cancelled(this.signal, true);
      const text = "the time ran out behind other calls of this client";
      throw new SealaneError(text, { code: Code.deadlineExceeded, noEffect: true });
    }
    const waited = performance.now() - begun;
    this.patience -= waited;
    this.deadline += waited;
    this.lastTry += waited;
    try {
      return await attempt();
    } finally {
      slots.release();
    }
  }

  left(): number {
    return Math.max(this.deadline - performance.now(), 1);
  }

  /** Doubles with each try, so that a slow cluster eventually gets enough time to answer. */
  tryTimeout(): number {
    return Math.min(this.nodes.tryTimeout * 2 ** this.tries, this.left());
  }

  /** Waits before the next try. Resolves to false if no time is left for one, or the signal has aborted. */
  async again(error: SealaneError): Promise<boolean> {
    const busy = error.reason === "QUEUE_FULL" || error.retryAfter > 0;
    const longest = Math.min(firstPause * 2 ** this.tries, longestPause);
    const atOnce = ++this.tries === 1 && this.nodes.urls.length > 1 && !busy;
    const pause = atOnce ? 0 : Math.max((longest * (1 + Math.random())) / 2, error.retryAfter);
    return performance.now() + pause < this.lastTry && (await sleep(pause, this.signal));
  }
}

export function fillPath(template: string, variables: string[]): string {
  let next = 0;
  return template.replace(/\{\w+\}/g, () => {
    const value = variables[next++];
    // These would name another route, even if escaped.
    if (!value || /^\.\.?$|\//.test(value)) throw new TypeError(`"${value}" is not a name or an ID`);
    return encodeURIComponent(value);
  });
}

function queryString(fields: object): string {
  const query = new URLSearchParams();
  for (const [name, values] of Object.entries(fields)) {
    for (const value of [values].flat() as (Date | string | null | undefined)[]) {
      if (value !== undefined && value !== null) query.append(name, String(timestamp(value)));
    }
  }
  return query.size ? `?${query.toString()}` : "";
}

/** Whether an error of fetch shows that no connection was made. */
function neverSent(error: unknown): boolean {
  const { cause, errors, syscall, code, message } = Object(error) as {
    cause?: unknown;
    errors?: unknown[];
  } & NodeJS.ErrnoException;
  if (errors) return errors.every(neverSent);
  if (syscall === "connect" || syscall === "getaddrinfo") return true;
  if (/wrong version number/.test(message)) return true; // https to a port without TLS
  return (
    /^UND_ERR_CONNECT_TIMEOUT$|CERT|^UNABLE_TO_VERIFY/.test(String(code)) || (cause !== undefined && neverSent(cause))
  );
}

/** For responses that are not a node's, such as a proxy's. */
function codeOfStatus(status: number): number {
  if ([408, 429, 502, 503, 504].includes(status)) return Code.unavailable;
  const { unauthenticated, permissionDenied, unimplemented, invalidArgument } = Code;
  return (
    { 401: unauthenticated, 403: permissionDenied, 404: unimplemented, 413: invalidArgument }[status] ?? Code.unknown
  );
}

/** Decodes a response that is not a success. */
function refusal(url: string, status: number, text: string): SealaneError {
  if (status === 400 && /^Client sent an HTTP request to an HTTPS server/.test(text)) {
    const problem = `${new URL(url).host} uses TLS, so its address must begin with https://`;
    return new SealaneError(problem, { code: Code.invalidArgument, noEffect: true });
  }
  let error: SealaneError;
  try {
    error = fromStatus(JSON.parse(text) as Status);
  } catch {
    const problem = `HTTP ${status}, not from a node's REST port: ${JSON.stringify(text.slice(0, 200))}`;
    return new SealaneError(problem, { code: codeOfStatus(status) });
  }
  if (error.reason !== "NO_SUCH_PATH") return error;
  const hint = url.includes("/v1/v1/") ? "; give the client the address without /v1" : "";
  return new SealaneError(error.message + hint, { ...error, noEffect: true });
}

export function cancelled(signal: AbortSignal, noEffect: boolean): SealaneError {
  return new SealaneError("the call was cancelled", { code: Code.cancelled, cause: signal.reason, noEffect });
}

export class Transport {
  constructor(
    readonly nodes: Nodes,
    readonly namespace = "",
  ) {}

  /** Makes a call, and repeats it on other nodes as far as that is safe. */
  async call<T>(call: Call, options: CallOptions = {}): Promise<T> {
    const { method, idField = "" } = call;
    const fields: Record<string, unknown> = { ...respelled(call.fields) };
    if (call.generateId) fields[idField] ||= newKey();
    const idempotent = call.idempotent || Boolean(fields[idField]);
    const waits = fields.wait || fields.position || fields.positions;
    const path = fillPath(call.path, call.variables) + (method === "POST" ? "" : queryString(fields));
    const body = toJson(method === "POST" ? fields : call.definition);
    const slots = waits ? this.nodes.waitingSlots : this.nodes.slots;
    const pace = new Pace(this.nodes, this.nodes.timeoutOf(options), options.signal);
    for (let last: SealaneError | undefined; ; ) {
      try {
        return await pace.inTurn(slots, () =>
          this.once<T>(method, path, body, idempotent && !waits ? pace.tryTimeout() : pace.left(), options.signal),
        );
      } catch (caught) {
        const error = ofCall(caught);
        const harmless = idempotent || error.noEffect || changedNothing.has(error.reason);
        if (!harmless || !transient.has(error.code)) throw error;
        last = better(last, error);
      }
      if (!(await pace.again(last))) throw options.signal?.aborted ? cancelled(options.signal, last.noEffect) : last;
    }
  }

  /** Yields the rows of all pages. */
  async *list<T>(call: Call, items: string, options?: CallOptions): AsyncGenerator<T, void> {
    type Page = Record<string, T[]> & { reads?: ReadMetadata[]; next_page_token?: string; next_after?: string };
    for (let fields = call.fields; ; ) {
      const page = await this.call<Page>({ ...call, fields }, options);
      if (page.reads?.some((read) => read.status === "PENDING")) {
        throw new SealaneError("the node has not reached the position yet", {
          code: Code.deadlineExceeded,
          reason: "PENDING",
        });
      }
      const rows = page[items] ?? [];
      yield* rows;
      if (page.next_page_token) fields = { ...fields, page_token: page.next_page_token };
      // Entries had no page token before apply version 9.
      else if (page.next_page_token === undefined && rows.length) fields = { ...fields, after: page.next_after };
      else return;
    }
  }

  /** Makes one try. After a transient error, the next one goes to another node. */
  async once<T>(
    method: string,
    path: string,
    body: string | undefined,
    timeout: number,
    signal?: AbortSignal,
  ): Promise<T> {
    const { nodes, namespace } = this;
    const index = nodes.current;
    const url = nodes.urls[index] as string;
    try {
      if (namespace && nodes.applyVersion < namespaceHeaderVersion)
        await this.checkNamespaceHeader(url, timeout, signal);
      const headers = namespace ? { ...nodes.headers, "sealane-namespace": namespace } : nodes.headers;
      return await this.exchange<T>(url + path, { method, headers, body }, timeout, signal);
    } catch (caught) {
      const { code } = ofCall(caught);
      if (transient.has(code) || code === Code.unknown) nodes.leave(index);
      throw caught;
    }
  }

  // An older node would ignore the header, and act in the wrong namespace. The cluster's version is what counts,
  // because a load balancer may pass the call to another node than this question.
  private async checkNamespaceHeader(url: string, timeout: number, signal?: AbortSignal): Promise<void> {
    try {
      const init = { method: "GET", headers: this.nodes.headers };
      const cluster = await this.exchange<Cluster>(`${url}/v1/cluster`, init, timeout, signal);
      this.nodes.applyVersion = cluster.apply_version ?? 0;
      if (this.nodes.applyVersion < namespaceHeaderVersion) {
        const text = `UPGRADE_REQUIRED: naming a namespace needs apply version ${namespaceHeaderVersion}; nothing was sent`;
        throw new SealaneError(text, { code: Code.failedPrecondition, reason: "UPGRADE_REQUIRED" });
      }
    } catch (error) {
      throw Object.assign(ofCall(error), { noEffect: true });
    }
  }

  private async exchange<T>(
    url: string,
    init: { method: string; headers: Record<string, string>; body?: string },
    timeout: number,
    signal?: AbortSignal,
  ): Promise<T> {
    if (signal?.aborted) throw cancelled(signal, true);
    const attempt = new AbortController();
    const timer = setTimeout(() => attempt.abort(), timeout);
    const forget = onAbort(signal, () => attempt.abort());
    let status: number;
    let text: string;
    try {
      const response = await this.nodes.fetch(url, { ...init, signal: attempt.signal, redirect: "manual" });
      status = response.status;
      text = await response.text();
    } catch (cause) {
      if (signal?.aborted) throw cancelled(signal, false);
      const late = attempt.signal.aborted;
      const inner = Object((cause as Error).cause ?? cause) as NodeJS.ErrnoException;
      const problem = late ? `no answer within ${Math.round(timeout)} ms` : inner.message || inner.code;
      const code = late ? Code.deadlineExceeded : Code.unavailable;
      throw new SealaneError(`${new URL(url).host}: ${problem}`, { code, cause, noEffect: neverSent(cause) });
    } finally {
      clearTimeout(timer);
      forget();
    }
    try {
      const answer: unknown = status === 200 && JSON.parse(text);
      if (answer) return answer as T;
    } catch {
      // The refusal quotes the text.
    }
    throw refusal(url, status, text);
  }
}
