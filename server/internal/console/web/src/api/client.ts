import { Store } from "../lib/store";
import { buildUrl, type Params } from "../lib/url";
import { errorText } from "./errors";

const timeoutMs = 30_000;
const keyItem = "sealane.key";

/** The key lasts as long as the tab. It is not a cookie, so the browser never sends it on another site's behalf. */
export const apiKey = new Store(sessionStorage.getItem(keyItem) ?? "");
apiKey.subscribe((key) => (key ? sessionStorage.setItem(keyItem, key) : sessionStorage.removeItem(keyItem)));

/** Whether the node ended the last session by refusing its key. */
export const keyRefused = new Store(false);

export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

export const hasStatus = (error: unknown, ...statuses: number[]) =>
  error instanceof ApiError && statuses.includes(error.status);
export const asError = (error: unknown) => (error instanceof Error ? error : new Error(String(error)));

/** The URL is relative, so that the console works under a proxy's path prefix. */
export const api = (path: string[], params?: Params) => `v1/${buildUrl(path, params)}`;

export async function request<T>(method: string, url: string, body?: unknown, key = apiKey.value): Promise<T> {
  const response = await fetch(url, {
    method,
    headers: { "Content-Type": "application/json", ...(key && { Authorization: `Bearer ${key}` }) },
    body: JSON.stringify(body),
    cache: "no-store",
    signal: AbortSignal.timeout(timeoutMs),
  }).catch(() => {
    throw new Error("The node did not answer.");
  });
  if (response.ok) return response.json();
  if (response.status === 401 && key && key === apiKey.value) {
    keyRefused.set(true);
    apiKey.set("");
  }
  const status = await response.json().catch(() => undefined);
  throw new ApiError(
    response.status,
    status?.message ? errorText(status) : `The node answered with status ${response.status}.`,
  );
}

export const get = <T>(url: string) => request<T>("GET", url);

/** Like get, but a name that does not exist, or could not, gives undefined. */
export const find = <T>(url: string) =>
  get<T>(url).catch((error) => (hasStatus(error, 400, 404) ? undefined : Promise.reject(error)));
