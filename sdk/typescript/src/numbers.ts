import { countFields, opaqueFields } from "./tables.js";

type Count = (typeof countFields)[number];
type Opaque = (typeof opaqueFields)[number];
type AsNumber<T> = T extends string ? number : WithNumbers<T>;

/** A response whose counts are numbers. */
export type WithNumbers<T> = T extends object
  ? { [K in keyof T]: K extends Opaque ? T[K] : K extends Count ? AsNumber<T[K]> : WithNumbers<T[K]> }
  : T;

const counts = new Set<string>(countFields);
const opaque = new Set<string>(opaqueFields);

/** Returns a copy of a response in which the counts, which the API gives as strings, are numbers. */
export function withNumbers<T>(response: T): WithNumbers<T> {
  if (Array.isArray(response)) return response.map(withNumbers) as WithNumbers<T>;
  if (typeof response !== "object" || response === null) return response as WithNumbers<T>;
  const fields = Object.entries(response).map(([name, value]: [string, unknown]) => {
    if (counts.has(name) && typeof value === "string") return [name, Number(value)];
    return [name, opaque.has(name) ? value : withNumbers(value)];
  });
  return Object.fromEntries(fields) as WithNumbers<T>;
}
