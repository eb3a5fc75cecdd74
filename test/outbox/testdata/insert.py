"""Inserts the rows that sdk_test.go expects."""

import asyncio
import contextlib
import os
from datetime import datetime

import psycopg

from sealane import outbox

url = os.environ["SEALANE_OUTBOX_DATABASE"]

with psycopg.connect(url) as db, db.cursor() as cursor:
    outbox.insert(cursor, stream="orders", payload="undone")
    db.rollback()
    for empty in ("", None):
        with contextlib.suppress(ValueError):
            outbox.insert(cursor, namespace=empty, stream="orders")
            raise AssertionError("an empty namespace was not refused")
    versions = {"paid.v2": {"n": 1}, "paid.v3": b"\x00\xff"}
    outbox.insert(cursor, namespace="acme", stream="orders", event_type="paid", versions=versions)
    outbox.insert(
        cursor,
        id="7D444840-9DC0-41D1-B245-5FFDCE74FAD2",
        namespace="acme",
        destination="hook",
        payload=b"\x00\xff",
        content_type="image/png",
        ordering_key="k",
        attributes={"a": "b"},
        headers={"x-tenant": "acme"},
        traceparent="00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
        tracestate="state",
        deliver_at=datetime.fromisoformat("2020-01-02T05:04:05+02:00"),
        expire_at=datetime.fromisoformat("2021-01-02T03:04:05Z"),
    )


async def main():
    async with await psycopg.AsyncConnection.connect(url) as db, db.cursor() as cursor:
        with contextlib.suppress(TypeError):
            outbox.insert(cursor, stream="orders")
            raise AssertionError("an insert that is never awaited was not refused")
        past = datetime.fromisoformat("2020-01-02T03:04:05Z")
        await outbox.insert_async(cursor, stream="orders", origin_stream="shop", payload="é'%s", deliver_at=past)


asyncio.run(main())
