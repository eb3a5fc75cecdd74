"""The fixtures that pytest finds once the package is installed."""

from collections.abc import Iterator

import pytest

from ._client import Client
from .testing import DevServer


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--sealane-binary", help="the sealane program; default: SEALANE_TEST_BINARY, or else PATH")


@pytest.fixture
def sealane_server(request: pytest.FixtureRequest) -> Iterator[DevServer]:
    """An empty `sealane dev` for this test alone."""
    with DevServer(request.config.getoption("--sealane-binary")) as server:
        yield server


@pytest.fixture
def sealane_client(sealane_server: DevServer) -> Client:
    """A client that is connected to sealane_server."""
    return sealane_server.client
