"""The errors of calls."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from ._values import seconds

# gRPC's codes, which REST errors carry too.
UNKNOWN = 2
INVALID_ARGUMENT = 3
DEADLINE_EXCEEDED = 4
NOT_FOUND = 5
PERMISSION_DENIED = 7
FAILED_PRECONDITION = 9
ABORTED = 10
OUT_OF_RANGE = 11
UNIMPLEMENTED = 12
UNAVAILABLE = 14
UNAUTHENTICATED = 16

HOPELESS = frozenset({UNIMPLEMENTED, UNAUTHENTICATED, PERMISSION_DENIED})
TRANSIENT = frozenset({UNAVAILABLE, DEADLINE_EXCEEDED})


class Violation(NamedTuple):
    """One field of a request that was refused."""

    field: str
    description: str


class SealaneError(Exception):
    """A call failed."""

    code: int = UNKNOWN
    """The gRPC code."""
    reason: str = ""
    """Stable, for example Reason.STREAM_NOT_FOUND. Empty if no node answered."""
    proxy_status: int = 0
    """The HTTP status, if a proxy answered in place of a node."""
    field: str = ""
    """The field that caused the error, if one did."""
    violations: tuple[Violation, ...] = ()
    retry_after: float = 0.0
    """Seconds that the node asks the caller to wait."""
    no_effect: bool = False
    """The call was never sent, or a node or a proxy refused it before it had any effect."""

    def __init__(self, message: str, code: int = UNKNOWN, reason: str = "") -> None:
        super().__init__(message)
        self.message = message
        self.code = code
        self.reason = reason
        self.metadata: dict[str, str] = {}

    def __str__(self) -> str:
        return f"{self.reason}: {self.message}" if self.reason else self.message


class NotAccepted(SealaneError):
    """Nothing was stored, by this try or by an earlier one of the same call."""

    def __str__(self) -> str:
        return f"not accepted: {super().__str__()}"


class MaybeAccepted(SealaneError):
    """No try got a verdict. Send the same content again, with this idempotency_key and submit_by."""

    # They are empty in an error that was rebuilt from its args alone, as Celery does with the result of a task.
    idempotency_key: str = ""
    submit_by: str = ""

    def __str__(self) -> str:
        key = f", with the idempotency key {self.idempotency_key}" if self.idempotency_key else ""
        return f"maybe accepted{key}: {super().__str__()}"


class BatchError(SealaneError):
    """Some items of a batch were not accepted, or only maybe. The others are stored, so send only the former again."""

    results: Sequence[Any] = ()
    """The answer of each item, in order: Accepted or Published, NotAccepted, or MaybeAccepted."""


def from_status(status: Any) -> SealaneError:
    """Decodes a google.rpc.Status."""
    if not status:
        return SealaneError("the node sent an empty result")
    error = SealaneError(str(status["message"]), int(status["code"]))
    for detail in status.get("details", ()):
        match detail["@type"].rpartition(".")[2]:
            case "ErrorInfo":
                error.reason = str(detail["reason"])
                error.metadata = {name: str(value) for name, value in detail.get("metadata", {}).items()}
            case "BadRequest":
                error.violations = tuple(Violation(v["field"], v["description"]) for v in detail["field_violations"])
            case "RetryInfo":
                error.retry_after = seconds(detail.get("retry_delay"))
            case "SubmitErrorDetail":
                error.no_effect = detail["acceptance"] == "NOT_ACCEPTED"
                error.field = str(detail["field"])
    if not error.field:
        error.field = error.violations[0].field if error.violations else error.metadata.get("field", "")
    return error


def better(earlier: SealaneError | None, now: SealaneError) -> SealaneError:
    """Returns the more informative error: a response is preferred to a later timeout or lost connection."""
    if earlier is None or now.reason or now.proxy_status:
        return now
    return earlier if earlier.reason or earlier.proxy_status or now.no_effect else now
