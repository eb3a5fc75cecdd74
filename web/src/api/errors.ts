import { words } from "../lib/format";
import type { Operation, Status } from "./schema";

/** Refusals whose own text names an API field that the console shows under another name. */
const refusals: Record<string, string> = {
  ALLOW_DUPLICATE_REQUIRED: "the receiver may already have the message, and such messages were not included",
  ALREADY_TERMINAL: "the message has already ended",
  ATTEMPT_BUDGET_USED: "it has used all its attempts; give it up, and then replay it",
  EXPIRE_AT_PASSED: "it is past the expiry time that its sender set",
  LANE_CLOSED: "the destination is closed or deleted",
  MESSAGE_HELD: "something still needs the message, such as its export",
  NOT_IN_PREVIEW: "it was not in the count that was confirmed",
  TOO_LATE: "it has ended or is past its deadline, or the receiver may already have it",
};

/** Errors whose own text is about the insides of the cluster, such as "not the leader". */
const outages: [RegExp, string][] = [
  [
    /^(NO_LEADER|NO_REPLICA|LEADER_UNREACHABLE|LEADERSHIP_TRANSFER|READ_NOT_CONFIRMED|NODE_STOPPING)$/,
    "a server that is needed is not available at the moment; try again shortly",
  ],
  [/^QUEUE_FULL$/, "the server is overloaded; try again shortly"],
  [/^(MAYBE_ACCEPTED|PEER_FAILED|DEADLINE_EXCEEDED)$/, "a server did not answer in time, so the result is unknown"],
];

export const refusalText = (reason: string) => refusals[reason] ?? words(reason).toLowerCase();

export const reasonOf = ({ details = [] }: Status) => String(details.find((detail) => detail.reason)?.reason);

export const metadataOf = ({ details = [] }: Status): Record<string, string> =>
  Object(details.find((detail) => detail.reason)?.metadata);

type Violation = { field: string; description: string };

const violationsOf = ({ details = [] }: Status) =>
  details.flatMap((detail) => (detail.field_violations ?? []) as Violation[]);

/** The fields of the request that an error is about. */
export const fieldsOf = (status: Status) => [
  metadataOf(status).field ?? "",
  ...violationsOf(status).map(({ field }) => field),
];

/** Replaces the API's names of fields in a text. A user's own text is in double quotes, and stays as it is. */
export const withNames = (text: string, nameOf: (field: string) => string | undefined) =>
  text.replace(/"(?:[^"\\]|\\.)*"|[\w.[\]-]+/g, (word) => nameOf(word) ?? word);

/** The portal replaces this function, since its readers have other words than an operator. */
export const audience = { reword: (message: string, _status: Status) => message };

/** The message of an API error, for someone who filled in a form and wrote no JSON. */
export function errorText(status: Status) {
  const reason = reasonOf(status);
  const pastDeadline = reason === "TOO_LATE" && fieldsOf(status).includes("deadline");
  if (pastDeadline) return "its expiry time or its lifetime has passed; give it up, and then replay it";
  const own = refusals[reason] ?? outages.find(([reasons]) => reasons.test(reason))?.[1];
  const [inJson] = reason === "INVALID_JSON" ? violationsOf(status) : [];
  return own ?? audience.reword(inJson ? `${inJson.field} ${inJson.description}` : status.message, status);
}

/** Says why an operation has failed, or what it has left undone. It is empty if there is neither. */
export function operationError({ error, state, progress, targets = [] }: Operation) {
  const inShards = !!targets[0] && !targets[0].control_group;
  if (!error) return "";
  if (!inShards || !state.startsWith("COMPLETED") || !Number(progress?.failed)) return errorText(error);
  // The node's own example of a refusal is for a programmer.
  const example = targets.flatMap(({ refusals }) => refusals)[0];
  return `${progress?.failed} refused${example ? `, for example: ${refusalText(example.reason)}` : ""}`;
}
