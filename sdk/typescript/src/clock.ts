// Fake timers in a user's test replace the global timers and clocks. A call that waited on those would never end, so
// the client takes its own from Node's modules, once.
import timers from "node:timers";
import promises from "node:timers/promises";

export { performance } from "node:perf_hooks";
export const { setTimeout, clearTimeout, setInterval, clearInterval } = timers;
export const { setImmediate } = promises;

/** A timer that is later than this shows that the event loop was blocked. */
export const blockedAfter = 100;
