"""The forward proxies that the environment names."""

import importlib.util
import re
import urllib.request
from urllib.parse import urlsplit


def origin(url: str) -> str:
    return "/".join(url.split("/")[:3]).lower()


def from_environment(urls: list[str]) -> dict[str, str]:
    """Returns the proxy of each origin that has one. httpx would choose them too, but does not say which it chose."""
    variables = urllib.request.getproxies()
    exempt = {entry.strip() for entry in variables.get("no", "").split(",")}
    proxies = {}
    for node in map(origin, urls):
        parts = urlsplit(node)
        proxy = variables.get(parts.scheme) or variables.get("all")
        if not proxy or exempt & {"*", node, parts.hostname} or urllib.request.proxy_bypass(parts.netloc):
            continue
        proxy = proxy if "://" in proxy else f"http://{proxy}"
        scheme = proxy.partition("://")[0].lower()
        if scheme not in ("http", "https", "socks5", "socks5h"):
            raise ValueError(f"{describe(proxy)} is of an unsupported kind")
        if scheme.startswith("socks") and importlib.util.find_spec("socksio") is None:
            raise ValueError(f"{describe(proxy)} needs the package httpx[socks]")
        proxies[node] = proxy
    return proxies


def describe(proxy: str) -> str:
    without_password = re.sub(r"//.*@", "//", proxy)
    return f"the proxy {without_password} (from the environment; trust_env=False ignores it)"
