"""Decides whether a response is a node's answer to the request, and what any other response proves."""

import json
from collections.abc import Callable
from typing import Any

import httpx

from . import _errors as errors
from ._errors import SealaneError
from ._values import wait_seconds

CALL_ID = "Sealane-Call-Id"

# Says whether a successful response has the shape that its request calls for. It may also raise one of MALFORMED.
Shape = Callable[[Any], object]
MALFORMED = (ValueError, LookupError, TypeError, AttributeError, RecursionError)

# A proxy makes these statuses in place of passing a request on. After any other, a node may have got the request.
NOT_PASSED_ON = {
    **dict.fromkeys((*range(300, 400), 400, 405, 411, 413, 414, 415, 431, 494, 495, 496, 497), errors.INVALID_ARGUMENT),
    401: errors.UNAUTHENTICATED,
    403: errors.PERMISSION_DENIED,
    407: errors.PERMISSION_DENIED,
    **dict.fromkeys((404, 408, 421, 429), errors.UNAVAILABLE),
}


class Mismatch(Exception):
    """A response may belong to another request, so its connection must not be used again."""


def decode(response: httpx.Response, call_id: str, fits: Shape | None) -> Any:
    """Returns a node's answer, or raises its error, a proxy's error, or Mismatch."""
    echo = response.headers.get(CALL_ID)
    if echo not in (None, call_id):  # a proxy's own response has none
        raise Mismatch("the response belongs to another request")
    if response.is_success:
        try:
            answer = json.loads(response.content)
            if response.status_code == 200 and isinstance(answer, dict) and (fits is None or fits(answer)):
                return answer
        except MALFORMED:
            pass
        raise Mismatch(f"HTTP {response.status_code} is no answer to this request: {response.content[:200]!r}")
    try:
        error = errors.from_status(json.loads(response.content))
    except MALFORMED:
        raise _from_proxy(response) from None
    if not error.reason and echo is None:  # gateways write JSON with a code and a message too
        raise _from_proxy(response)
    if error.reason in ("NO_SUCH_PATH", "CROSS_ORIGIN"):
        error.no_effect = True
    if error.reason == "CROSS_ORIGIN" and "host" not in error.metadata:
        error.message += "; a node without authentication takes only localhost or an IP address in the Host header"
    raise error


def _from_proxy(response: httpx.Response) -> SealaneError:
    status = response.status_code
    text = f"HTTP {status} from a proxy, not from a node's REST port: {response.content[:200]!r}"
    if status == 400 and response.content.startswith(b"Client sent an HTTP request to an HTTPS"):
        text = "the node uses TLS, so its address must begin with https://"
    error = SealaneError(text, NOT_PASSED_ON.get(status, errors.UNAVAILABLE))
    error.proxy_status = status
    error.no_effect = status in NOT_PASSED_ON
    error.retry_after = wait_seconds(response.headers.get("Retry-After")) or 0.0
    return error


def one_result_each(count: int, needs_no_error: Shape) -> Shape:
    """The shape of the response to a batch of items or receipts."""

    def fits(answer: Any) -> bool:
        results = answer["results"]
        return len(results) == count and all(needs_no_error(r) or errors.from_status(r["error"]) for r in results)

    return fits


def for_receipts(count: int) -> Shape:
    return one_result_each(count, lambda result: result["ok"] or "error" not in result)


def has_list(name: str) -> Shape:
    return lambda answer: isinstance(answer[name], list)
