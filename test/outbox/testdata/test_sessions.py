"""A SQLAlchemy session inserts the event after the caller's change, and in the database of that change."""

import asyncio
import os
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
import sqlalchemy
from sqlalchemy import orm
from sqlalchemy.ext import asyncio as sqlalchemy_asyncio
from sqlalchemy.ext.horizontal_shard import ShardedSession

from sealane import outbox

Base = orm.declarative_base()


class Order(Base):
    __tablename__ = "orders"
    id = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True, autoincrement=False)
    state = sqlalchemy.Column(sqlalchemy.Text, nullable=False)


class Note(Base):
    __tablename__ = "notes"
    id = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)


class Database:
    """Has the open order 7 and no events. Its methods use a connection of their own."""

    def __init__(self, url):
        self.url = url
        self.observer = psycopg.connect(url, autocommit=True)
        driver = "psycopg2" if sqlalchemy.__version__.startswith("1.") else "psycopg"
        settings = psycopg.conninfo.conninfo_to_dict(url)
        self.engine = sqlalchemy.create_engine(f"postgresql+{driver}://", connect_args=settings)
        Base.metadata.create_all(self.engine)
        self.observer.execute("DELETE FROM orders; DELETE FROM sealane_outbox; INSERT INTO orders VALUES (7, 'open')")

    def column(self, query):
        return [row[0] for row in self.observer.execute(query)]

    def events(self):
        return self.column("SELECT event_type FROM sealane_outbox ORDER BY seq")

    def order_is_locked(self):
        return not self.column("SELECT id FROM orders FOR UPDATE SKIP LOCKED")

    def has_waiter(self):
        return self.column(
            "SELECT 1 FROM pg_stat_activity WHERE datname = current_catalog AND wait_event_type = 'Lock'"
        )


def connect(variable):
    database = Database(os.environ[variable])
    yield database
    database.engine.dispose()
    database.observer.close()


@pytest.fixture
def shop():
    yield from connect("SEALANE_OUTBOX_DATABASE")


@pytest.fixture
def other():
    yield from connect("OTHER_DATABASE")


def announce(session, state):
    outbox.insert(session, stream="orders", ordering_key="order-7", event_type=state)


def change(session, state):
    session.get(Order, 7).state = state
    announce(session, state)


@pytest.mark.parametrize("autoflush", [True, False])
def test_overlapping_requests(shop, autoflush):
    sessions = orm.sessionmaker(shop.engine, autoflush=autoflush)

    def cancel():
        with sessions.begin() as session:
            change(session, "cancelled")

    with ThreadPoolExecutor() as threads, sessions.begin() as session:
        change(session, "paid")
        second = threads.submit(cancel)
        while not second.done() and not shop.has_waiter():
            time.sleep(0.01)
    second.result()
    assert shop.events() == ["paid", "cancelled"]
    assert shop.column("SELECT state FROM orders") == ["cancelled"]


def test_scoped_session_that_deletes(shop):
    scoped = orm.scoped_session(orm.sessionmaker(shop.engine, autoflush=False))
    with scoped.begin():
        scoped.delete(scoped.get(Order, 7))
        announce(scoped, "deleted")
        assert shop.order_is_locked()
    assert shop.events() == ["deleted"]


@pytest.mark.parametrize("scoped", [False, True])
def test_async_session_with_only_binds(shop, scoped):
    async def pay():
        engine = sqlalchemy_asyncio.create_async_engine("postgresql+asyncpg://", connect_args={"dsn": shop.url})
        sessions = orm.sessionmaker(class_=sqlalchemy_asyncio.AsyncSession, binds={Base: engine}, autoflush=False)
        session = sqlalchemy_asyncio.async_scoped_session(sessions, asyncio.current_task) if scoped else sessions()
        async with session.begin():
            order = await session.get(Order, 7)
            order.state = "paid"
            await outbox.insert_async(session, stream="orders", event_type="paid")
            assert shop.order_is_locked()
            assert shop.events() == []
        await engine.dispose()

    asyncio.run(pay())
    assert shop.events() == ["paid"]


