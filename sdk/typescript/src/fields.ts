// Reads the fields of an outbox row as a node reads a request, and refuses a value in the node's words.
import { toJson } from "./json.js";

const date = /\d{4}[-/.]\d\d?[-/.]\d\d?|(?:[A-Z]{3},? )?\d\d?[ -][A-Z]{3,9}[ -]\d{4}|[A-Z]{3,9} \d\d?,? \d{4}/;
const clock = /\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?(?: ?[AP]M)?/;
const time = new RegExp(`^(${date.source})(?:(?:T|,? )(${clock.source}) ?(.*?)(?:\\[.+\\])?)?$`);
const zone = /^(?:Z|UTC|GMT|(?:UTC|GMT)?([+-]\d\d?(?::?[0-5]\d)?)(?: [A-Z]{3,5})?)$/;

/** Returns the text of each column that is set. The others get their defaults, and an older table may lack them. */
export function readFields(request: object, known: readonly string[]): Record<string, string> {
  const fields: Record<string, string> = {};
  for (const [given, value] of members("the body", JSON.parse(toJson(request)))) {
    const folded = given.replace(/[-_ ]/g, "").toLowerCase();
    const name = known.find((name) => name.replace("_", "") === folded);
    if (!name) throw new TypeError(`${given} is not a known field; known here: ${known.join(", ")}`);
    if (name in fields) throw new TypeError(`${given} stands twice`);
    const unset = value === null || (value === "" && ["id", "stream", "destination"].includes(name));
    if (!unset) fields[name] = read(name, value);
  }
  return fields;
}

function read(name: string, value: unknown): string {
  if (name === "deliver_at" || name === "expire_at") return readTime(name, readText(name, value));
  if (!["attributes", "headers", "versions"].includes(name)) return readText(name, value);
  const texts = members(name, value).map(([key, item]) => [key, readText(`${name}.${key}`, item)]);
  return JSON.stringify(Object.fromEntries(texts));
}

function members(path: string, value: unknown): [string, unknown][] {
  if (typeof value === "object" && value && !(Array.isArray(value) && value.length)) return Object.entries(value);
  throw new TypeError(`${path} has unexpected text, want an object`);
}

function readText(path: string, value: unknown): string {
  if (typeof value !== "string" && typeof value !== "number" && typeof value !== "boolean") {
    throw new TypeError(`${path} has unexpected text, want a string in double quotes, a number, true or false`);
  }
  // A driver would silently replace half of a surrogate pair.
  if (!String(value).isWellFormed()) throw new TypeError(`${path} has an invalid escape`);
  return String(value);
}

/** Adds a plain offset. PostgreSQL would assume the session's zone without one, and reverse the sign of UTC+2. */
function readTime(name: string, text: string): string {
  const refusal = (want: string) => new TypeError(`${name} is "${text}", want ${want}`);
  const tidy = text.toUpperCase().trim().replace(/\s+/g, " ");
  const yearLast = /^\d\d?[/.-]\d\d?[/.-]\d\d/.test(tidy);
  if (yearLast) throw refusal("the year first, like 2030-01-02: the order of day and month varies");
  const parts = time.exec(tidy.replace(/^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)/, "$1-$2-$3T$4:$5:"));
  if (!parts) throw refusal("a time like 2030-01-02T15:04:05Z or a date like 2030-01-02");
  const offset = zone.exec(parts[3] ?? "Z");
  if (!offset) throw refusal("a time that ends in Z for UTC, or in an offset like +02:00");
  return `${parts[1]} ${parts[2]?.replace(",", ".") ?? "00:00"} ${offset[1] ?? "+00"}`;
}
