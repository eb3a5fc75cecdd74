"""Gives the same values to insert and to publish or submit. Arguments: a node's URL, and the path of values.json."""

import enum
import json
import os
import sys
import uuid
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from types import MappingProxyType
from typing import Any

import psycopg

import sealane
from sealane import outbox

client = sealane.Client(sys.argv[1])
values = json.loads(Path(sys.argv[2]).read_bytes())
State = enum.Enum("State", {"PAID": "paid", "OPEN": 1})
past = datetime(2020, 1, 2, tzinfo=UTC)
taken = [
    {"attributes": MappingProxyType({"id": uuid.uuid4(), "total": Decimal("1.10"), "at": past, 7: State.OPEN})},
    {"ordering_key": uuid.uuid4(), "event_type": State.PAID, "deliver_at": past, "payload": memoryview(b"\x00\xff")},
]
refused = [
    {"attributes": {"a": float("nan")}},
    {"attributes": {"a": b"b"}},
    {"ordering_key": {"k"}},
    {"payload": {"n": float("inf")}},
    {"deliver_at": past.replace(tzinfo=None)},
    {"deliver_at": past.date()},
    {"deliver_at": timedelta(hours=1)},
]


def with_target(fields: dict[str, Any]) -> dict[str, Any]:
    return fields if "destination" in fields else {"stream": "orders", **fields}


def send(**fields: Any) -> Any:
    return client.submit(**fields) if "destination" in fields else client.publish(**fields)


def refusal(call: Any, *arguments: Any, **fields: Any) -> str:
    try:
        call(*arguments, **fields)
    except (TypeError, ValueError, sealane.NotAccepted) as error:
        return str(error).split("known here")[0]
    raise AssertionError(f"{call.__name__} took {fields}")


with psycopg.connect(os.environ["SEALANE_OUTBOX_DATABASE"]) as db:
    db.execute("SET TimeZone = 'Asia/Tokyo'; SET DateStyle = 'ISO, DMY'")
    for fields in map(with_target, values["refused"] + refused):
        of_insert, of_publish = refusal(outbox.insert, db, **fields), refusal(send, **fields)
        assert of_insert in of_publish, (of_insert, of_publish)

    for fields in map(with_target, values["taken"] + taken):
        send(**fields, idempotency_key=f"like-{outbox.insert(db, **fields)}")

    # A node shows how it has read a time only if that time is ahead.
    year = str(datetime.now(UTC).year + 1)
    for text in values["times"]:
        fields = {"destination": "hook", "expire_at": text.replace("2020", year)}
        row_id = outbox.insert(db, **fields)
        [inserted] = db.execute("SELECT expire_at FROM sealane_outbox WHERE id = %s", [row_id]).fetchone()
        submitted = client.get_message(send(**fields).message_id)["message"]["expire_at"]
        assert inserted == datetime.fromisoformat(submitted), (text, inserted, submitted)
