"""A worker whose handler publishes its arguments from a process pool, while other threads use the same client."""

import json
import multiprocessing
import os
import sys
import threading
from concurrent.futures import ProcessPoolExecutor

from answers import publish

import sealane

client = sealane.Client(os.environ["URLS"])
stream = os.environ["STREAM"]
jobs = f"{stream}-jobs"
done = threading.Event()


def in_child(payload: str) -> dict[str, object]:
    return publish(client, stream, payload)


def handle(_: sealane.Delivery) -> None:
    with ProcessPoolExecutor(4, multiprocessing.get_context("fork")) as pool:
        print(json.dumps(list(pool.map(in_child, sys.argv[1:]))))


def keep_busy() -> None:
    while not done.wait(0.005):
        client.get_stream(jobs)


client.apply_stream(jobs, {})
client.apply_subscription(jobs, {"stream": jobs})
client.publish(stream=jobs)
threading.Thread(target=keep_busy).start()
try:
    client.consume(jobs, handle, limit=1, concurrency=2)
finally:
    done.set()
