"""Parses the addresses of nodes. No message repeats a part of an address that could be a password."""

import re
from collections.abc import Iterable
from contextlib import suppress
from urllib.parse import unquote, urlsplit

_FORMS = "expected HOST:PORT, or a URL such as https://HOST:PORT"


def split(nodes: str | Iterable[str]) -> list[str]:
    """Returns the addresses in a list, or in a string in which commas separate them."""
    texts = [nodes] if isinstance(nodes, str) else list(nodes)
    if any("@" in text for text in texts):
        raise ValueError("a node's address cannot have a user or a password; use `Client.from_url`, or pass `user`")
    return [node.strip() for text in texts for node in text.strip().rstrip(",").split(",")]


def parse(node: str, default_scheme: str) -> tuple[str, str, int | None]:
    """Returns the scheme, the host and the port."""
    with suppress(ValueError):
        url = urlsplit(node if "://" in node else f"{default_scheme}://{node}")
        host = unquote(url.hostname or "")
        if url.scheme in ("http", "https") and re.fullmatch(r"[\w.:%~-]+", host) and url.path in ("", "/"):
            return url.scheme, host if host.isascii() else host.encode("idna").decode(), url.port

    # What follows the host may be a password without its `@`, or a query with one.
    start = re.match(r"(\w+://)?[\w.-]*(:\d+\b)?", node)
    shown = start[0] if start else ""
    raise ValueError(f"node {shown + '...' * (shown != node)!r}; {_FORMS}")


def split_url(url: str) -> tuple[list[str], tuple[str, str] | None]:
    """Returns the nodes, and the user and password, of URLs such as `https://user:password@a:8443,b:8443`."""
    if not isinstance(url, str):
        raise TypeError(f"the URL must be a string, not {type(url).__name__}; is its variable set?")

    nodes: list[str] = []
    logins = set()
    for one in re.split(r",\s*(?=https?://)", url.strip()):
        scheme, _, rest = one.partition("://")
        if scheme not in ("http", "https"):
            raise ValueError("expected a URL such as https://USER:PASSWORD@HOST:PORT,HOST:PORT")
        login, _, hosts = rest.rpartition("@")
        nodes += [f"{scheme}://{host}" for host in split(hosts)]
        if login:
            user, _, password = login.partition(":")
            logins.add((unquote(user), unquote(password)))

    if len(logins) > 1:
        raise ValueError("the URLs have different users or passwords, but a client has only one")
    return nodes, logins.pop() if logins else None
