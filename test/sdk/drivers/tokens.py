"""Publishes from many callers while its token is renewed, and while the source fails. Usage: URL CA TOKEN_FILE"""

import asyncio
import ssl
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import sealane

url, ca, path = sys.argv[1:]
tls = ssl.create_default_context(cafile=ca)
asked = 0


def source() -> str:
    global asked
    asked += 1
    time.sleep(0.05)
    if asked == 2:
        raise OSError("the provider is down")
    return Path(path).read_text()


async def source_later() -> str:
    return await asyncio.to_thread(source)


def publish_until_renewed(client: sealane.Client) -> None:
    first = client.get_caller()["name"]
    while client.get_caller()["name"] == first:
        client.publish(stream="orders", payload=b"x")


async def with_tasks() -> None:
    async with sealane.AsyncClient(url, tls=tls, token=source_later) as client:
        await asyncio.gather(*(client.publish(stream="orders", payload=b"x") for _ in range(20)))


for options in ({"token_file": path}, {"token": source}):
    with sealane.Client(url, tls=tls, **options) as client, ThreadPoolExecutor(4) as pool:
        list(pool.map(publish_until_renewed, [client] * 4))
assert asked >= 3, asked

before = asked
asyncio.run(with_tasks())
assert asked - before < 10, asked - before

try:
    sealane.Client(url, tls=tls, token=lambda: "hunter2", timeout=0.3).get_caller()
except sealane.SealaneError as error:
    assert error.no_effect and "hunter2" not in str(error), error
    print(error)
