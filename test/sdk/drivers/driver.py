"""Drives the Python client: the blocking one, or with the argument "asyncio" the other. See ../driver_test.go."""

import asyncio
import contextlib
import json
import os
import signal
import ssl
import sys
import time
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import sealane


def emit(**event):
    os.write(1, json.dumps(event).encode() + b"\n")


def connect(kind, c):
    tls = ssl.create_default_context(cafile=c["ca"]) if c["ca"] else None
    if c["cert"]:
        tls.load_cert_chain(c["cert"], c["key"])
    client = kind(c["urls"], timeout=c["timeout"], try_timeout=c["try_timeout"], api_key=c["api_key"], tls=tls)
    return client.namespace(c["namespace"]) if c["namespace"] else client


def batches(c):
    items = c["items"] or []
    return [items[i : i + c["batch"]] for i in range(0, len(items), c["batch"])]


def report(answer, **more):
    if isinstance(answer, sealane.MaybeAccepted):
        emit(event="maybe", key=answer.idempotency_key, reason=answer.reason, message=str(answer), **more)
    elif isinstance(answer, sealane.NotAccepted):
        emit(event="refused", reason=answer.reason, field=answer.field, message=str(answer), **more)
    else:
        name = answer.message_id
        if isinstance(answer, sealane.Published):
            name = answer.entry_id
            more["message_id"] = answer.message_id
            more["event_id"] = answer.event_id if answer.message_id else ""
        emit(event="accepted", id=name, key=answer.idempotency_key, deduplicated=answer.deduplicated, **more)


def act(c, d):
    """Does what the payload says, and yields whenever the handler should wait a little."""
    payload = d.payload.decode()
    expire_at = d.expire_at and int(d.expire_at.timestamp())
    emit(
        event="handled",
        id=d.entry_id,
        payload=payload,
        message_id=d.message_id,
        attempt=d.attempt,
        expire_at=expire_at,
        versions=" ".join(f"{name}={data.decode()}" for name, data in sorted(d.versions.items())),
        withdrawn=d.withdrawn,
    )
    match payload.partition(" ")[0]:
        case "hold":
            try:
                while not os.path.exists(c["gate"]) and not d.lease_ended:
                    yield
            finally:
                if d.lease_ended:
                    emit(event="lost", id=d.entry_id)
        case "hang":
            while True:
                yield
        case "block":
            time.sleep(0.3)
        case "wrong" if d.attempt == 1:
            raise sealane.RetryAfter(["soon"])
        case "fail" if d.attempt <= 1 and not os.path.exists(c["gate"]):
            raise RuntimeError("out of " + "é" * 300)
        case "later" if d.attempt == 1:
            raise sealane.RetryAfter(0)
        case "busy" if d.attempt == 1:
            raise sealane.NotHandled()
        case "permanent":
            raise sealane.Permanent("no such order")
        case "skip":
            raise sealane.Skip("not for us")


def options(c):
    def on_error(error, d):
        emit(event="error", id=d.entry_id if d else "", message=str(error))
        raise RuntimeError("from the hook")

    def on_health(health):
        emit(event="health", healthy=health.healthy, message=str(health.error or ""))
        raise RuntimeError("from the hook")

    return c["options"] | ({"on_error": on_error, "on_health": on_health} if c["hooks"] else {})


def plain_calls(c):
    """Yields the name and the fields of each call to make, and is sent its response."""
    deliveries, fields = [], {}
    while len(deliveries) < c["count"]:
        answer = yield "read", {"count": c["count"] - len(deliveries), "timeout_ms": 1000, **fields}
        deliveries += answer["deliveries"]
        fields = {"owner_token": answer["owner_token"], "after": answer["scanned_through"]}
    receipts = {"ack": [], "nack": []}
    for d in deliveries:
        payload = b64decode(d["payload"]).decode()
        emit(event="handled", id=d["entry_id"], payload=payload, message_id=d["message_id"])
        receipts["nack" if payload == "nack" else "ack"].append(d["receipt"])
    if c["do"] == "commit":
        yield "commit", {"owner_token": fields["owner_token"], "entry_ids": fields["after"]}
        return
    for call, some in (
        ("extend", receipts["ack"] + receipts["nack"]),
        ("nack", receipts["nack"]),
        ("ack", [*receipts["ack"], "wrong"]),
    ):
        for result in (yield call, {"receipts": some})["results"]:
            if not result["ok"]:
                emit(event="refused", reason=result["error"]["details"][0]["reason"])


def clock(c):
    if not c["clock"] and not c["frozen"]:
        return contextlib.nullcontext()
    import freezegun  # slow to import

    now = datetime.now(UTC) + timedelta(seconds=c["clock"])
    return freezegun.freeze_time(now, tick=not c["frozen"], real_asyncio=True)


def flood(c):
    return [{"stream": c["name"], "payload": b"x" * 256}] * 1000


def change(client, c):
    fields = {name: value for name, value in c["items"][0].items() if name != "payload"}
    return getattr(client, c["do"])(c["name"], **fields)


def write(client, item):
    return client.submit(**item) if "destination" in item else client.publish(**item)


