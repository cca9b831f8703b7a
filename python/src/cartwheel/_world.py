"""A client's world: its interface to nodes, clocks and random numbers. The simulator provides its own."""

import secrets
import socket
import time
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any, Protocol, runtime_checkable

from ._blocking import Lane, finish, interleave, suspend
from ._errors import Error
from ._messages import PING, Request, Response
from ._nodes import Nodes
from ._pool import Pool
from ._responses import is_sign_of_life
from ._waiting import Interest, block, block_for_any, in_background

__all__ = [
    "PING",
    "SIMULATED",
    "AsyncWorld",
    "RealBase",
    "RealWorld",
    "Request",
    "Response",
    "Simulated",
    "World",
]


@runtime_checkable
class World(Protocol):
    def send(self, node: Any, request: Request, timeout: float) -> Response:
        """Times out after `timeout` seconds of silence. `Unreachable` and `Denied` mean that nothing was sent."""

    def ping(self, node: Any, timeout: float, report: Callable[[bool], None]) -> None:
        """Returns immediately, and later reports whether the node responded."""

    def now(self) -> float: ...

    def sleep(self, seconds: float) -> None: ...

    def random_bits(self, count: int) -> int: ...

    def together(self, lane: Callable[["AsyncWorld"], Lane], count: int) -> None:
        """Runs `lane` that many times concurrently, and blocks until all have ended."""


class AsyncWorld(Protocol):
    """Like `World`, but async. A task can be cancelled in `send` and in `sleep`."""

    async def send(self, node: Any, request: Request, timeout: float) -> Response: ...

    def ping(self, node: Any, timeout: float, report: Callable[[bool], None]) -> None: ...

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


class RealBase:
    """What all worlds with real nodes share."""

    def ping(self, node: Pool, timeout: float, report: Callable[[bool], None]) -> None:
        def run() -> None:
            try:
                response = finish(node.send(PING, timeout, block))
            except Error:
                report(False)
            else:
                report(is_sign_of_life(response))

        in_background("cartwheel ping", run)

    def now(self) -> float:
        return time.monotonic()

    def random_bits(self, count: int) -> int:
        return secrets.randbits(count)


class RealWorld(RealBase):
    def send(self, node: Pool, request: Request, timeout: float) -> Response:
        return finish(node.send(request, timeout, block))

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def together(self, lane: Callable[[AsyncWorld], Lane], count: int) -> None:
        interleave([lane(_LaneWorld()) for _ in range(count)], block_for_any)


class _LaneWorld(RealBase):
    """Leaves all waiting to `interleave`."""

    async def send(self, node: Pool, request: Request, timeout: float) -> Response:
        return await node.send(request, timeout, self._wait)

    async def sleep(self, seconds: float) -> None:
        await self._wait(None, "read", seconds)

    async def _wait(self, sock: socket.socket | None, interest: Interest, seconds: float) -> bool:
        return await suspend((sock, interest, self.now() + seconds))
