"""Makes the changes that change_insert_test.go expects, and prints their IDs. Arguments: a role and a row's ID."""

import os
import sys
import unittest
import uuid
from datetime import datetime

import psycopg

from sealane import outbox

role, row_id = sys.argv[1:]
raises = unittest.TestCase().assertRaisesRegex

with psycopg.connect(os.environ["SEALANE_OUTBOX_DATABASE"]) as db:
    db.execute(f"SET ROLE {role}")
    for change in (outbox.cancel, outbox.reschedule):
        for bad in ("", "0-1", None, 7):
            raises(ValueError, f"^id is {bad!r}, want the UUID of an outbox row", change, db, bad)
        for bad in ("evt_1", "msg_1"):
            raises(ValueError, f"^id is {bad!r}, which is an event or message ID", change, db, bad)
    raises(TypeError, "^delay is not a known field", outbox.reschedule, db, row_id, delay=5)
    raises(ValueError, "no zone", outbox.reschedule, db, row_id, deliver_at=datetime(2020, 1, 1))  # noqa: DTZ001
    raises(ValueError, '^expire_at is "soon", want a time', outbox.reschedule, db, row_id, expire_at="soon")

    print(outbox.cancel(db, uuid.UUID(row_id)))
    deliver_at = datetime.fromisoformat("2020-02-02T05:04:05+02:00")
    print(outbox.reschedule(db, row_id.upper(), deliver_at=deliver_at, expire_at="2021-01-02T03:04:05Z"))
    print(outbox.reschedule(db, row_id, deliver_at=None))
