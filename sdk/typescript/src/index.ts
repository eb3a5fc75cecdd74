export { Client } from "./client.js";
export type { ConsumeOptions } from "./consume.js";
export { BatchError, MaybeAcceptedError, NotAcceptedError, SealaneError } from "./errors.js";
export type { FollowOptions } from "./follow.js";
export {
  Delivery,
  type Handler,
  HandlerError,
  HandlerTimeout,
  NotHandled,
  Permanent,
  RetryAfter,
  Skip,
} from "./handler.js";
export type { TlsOptions } from "./http.js";
export { type WithNumbers, withNumbers } from "./numbers.js";
export * as outbox from "./outbox.js";
export type { Health, Logger } from "./report.js";
export { Reason } from "./tables.js";
export type { CallOptions, ClientOptions } from "./transport.js";
export type * as types from "./types.js";
export { newKey } from "./values.js";
export { version } from "./version.js";
export type { Accepted, Answer, Batch, BatchOptions, Published } from "./write.js";
