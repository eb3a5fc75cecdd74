"""The helpers for users' tests, and the package itself."""

import contextlib
import importlib.metadata
import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from packaging.version import Version

import sealane
from sealane import testing


def test_delivery() -> None:
    delivery = testing.delivery({"id": 17}, event_type="order.created", attempt=2)
    assert (delivery.json(), delivery.event_type, delivery.redelivered) == ({"id": 17}, "order.created", True)
    assert delivery.published_at.tzinfo is not None
    assert delivery.expire_at is None
    assert testing.delivery(expire_at=delivery.published_at).expire_at == delivery.published_at
    with pytest.raises(TypeError, match="evnt_type"):
        testing.delivery(evnt_type="a")


def test_fixture(sealane_client: sealane.Client) -> None:
    with pytest.raises(sealane.NotAccepted) as caught:
        sealane_client.publish(stream="orders")
    assert caught.value.reason == sealane.Reason.STREAM_NOT_FOUND


def test_flags_replace_those_of_the_server() -> None:
    with testing.DevServer(flags=["--http-addr", "localhost:0", "--grpc-addr=localhost:0"]) as server:
        assert "sealane dev is ready" in server.output()


def test_server_that_does_not_start(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    with pytest.raises(RuntimeError, match="no-such-flag"):
        testing.DevServer(flags=["--no-such-flag"])
    monkeypatch.delenv("SEALANE_TEST_BINARY")
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(FileNotFoundError, match="SEALANE_TEST_BINARY"):
        testing.DevServer()


@pytest.mark.parametrize("end", ["server.close()", "os.kill(os.getpid(), 9)"])
def test_no_process_is_left(end: str, tmp_path: Path) -> None:
    start = "import os, sealane.testing; server = sealane.testing.DevServer(); print(server.url, flush=True)"
    env = os.environ | {"TMPDIR": str(tmp_path), "SEALANE_DATA_DIR": str(tmp_path / "data")}
    command = [sys.executable, "-c", f"{start}; input(); {end}"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=env) as tests:
        address = "127.0.0.1", int(tests.stdout.readline().rpartition(b":")[2])
        node = socket.create_connection(address, timeout=60)
        tests.communicate(b"\n")
    with node, contextlib.suppress(ConnectionResetError):
        assert node.recv(1) == b""
    with pytest.raises(ConnectionRefusedError):  # the node closes its listener before its connections
        socket.create_connection(address)
    assert not (tmp_path / "data").exists()


def test_version() -> None:
    assert Version(sealane.__version__) == Version(importlib.metadata.version("sealane"))
