"""Passes on the current OpenTelemetry context, without depending on that library."""

import sys
from collections.abc import Mapping
from typing import Any


def trace_fields() -> dict[str, str]:
    """Returns the traceparent and tracestate of the current span, or nothing."""
    # A program that has not imported the library has no span.
    current_span = getattr(sys.modules.get("opentelemetry.trace"), "get_current_span", None)
    if current_span is None:
        return {}
    span = current_span().get_span_context()
    if not span.is_valid:
        return {}
    parent = f"00-{span.trace_id:032x}-{span.span_id:016x}-{span.trace_flags:02x}"
    state = span.trace_state.to_header() if span.trace_state else ""
    return {"traceparent": parent, "tracestate": state if len(state) <= 512 else ""}  # a node refuses more


def traced(message: Mapping[str, Any], fields: dict[str, str]) -> Mapping[str, Any]:
    """Adds the fields to a message, unless the caller has set a context."""
    if not fields or message.get("traceparent") or message.get("tracestate"):
        return message
    return {**message, **fields}
