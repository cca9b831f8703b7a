"""Defines what a client needs of the world: nodes, a clock and random numbers. The simulator has its own."""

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
        """Waits through `timeout` seconds of silence. `Unreachable` and `Denied` mean that nothing was sent."""

    def ping(self, node: int, timeout: float, report: Callable[[bool], None]) -> None:
        """Returns at once, and later reports whether the node has responded."""

    def now(self) -> float: ...

    def sleep(self, seconds: float) -> None: ...

    def random_bits(self, count: int) -> int: ...

    def wall_time(self) -> float: ...


class AsyncWorld(Protocol):
    """Works like `World`. A task can be cancelled in `send` and in `sleep`."""

    async def send(self, node: int, request: Request, timeout: float) -> Response: ...

    def ping(self, node: int, timeout: float, report: Callable[[bool], None]) -> None: ...

    def now(self) -> float: ...

    async def sleep(self, seconds: float) -> None: ...

    def random_bits(self, count: int) -> int: ...

    def wall_time(self) -> float: ...


@dataclass(eq=False)
class Simulated:
    """The cluster, as one client of a scenario reaches it in one run."""

    run: object
    """All clients of a run have the same object here. A handle forgets its context when it sees another."""
    nodes: int
    world: World
    async_world: AsyncWorld
    on_error: Callable[[Error], None]
    """It is called when a client gives a request up."""
    views: dict[object, Nodes] = field(default_factory=dict)
    """Here each client of the application keeps what it has learnt about the nodes."""


SIMULATED: ContextVar[Simulated | None] = ContextVar("cartwheel simulated", default=None)
"""While this is set, each call of any client goes there, and not to the client's own nodes."""


class RealWorld:
    def __init__(self, nodes: Sequence[str], security: Security) -> None:
        self.pools = [Pool(node, security) for node in nodes]
        # A missing file should stop a program at its start, but a simulation needs none.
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

        # No thread can start while the interpreter shuts down, but the caller's request can still succeed.
        with contextlib.suppress(RuntimeError):
            threading.Thread(target=run, name="cartwheel ping", daemon=True).start()

    def now(self) -> float:
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def random_bits(self, count: int) -> int:
        return secrets.randbits(count)

    def wall_time(self) -> float:
        return time.time()

    def close(self) -> None:
        for pool in self.pools:
            pool.close()


async def _block(sock: socket.socket, interest: Interest, seconds: float) -> None:
    wait.wait_for_socket(sock, read=True, write=interest == "read or write", timeout=seconds)
