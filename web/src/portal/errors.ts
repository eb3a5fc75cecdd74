import { metadataOf, reasonOf, withNames } from "../api/errors";
import type { Status } from "../api/schema";

/** Refusals whose own text is for a programmer, by their reasons. */
const refusals: Record<string, string> = {
  DESTINATION_NOT_FOUND: "this endpoint does not exist, or has been deleted",
  EVENT_WITHDRAWN: "the provider has withdrawn this event",
  LANE_ALREADY_OPEN: "this endpoint has been resumed already",
  LANE_ALREADY_PAUSED: "this endpoint is paused already",
  LANE_BACKLOG_FULL: "too many events are waiting for this endpoint",
  LANE_CLOSED: "this endpoint is closed",
  LANE_DISABLED: "this endpoint is disabled",
  MESSAGE_NOT_FOUND: "this event does not exist, or is no longer kept",
  NOT_REPLAYABLE: "this event is being sent already, or was cancelled",
  PAYLOAD_REMOVED: "the content of this event is no longer kept",
  QUOTA_EXCEEDED: "this would exceed a limit that the provider has set for you",
  SECRET_HIDDEN: "this secret cannot be shown; rotate it to get a new one",
  SWITCHED_OFF: "this endpoint is switched off",
};

const invalidArgument = 3;

/** What it means to the reader that one of these fields is invalid. Most are parts of the page's address. */
const invalid: Record<string, string> = {
  destination: "this endpoint does not exist",
  event_id: "this is not the ID of an event",
  id: "this is not the ID of an event",
  name: "this endpoint does not exist",
};

/** The page's words for the API's fields. A name that ends with a dot is followed by a key, and comes first. */
const names = Object.entries({
  accepted_after: "the start of the period",
  accepted_before: "the end of the period",
  attempted_after: "the start of the period",
  attempted_before: "the end of the period",
  "recover.since": "the start of the period",
  "recover.until": "the end of the period",
  "recover.event_types": "an event type",
  event_type: "an event type",
  idempotency_key: "the key",
  "subscribe.event_types": "an event type",
  "subscribe.opt_in": "the choice of versions",
  "subscribe.attributes.": "the filter on ",
  "subscribe.attributes": "the list of filters",
  "http.url": "the URL",
  "http.headers.": "header ",
  "http.headers": "the list of headers",
  "http.secret_headers.": "header ",
  "http.secret_headers": "the headers with “Secret” ticked",
  "http.oauth2.token_url": "the token URL",
  "http.oauth2.client_id": "the client ID",
  "http.oauth2.client_secret": "the client secret",
  "http.oauth2.scopes": "the scope",
  "http.oauth2.params.": "the ",
  "http.oauth2": "OAuth2",
  "http.tls.client_cert": "the certificate",
  "http.tls.client_key": "the private key",
  queue_url: "the queue URL",
  "sqs.queue_url": "the queue URL",
  "sqs.region": "the region",
  "sqs.role_arn": "the role ARN",
  "sqs.access_key_id": "the access key ID",
  "sqs.secret_access_key": "the secret access key",
});

function nameOf(field: string) {
  const [path = "", name] = names.find(([path]) => field.startsWith(path)) ?? [];
  return path.endsWith(".") ? name + field.slice(path.length) : name;
}

/** Rewords a warning or a refusal for someone who sees the page and not the API. */
export function reworded(message: string, status?: Status) {
  const ofField = status?.code === invalidArgument ? invalid[metadataOf(status).field ?? ""] : undefined;
  return (status && refusals[reasonOf(status)]) ?? ofField ?? withNames(message, nameOf);
}