def run_blocking(c):
    def handle(d):
        with contextlib.closing(act(c, d)) as steps:
            for _ in steps:
                time.sleep(0.02)

    def share(item):
        report(client.publish_batch([item], return_exceptions=True)[0], payload=item["payload"])

    def repeat(calls):
        for _ in calls:
            write(client, c["items"][0])

    with connect(sealane.Client, c) as client:
        match c["do"]:
            case "publish" | "submit":
                for batch in batches(c):
                    try:
                        if c["batch"] == 1:
                            answers = [getattr(client, c["do"])(**batch[0])]
                        else:
                            answers = getattr(client, c["do"] + "_batch")(batch, return_exceptions=True)
                    except sealane.SealaneError as error:
                        answers = [error]
                    for answer in answers:
                        report(answer)
            case "consume" | "follow":
                getattr(client, c["do"])(c["name"], handle, **options(c))
            case "share":
                with ThreadPoolExecutor(c["count"]) as pool:
                    list(pool.map(share, c["items"]))
            case "settle" | "commit":
                calls, answer = plain_calls(c), None
                with contextlib.suppress(StopIteration):
                    while True:
                        call, fields = calls.send(answer)
                        answer = getattr(client, call)(c["name"], **fields)
            case "flood":
                with ThreadPoolExecutor(4) as pool:
                    list(pool.map(lambda _: client.publish_batch(flood(c)), range(c["count"] // 1000)))
            case "repeat":
                callers = c["options"]["concurrency"]
                with ThreadPoolExecutor(callers) as pool:
                    list(pool.map(repeat, [iter(range(c["count"]))] * callers))
            case "drain":
                client.consume(c["name"], lambda _: None, **c["options"])
            case "replay":
                letters = list(client.list_dead_letters(subscription=c["name"], page_size=1))
                replay = {"message_ids": [letter["message_id"] for letter in letters]}
                operation = client.create_operation(reason="conformance", replay=replay)
                operation = client.wait_operation(operation["operation_id"])
                emit(event="replayed", id=operation["operation_id"], payload=operation["progress"]["applied"])
            case "cancel" | "reschedule":
                change(client, c)
            case "apply":
                client.apply_stream(c["name"], {})


async def run_asyncio(c):
    async def handle(d):
        with contextlib.closing(act(c, d)) as steps:
            for _ in steps:
                await asyncio.sleep(0.02)

    async def share(items):
        for item in items:
            report((await client.publish_batch([item], return_exceptions=True))[0], payload=item["payload"])

    async def nothing(_):
        pass

    async def publish(rounds):
        for _ in rounds:
            await client.publish_batch(flood(c))

    async def repeat(calls):
        for _ in calls:
            await write(client, c["items"][0])

    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, asyncio.current_task().cancel)
    async with connect(sealane.AsyncClient, c) as client:
        match c["do"]:
            case "publish" | "submit":
                for batch in batches(c):
                    try:
                        if c["batch"] == 1:
                            answers = [await getattr(client, c["do"])(**batch[0])]
                        else:
                            answers = await getattr(client, c["do"] + "_batch")(batch, return_exceptions=True)
                    except sealane.SealaneError as error:
                        answers = [error]
                    for answer in answers:
                        report(answer)
            case "consume" | "follow":
                await getattr(client, c["do"])(c["name"], handle, **options(c))
            case "share":
                items = iter(c["items"])
                await asyncio.gather(*(share(items) for _ in range(c["count"])))
            case "settle" | "commit":
                calls, answer = plain_calls(c), None
                with contextlib.suppress(StopIteration):
                    while True:
                        call, fields = calls.send(answer)
                        answer = await getattr(client, call)(c["name"], **fields)
            case "flood":
                rounds = iter(range(c["count"] // 1000))
                await asyncio.gather(*(publish(rounds) for _ in range(4)))
            case "repeat":
                calls = iter(range(c["count"]))
                await asyncio.gather(*(repeat(calls) for _ in range(c["options"]["concurrency"])))
            case "drain":
                await client.consume(c["name"], nothing, **c["options"])
            case "replay":
                letters = [letter async for letter in client.list_dead_letters(subscription=c["name"], page_size=1)]
                replay = {"message_ids": [letter["message_id"] for letter in letters]}
                operation = await client.create_operation(reason="conformance", replay=replay)
                operation = await client.wait_operation(operation["operation_id"])
                emit(event="replayed", id=operation["operation_id"], payload=operation["progress"]["applied"])
            case "cancel" | "reschedule":
                await change(client, c)
            case "apply":
                await client.apply_stream(c["name"], {})


for line in sys.stdin:
    command = json.loads(line)
    try:
        with clock(command):
            if sys.argv[1:] == ["asyncio"]:
                asyncio.run(run_asyncio(command))
            else:
                run_blocking(command)
        emit(event="end")
    except asyncio.CancelledError:
        emit(event="end")
    except sealane.HandlerError as error:
        emit(event="end", reason="HANDLER", id=error.entry_id)
    except sealane.SealaneError as error:
        emit(event="end", reason=error.reason or "NO_ANSWER", field=error.field, message=str(error))
