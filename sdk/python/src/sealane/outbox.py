"""Writes messages inside the caller's own PostgreSQL transaction, so that they are published only if it commits.

`sealane outbox init` creates the table, and `sealane outbox relay` publishes its rows.
"""

import inspect
import uuid
from collections.abc import Awaitable, Mapping
from datetime import datetime
from typing import Any, Protocol, TypedDict, Unpack

from ._databases import execute
from ._tracing import trace_fields, traced
from ._values import check_namespace, encode_payload, encode_versions, new_key, timestamp, to_json
from .types import Payload

__all__ = ["Message", "insert", "insert_async"]


class Message(TypedDict, total=False):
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
    """For a stream only, like origin_stream and versions."""
    origin_stream: str
    versions: Mapping[str, Payload]
    """The payload of each newer version of event_type, by its type."""
    headers: Mapping[str, str]
    """For a destination only."""
    deliver_at: datetime
    expire_at: datetime


class Cursor(Protocol):
    def execute(self, statement: Any, parameters: Any, /) -> object: ...


class Connection(Protocol):
    def cursor(self) -> object: ...


class AsyncCursor(Protocol):
    def execute(self, statement: Any, parameters: Any, /) -> Awaitable[object]: ...


# Every parameter is text or NULL, which all drivers pass alike. There is no RETURNING, so that the application needs
# only the INSERT privilege.
_INSERT = """
INSERT INTO sealane_outbox (id, stream, destination, payload, attributes, headers, deliver_at, expire_at,
  content_type, ordering_key, traceparent, tracestate, event_type, origin_stream%s)
VALUES ({}::uuid, {}, {}, decode({}, 'hex'), {}::jsonb, {}::jsonb, {}::timestamptz, {}::timestamptz,
  {}, {}, {}, {}, {}, {}%s)"""


def insert(cursor: Cursor | Connection, **message: Unpack[Message]) -> str:
    """Adds a row in the transaction that is open on cursor, and returns its ID. It does not commit.

    cursor is a SQLAlchemy Session or Connection, a Django connection, or a DB-API connection or cursor with %s
    parameters, such as psycopg's. A Session is flushed first. Outside a transaction, it raises TypeError and inserts
    nothing.
    """
    row_id, result = _insert(cursor, message)
    if inspect.iscoroutine(result):
        result.close()
    if inspect.isawaitable(result):
        raise TypeError("an async cursor, connection or session needs insert_async")
    return row_id


async def insert_async(cursor: AsyncCursor, **message: Unpack[Message]) -> str:
    """Is insert for a SQLAlchemy AsyncSession or AsyncConnection, an asyncpg connection, and psycopg's async forms."""
    row_id, result = _insert(cursor, message)
    if inspect.isawaitable(result):
        await result
    return row_id


def _insert(cursor: object, message: Mapping[str, Any]) -> tuple[str, object]:
    row_id, row = _row(message)
    check_namespace(message)
    # These columns are named only if they are set. The first may have a default, and an older table lacks them.
    columns = values = ""
    if "namespace" in message:
        columns += ", namespace"
        values += ", {}"
        row += (message["namespace"],)
    if message.get("versions"):
        columns += ", versions"
        values += ", {}::jsonb"
        row += (to_json(encode_versions(message["versions"])),)
    return row_id, execute(cursor, _INSERT % (columns, values), row)


def _row(message: Mapping[str, Any]) -> tuple[str, tuple[str | None, ...]]:
    if unknown := message.keys() - Message.__annotations__.keys():
        raise TypeError(f"unknown field {min(unknown)}")
    message = traced(message, trace_fields())
    row_id = str(uuid.UUID(str(message["id"]))) if message.get("id") else new_key()
    payload, content_type = encode_payload(message.get("payload"), message.get("content_type"))
    texts = ("ordering_key", "traceparent", "tracestate", "event_type", "origin_stream")
    return row_id, (
        row_id,
        message.get("stream") or None,
        message.get("destination") or None,
        payload.hex(),
        *(to_json(message.get(name) or {}, name) for name in ("attributes", "headers")),
        *(timestamp(message[name]) if message.get(name) else None for name in ("deliver_at", "expire_at")),
        content_type,
        *(message.get(name) or "" for name in texts),
    )
