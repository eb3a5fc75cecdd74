"""Runs the outbox's INSERT in the caller's transaction, through whichever database library the caller uses.

A library is recognised by the modules of an object's classes, so that none is imported unless it is in use.
"""

import functools
import importlib
import inspect
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

Row = tuple[str, ...]

IN_TRANSACTION = 2  # libpq's status of a connection that waits for the next statement of its transaction
OUTSIDE = "the insert would run outside your transaction; begin one, and pass the connection that has it"
HAS_WRITTEN = "SELECT pg_current_xact_id_if_assigned() IS NOT NULL"  # locking a row counts as writing
HAS_OUTBOX = "SELECT to_regclass('sealane_outbox') IS NOT NULL"
MARK_TRANSACTION = "SELECT set_config('sealane.in_transaction', 'on', true)"
NULL_UNLESS_MARKED = "CASE current_setting('sealane.in_transaction', true) WHEN 'on' THEN {} END"
NOT_NULL_VIOLATION = "23502"


def execute(target: Any, template: str, row: Row) -> object:
    """Fills each {} of the template with a value of the row, the first of which is the ID.

    For an async target, the caller must await the result.
    """
    if any(hasattr(target, name) for name in ("acquire", "getconn", "raw_connection")):
        raise TypeError("a pool or an engine would insert outside your transaction; pass its connection or session")
    if _is_from(target, "sqlalchemy.orm", "sqlalchemy.engine", "sqlalchemy.ext.asyncio"):
        return _through_sqlalchemy(target, template, row)
    if _is_from(target, "asyncpg"):
        if not target.is_in_transaction():
            raise TypeError(OUTSIDE)
        return target.execute(_statement(template, "${}"), *row)
    if hasattr(target, "execute"):
        if hasattr(target, "fetchone") or hasattr(target, "pgconn"):  # a cursor, or a connection of psycopg
            return _through_dbapi(target, target, template, row)
        return _if_in_transaction(target, template, row)
    if not hasattr(target, "cursor"):
        raise TypeError(f"{type(target).__name__} is not a cursor, a connection or a session")
    with closing(target.cursor()) as cursor:
        return _through_dbapi(target, cursor, template, row)


def _is_from(target: object, *packages: str) -> bool:
    prefixes = tuple(f"{package}." for package in packages)
    return any(f"{base.__module__}.".startswith(prefixes) for base in type(target).__mro__)


@functools.cache
def _statement(template: str, placeholder: str) -> str:
    numbers = range(1, template.count("{}") + 1)
    return template.format(*(f"CAST({placeholder.format(n)} AS text)" for n in numbers))


def _through_dbapi(target: Any, cursor: Any, template: str, row: Row) -> object:
    """cursor is the target itself, or a cursor of the target."""
    connection = getattr(cursor, "connection", cursor)
    status = getattr(getattr(connection, "info", None), "transaction_status", None)
    if status == IN_TRANSACTION or getattr(connection, "autocommit", None) is False:
        return cursor.execute(_statement(template, "%s"), row)
    if _is_from(target, "django"):
        _refuse_other_django_transaction()
    # Autocommit alone proves nothing: inside `with connection`, psycopg2 sends BEGIN only with the first statement.
    return _if_in_transaction(cursor, template, row)


def _if_in_transaction(wrapper: Any, template: str, row: Row) -> object:
    """Inserts the row only if two statements of the wrapper share a transaction.

    They do not in a pool or with autocommit. The first statement makes a setting that ends with its transaction.
    Without that setting, the second statement has a NULL ID, which the table refuses.
    """
    statement = _statement(_needing_mark(template), "%s")
    marked = wrapper.execute(MARK_TRANSACTION, ())
    if not inspect.isawaitable(marked):
        with _explain_null_id():
            return wrapper.execute(statement, row)

    async def finish() -> None:
        await marked
        with _explain_null_id():
            await wrapper.execute(statement, row)

    return finish()


def _needing_mark(template: str) -> str:
    return template.replace("{}", NULL_UNLESS_MARKED, 1)


@contextmanager
def _explain_null_id() -> Iterator[None]:
    try:
        yield
    except Exception as error:
        if _is_null_id(error):
            raise TypeError(OUTSIDE) from error
        raise


