// Single sign-on. A tab keeps its own tokens. The browser keeps only the name of the issuer, so that a new tab can ask
// the provider for a token without a question.
import { api, apiKey, asError, bearer, hasStatus, request } from "../api/client";
import type { FinishSignInResponse, StartSignInResponse } from "../api/schema";
import { navigate } from "../lib/router";

/** Stands in apiKey for as long as the session lasts. No API key has a space. */
const signedIn = "signed in";
const tokensItem = "sealane.tokens";
const visitItem = "sealane.visit";
const issuerItem = "sealane.issuer";
const failureItem = "sealane.failure";
/** When a tab left for the provider, until one comes back. It shows that the provider is down. */
const leftItem = "sealane.left";
const returnsWithinMs = 3000;
/** A token that is refused so soon after its sign-in would be refused again, so the page does not ask for another. */
const loopMs = 5000;

type Tokens = { issuer: string; token: string; refresh: string; since: number; renewAt: number; expiresAt: number };
/** What the tab remembers while it is at the provider. `page` is a query and a fragment, so it leads to no other site. */
type Visit = { issuer: string; state: string; nonce: string; verifier: string; page: string; silent: boolean };

function read<T>(item: string): T | undefined {
  return JSON.parse(sessionStorage.getItem(item) ?? "null") ?? undefined;
}

const base64url = (bytes: Uint8Array) =>
  btoa(String.fromCharCode(...bytes))
    .replace(/=/g, "")
    .replace(/\+/g, "-")
    .replace(/\//g, "_");
const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)));
const ownAddress = () => location.origin + location.pathname;

/** Leaves for the provider's page. A silent visit returns at once, with or without a code. */
export async function visitProvider(issuer: string, { silent = false, other_account = false } = {}) {
  if (!isSecureContext) throw new Error("Single sign-on needs the console to be served over HTTPS.");
  const page = location.search + location.hash;
  const visit: Visit = { issuer, state: random(), nonce: random(), verifier: random(), page, silent };
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(visit.verifier));
  const { state, nonce } = visit;
  const code_challenge = base64url(new Uint8Array(digest));
  const body = { issuer, redirect_url: ownAddress(), state, nonce, code_challenge, silent, other_account };
  const { url, redirect_url } = await request<StartSignInResponse>("POST", api(["signIn:start"]), body, "");
  // Only a page of this origin can read what the tab remembers.
  if (new URL(redirect_url).origin !== location.origin) throw new Error(`Sign in at ${redirect_url} instead.`);
  sessionStorage.setItem(visitItem, JSON.stringify(visit));
  localStorage.setItem(leftItem, localStorage.getItem(leftItem) ?? String(Date.now()));
  location.assign(url);
}

async function finish(issuer: string, grant: object, since: number) {
  const got = await request<FinishSignInResponse>("POST", api(["signIn:finish"]), { issuer, ...grant }, "");
  const life = Number.parseFloat(got.expires_in ?? "0") * 1000;
  const now = Date.now();
  return {
    issuer,
    token: got.token,
    refresh: got.refresh_token,
    since,
    renewAt: now + life / 2,
    expiresAt: now + life,
  };
}

/** A provider may take a refresh token only once, so all requests share one renewal. */
let renewal: Promise<void> | undefined;

async function renew(old: Tokens) {
  try {
    const tokens = await finish(old.issuer, { refresh_token: old.refresh }, old.since);
    if (apiKey.value === signedIn) sessionStorage.setItem(tokensItem, JSON.stringify(tokens));
  } catch (error) {
    if (hasStatus(error, 401) || Date.now() >= old.expiresAt) throw error;
  } finally {
    renewal = undefined;
  }
}

async function currentToken() {
  const tokens = read<Tokens>(tokensItem);
  if (tokens?.refresh && Date.now() >= tokens.renewAt) {
    renewal ??= renew(tokens);
    await renewal;
  }
  return read<Tokens>(tokensItem)?.token ?? "";
}

/** Ends a visit to the provider, and goes back to the page at which it began. It reports whether the page reloads. */
async function comeBack(answer: URLSearchParams) {
  const visit = read<Visit>(visitItem);
  sessionStorage.removeItem(visitItem);
  localStorage.removeItem(leftItem);
  history.replaceState(null, "", ownAddress()); // no code stays in the address or the history
  const code = answer.get("code");
  try {
    if (visit?.state !== answer.get("state")) throw new Error("This sign-in was not started in this tab.");
    if (code) {
      const { nonce, verifier: code_verifier } = visit;
      const grant = { code, iss: answer.get("iss") ?? "", redirect_url: ownAddress(), nonce, code_verifier };
      sessionStorage.setItem(tokensItem, JSON.stringify(await finish(visit.issuer, grant, Date.now())));
      localStorage.setItem(issuerItem, visit.issuer);
      apiKey.set(signedIn);
    } else if (visit.silent) {
      sessionStorage.setItem(failureItem, ""); // the provider's session has ended, which needs no explanation
    } else {
      throw new Error(`The identity provider refused: ${answer.get("error_description") ?? answer.get("error")}`);
    }
  } catch (error) {
    sessionStorage.setItem(failureItem, asError(error).message);
  }
  // The namespace in the query is read when the page loads.
  if (visit?.page.startsWith("?")) {
    history.replaceState(null, "", ownAddress() + visit.page);
    location.reload();
    return true;
  }
  navigate(ownAddress() + (visit?.page ?? ""), { replace: true });
  return false;
}

/** Connects single sign-on to the requests. It reports whether the page is about to be loaded again. */
export async function startSso() {
  bearer.of = (key) => (key === signedIn ? currentToken() : Promise.resolve(key));
  addEventListener("storage", ({ key, newValue }) => {
    if (key === issuerItem && !newValue && apiKey.value === signedIn) signOut();
  });
  const answer = new URLSearchParams(location.search);
  return answer.has("state") && (answer.has("code") || answer.has("error")) && comeBack(answer);
}

/**
 * Signs in without a question if the person has not signed out. It resolves to undefined while the page leaves for the
 * provider, and otherwise to what the sign-in page has to explain, which may be empty.
 */
export async function resumeSso(refusal?: Error): Promise<string | undefined> {
  const failure = sessionStorage.getItem(failureItem);
  const ended = read<Tokens>(tokensItem);
  const issuer = localStorage.getItem(issuerItem);
  sessionStorage.removeItem(failureItem);
  sessionStorage.removeItem(tokensItem);
  if (failure !== null) return failure;
  if (ended && Date.now() - ended.since < loopMs) return refusal?.message ?? "";
  // A tab that leaves for a provider which is down could not even sign in with an API key.
  const stranded = Date.now() - Number(localStorage.getItem(leftItem) ?? Date.now()) > returnsWithinMs;
  if (!issuer || stranded) return "";
  return visitProvider(issuer, { silent: true }).then(
    () => undefined,
    (error) => asError(error).message,
  );
}

/** Ends the session of this tab. After single sign-on it ends those of the other tabs too. */
export function signOut() {
  if (apiKey.value === signedIn) {
    sessionStorage.removeItem(tokensItem);
    localStorage.removeItem(issuerItem);
  } else if (localStorage.getItem(issuerItem)) {
    sessionStorage.setItem(failureItem, ""); // keeps this tab from signing in by itself
  }
  apiKey.set("");
}
