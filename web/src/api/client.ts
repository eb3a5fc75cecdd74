import { Store } from "../lib/store";
import { buildUrl, type Params } from "../lib/url";
import { errorText, fieldsOf, metadataOf, reasonOf } from "./errors";

const timeoutMs = 30_000;

/** An API key, or the token of a portal link. It is not a cookie, so the browser never sends it on another site's behalf. */
export const apiKey = new Store("");

/** Names the last sign-out that this page knows of. */
export const knownSignOut = new Store("");

/** Single sign-on replaces these functions, since its token changes during a session. */
export const bearer = {
  /** Gives the credential to send for a key. */
  of: (key: string) => Promise.resolve(key),
  /** Tells whether the session goes on, although a request was refused. `sent` is the request's credential. */
  survives: (_refusal: ApiError, _method: string, _sent: string) => false,
};

/** Headers that go with every request. */
export const commonHeaders: Record<string, string> = {};

/** Why the node ended the last session, if it refused the key. */
export const keyRefused = new Store<ApiError | undefined>(undefined);

export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
    readonly reason = "",
    readonly metadata: Record<string, string> = {},
    /** The gRPC code. The answer of a proxy has none. */
    readonly code?: number,
    readonly fields: string[] = [],
  ) {
    super(message);
  }
}

class NoAnswer extends Error {}

/** Tells whether a request may have had its effect although it failed. */
export const isUnanswered = (error: unknown) =>
  error instanceof NoAnswer || (error instanceof ApiError && error.status >= 500);

export const hasStatus = (error: unknown, ...statuses: number[]) =>
  error instanceof ApiError && statuses.includes(error.status);
export const hasReason = (error: unknown, reason: string) => error instanceof ApiError && error.reason === reason;
export const asError = (error: unknown) => (error instanceof Error ? error : new Error(String(error)));

/** The URL is relative, so that the console works under a proxy's path prefix. */
export const api = (path: string[], params?: Params) => `v1/${buildUrl(path, params)}`;

export async function request<T>(method: string, url: string, body?: unknown, key = apiKey.value): Promise<T> {
  const signOutBefore = knownSignOut.value;
  let sent = "";
  try {
    sent = await bearer.of(key);
    const response = await send<T>(method, url, body, sent);
    // A late response could open a dialog or a portal over the sign-in page.
    if (key && knownSignOut.value !== signOutBefore) throw new Error("You have signed out.");
    return response;
  } catch (error) {
    const refused = error instanceof ApiError && error.status === 401 && key && key === apiKey.value;
    if (refused && !bearer.survives(error, method, sent)) {
      keyRefused.set(error);
      apiKey.set("");
    }
    throw error;
  }
}

async function send<T>(method: string, url: string, body: unknown, key: string): Promise<T> {
  const response = await fetch(url, {
    method,
    headers: { ...commonHeaders, "Content-Type": "application/json", ...(key && { Authorization: `Bearer ${key}` }) },
    body: JSON.stringify(body),
    cache: "no-store",
    signal: AbortSignal.timeout(timeoutMs),
  }).catch(() => {
    throw new NoAnswer("The server did not answer.");
  });
  if (response.ok) return response.json().catch(() => Promise.reject(new NoAnswer("The answer was cut off.")));
  const status = await response.json().catch(() => undefined);
  throw status?.message
    ? new ApiError(
        response.status,
        errorText(status),
        reasonOf(status),
        metadataOf(status),
        status.code,
        fieldsOf(status),
      )
    : new ApiError(response.status, `The server answered with status ${response.status}.`);
}

export const get = <T>(url: string) => request<T>("GET", url);

// The HTTP status cannot tell these from a failure: a node that is not ready for a query also answers 400.
const invalidArgument = 3;
const notFound = 5;
const isAbsence = (error: unknown) =>
  error instanceof ApiError && (error.code === invalidArgument || error.code === notFound);

/** Like get, but a name that does not exist, or could not, gives undefined. */
export const find = <T>(url: string) =>
  get<T>(url).catch((error) => (isAbsence(error) ? undefined : Promise.reject(error)));
