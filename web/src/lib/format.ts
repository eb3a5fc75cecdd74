/** The API writes 64-bit integers as strings, and leaves out those that it does not know. */
export type Count = string | number | undefined;

/** A count, or one that may be only a lower bound, as that of a Backlog. */
export type Figure = Count | { count: Count; at_least: boolean };

const bounded = (n: Figure) => (typeof n === "object" ? n : { count: n, at_least: false });
export const mayBeAny = (n: Figure) => bounded(n).at_least || Number(bounded(n).count) > 0;

const numbers = new Intl.NumberFormat("en");

export function count(figure: Figure) {
  const { count: n, at_least } = bounded(figure);
  if (n === undefined) return "–";
  return `${at_least ? "at least " : ""}${numbers.format(Number(n))}`;
}

export const plural = (n: Figure, noun: string) => `${count(n)} ${noun}${Number(bounded(n).count) === 1 ? "" : "s"}`;
/** Lists the counts that are not zero, as in "3 applied, 1 skipped". */
export const listed = (groups: Record<string, Count>) =>
  Object.entries(groups)
    .filter(([, n]) => Number(n))
    .map(([what, n]) => `${count(n)} ${what}`)
    .join(", ");

export const sum = <T>(items: T[], value: (item: T) => Count) =>
  items.reduce((total, item) => total + Number(value(item) ?? 0), 0);
/** Capitalizes the first word, unless it is the name of a field, such as http.url. */
export const sentence = (text: string) => text.replace(/^.(?![a-z\d]*[._]\w)/, (first) => first.toUpperCase());

/** Turns DEAD_LETTERED into "Dead lettered". */
export const words = (name = "") =>
  name.endsWith("UNSPECIFIED") ? "" : sentence(name.toLowerCase().replaceAll("_", " "));

export function rate(limits?: { rate_per_second?: number; rate_per_minute?: number }) {
  if (limits?.rate_per_second) return `${count(limits.rate_per_second)} per second`;
  return limits?.rate_per_minute ? `${count(limits.rate_per_minute)} per minute` : "None";
}

export function bytes(size: Count) {
  if (size === undefined) return "–";
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, Number(size))) / 10));
  return `${Number((Number(size) / 1024 ** power).toFixed(1))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** Rounds seconds, or a duration of the API such as "1.5s", to one unit. */
export function duration(value: Count) {
  if (value === undefined) return "";
  const seconds = Number.parseFloat(String(value));
  if (seconds < 1) return `${Number((seconds * 1000).toPrecision(2))} ms`;
  if (seconds < 120) return `${Number(seconds.toFixed(seconds < 10 ? 1 : 0))} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  if (seconds < 172800) return `${Math.round(seconds / 3600)} h`;
  return `${Math.round(seconds / 86400)} days`;
}

export function relativeTime(at: string) {
  const seconds = Math.round((Date.parse(at) - Date.now()) / 1000);
  if (seconds === 0) return "now";
  return seconds < 0 ? `${duration(-seconds)} ago` : `in ${duration(seconds)}`;
}

export const shortId = (id: string) => (id.length > 24 ? `${id.slice(0, 4)}…${id.slice(-12)}` : id);

export const exactTime = (at: string) =>
  new Date(at).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "long" });

/** The browser's time zone, such as "GMT+2". */
export const zoneName = (at = new Date()) =>
  new Intl.DateTimeFormat(undefined, { timeZoneName: "short" })
    .formatToParts(at)
    .find(({ type }) => type === "timeZoneName")?.value;

/** The value of a datetime-local input. */
export function localTime(time: Date) {
  if (Number.isNaN(time.getTime())) return "";
  const [month, day, hour, minute] = [time.getMonth() + 1, time.getDate(), time.getHours(), time.getMinutes()].map(
    (n) => String(n).padStart(2, "0"),
  );
  return `${String(time.getFullYear()).padStart(4, "0")}-${month}-${day}T${hour}:${minute}`;
}
