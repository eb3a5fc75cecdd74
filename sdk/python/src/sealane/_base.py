"""The options and views of a client, and the two ways to run a call."""

import copy
import dataclasses
import functools
import os
import re
import ssl
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from typing import Any, Self, TypedDict, Unpack

from . import _proxies
from ._connections import Connections
from ._runtime import Tasks, Threads, run_blocking
from ._tokens import Tokens, TokenSource, read_file
from ._transport import Nodes, Route, Transport
from ._values import check_range
from ._version import __version__

DEFAULT_URL = "http://127.0.0.1:7451"


class ClientOptions(TypedDict, total=False):
    api_key: str | None
    """Identifies the caller, and needs https. Without it, the certificate in tls does."""
    token: TokenSource | None
    """Returns a token of an identity provider that the nodes trust, in place of api_key. It is called again when half
    of the last token's remaining life has passed. For an AsyncClient it may be a coroutine function."""
    token_file: str | os.PathLike[str] | None
    """Like token, for a file that another program keeps current, as Kubernetes does."""
    allow_plaintext: bool
    """Sends the credential to http: addresses too, where a service mesh or a local proxy encrypts the connections."""
    tls: ssl.SSLContext | None
    """Has the authority of the nodes' certificates, and a client certificate if one is used."""
    timeout: float
    """Seconds for a call with all its retries, up to 3,600. Default: 30."""
    try_timeout: float
    """Seconds for the first try, after which another node is asked. It doubles with each try. Default: 3."""
    trust_env: bool
    """Use the proxy that HTTP_PROXY, HTTPS_PROXY or ALL_PROXY names, unless NO_PROXY has the node. Default: True."""


def _parse_urls(urls: str | Sequence[str]) -> list[str]:
    parsed = [url.strip().rstrip("/") for url in (urls.split(",") if isinstance(urls, str) else urls)]
    for url in parsed or [""]:
        if not re.fullmatch(r"https?://[^/?#@\s]+(/[^?#\s]*)?", url, re.IGNORECASE):
            raise ValueError(f"each address must be the URL of a node's REST port, such as {DEFAULT_URL}")
    return parsed


def _tokens(options: ClientOptions, urls: list[str]) -> Tokens | None:
    source, path = options.get("token"), options.get("token_file")
    if sum(map(bool, (options.get("api_key"), source, path))) > 1:
        raise ValueError("only one of api_key, token and token_file may be set")
    if path:
        source = functools.partial(read_file, path)
    if not source:
        return None
    if not callable(source):
        raise TypeError("token must be a function that returns a token")
    if not options.get("allow_plaintext") and not all(url.lower().startswith("https:") for url in urls):
        raise ValueError("a token needs https: it must not travel in clear, unless allow_plaintext is set")
    return Tokens(source, bool(path))


class Base:
    _runtime: type[Threads | Tasks]
    _is_view = False

    def __init__(self, urls: str | Sequence[str] = DEFAULT_URL, **options: Unpack[ClientOptions]) -> None:
        """urls are the REST ports of the nodes, or of a load balancer: a list, or one text with commas."""
        if unknown := options.keys() - ClientOptions.__annotations__.keys():
            raise TypeError(f"unknown option {min(unknown)}")
        nodes = Nodes(_parse_urls(urls))
        headers = {"Content-Type": "application/json", "User-Agent": f"sealane-python/{__version__}"}
        if key := options.get("api_key"):
            if not re.fullmatch(r"[!-~]+", key):
                raise ValueError("api_key has a character that keys do not have, perhaps a line break")
            if not options.get("allow_plaintext") and not all(url.lower().startswith("https:") for url in nodes.urls):
                raise ValueError("api_key needs https: it must not travel in clear, unless allow_plaintext is set")
            headers["Authorization"] = f"Bearer {key}"
        timeout = options.get("timeout", 30)
        try_timeout = options.get("try_timeout", 3)
        check_range("timeout", timeout, 0.001, 3600)
        check_range("try_timeout", try_timeout, 0.001, 3600)
        proxies = _proxies.from_environment(nodes.urls) if options.get("trust_env", True) else {}
        self._connections = Connections(options.get("tls"), proxies)
        tokens = _tokens(options, nodes.urls)
        self._transport = Transport(self._runtime(self._connections), nodes, headers, "", timeout, try_timeout, tokens)

    def _view(self, **changes: Any) -> Self:
        view = copy.copy(self)
        view._transport = dataclasses.replace(self._transport, **changes)
        view._is_view = True
        return view

    def namespace(self, name: str) -> Self:
        """Returns a view that acts in another namespace, which needs the role platform. It shares the connections."""
        if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}", name):
            raise ValueError(f"{name!r} is not the name of a namespace")
        return self._view(namespace=name)

    def with_timeout(self, seconds: float) -> Self:
        """Returns a view whose calls have another timeout. It shares the connections."""
        check_range("timeout", seconds, 0.001, 3600)
        return self._view(timeout=seconds)


class BlockingBase(Base):
    _runtime = Threads

    def close(self) -> None:
        """Closes the connections, which all views share. On a view it does nothing."""
        if not self._is_view:
            self._connections.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _call(self, route: Route, variables: Sequence[str], fields: Mapping[str, object], body: object = None) -> Any:
        return run_blocking(self._transport.call(route, variables, fields, body))

    def _list(self, route: Route, variables: Sequence[str], fields: Mapping[str, object], items: str) -> Iterator[Any]:
        following: Mapping[str, object] | None = fields
        while following is not None:
            rows, following = run_blocking(self._transport.page(route, variables, following, items))
            yield from rows


class AsyncBase(Base):
    _runtime = Tasks

    async def aclose(self) -> None:
        """Closes the connections, which all views share. On a view it does nothing."""
        if not self._is_view:
            await self._connections.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def _call(
        self, route: Route, variables: Sequence[str], fields: Mapping[str, object], body: object = None
    ) -> Any:
        return await self._transport.call(route, variables, fields, body)

    async def _list(
        self, route: Route, variables: Sequence[str], fields: Mapping[str, object], items: str
    ) -> AsyncIterator[Any]:
        following: Mapping[str, object] | None = fields
        while following is not None:
            rows, following = await self._transport.page(route, variables, following, items)
            for row in rows:
                yield row
