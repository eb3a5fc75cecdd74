"""Writes messages inside the caller's own PostgreSQL transaction, so that they are published only if it commits.

`sealane outbox init` creates the table, and `sealane outbox relay` publishes its rows.
"""

import inspect
import uuid
from collections.abc import Awaitable, Mapping
from datetime import datetime
from typing import Any, Protocol, TypedDict, Unpack

from ._databases import execute
from ._fields import read_fields
from ._tracing import trace_fields, traced
from ._values import encode_message, new_key
from .types import Payload

__all__ = ["Message", "Times", "cancel", "cancel_async", "insert", "insert_async", "reschedule", "reschedule_async"]


class Times(TypedDict, total=False):
    deliver_at: datetime | str
    expire_at: datetime | str


class Message(Times, total=False):
    """One row. It needs either stream or destination."""

    id: str | uuid.UUID
    """Becomes the idempotency key. Default: a new one."""
    namespace: str
    """The customer that the row is for. An empty one, or None, is an error. Default: the table's own namespace."""
    stream: str
    destination: str
    payload: Payload
    content_type: str
    ordering_key: str
    attributes: Mapping[str, str]
    traceparent: str
    tracestate: str
    event_type: str
    origin_stream: str
    """For a stream only, like versions."""
    versions: Mapping[str, Payload]
    """The payload of each newer version of event_type, by its type."""
    headers: Mapping[str, str]
    """For a destination only."""


class Cursor(Protocol):
    def execute(self, statement: Any, parameters: Any, /) -> object: ...


class Connection(Protocol):
    def cursor(self) -> object: ...


class AsyncCursor(Protocol):
    def execute(self, statement: Any, parameters: Any, /) -> Awaitable[object]: ...


# Every parameter is text, which all drivers pass alike.
_CASTS = {
    "payload": "decode({}, 'base64')",
    **dict.fromkeys(("id", "cancels", "reschedules"), "{}::uuid"),
    **dict.fromkeys(("attributes", "headers", "versions"), "{}::jsonb"),
    **dict.fromkeys(("deliver_at", "expire_at"), "{}::timestamptz"),
}


def insert(cursor: Cursor | Connection, **message: Unpack[Message]) -> str:
    """Adds a row in the transaction that is open on cursor, and returns its ID. It does not commit.

    cursor is a SQLAlchemy Session or Connection, a Django connection, or a DB-API connection or cursor with %s
    parameters, such as psycopg's. A Session is flushed first. Outside a transaction, it raises TypeError and inserts
    nothing.
    """
    return _write(cursor, _message_row(message), "insert")


async def insert_async(cursor: AsyncCursor, **message: Unpack[Message]) -> str:
    """Is insert for a SQLAlchemy AsyncSession or AsyncConnection, an asyncpg connection, and psycopg's async forms."""
    return await _write_async(cursor, _message_row(message))


def cancel(cursor: Cursor | Connection, id: str | uuid.UUID) -> str:
    """Adds a row that cancels the message whose ID insert returned, if the transaction commits.

    It returns the ID of the new row, in which a relay records the outcome. cursor is as for insert.
    """
    return _write(cursor, _change_row("cancels", id, {}), "cancel")


async def cancel_async(cursor: AsyncCursor, id: str | uuid.UUID) -> str:
    """Is cancel for the cursors that insert_async takes."""
    return await _write_async(cursor, _change_row("cancels", id, {}))


def reschedule(cursor: Cursor | Connection, id: str | uuid.UUID, **times: Unpack[Times]) -> str:
    """Is like cancel, but gives the message new times. No deliver_at means at once, and no expire_at unchanged."""
    return _write(cursor, _change_row("reschedules", id, times), "reschedule")


async def reschedule_async(cursor: AsyncCursor, id: str | uuid.UUID, **times: Unpack[Times]) -> str:
    """Is reschedule for the cursors that insert_async takes."""
    return await _write_async(cursor, _change_row("reschedules", id, times))


def _write(cursor: object, row: dict[str, str], function: str) -> str:
    result = _execute(cursor, row)
    if inspect.iscoroutine(result):
        result.close()
    if inspect.isawaitable(result):
        raise TypeError(f"an async cursor, connection or session needs {function}_async")
    return row["id"]


async def _write_async(cursor: object, row: dict[str, str]) -> str:
    result = _execute(cursor, row)
    if inspect.isawaitable(result):
        await result
    return row["id"]


def _execute(cursor: object, row: dict[str, str]) -> object:
    values = ", ".join(_CASTS.get(column, "{}") for column in row)
    # There is no RETURNING, so that the application needs only the INSERT privilege.
    return execute(cursor, f"INSERT INTO sealane_outbox ({', '.join(row)}) VALUES ({values})", tuple(row.values()))


def _row_id(given: object) -> str:
    if str(given).startswith(("evt_", "msg_")):
        raise ValueError(f"id is {given!r}, which is an event or message ID; want the UUID of an outbox row")
    try:
        return str(uuid.UUID(str(given)))
    except ValueError:
        raise ValueError(f"id is {given!r}, want the UUID of an outbox row") from None


def _change_row(column: str, id: object, times: Mapping[str, Any]) -> dict[str, str]:
    return {"id": new_key(), column: _row_id(id), **read_fields(times, Times.__annotations__)}


def _message_row(message: Mapping[str, Any]) -> dict[str, str]:
    row = read_fields(encode_message(traced(message, trace_fields())), Message.__annotations__)
    row_id = _row_id(row.pop("id")) if "id" in row else new_key()
    return {"id": row_id, **row}