def _is_null_id(error: BaseException | None) -> bool:
    """Django and SQLAlchemy raise their own errors, which have the driver's error as a cause."""
    if error is None:
        return False
    details: Any = getattr(error, "diag", error)  # psycopg and psycopg2 have diag, and asyncpg does not
    if getattr(details, "sqlstate", None) == NOT_NULL_VIOLATION and getattr(details, "column_name", None) == "id":
        return True
    return _is_null_id(error.__cause__)


def _refuse_other_django_transaction() -> None:
    for other in importlib.import_module("django.db").connections.all():
        if other.in_atomic_block:
            raise TypeError(f"this connection would insert outside your transaction; pass connections[{other.alias!r}]")


def _through_sqlalchemy(target: Any, template: str, row: Row) -> object:
    if hasattr(target, "session_factory"):  # a scoped session has only some of the members of its session
        target = target()
    if hasattr(target, "run_sync"):
        return target.run_sync(_through_sqlalchemy, template, row)
    if not hasattr(target, "execute"):
        raise TypeError(f"{type(target).__name__} is not a connection or a session")
    text = importlib.import_module("sqlalchemy").text
    statement = text(_statement(template, ":p{}"))
    parameters = {f"p{n}": value for n, value in enumerate(row, 1)}
    connection = target
    if hasattr(target, "get_bind"):
        _flush(target)
        connection = _connection_of_changes(target, statement)
    # SQLAlchemy 1.4 commits an INSERT outside begin(), unless the engine was created with future=True.
    legacy = hasattr(connection, "should_close_with_result") and not _is_from(connection, "sqlalchemy.future")
    if legacy and not connection.in_transaction():
        raise TypeError(OUTSIDE)
    if not getattr(connection.connection, "autocommit", False):
        return connection.execute(statement, parameters)
    # With the isolation level AUTOCOMMIT, begin() sends no BEGIN, but the program may have sent one itself.
    connection.execute(text(MARK_TRANSACTION))
    with _explain_null_id():
        return connection.execute(text(_statement(_needing_mark(template), ":p{}")), parameters)


def _flush(session: Any) -> None:
    """Locks the rows that the caller has changed, so that events about a row are inserted in the order of its commits.

    Without autoflush, a program may have added objects that are not complete yet. Those have no row to lock, so they
    alone cause no flush.
    """
    if session._flushing:  # the caller is a listener of a flush, which cannot be nested
        return
    if session.autoflush or session.dirty or session.deleted:
        session.flush()


def _connection_of_changes(session: Any, statement: Any) -> Any:
    """A session has a separate transaction in each of its databases. Returns the one that has the caller's changes."""
    transaction = session.get_transaction()
    # SQLAlchemy has no public list of a session's connections. This dict has each under itself and under its engine.
    begun = list({entry[0] for entry in transaction._connections.values()}) if transaction else []
    default = _default_bind(session, statement)
    others = [connection for connection in begun if default not in (connection, connection.engine)]
    if default is not None and (not others or session.twophase):
        return session.connection(bind_arguments={"bind": default})

    written = [connection for connection in begun if _is_true(connection, HAS_WRITTEN)]
    if default is not None and (not written or any(connection not in others for connection in written)):
        return session.connection(bind_arguments={"bind": default})
    with_outbox = [connection for connection in written if _is_true(connection, HAS_OUTBOX)]
    if len(with_outbox) != 1:
        raise TypeError(
            f"the session has changes in {len(with_outbox)} databases with an outbox, want 1; make your change first, "
            "or flush and pass session.connection(bind_arguments={'mapper': YourModel})"
        )
    return with_outbox[0]


def _default_bind(session: Any, statement: Any) -> Any:
    """Returns the engine or connection for a statement that names no model, or None if the session has none."""
    if hasattr(session, "shard_chooser"):
        return None
    try:
        return session.get_bind(clause=statement)
    except importlib.import_module("sqlalchemy.exc").UnboundExecutionError:
        binds = session.binds if hasattr(session, "binds") else session._Session__binds  # private before 2.1
        engines = set(binds.values())
        return engines.pop() if len(engines) == 1 else None


def _is_true(connection: Any, query: str) -> bool:
    return connection.dialect.name == "postgresql" and bool(connection.exec_driver_sql(query).scalar())
