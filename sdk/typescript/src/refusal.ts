// What a failed exchange proves: the errors of fetch, and the statuses of nodes and of proxies.
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { Code, fromStatus, SealaneError } from "./errors.js";
import type { Response } from "./http.js";
import type { Status } from "./types.js";

/** A proxy gives these before it passes a request on. The first kind will not change, and the second may. */
const refused = new Set([400, 401, 403, 405, 407, 411, 413, 414, 415, 431, 494, 495, 496, 497]);
const passing = new Set([404, 408, 421, 429]);
const longestRetryAfter = 3_600_000;
const proxyVariables = ["https_proxy", "HTTPS_PROXY", "http_proxy", "HTTP_PROXY"];

type Failure = NodeJS.ErrnoException & { errors?: unknown[]; port?: number; hostname?: string };

/** Whether an error of fetch shows that no connection was made. */
export function neverSent(error: unknown): boolean {
  const { cause, errors, syscall, code, message } = Object(error) as Failure;
  if (errors) return errors.every(neverSent);
  if (syscall === "connect" || syscall === "getaddrinfo") return true;
  if (/wrong version number/.test(message)) return true; // https to a port without TLS
  return (
    /^UND_ERR_CONNECT_TIMEOUT$|CERT|^UNABLE_TO_VERIFY/.test(String(code)) || (cause !== undefined && neverSent(cause))
  );
}

/** Describes an error of fetch. It names the proxy of the environment if the connection to that one failed. */
export function problemOf(error: unknown): string {
  const inner = Object((Object(error) as Failure).cause ?? error) as Failure;
  const { port, hostname } = Object(inner.errors?.[0] ?? inner) as Failure;
  const problem = inner.message || String(inner.code);
  for (const name of proxyVariables) {
    const value = process.env[name] ?? "";
    const proxy = URL.canParse(value) ? new URL(value) : undefined;
    if (proxy && (proxy.port === String(port) || proxy.hostname === hostname)) {
      return `the proxy ${proxy.host} of ${name} failed, and useProxy: false avoids it: ${problem}`;
    }
  }
  return problem;
}

/**
 * Node's fetch turns the status 407 into an error without a text, which proves nothing. Its diagnostics show the status,
 * so this calls back if the request with this ID gets it. Returns the function that stops watching.
 */
export function on407(callId: string, listener: () => void): () => void {
  const watch = (message: unknown) => {
    const { request, response } = message as {
      request: { headers: string | string[] };
      response: { statusCode: number };
    };
    if (response.statusCode === 407 && String(request.headers).includes(callId)) listener();
  };
  subscribe("undici:request:headers", watch);
  return () => unsubscribe("undici:request:headers", watch);
}

/** Reads Retry-After, which is seconds or a date on the sender's clock. */
function retryAfterOf({ headers }: Response): number {
  const value = headers?.get("retry-after") ?? "";
  const now = Date.parse(headers?.get("date") ?? "") || Date.now();
  const delay = /^\d+$/.test(value) ? Number(value) * 1000 : Date.parse(value) - now;
  return Math.min(Math.max(delay || 0, 0), longestRetryAfter);
}

function ofProxy(url: string, response: Response, text: string): SealaneError {
  const { status: httpStatus } = response;
  const body = JSON.stringify(text.slice(0, 200));
  const problem = `${new URL(url).host}: HTTP ${httpStatus} from a proxy, not from a node's REST port: ${body}`;
  if (refused.has(httpStatus) || (httpStatus >= 300 && httpStatus < 400)) {
    const code = { 401: Code.unauthenticated, 403: Code.permissionDenied }[httpStatus] ?? Code.invalidArgument;
    return new SealaneError(problem, { code, httpStatus, noEffect: true });
  }
  const retryAfter = retryAfterOf(response);
  return new SealaneError(problem, {
    code: Code.unavailable,
    httpStatus,
    retryAfter,
    noEffect: passing.has(httpStatus),
  });
}

function ofNode(text: string): SealaneError | undefined {
  try {
    const error = fromStatus(JSON.parse(text) as Status);
    return error.reason ? error : undefined;
  } catch {
    return undefined;
  }
}

/** Decodes a response that is not a success. */
export function refusal(url: string, response: Response, text: string): SealaneError {
  if (response.status === 400 && /^Client sent an HTTP request to an HTTPS server/.test(text)) {
    const problem = `${new URL(url).host} uses TLS, so its address must begin with https://`;
    return new SealaneError(problem, { code: Code.invalidArgument, noEffect: true });
  }
  const error = response.status >= 400 ? ofNode(text) : undefined;
  if (!error) return ofProxy(url, response, text);
  error.httpStatus = response.status;
  if (error.reason === "NO_SUCH_PATH" || error.reason === "CROSS_ORIGIN") error.noEffect = true;
  if (error.reason === "NO_SUCH_PATH" && url.includes("/v1/v1/")) {
    error.message += "; give the client the address without /v1";
  }
  if (error.reason === "CROSS_ORIGIN" && !error.metadata.host) {
    error.message += "; a proxy must set the Host header to the node's address";
  }
  return error;
}
