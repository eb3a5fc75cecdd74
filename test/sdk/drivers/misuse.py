"""Checks mistakes and values that are particular to Python.

Arguments: a node's URL, a name to use, and the URL and the directory of a node with TLS.
"""

import asyncio
import logging
import os
import pickle
import signal
import ssl
import sys
import threading
import unittest
from datetime import datetime
from unittest import mock

import httpx

import sealane

url, name, tls_url, tls_dir = sys.argv[1:]
raises = unittest.TestCase().assertRaisesRegex
client = sealane.Client(url)
client.apply_stream(name, {})
client.apply_subscription(name, {"stream": name, "max_retries": 0})

raises(ValueError, "REST port", sealane.Client, "127.0.0.1:7450")
raises(ValueError, "needs https", sealane.Client, url, api_key="slk_key")
sealane.Client(url, api_key="slk_key", allow_plaintext=True).close()
raises(ValueError, "line break", sealane.Client, url.replace("http", "https"), api_key="slk_key\n")
raises(TypeError, "unknown option apikey", sealane.Client, url, apikey="slk_key")
raises(ValueError, "not the name", client.namespace, "")
raises(ValueError, "not a name", client.delete_stream, "..")
raises(ValueError, "not a name", client.get_stream, f"{name}/entries")
raises(sealane.NotAccepted, "evnt_type", client.publish, stream=name, evnt_type="a")
raises(ValueError, "no zone", client.submit, destination=name, deliver_at=datetime(2030, 1, 1))  # noqa: DTZ001
raises(TypeError, "type set", client.publish_batch, [{"stream": name}, {"stream": name, "payload": {1}}])
nested = {"items": [{"at": datetime(2030, 1, 1).date()}, {"cents": float("inf")}]}  # noqa: DTZ001
raises(ValueError, r"^payload.items\[1\].cents is inf", client.publish, stream=name, payload=nested)
raises(ValueError, "ordering_key is nan", client.submit, destination=name, ordering_key=float("nan"))
raises(ValueError, "^retention_maxlen is nan", client.apply_stream, name, {"retention_maxlen": float("nan")})
raises(ValueError, "concurrency is 0", client.consume, name, print, concurrency=0)
raises(TypeError, "unknown option standby", client.consume, name, print, standby=True)
raises(ValueError, "has type stream", client.follow, name, print)
raises(TypeError, "same field", client.publish, stream=name, idempotencyKey="a", idempotency_key="b")
raises(sealane.NotAccepted, "without /v1", sealane.Client(f"{url}/v1").publish, stream=name)
with raises(sealane.SealaneError, "begin with https") as caught:
    sealane.Client(tls_url.replace("https", "http")).get_stream(name)
assert caught.exception.no_effect

with client.namespace("default"), client.with_timeout(5):
    pass  # the client stays open

with raises(sealane.NotAccepted, "STREAM_NOT_FOUND") as caught:
    client.publish(stream="nowhere")
assert pickle.loads(pickle.dumps(caught.exception)).reason == "STREAM_NOT_FOUND"

everything = bytes(range(256))
assert client.publish(stream=name, payload=memoryview(everything)).entry_id == "0-1"  # nothing above was sent


async def never_awaited(_):
    pass


raises(TypeError, "needs AsyncClient", client.consume, name, never_awaited)
seen = []
client.consume(name, lambda d: seen.append((d.payload, d.published_at.year, threading.current_thread())), limit=1)
assert seen[0][0] == everything and seen[0][1] > 2000 and seen[0][2] is threading.main_thread(), seen

client.publish(stream=name)
raises(SystemExit, "3", client.consume, name, lambda _: sys.exit(3), concurrency=2)

large = client.publish_batch({"stream": name, "payload": b"x" * (900 << 10 if i < 5 else 1)} for i in range(1005))
assert [answer.entry_id for answer in large] == [f"0-{i + 3}" for i in range(1005)]
assert sum(1 for _ in client.list_entries(name, page_size=500, omit_payload=True)) == 1007

other = f"{name}-2"
client.apply_stream(other, {})
client.apply_subscription(other, {"stream": other, "max_retries": 0})
assert client.publish(stream=other, idempotencyKey="mine").idempotency_key == "mine"


def generator(_):
    yield


async def async_generator(_):
    yield


async def returns_generator(delivery):
    return generator(delivery)


