import { words } from "../lib/format";
import type { Status } from "./schema";

/** Refusals whose own text names an API field that the console shows under another name. */
const refusals: Record<string, string> = {
  ALLOW_DUPLICATE_REQUIRED: "the receiver may already have the message, and such messages were not included",
};

export const refusalText = (reason: string) => refusals[reason] ?? words(reason).toLowerCase();

/** The message of an API error, for someone who filled in a form and wrote no JSON. */
export function errorText({ message, details = [] }: Status) {
  const reason = String(details.find((detail) => detail.reason)?.reason);
  return refusals[reason] ?? message.replace("invalid JSON: ", "").replace(reason, refusalText(reason));
}
