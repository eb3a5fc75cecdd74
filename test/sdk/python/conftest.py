"""python_test.go runs these tests against the installed wheel, whose plugin provides the other fixtures."""

import uuid
from collections.abc import Iterator

import pytest

import sealane
from sealane.testing import DevServer


@pytest.fixture(scope="session")
def server() -> Iterator[DevServer]:
    with DevServer() as started:
        yield started


@pytest.fixture
def client(server: DevServer) -> sealane.Client:
    return server.client


@pytest.fixture
def name(client: sealane.Client) -> str:
    """Of a new stream, and of a group that reads it."""
    name = f"s{uuid.uuid4().hex}"
    client.apply_stream(name, {})
    client.apply_subscription(name, {"stream": name, "retry_delay_seconds": 0.01, "circuit": {"disabled": True}})
    return name
