import generated from "../generated/failures.json";
import { sentence, words } from "./format";

/** The words for error classes, from the Go package failure. */
const failures: Record<string, { text: string; fix: string }> = generated;

/** Explains an error class. `server` is what the reader calls the receiver. */
export function explainFailure(errorClass: string, server = "the receiver") {
  const status = /^HTTP_(\d+)$/.exec(errorClass)?.[1];
  if (status) return sentence(`${server} answered with status ${status}`);
  const known = failures[errorClass];
  if (known) {
    const text = [known.text, known.fix].filter(Boolean).join("; ");
    return sentence(text.replaceAll("{receiver}", server).replaceAll("{destination}", "the endpoint"));
  }
  return errorClass && `The request failed (${words(errorClass).toLowerCase()})`;
}

/** Puts the class at the start of a dead letter's error into words. A consumer's own error has none. */
export const explainError = (error: string) =>
  error.replace(/^[A-Z\d_]+(?=:|$)/, (word) =>
    word in failures || /^HTTP_\d+$/.test(word) ? explainFailure(word) : word,
  );

/** The inverse of explainError, so that a search finds the words that a list shows. Other texts stay as they are. */
export function storedError(typed: string) {
  const [, words = "", rest = ""] = /^([^:]*)(.*)$/s.exec(typed) ?? [];
  const status = /(?:^|with )status (\d{3})$/i.exec(words)?.[1];
  if (status) return `HTTP_${status}${rest}`;
  // A single word, or words that several classes share, may as well be the receiver's own.
  const has = (name: string) => words.includes(" ") && explainFailure(name).toLowerCase().includes(words.toLowerCase());
  const [only, another] = Object.keys(failures).filter(has);
  return only && !another ? only + rest : typed;
}

const refusedSender = "The usual cause is a signing secret or a password that is not the current one.";
const wrongUrl = "The usual cause is a wrong URL.";
const usualCauses: Record<string, string> = {
  HTTP_401: refusedSender,
  HTTP_403: refusedSender,
  HTTP_404: wrongUrl,
  HTTP_405: wrongUrl,
};

/** Sentences about a failure and its usual cause, or nothing for an empty class. A chat checks only its URL. */
export function failureSentences(errorClass: string, text = explainFailure(errorClass), chat = false) {
  const cause = usualCauses[errorClass] ?? "";
  return text && `${text}. ${cause && chat ? "The usual cause is a wrong or revoked URL." : cause}`.trim();
}

/** SQS and the chats answer different errors with one status, so only the class says what is wrong. */
const isOfService = (errorClass: string) => /^(SQS|CHAT)_/.test(errorClass);

/** The class that best says what became of one request. */
export const classOfAnswer = (status = 0, errorClass = "") =>
  status && !isOfService(errorClass) ? `HTTP_${status}` : errorClass;

const results: Record<string, string> = {
  PUBLISHED: "delivered",
  NOT_PUBLISHED: "not delivered",
  RECEIVER_ERROR: "failed, but may have been acted on",
  UNKNOWN: "not confirmed",
  IN_FLIGHT: "sending",
};

/** What an attempt has achieved. */
export const resultText = (sideEffect: string) => results[sideEffect] ?? words(sideEffect).toLowerCase();
