// OpenTelemetry's API keeps its state under global symbols, so that all its copies in a program agree. Reading those
// needs no dependency, and works in a bundle too.
const apiKey = Symbol.for("opentelemetry.js.api.1");
const spanKey = Symbol.for("OpenTelemetry Context Key SPAN");
const maxTraceState = 512;

interface Span {
  spanContext(): { traceId: string; spanId: string; traceFlags: number; traceState?: { serialize(): string } };
}

interface Globals {
  [apiKey]?: { context?: { active(): { getValue(key: symbol): Span | undefined } } };
}

export interface Trace {
  traceparent?: string;
  tracestate?: string;
}

/** Returns the context of the active span, without any part for which a node would refuse a message. */
export function currentTrace(): Trace | undefined {
  const span = (globalThis as Globals)[apiKey]?.context?.active().getValue(spanKey)?.spanContext();
  if (!span) return undefined;
  const traceparent = `00-${span.traceId}-${span.spanId}-0${span.traceFlags & 3}`.toLowerCase();
  if (!/^00-(?!0+-)[\da-f]{32}-(?!0+-)[\da-f]{16}-0\d$/.test(traceparent)) return undefined;
  const state = span.traceState?.serialize() ?? "";
  return { traceparent, tracestate: state.length <= maxTraceState && /^[ -~]*$/.test(state) ? state : "" };
}

/** Adds the trace to a message whose caller has set none. */
export function traced<T extends Trace>(message: T, trace: Trace | undefined): T {
  return trace && message.traceparent === undefined && !message.tracestate ? { ...message, ...trace } : message;
}
