// The visits of single sign-on to the provider. The browser keeps the name of the issuer, so that a new tab can ask the
// provider for a token without a question.
import { type ApiError, api, asError, bearer, request } from "../api/client";
import type { StartSignInResponse } from "../api/schema";
import { lastSignOut, signOutAllTabs } from "../api/signOut";
import { navigate } from "../lib/router";
import {
  askOtherTabs,
  finish,
  forgetTokens,
  idTokenOf,
  interruption,
  isSingleSignOn,
  ownTokens,
  share,
} from "./tokens";

const visitItem = "sealane.visit";
const issuerItem = "sealane.issuer";
const failureItem = "sealane.failure";
/** When a tab left for the provider, until one comes back. It shows that the provider is down. */
const leftItem = "sealane.left";
const returnsWithinMs = 3000;
/** A token that is refused so soon after its sign-in would be refused again, so the page does not ask for another. */
const loopMs = 5000;
const popupName = "sealane-sign-in";

/** What the tab remembers while it is at the provider. */
type Visit = {
  issuer: string;
  state: string;
  nonce: string;
  verifier: string;
  /** A query and a fragment, so it leads to no other site. */
  page: string;
  signOut: string;
  silent: boolean;
  popup: boolean;
};

const base64url = (bytes: Uint8Array) =>
  btoa(String.fromCharCode(...bytes))
    .replace(/=/g, "")
    .replace(/\+/g, "-")
    .replace(/\//g, "_");
const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)));
const ownAddress = () => location.origin + location.pathname;

/** Leaves for the provider's page. A silent visit returns at once, with or without a code. */
export async function visitProvider(issuer: string, { silent = false, other_account = false, popup = false } = {}) {
  if (!isSecureContext) throw new Error("Single sign-on needs the console to be served over HTTPS.");
  const page = location.search + location.hash;
  const signOut = lastSignOut();
  const visit: Visit = { issuer, state: random(), nonce: random(), verifier: random(), page, signOut, silent, popup };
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

async function redeem({ issuer, nonce, verifier, signOut, popup }: Visit, code: string, iss: string) {
  const got = await finish(issuer, { code, iss, redirect_url: ownAddress(), nonce, code_verifier: verifier });
  const session = { issuer, name: got.name, refresh: got.refresh_token, signOut, since: Date.now(), renewals: 0 };
  if (!share({ ...session, ...idTokenOf(got) })) return;
  localStorage.setItem(issuerItem, issuer);
  if (popup) window.close();
}

/** Ends a visit to the provider, and goes back to the page at which it began. It reports whether the page reloads. */
async function comeBack(answer: URLSearchParams) {
  const visit: Visit | null = JSON.parse(sessionStorage.getItem(visitItem) ?? "null");
  sessionStorage.removeItem(visitItem);
  localStorage.removeItem(leftItem);
  history.replaceState(null, "", ownAddress()); // no code stays in the address or the history
  const code = answer.get("code");
  try {
    if (visit?.state !== answer.get("state")) throw new Error("This sign-in was not started in this tab.");
    if (code) {
      await redeem(visit, code, answer.get("iss") ?? "");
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

/** Leaving for the provider would lose a form's values, or a secret that a dialog shows only once. */
function keepsWork(refusal: ApiError, method: string, sent: string) {
  if (!isSingleSignOn() || !document.querySelector("dialog[open], main form")) return false;
  if (sent && sent !== ownTokens()?.token) return true; // a newer token has come since the request
  // Someone who has dismissed the question is asked again at their next action, but not at each refresh of the page.
  if (!interruption.value || method !== "GET") interruption.set({ refusal });
  return true;
}

/** Signs in again in a window of its own, which shares its tokens with this tab. */
export const signInInPopup = () => void window.open(ownAddress(), popupName, "popup,width=600,height=720");

async function startPopup() {
  window.name = ""; // a reload or Back must not start another visit
  const issuer = localStorage.getItem(issuerItem);
  if (!issuer) return false;
  try {
    await visitProvider(issuer, { popup: true });
    return true;
  } catch (error) {
    sessionStorage.setItem(failureItem, asError(error).message);
    return false;
  }
}

/** Connects single sign-on to the requests. It reports whether the page is about to be left or loaded again. */
export async function startSso() {
  bearer.survives = keepsWork;
  // A form may begin its action with a GET, which keepsWork would take for a refresh.
  addEventListener("submit", () => interruption.set(undefined), { capture: true });
  if (window.name === popupName) return startPopup();
  const answer = new URLSearchParams(location.search);
  return answer.has("state") && (answer.has("code") || answer.has("error")) && comeBack(answer);
}

/**
 * Signs in without a question if the person has not signed out. It resolves to undefined if that has succeeded or the
 * page leaves for the provider, and otherwise to what the sign-in page has to explain, which may be empty.
 */
export async function resumeSso(refusal?: Error): Promise<string | undefined> {
  const failure = sessionStorage.getItem(failureItem);
  const ended = ownTokens();
  sessionStorage.removeItem(failureItem);
  if (failure === null && localStorage.getItem(issuerItem) && (await askOtherTabs())) return undefined;
  forgetTokens();
  if (failure !== null) return failure;
  if (ended && Date.now() - ended.since < loopMs) return refusal?.message ?? "";
  const issuer = localStorage.getItem(issuerItem);
  // A tab that leaves for a provider which is down could not even sign in with an API key.
  const stranded = Date.now() - Number(localStorage.getItem(leftItem) ?? Date.now()) > returnsWithinMs;
  if (!issuer || stranded) return "";
  return visitProvider(issuer, { silent: true }).then(
    () => undefined,
    (error) => asError(error).message,
  );
}

export function signOut() {
  localStorage.removeItem(issuerItem);
  signOutAllTabs();
}
