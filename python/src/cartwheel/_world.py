"""Defines what a client needs of the world: nodes, a clock and random numbers. The simulator has its own."""

import contextlib
import re
import secrets
import ssl
import threading
import time
from collections.abc import Callable, Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from typing import NamedTuple, Protocol

import urllib3
from urllib3.exceptions import ConnectTimeoutError, HTTPError, ReadTimeoutError, SSLError

from ._errors import Broken, Denied, Error, Refused, TimedOut, Unreachable

CONNECTIONS_MAX = 64
CONNECT_TIMEOUT = 2.0


class Request(NamedTuple):
    method: str
    path: str
    headers: dict[str, str]
    """The values are bytes, as the text of Latin-1."""
    body: bytes = b""


class Response(NamedTuple):
    status: int
    headers: dict[str, str]
    """The names are in lower case."""
    body: bytes


PING = Request("GET", "/ping", {})


class World(Protocol):
    def send(self, node: int, request: Request, timeout: float) -> Response:
        """Raises `Unreachable` or `Denied` only if the request was not sent, and otherwise `Broken` or `TimedOut`."""

    def ping(self, node: int, timeout: float, report: Callable[[bool], None]) -> None:
        """Returns at once, and later reports whether the node has responded."""

    def now(self) -> float: ...

    def sleep(self, seconds: float) -> None: ...

    def random_bits(self, count: int) -> int: ...

    def close(self) -> None: ...


class AsyncWorld(Protocol):
    """Works like `World`. A task can be cancelled in `send` and in `sleep`."""

    async def send(self, node: int, request: Request, timeout: float) -> Response: ...

    def ping(self, node: int, timeout: float, report: Callable[[bool], None]) -> None: ...

    def now(self) -> float: ...

    async def sleep(self, seconds: float) -> None: ...

    def random_bits(self, count: int) -> int: ...


@dataclass(eq=False)
class Simulated:
    """The cluster, as one client of a scenario reaches it in one run."""

    run: object
    """All clients of a run have the same object here. A handle forgets its context when it sees another."""
    nodes: int
    world: World
    async_world: AsyncWorld


SIMULATED: ContextVar[Simulated | None] = ContextVar("cartwheel simulated", default=None)
"""While this is set, each call of any client goes there, and not to the client's own nodes."""


class RealWorld:
    def __init__(self, nodes: Sequence[str], tls: ssl.SSLContext | None, login: tuple[str, str] | None) -> None:
        self._nodes = nodes
        self._pools = [_pool(node, tls, needs_tls=login is not None) for node in nodes]
        self._login = urllib3.make_headers(basic_auth=_latin1(":".join(login))) if login else {}

    def send(self, node: int, request: Request, timeout: float) -> Response:
        name = self._nodes[node]
        try:
            response = self._pools[node].urlopen(
                request.method,
                request.path,
                request.body or None,
                request.headers | self._login,
                retries=False,
                redirect=False,
                decode_content=False,
                timeout=urllib3.Timeout(total=timeout, connect=min(timeout, CONNECT_TIMEOUT)),
            )
        except ConnectTimeoutError as error:
            raise Unreachable(f"{name} cannot be reached: {error.__cause__ or error}") from error
        except ReadTimeoutError as error:
            raise TimedOut(f"{name} has not responded within {timeout:.3g} s") from error
        except HTTPError as error:
            if isinstance(error, SSLError) and _is_of_handshake(error):
                raise Denied(f"TLS with {name} has failed: {error}") from error
            if request.method == "GET" and re.search(r"LineTooLong|got more than \d+ headers", repr(error)):
                raise Refused("the value has more metadata than Python's HTTP library can read") from error
            port = "; the client needs its port for HTTP, which is usually 8098" if name.endswith(":8087") else ""
            raise Broken(f"{name} hung up: {error}{port}") from error
        headers = {name.lower(): value for name, value in response.headers.itermerged()}
        return Response(response.status, headers, response.data)

    def ping(self, node: int, timeout: float, report: Callable[[bool], None]) -> None:
        def run() -> None:
            try:
                self.send(node, PING, timeout)
            except Error:
                report(False)
            else:
                report(True)

        # No thread can start while the interpreter shuts down, but the caller's request can still succeed.
        with contextlib.suppress(RuntimeError):
            threading.Thread(target=run, name="cartwheel ping", daemon=True).start()

    def now(self) -> float:
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def random_bits(self, count: int) -> int:
        return secrets.randbits(count)

    def close(self) -> None:
        for pool in self._pools:
            pool.close()


def _pool(node: str, tls: ssl.SSLContext | None, needs_tls: bool) -> urllib3.HTTPConnectionPool:
    url = urllib3.util.parse_url(node if "://" in node else f"{'https' if tls else 'http'}://{node}")
    if url.scheme not in ("http", "https") or not url.host or url.path not in (None, "/") or url.auth:
        raise ValueError(f"node {node!r}; allowed: HOST:PORT, or a URL such as https://HOST:PORT")
    port = url.port or (None if "://" in node else 8098)
    if url.scheme == "https":
        return urllib3.HTTPSConnectionPool(url.host, port, maxsize=CONNECTIONS_MAX, ssl_context=tls)
    if needs_tls or tls:
        raise ValueError(f"node {node!r}: users and certificates need TLS; set ca_file, and use an https:// address")
    return urllib3.HTTPConnectionPool(url.host, port, maxsize=CONNECTIONS_MAX)


def _is_of_handshake(error: SSLError) -> bool:
    reason = getattr(error.args[0], "reason", None) or ""
    return any(word in reason for word in ("CERTIFICATE", "UNKNOWN_CA", "HANDSHAKE", "WRONG_VERSION"))


def _latin1(text: str) -> str:
    return text.encode().decode("latin-1")