shared = sealane.AsyncClient(url)  # each asyncio.run below has a loop of its own
for handler in (generator, async_generator, lambda d: generator(d), lambda d: async_generator(d)):
    raises(TypeError, "generator", client.consume, other, handler)
raises(TypeError, "generator", asyncio.run, shared.consume(other, returns_generator))
asyncio.run(shared.with_timeout(5).aclose())


def fork(_):
    child = os.fork()
    if child == 0:
        threading.Event().wait(60)
        os._exit(0)
    os.kill(child, signal.SIGTERM)
    seen.append(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))


client.consume(other, fork, limit=1)  # gets the entry that the generators left
assert seen[-1] == -signal.SIGTERM, seen
assert [asyncio.run(shared.publish(stream=other)).entry_id for _ in range(2)] == ["0-2", "0-3"]


def interrupt():
    os.kill(os.getpid(), signal.SIGINT)


def hang(_):
    if both_running.wait() == 0:
        interrupt()
    while True:
        threading.Event().wait(0.05)


def interrupt_again(record):
    if "second signal" in record.getMessage():
        interrupt()


both_running = threading.Barrier(2)
signal.signal(signal.SIGINT, signal.default_int_handler)
logging.getLogger("sealane").addFilter(interrupt_again)
raises(KeyboardInterrupt, "", client.consume, other, hang, concurrency=2)

# The system may give a signal to any thread, while the main one waits for work.
client.apply_subscription(f"{other}-idle", {"stream": other, "start": "end"})
reads = []


def signalling(http, request, send=httpx.Client.send):
    if request.url.path.endswith("-idle:read"):
        reads.append(request)
        if len(reads) == 2:
            signal.pthread_kill(threading.get_ident(), signal.SIGTERM)
    return send(http, request)


with mock.patch.object(httpx.Client, "send", signalling):
    client.consume(f"{other}-idle", lambda _: None)

# A stop in an outage is clean if everything handled is stored.
client.apply_subscription(f"{other}-log", {"stream": other, "type": "event_store", "position_update_interval": 1})
stop = threading.Event()


def failing(http, request, send=httpx.Client.send):
    if request.url.path.endswith(":read") and b"owner_token" in request.content:
        stop.set()
    if stop.is_set() and f"{other}-log" in request.url.path:
        raise httpx.ConnectError("outage")
    return send(http, request)


with mock.patch.object(httpx.Client, "send", failing):
    client.with_timeout(3600).follow(f"{other}-log", lambda _: None, stop=stop)


async def burst():
    """While publishes fill all slots, others queue without doubt, and a consumer goes on."""
    tls = ssl.create_default_context(cafile=f"{tls_dir}/ca.pem")
    tls.load_cert_chain(f"{tls_dir}/client.pem", f"{tls_dir}/client.key")
    gate, held = asyncio.Event(), []

    async def gated(http, request, send=httpx.AsyncClient.send):
        if not request.url.path.endswith(":batch"):
            return await send(http, request)
        held.append(request)
        await gate.wait()
        answer = {"entry_id": "0-1", "position": "", "deduplicated": False}
        return httpx.Response(200, json={"results": [{"published": answer}]})

    async with sealane.AsyncClient(tls_url, tls=tls, timeout=600) as secured:
        await secured.apply_subscription(name, {"stream": "orders"})
        await secured.publish(stream="orders")
        with mock.patch.object(httpx.AsyncClient, "send", gated):
            calls = [asyncio.create_task(secured.publish(stream="orders")) for _ in range(200)]
            await secured.consume(name, lambda _: None, limit=1)
            with raises(sealane.NotAccepted, "behind other calls"):
                await secured.with_timeout(0.001).publish(stream="orders")
            assert len(held) == 32, len(held)
            calls.pop().cancel()
            gate.set()
            await asyncio.gather(*calls)
            assert len(held) == 199, len(held)


asyncio.run(burst())

mixed = [{"stream": other}, {"stream": "nowhere"}, {"stream": other}]
with raises(sealane.BatchError, "1 of 3 entries failed.*STREAM_NOT_FOUND") as caught:
    client.publish_batch(mixed)
for results in (
    pickle.loads(pickle.dumps(caught.exception)).results,
    client.publish_batch(mixed, return_exceptions=True),
):
    assert [type(answer) for answer in results] == [sealane.Published, sealane.NotAccepted, sealane.Published]
raises(sealane.BatchError, "1 of 1 messages failed", client.submit_batch, [{"destination": "nowhere"}])
