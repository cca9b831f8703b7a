"""A client's world: its interface to nodes, clocks and random numbers. The simulator provides its own."""

import contextlib
import secrets
import socket
import threading
import time
from collections.abc import Callable, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Protocol

from urllib3.util import wait

from ._blocking import finish
from ._connection import Interest
from ._errors import Error
from ._messages import PING, Request, Response
from ._nodes import Nodes
from ._pool import Pool, Security
from ._responses import is_sign_of_life

__all__ = [
    "PING",
    "SIMULATED",
    "AsyncWorld",
    "RealWorld",
    "Request",
    "Response",
    "Simulated",
    "World",
]


class World(Protocol):
    def send(self, node: int, request: Request, timeout: float) -> Response:
        """Times out after `timeout` seconds of silence. `Unreachable` and `Denied` mean that nothing was sent."""

    def ping(self, node: int, timeout: float, report: Callable[[bool], None]) -> None:
        """Returns immediately, and later reports whether the node responded."""

    def now(self) -> float: ...

    def sleep(self, seconds: float) -> None: ...

    def random_bits(self, count: int) -> int: ...


class AsyncWorld(Protocol):
    """Like `World`, but async. A task can be cancelled in `send` and in `sleep`."""

    async def send(self, node: int, request: Request, timeout: float) -> Response: ...

    def ping(self, node: int, timeout: float, report: Callable[[bool], None]) -> None: ...

    def now(self) -> float: ...

    async def sleep(self, seconds: float) -> None: ...

    def random_bits(self, count: int) -> int: ...


@dataclass(eq=False)
class Simulated:
    """The cluster, as seen by one of the scenario's clients in one run."""

    run: object
    """A token that all clients of a run share. A handle forgets its context when the token changes."""
    nodes: int
    world: World
    async_world: AsyncWorld
    on_error: Callable[[Error], None] = lambda error: None
    """Called when a request fails after all retries."""
    views: dict[object, Nodes] = field(default_factory=dict)
    """What each of the application's clients has learned about the nodes."""


SIMULATED: ContextVar[Simulated | None] = ContextVar("cartwheel simulated", default=None)
"""While this is set, every call of every client goes to the simulated cluster instead of the client's own nodes."""


class RealWorld:
    def __init__(self, nodes: Sequence[str], security: Security) -> None:
        self.pools = [Pool(node, security) for node in nodes]
        # A missing file should stop a program at startup, but a simulation does not need the files.
        if SIMULATED.get() is None:
            for pool in self.pools:
                pool.load_tls()

    def send(self, node: int, request: Request, timeout: float) -> Response:
        return finish(self.pools[node].send(request, timeout, _block))

    def ping(self, node: int, timeout: float, report: Callable[[bool], None]) -> None:
        def run() -> None:
            try:
                response = self.send(node, PING, timeout)
            except Error:
                report(False)
            else:
                report(is_sign_of_life(response))

        # Threads cannot start while the interpreter is shutting down, but the caller's request can still succeed.
        with contextlib.suppress(RuntimeError):
            threading.Thread(target=run, name="cartwheel ping", daemon=True).start()

    def now(self) -> float:
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def random_bits(self, count: int) -> int:
        return secrets.randbits(count)

    def close(self) -> None:
        for pool in self.pools:
            pool.close()


async def _block(sock: socket.socket, interest: Interest, seconds: float) -> None:
    wait.wait_for_socket(sock, read=True, write=interest == "read or write", timeout=seconds)
