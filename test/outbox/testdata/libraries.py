"""Inserts two rows through each library: one in a transaction that is rolled back, and one that is committed."""

import asyncio
import contextlib
import os
import unittest
from datetime import datetime
from typing import Any

import asyncpg
import django.conf
import django.db.transaction
import psycopg
import sqlalchemy
from sqlalchemy import orm
from sqlalchemy.ext import asyncio as sqlalchemy_asyncio

from sealane import outbox

url = os.environ["SEALANE_OUTBOX_DATABASE"]
settings = psycopg.conninfo.conninfo_to_dict(url)
raises = unittest.TestCase().assertRaisesRegex


class Rollback(Exception):
    pass


def message(library: str, end: str) -> dict[str, Any]:
    return {
        "destination": "hook",
        "ordering_key": library,
        "payload": f"{end} é'%s :p1 $1",
        "attributes": {"a": "b"},
        "deliver_at": datetime.fromisoformat("2030-01-02T05:04:05+02:00"),
    }


def both(library: str, target: Any, transaction: Any) -> None:
    with contextlib.suppress(Rollback), transaction():
        outbox.insert(target, **message(library, "undone"))
        raise Rollback
    with transaction():
        outbox.insert(target, **message(library, "kept"))


async def both_async(library: str, target: Any, transaction: Any) -> None:
    with contextlib.suppress(Rollback):
        async with transaction():
            await outbox.insert_async(target, **message(library, "undone"))
            raise Rollback
    async with transaction():
        raises(TypeError, "insert_async", outbox.insert, target, **message(library, "never awaited"))
        await outbox.insert_async(target, **message(library, "kept"))


with psycopg.connect(url) as db:
    both("psycopg", db, db.transaction)

engine = sqlalchemy.create_engine("postgresql+psycopg://", connect_args=settings)
raises(TypeError, "outside your transaction", outbox.insert, engine, stream="orders")
with engine.connect() as connection, orm.Session(engine) as session:
    both("Connection", connection, connection.begin)
    both("Session", session, session.begin)
scoped = orm.scoped_session(orm.sessionmaker(engine))
both("scoped_session", scoped, scoped.begin)

database = {"ENGINE": "django.db.backends.postgresql", "NAME": settings["dbname"], "OPTIONS": settings}
django.conf.settings.configure(DATABASES={"default": database}, DEBUG=True)
both("django", django.db.connection, django.db.transaction.atomic)
with django.db.connection.cursor() as cursor:
    both("django cursor", cursor, django.db.transaction.atomic)


async def main() -> None:
    async with await psycopg.AsyncConnection.connect(url) as db:
        await both_async("async psycopg", db, db.transaction)

    async with asyncpg.create_pool(url, min_size=1) as pool, pool.acquire() as pooled:
        await both_async("pooled asyncpg", pooled, pooled.transaction)
        with raises(TypeError, "outside your transaction"):
            await outbox.insert_async(pool, stream="orders")
    db = await asyncpg.connect(url)
    await both_async("asyncpg", db, db.transaction)
    await db.close()

    engine = sqlalchemy_asyncio.create_async_engine("postgresql+asyncpg://", connect_args={"dsn": url})
    async with engine.connect() as connection, sqlalchemy_asyncio.AsyncSession(engine) as session:
        await both_async("AsyncConnection", connection, connection.begin)
        await both_async("AsyncSession", session, session.begin)
    with raises(TypeError, "outside your transaction"):
        await outbox.insert_async(engine, stream="orders")
    await engine.dispose()


asyncio.run(main())
