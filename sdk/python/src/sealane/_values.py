"""How Python's values are written in requests."""

import dataclasses
import datetime as dt
import json
import math
import os
import time
from binascii import b2a_base64
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from decimal import Decimal
from email.utils import parsedate_to_datetime
from enum import Enum
from typing import Any
from uuid import UUID

# The fields that the client fills in. A node reads both spellings of a name, and would find these twice.
OWN_FIELDS = {
    "idempotencyKey": "idempotency_key",
    "contentType": "content_type",
    "submitBy": "submit_by",
    "operationId": "operation_id",
    "requestId": "request_id",
}


def respelled(fields: Mapping[str, Any]) -> dict[str, Any]:
    result = dict(fields)
    for other in OWN_FIELDS.keys() & result.keys():
        if OWN_FIELDS[other] in result:
            raise TypeError(f"{other} and {OWN_FIELDS[other]} are the same field; pass one")
        result[OWN_FIELDS[other]] = result.pop(other)
    return result


def _check_namespace(fields: Mapping[str, Any]) -> None:
    """Refuses a namespace that is given and empty, so that an unset variable cannot select another customer."""
    if "namespace" in fields and not (isinstance(fields["namespace"], str) and fields["namespace"]):
        raise ValueError(f"namespace is {fields['namespace']!r}, want a customer's name")


def new_key() -> str:
    """Returns a version 7 UUID. Consecutive keys are adjacent in a node's tables, which is cheaper than random ones."""
    now = f"{time.time_ns() // 1_000_000:012x}"
    random = os.urandom(10).hex()
    return f"{now[:8]}-{now[8:]}-7{random[:3]}-{'89ab'[int(random[3], 16) & 3]}{random[4:7]}-{random[8:]}"


def timestamp(value: datetime) -> str:
    if value.utcoffset() is None:
        raise ValueError(f"the time {value} has no zone; use datetime.now(UTC) or astimezone()")
    return value.astimezone(UTC).isoformat().replace("+00:00", "Z")


def _plain(value: object) -> object:
    if isinstance(value, datetime):
        return timestamp(value)
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, UUID | Decimal):
        return str(value)  # as a number, most readers would round a Decimal
    if isinstance(value, Enum):
        return value.value
    raise TypeError(f"a value of type {type(value).__name__} cannot be written as JSON")


def _plain_in_payload(value: object) -> object:
    if isinstance(value, datetime) and value.utcoffset() is not None:
        return timestamp(value)
    if isinstance(value, dt.date | dt.time):
        return value.isoformat()
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    return _plain(value)


class _Encoder:
    """Writes JSON. The error for NaN or an infinity has the path of the value, which the json module does not give."""

    def __init__(self, plain: Callable[[object], object]) -> None:
        self.plain = plain
        self.encode = json.JSONEncoder(separators=(",", ":"), allow_nan=False, default=plain).encode

    def __call__(self, value: object, path: str = "") -> str:
        try:
            return self.encode(value)
        except ValueError as error:
            if str(error).startswith("Out of range float"):
                self._refuse_non_finite(value, path)
            raise

    def _refuse_non_finite(self, value: object, path: str) -> None:
        if isinstance(value, float) and not math.isfinite(value):
            raise ValueError(f"{path.removeprefix('.')} is {value}, which JSON cannot hold") from None
        if isinstance(value, dict):
            for key, item in value.items():
                self._refuse_non_finite(item, f"{path}.{key}")
        elif isinstance(value, list | tuple):
            for i, item in enumerate(value):
                self._refuse_non_finite(item, f"{path}[{i}]")
        elif not isinstance(value, str | int | float | None):
            self._refuse_non_finite(self.plain(value), path)


to_json = _Encoder(_plain)
_payload_to_json = _Encoder(_plain_in_payload)


def encode_payload(payload: object, content_type: str | None, path: str = "payload") -> tuple[bytes, str]:
    """Returns the bytes of a payload and its content type."""
    if payload is None:
        return b"", content_type or ""
    if isinstance(payload, (bytes, bytearray, memoryview)):
        return bytes(payload), content_type or ""
    if isinstance(payload, str):
        return payload.encode(), content_type or ""
    return _payload_to_json(payload, path).encode(), content_type or "application/json"


def encode_message(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the fields of a submit, a publish or an outbox row, with the payloads in base64."""
    _check_namespace(fields)
    request = respelled(fields)
    payload, request["content_type"] = encode_payload(request.get("payload"), request.get("content_type"))
    request["payload"] = b2a_base64(payload, newline=False).decode()
    if versions := request.pop("versions", None):
        request["versions"] = encode_versions(versions)
    return request


def encode_versions(versions: object) -> dict[str, str]:
    """Encodes each version like a payload, and then in base64."""
    if not isinstance(versions, Mapping):
        raise TypeError(f"versions is a {type(versions).__name__}, want a mapping of event types to payloads")
    return {
        name: b2a_base64(encode_payload(payload, None, f"versions.{name}")[0], newline=False).decode()
        for name, payload in versions.items()
    }


def seconds(duration: str | None) -> float:
    """Reads a duration of a response, such as 1.500s."""
    return float(duration.removesuffix("s")) if duration else 0.0


def wait_seconds(value: Any) -> float | None:
    """Reads a number, a timedelta, or the text of a Retry-After header. Returns None for anything else."""
    if isinstance(value, dt.timedelta):
        value = value.total_seconds()
    with suppress(Exception):  # __float__ may be the caller's
        number = float(value)
        return None if math.isnan(number) else max(number, 0.0)
    with suppress(Exception):
        return max(parsedate_to_datetime(value).timestamp() - time.time(), 0.0)
    return None


def clipped(text: str, size: int) -> str:
    """Cuts text to at most size bytes of valid UTF-8."""
    return text.encode(errors="replace")[:size].decode(errors="ignore")


def both_ends(error: str) -> str:
    """Shortens an error to its first and last 4 KiB, where a stack trace says most. A node keeps less than that."""
    half = 4096
    data = error.encode(errors="replace")
    if len(data) > 2 * half:
        data = data[:half] + b"\n" + data[-half:]
    return data.decode(errors="ignore")


def check_range(name: str, value: float | None, low: float, high: float) -> None:
    if value is None:
        return
    if not isinstance(value, int | float):
        raise TypeError(f"{name} is {value!r}, want a number")
    if not low <= value <= high:
        raise ValueError(f"{name} is {value}, want {low} to {high}")
