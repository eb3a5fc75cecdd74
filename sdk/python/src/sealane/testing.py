"""Helps to test programs that use Sealane. Under pytest, the fixtures sealane_server and sealane_client use it."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from base64 import b64encode
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path
from typing import Self, TypedDict, Unpack

from ._client import AsyncClient, Client
from ._clock import monotonic
from ._handler import Delivery
from ._process import current_process
from ._values import encode_payload, encode_versions, timestamp
from .types import Payload

__all__ = ["DeliveryFields", "DevServer", "delivery"]

# Ends the node once its own input closes, which happens even if the tests are killed.
_GUARD = "import os, signal, sys; sys.stdin.read(); os.kill(int(sys.argv[1]), signal.SIGTERM)"


class DeliveryFields(TypedDict, total=False):
    entry_id: str
    event_id: str
    event_type: str
    versions: Mapping[str, Payload]
    withdrawn: bool
    content_type: str
    ordering_key: str
    origin_stream: str
    attributes: Mapping[str, str]
    traceparent: str
    tracestate: str
    message_id: str
    generation: int
    attempt: int
    redelivered: bool
    published_at: datetime
    expire_at: datetime


def delivery(payload: Payload | None = None, **fields: Unpack[DeliveryFields]) -> Delivery:
    """Returns a delivery for the unit test of a handler. The payload is encoded as publish would."""
    if unknown := fields.keys() - DeliveryFields.__annotations__.keys():
        raise TypeError(f"unknown field {min(unknown)}")
    data, content_type = encode_payload(payload, fields.get("content_type"))
    return Delivery(
        {
            **dict.fromkeys(("event_type", "ordering_key", "origin_stream", "traceparent", "tracestate"), ""),
            "entry_id": "0-1",
            "event_id": "evt_test",
            "message_id": "msg_test",
            "generation": 1,
            "attempt": 1,
            "redelivered": fields.get("attempt", 1) > 1,
            **fields,
            "attributes": dict(fields.get("attributes", {})),
            "payload": b64encode(data),
            "versions": encode_versions(fields.get("versions", {})),
            "content_type": content_type,
            "published_at": timestamp(fields.get("published_at") or datetime.now(UTC)),
            "expire_at": timestamp(fields["expire_at"]) if fields.get("expire_at") else None,
        }
    )


class DevServer:
    """A real `sealane dev` on free ports, which keeps everything in memory. Close it, or use it in a with statement."""

    url: str
    """Of the REST port."""
    grpc_address: str
    client: Client

    def __init__(
        self, binary: str | os.PathLike[str] | None = None, *, flags: Sequence[str] = (), timeout: float = 30
    ) -> None:
        """Returns once the node is ready. Without a binary, it takes SEALANE_TEST_BINARY, or else sealane from PATH."""
        name = os.fspath(binary or os.environ.get("SEALANE_TEST_BINARY") or "sealane")
        path = shutil.which(name)
        if path is None:
            raise FileNotFoundError(f"no program {name}: put sealane on PATH, or its path in SEALANE_TEST_BINARY")
        self._owner = current_process()
        with ExitStack() as cleanup:
            self._start([path, "dev", *flags], cleanup)
            self._await_ready(timeout)
            self.client = cleanup.enter_context(Client(self.url, trust_env=False))
            self._cleanup = cleanup.pop_all()

    def _start(self, command: list[str], cleanup: ExitStack) -> None:
        descriptor, self._log = tempfile.mkstemp(prefix="sealane-dev-")
        cleanup.callback(os.remove, self._log)
        # A node takes its settings from such variables too, and must not open the developer's own data directory.
        env = {name: value for name, value in os.environ.items() if not name.startswith("SEALANE_")}
        # The defaults are variables, because a flag replaces a variable, while a repeated flag is an error.
        env |= {"SEALANE_GRPC_ADDR": "127.0.0.1:0", "SEALANE_HTTP_ADDR": "127.0.0.1:0"}
        with open(descriptor, "wb") as log:
            self._node = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=env)
        cleanup.callback(_end, self._node)
        guard = subprocess.Popen([sys.executable, "-ISc", _GUARD, str(self._node.pid)], stdin=subprocess.PIPE)
        cleanup.callback(_end, guard)

    def _await_ready(self, timeout: float) -> None:
        end = monotonic() + timeout
        while not (
            ready := re.search(r"sealane dev is ready.*gRPC (\S+), HTTP (https?://[^\s,]+)[\s,]", self.output())
        ):
            if self._node.poll() is not None:
                raise RuntimeError(f"sealane dev ended with status {self._node.returncode}:\n{self.output()}")
            if monotonic() >= end:
                raise TimeoutError(f"sealane dev was not ready after {timeout} s:\n{self.output()}")
            time.sleep(0.01)
        self.grpc_address, self.url = ready.groups()

    def output(self) -> str:
        """Returns what the node has printed so far."""
        return Path(self._log).read_text(errors="replace")

    def async_client(self) -> AsyncClient:
        """Returns a new client for asyncio."""
        return AsyncClient(self.url, trust_env=False)

    def close(self) -> None:
        """Ends the node and waits for that. In the child of a fork it does nothing."""
        if current_process() == self._owner:
            self._cleanup.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _end(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(10)
    except subprocess.TimeoutExpired:
        process.kill()
    process.communicate()
