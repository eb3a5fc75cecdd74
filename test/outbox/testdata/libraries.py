"""Inserts, reschedules and cancels a row through each library, in a transaction that is rolled back and in one that is
committed.

A connection without a transaction inserts none. With the argument psycopg2, that library is tested too.
"""

import asyncio
import contextlib
import os
import sys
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
        "deliver_at": datetime.fromisoformat("2020-01-02T05:04:05+02:00"),
    }


TIMES = {"deliver_at": datetime.fromisoformat("2020-02-02T05:04:05+02:00"), "expire_at": "2021-01-02T03:04:05Z"}
SOME_ID = "7d444840-9dc0-41d1-b245-5ffdce74fad2"


def write(target: Any, fields: dict[str, Any]) -> None:
    row_id = outbox.insert(target, **fields)
    outbox.reschedule(target, row_id, **TIMES)
    outbox.cancel(target, row_id)


async def write_async(target: Any, fields: dict[str, Any]) -> None:
    row_id = await outbox.insert_async(target, **fields)
    await outbox.reschedule_async(target, row_id, **TIMES)
    await outbox.cancel_async(target, row_id)


def both(library: str, target: Any, transaction: Any) -> None:
    with contextlib.suppress(Rollback), transaction():
        write(target, message(library, "undone"))
        raise Rollback
    with transaction():
        write(target, message(library, "kept"))


async def both_async(library: str, target: Any, transaction: Any) -> None:
    with contextlib.suppress(Rollback):
        async with transaction():
            await write_async(target, message(library, "undone"))
            raise Rollback
    async with transaction():
        raises(TypeError, "insert_async", outbox.insert, target, **message(library, "never awaited"))
        raises(TypeError, "cancel_async", outbox.cancel, target, SOME_ID)
        raises(TypeError, "reschedule_async", outbox.reschedule, target, SOME_ID)
        await write_async(target, message(library, "kept"))


def refused(target: Any) -> None:
    raises(TypeError, "outside your transaction", outbox.insert, target, stream="orders", ordering_key="refused")
    for change in (outbox.cancel, outbox.reschedule):
        raises(TypeError, "outside your transaction", change, target, SOME_ID)


async def refused_async(target: Any) -> None:
    with raises(TypeError, "outside your transaction"):
        await outbox.insert_async(target, stream="orders", ordering_key="refused")
    for change in (outbox.cancel_async, outbox.reschedule_async):
        with raises(TypeError, "outside your transaction"):
            await change(target, SOME_ID)


@contextlib.contextmanager
def by_hand(execute: Any) -> Any:
    execute("BEGIN")
    try:
        yield
    except Rollback:
        execute("ROLLBACK")
        raise
    execute("COMMIT")


class Wrapper:
    """An application's own class around a connection."""

    def __init__(self, db: Any) -> None:
        self.execute = db.execute


class ConnectionPerStatement:
    def execute(self, statement: str, parameters: Any) -> None:
        with psycopg.connect(url) as db:
            db.execute(statement, parameters)


refused(ConnectionPerStatement())
with psycopg.connect(url) as db:
    both("wrapper", Wrapper(db), db.transaction)
    both("psycopg", db, db.transaction)
    raises(ValueError, "payload.cents is nan", outbox.insert, db, stream="orders", payload={"cents": float("nan")})
with psycopg.connect(url, autocommit=True) as db:
    both("psycopg with autocommit", db, db.transaction)
    refused(db)
    refused(db.cursor())
    with db.pipeline():
        both("psycopg pipeline", db, db.transaction)

if "psycopg2" in sys.argv:
    import psycopg2.pool

    pool = psycopg2.pool.SimpleConnectionPool(1, 1, url)
    raises(TypeError, "outside your transaction", outbox.insert, pool, stream="orders")
    db = pool.getconn()
    both("psycopg2", db, lambda: db)
    db.autocommit = True
    refused(db)
    both("psycopg2 with autocommit", db, lambda: db)

driver = "psycopg2" if sqlalchemy.__version__.startswith("1.") else "psycopg"
engine = sqlalchemy.create_engine(f"postgresql+{driver}://", connect_args=settings)
raises(TypeError, "not a connection or a session", outbox.insert, orm.sessionmaker(engine), stream="orders")
raises(TypeError, "outside your transaction", outbox.insert, engine, stream="orders")
with engine.connect() as connection, orm.Session(engine) as session:
    both("Connection", connection, connection.begin)
    both("Session", session, session.begin)
scoped = orm.scoped_session(orm.sessionmaker(engine))
both("scoped_session", scoped, scoped.begin)
with orm.Session(engine.execution_options(isolation_level="AUTOCOMMIT")) as session, session.begin():
    refused(session)
with engine.connect() as connection:
    if not sqlalchemy.__version__.startswith("1."):  # which commits each statement by default
        connection.execution_options(isolation_level="AUTOCOMMIT")
    refused(connection)
with engine.execution_options(isolation_level="AUTOCOMMIT").begin() as connection:
    both("Connection with BEGIN", connection, lambda: by_hand(connection.exec_driver_sql))

database = {"ENGINE": "django.db.backends.postgresql", "NAME": settings["dbname"], "OPTIONS": settings}
django.conf.settings.configure(DATABASES={"default": database, "other": dict(database)}, DEBUG=True)
both("django", django.db.connection, django.db.transaction.atomic)
with django.db.connection.cursor() as cursor:
    both("django cursor", cursor, django.db.transaction.atomic)
    refused(cursor)
refused(django.db.connection)
both("django alias", django.db.connections["other"], lambda: django.db.transaction.atomic(using="other"))
with django.db.transaction.atomic(using="other"), django.db.connection.cursor() as cursor:
    for target in (django.db.connection, cursor):
        raises(TypeError, r"pass connections\['other'\]", outbox.insert, target, **message("django", "refused"))


class Deferred:
    """Runs a statement only when its result is awaited, although that result is no coroutine."""

    def execute(self, *_: object) -> Deferred:
        return self

    def __await__(self) -> Any:
        yield


raises(TypeError, "insert_async", outbox.insert, Deferred(), stream="orders")


async def main() -> None:
    async with await psycopg.AsyncConnection.connect(url) as db:
        await both_async("async psycopg", db, db.transaction)
        await both_async("async wrapper", Wrapper(db), db.transaction)
        await db.set_autocommit(True)
        await refused_async(db)
        await refused_async(Wrapper(db))

    async with asyncpg.create_pool(url, min_size=1) as pool, pool.acquire() as pooled:
        await both_async("pooled asyncpg", pooled, pooled.transaction)
        await refused_async(pooled)
        await refused_async(pool)
    db = await asyncpg.connect(url)
    await both_async("asyncpg", db, db.transaction)
    await refused_async(db)
    await db.close()

    engine = sqlalchemy_asyncio.create_async_engine("postgresql+asyncpg://", connect_args={"dsn": url})
    async with engine.connect() as connection, sqlalchemy_asyncio.AsyncSession(engine) as session:
        await both_async("AsyncConnection", connection, connection.begin)
        await both_async("AsyncSession", session, session.begin)
    async with sqlalchemy_asyncio.AsyncSession(engine.execution_options(isolation_level="AUTOCOMMIT")) as session:
        await refused_async(session)
    await refused_async(engine)
    await engine.dispose()


asyncio.run(main())
