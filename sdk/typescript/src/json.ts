// Writes JSON, and refuses the values that JSON.stringify would silently turn into null or {}.
import { types } from "node:util";

/** Throws a TypeError with the path of the first value that would be lost. name is the path of the whole. */
export function toJson(whole: unknown, name = ""): string {
  const text = JSON.stringify(whole);
  // A search of the text is cheaper than a look at every value, and much cheaper than a replacer function.
  if (whole !== undefined && (text === undefined || text.includes("null") || text.includes("{}"))) {
    refuse(name, lossInItem(whole));
  }
  return text;
}

/** Checks the fields of a message as toJson does, apart from its payloads, which may be bytes. */
export function checkFields(message: object): void {
  for (const [name, value] of Object.entries(message)) {
    if (name !== "payload" && name !== "versions") refuse(name, lossIn(value));
    // An unset variable must not select another customer.
    if (name === "namespace" && !(typeof value === "string" && value)) {
      throw new TypeError(`namespace is ${JSON.stringify(value)}, want a customer's name`);
    }
  }
}

function refuse(name: string, loss: string | undefined): void {
  if (loss) throw new TypeError(`${(name + loss).replace(/^\./, "")}, which JSON cannot hold`);
}

/** An object leaves out a property that is undefined, a function or a symbol, but an array has null in its place. */
function lossInItem(item: unknown): string | undefined {
  if (item === undefined) return " is undefined";
  if (typeof item === "function" || typeof item === "symbol") return ` is a ${typeof item}`;
  return lossIn(item);
}

/** Describes the first lost value with its path below the given one, as in ".items[2].cents is NaN". */
function lossIn(given: unknown): string | undefined {
  let value = given;
  if (hasToJson(given)) {
    value = given.toJSON();
    // An invalid date, also of Moment, Day.js or Luxon, becomes null and has the value NaN. Only then is the value
    // read, because valueOf throws for the types of Temporal.
    if (value === null && typeof given.valueOf === "function" && Number.isNaN(given.valueOf()))
      return " is an invalid date";
  }
  if (typeof value === "number") return Number.isFinite(value) ? undefined : ` is ${value}`;
  if (typeof value !== "object" || value === null) return undefined;
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) {
      const loss = lossInItem(value[i]);
      if (loss) return `[${i}]${loss}`;
    }
    return undefined;
  }
  const keys = Object.keys(value);
  for (const key of keys) {
    const loss = lossIn((value as Record<string, unknown>)[key]);
    if (loss) return `.${key}${loss}`;
  }
  return keys.length ? undefined : hiddenContent(value);
}

function hasToJson(value: unknown): value is { toJSON(): unknown } {
  return typeof value === "object" && value !== null && "toJSON" in value && typeof value.toJSON === "function";
}

/** Describes an object without properties whose content is elsewhere: a Map, an Error, or a class with getters. */
function hiddenContent(value: object): string | undefined {
  if (types.isBoxedPrimitive(value)) return lossIn(value.valueOf());
  const kind = Object.prototype.toString.call(value);
  if (kind !== "[object Object]") return ` is ${kind}`;
  return inheritsGetter(value) ? " is an object with only getters and no toJSON" : undefined;
}

function inheritsGetter(value: object): boolean {
  const prototype = Reflect.getPrototypeOf(value);
  // The last prototype is Object.prototype, whose one getter is __proto__.
  if (!prototype || !Reflect.getPrototypeOf(prototype)) return false;
  const members = Object.values(Object.getOwnPropertyDescriptors(prototype));
  return members.some((member) => "get" in member) || inheritsGetter(prototype);
}