def test_incomplete_object_without_autoflush(shop):
    with orm.Session(shop.engine, autoflush=False) as session, session.begin():
        order = Order(id=8)
        session.add(order)
        announce(session, "open")
        order.state = "open"
    assert shop.events() == ["open"]


@pytest.mark.parametrize("event", ["before_flush", "after_flush", "before_commit"])
def test_listener(shop, event):
    with orm.Session(shop.engine) as session, session.begin():
        sqlalchemy.event.listen(session, event, lambda *_: announce(session, "paid"), once=True)
        session.get(Order, 7).state = "paid"
    assert shop.events() == ["paid"]


def test_session_on_a_connection_with_a_savepoint(shop):
    with shop.engine.begin() as connection, orm.Session(connection) as session, session.begin():
        savepoint = session.begin_nested()
        change(session, "undone")
        savepoint.rollback()
        change(session, "paid")
    assert shop.events() == ["paid"]


def test_only_binds_before_any_change(shop):
    with orm.Session(binds={Order: shop.engine, Note: shop.engine}) as session, session.begin():
        announce(session, "viewed")
        assert shop.events() == []
    assert shop.events() == ["viewed"]


def with_replica(shop, other):
    class Routing(orm.Session):
        def get_bind(self, mapper=None, clause=None):
            return shop.engine if self._flushing else other.engine

    return Routing()


def sharded(shop, other):
    identity_chooser = "id_chooser" if sqlalchemy.__version__.startswith("1.") else "identity_chooser"
    return ShardedSession(
        shards={"shop": shop.engine, "other": other.engine},
        shard_chooser=lambda *_, **__: "other",
        execute_chooser=lambda context: ["shop" if context.bind_mapper is Order.__mapper__ else "other"],
        **{identity_chooser: lambda *_, **__: ["shop"]},
    )


@pytest.mark.parametrize(
    "new_session",
    [
        pytest.param(lambda shop, other: orm.Session(binds={Order: shop.engine, Note: other.engine}), id="only_binds"),
        pytest.param(lambda shop, other: orm.Session(other.engine, binds={Order: shop.engine}), id="other_is_default"),
        pytest.param(lambda shop, other: orm.Session(shop.engine, binds={Note: other.engine}), id="shop_is_default"),
        with_replica,
        sharded,
    ],
)
def test_event_goes_to_the_database_of_the_change(shop, other, new_session):
    with new_session(shop, other) as session:
        change(session, "undone")
        session.rollback()
        session.query(Note).all()  # begins a transaction in the other database, which only reads
        change(session, "paid")
        session.commit()
    assert (shop.events(), other.events()) == (["paid"], [])


def test_change_without_objects(shop, other):
    with orm.Session(binds={Order: shop.engine, Note: other.engine}) as session, session.begin():
        session.execute(sqlalchemy.update(Order).values(state="paid"))
        announce(session, "paid")
    assert (shop.events(), other.events()) == (["paid"], [])


def test_ambiguous_database(shop, other):
    with orm.Session(binds={Order: shop.engine, Note: other.engine}) as session, session.begin():
        with pytest.raises(TypeError, match="changes in 0 databases"):
            announce(session, "refused")
        session.add(Note())
        with pytest.raises(TypeError, match="changes in 2 databases"):
            change(session, "refused")
        announce(session.connection(bind_arguments={"mapper": Order}), "chosen")
    assert (shop.events(), other.events()) == (["chosen"], [])


def test_change_in_a_database_without_an_outbox(shop, other):
    with orm.Session(other.engine, binds={Order: shop.engine}) as session:
        session.connection(bind_arguments={"mapper": Order}).exec_driver_sql("DROP TABLE sealane_outbox")
        with pytest.raises(TypeError, match="changes in 0 databases"):
            change(session, "paid")
        assert session.execute(sqlalchemy.text("SELECT count(*) FROM sealane_outbox")).scalar() == 0
