import { sentence, words } from "./format";

const failures: Record<string, string> = {
  ADDRESS_NOT_PERMITTED: "The URL leads to a private address, and only public ones are allowed",
  CHAT_THREAD_MISSING: "The Discord channel is a forum; add ?thread_id= and the ID of a post to the URL",
  CHAT_WEBHOOK_DELETED: "The chat's webhook was deleted; create a new one, and enter its URL",
  CONNECTION_CLOSED_BEFORE_SEND: "{server} closed the connection",
  CONNECTION_LOST: "The connection was lost before {server} answered",
  DIAL_FAILED: "{server} could not be reached",
  DIAL_REFUSED: "{server} refused the connection",
  DIAL_TIMEOUT: "{server} did not accept the connection in time",
  DIAL_UNREACHABLE: "{server} could not be reached",
  DNS: "The host name could not be resolved",
  HEALTH_CHECK: "{server}'s health check failed",
  LEASE_ENDED: "The consumer did not answer before its lease ran out",
  NACK: "The consumer reported a failure",
  OAUTH2_TOKEN: "The OAuth2 server gave no token; check the token URL, the client ID and the secret",
  ORDERING_KEY: "It waited for an earlier event that had to arrive first",
  PAUSED: "The endpoint was paused",
  RECOVERY: "The request was interrupted on the sender's side",
  RELEASED: "The consumer gave it back without handling it",
  RESPONSE_GARBLED: "{server}'s answer was not valid HTTP",
  SQS_ACCESS_DENIED: "SQS denied access; the role or the access key needs sqs:SendMessage on the queue",
  SQS_CREDENTIALS: "SQS did not accept the credentials; check the access key and its secret",
  SQS_EMPTY_PAYLOAD: "The event is empty, and SQS takes no empty message",
  SQS_INVALID_CHARACTER: "The event has bytes that SQS does not take; choose base64 for this endpoint",
  SQS_KMS: "SQS could not use the queue's KMS key; the sender needs kms:GenerateDataKey and kms:Decrypt",
  SQS_MESSAGE_REFUSED: "SQS refused this event",
  SQS_NODE_IDENTITY: "The provider's access to AWS is not working",
  SQS_QUEUE_MISSING: "The queue was not found; check its URL",
  SQS_REFUSED: "The request was refused; check the queue's URL",
  SQS_ROLE: "The role could not be assumed; check its ARN and its trust policy",
  SQS_ROLE_UNGUARDED: "The role is not used, because its trust policy does not demand the external ID",
  SQS_SERVER_ERROR: "SQS failed, and may have the event",
  SQS_THROTTLED: "SQS asked for fewer requests",
  SQS_TOO_LARGE: "The event is larger than SQS allows",
  SQS_WRONG_DIGEST: "The answer did not confirm the event; check the queue's URL",
  SWITCHED_OFF: "The endpoint was switched off",
  TIMEOUT: "{server} did not answer in time",
  TLS: "The TLS handshake failed; check {server}'s certificate, TLS version and cipher suites",
  TLS_CLIENT_CERTIFICATE: "{server} asked for a client certificate, and did not accept what it got",
  TLS_EXPIRED: "{server}'s certificate has expired, or is not valid yet",
  TLS_PLAIN_PORT: "{server} does not speak TLS on this port; check the URL's port",
  TLS_RENEGOTIATION: "{server} asked for TLS renegotiation, which is not supported",
  TLS_UNTRUSTED: "{server}'s certificate lacks an intermediate certificate, or is not from a trusted authority",
  TLS_WRONG_NAME: "{server}'s certificate is for another host name than the URL's",
};

/** Explains an error class. `server` is what the reader calls the receiver. */
export function explainFailure(errorClass: string, server = "the receiver") {
  const status = /^HTTP_(\d+)$/.exec(errorClass)?.[1];
  const known = status ? `{server} answered with status ${status}` : failures[errorClass];
  if (known) return sentence(known.replace("{server}", server));
  return errorClass && `The request failed (${words(errorClass).toLowerCase()})`;
}

/** Puts the class at the start of a dead letter's error into words. A consumer's own error has none. */
export const explainError = (error: string) =>
  error.replace(/^[A-Z\d_]+(?=:|$)/, (word) =>
    word in failures || /^HTTP_\d+$/.test(word) ? explainFailure(word) : word,
  );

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
