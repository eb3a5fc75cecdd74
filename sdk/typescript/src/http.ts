import http from "node:http";
import https from "node:https";
import { text } from "node:stream/consumers";
import { createSecureContext } from "node:tls";

/** `ca` has the authority of the nodes' certificates; `cert` and `key` are a client certificate. */
export type TlsOptions = Pick<https.AgentOptions, "ca" | "cert" | "key" | "pfx" | "passphrase" | "servername">;

export interface Response {
  status: number;
  /** Without these, the client cannot check that the response is for its request. */
  headers?: { get(name: string): string | null };
  text(): Promise<string>;
}

/** The part of fetch that the client uses. */
export type Fetch = (
  url: string,
  init: { method: string; headers: Record<string, string>; body?: string; signal: AbortSignal; redirect: "manual" },
) => Promise<Response>;

/** Node's own fetch takes certificates, or ignores a global proxy, only through a package that is not built in. */
export function directFetch(tls?: TlsOptions): Fetch {
  // Without a context of its own, the agent would parse the certificates again for each connection.
  const secure = new https.Agent({ ...tls, secureContext: createSecureContext(tls), keepAlive: true });
  const plain = new http.Agent({ keepAlive: true });
  return (url, { method, headers, body, signal }) =>
    new Promise((resolve, reject) => {
      const [{ request }, agent] = /^https:/i.test(url) ? [https, secure] : [http, plain];
      request(url, { agent, method, headers, signal }, (response) => {
        const get = (name: string) => response.headers[name]?.toString() ?? null;
        resolve({ status: response.statusCode ?? 0, headers: { get }, text: () => text(response) });
      })
        .on("error", reject)
        .end(body);
    });
}
