import type { Reason } from "./tables.js";
import type { FieldViolation, Status } from "./types.js";
import { milliseconds } from "./values.js";
import type { Accepted, Answer, Published } from "./write.js";

/** gRPC's codes, which REST errors carry too. */
export const Code = {
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  failedPrecondition: 9,
  aborted: 10,
  outOfRange: 11,
  unimplemented: 12,
  unavailable: 14,
  unauthenticated: 16,
};

export const hopeless = new Set([Code.unimplemented, Code.unauthenticated, Code.permissionDenied]);
export const transient = new Set([Code.unavailable, Code.deadlineExceeded]);

/** A call failed. */
export class SealaneError extends Error {
  override name = "SealaneError";
  /** The gRPC code. */
  code = Code.unknown;
  /** Stable, for example STREAM_NOT_FOUND. Empty if no node answered. */
  reason: Reason | (string & {}) = "";
  /** The field that caused the error, if one did. */
  field = "";
  violations: FieldViolation[] = [];
  metadata: Record<string, string> = {};
  /** Milliseconds that the node asks the caller to wait. */
  retryAfter = 0;
  /** Of the response, if one refused the whole request. With an empty reason, a proxy made it. */
  httpStatus = 0;
  /** The call was never sent, or a node or a proxy refused each try before it had an effect. */
  noEffect = false;

  constructor(message: string, details: Partial<SealaneError> = {}) {
    super(message);
    Object.assign(this, details);
  }
}

/** Nothing was stored, by this try or by an earlier one of the same call. */
export class NotAcceptedError extends SealaneError {
  override name = "NotAcceptedError";

  constructor(last: SealaneError) {
    super(`not accepted: ${last.message}`, { ...last, noEffect: true });
  }
}

/** No try got a verdict. Send the same content again, with this idempotency_key and submit_by. */
export class MaybeAcceptedError extends SealaneError {
  override name = "MaybeAcceptedError";

  constructor(
    last: SealaneError,
    readonly idempotency_key: string,
    readonly submit_by: string,
  ) {
    super(`maybe accepted, with the idempotency key ${idempotency_key}: ${last.message}`, { ...last, noEffect: false });
  }
}

/** Some items of a batch were not accepted, or only maybe. The others are stored, so send only the former again. */
export class BatchError extends SealaneError {
  override name = "BatchError";
  /** The answer of each item, in order. */
  results: Answer<Accepted | Published>[] = [];
}

export function fromStatus(status: Status | undefined): SealaneError {
  if (!status) return new SealaneError("the node sent an empty result");
  const found: Partial<SealaneError> = { code: status.code };
  for (const detail of status.details) {
    switch (detail["@type"]) {
      case "type.googleapis.com/google.rpc.ErrorInfo":
        found.reason = detail.reason;
        found.metadata = detail.metadata;
        break;
      case "type.googleapis.com/google.rpc.BadRequest":
        found.violations = detail.field_violations;
        break;
      case "type.googleapis.com/google.rpc.RetryInfo":
        found.retryAfter = milliseconds(detail.retry_delay);
        break;
      case "type.googleapis.com/sealane.v1.SubmitErrorDetail":
        found.noEffect = detail.acceptance === "NOT_ACCEPTED";
        found.field = detail.field;
    }
  }
  found.field ||= found.violations?.[0]?.field ?? found.metadata?.field ?? "";
  return new SealaneError(found.reason ? `${found.reason}: ${status.message}` : status.message, found);
}

/** Returns the more informative error: a node's own is preferred to a later timeout or lost connection. */
export function better(earlier: SealaneError | undefined, now: SealaneError): SealaneError {
  if (now.httpStatus && !transient.has(now.code)) return now;
  return earlier && !now.reason && now.code !== Code.cancelled && (earlier.reason || now.noEffect) ? earlier : now;
}

/** Returns the error of a call, and throws any other again. */
export function ofCall(error: unknown): SealaneError {
  if (error instanceof SealaneError) return error;
  throw error;
}
