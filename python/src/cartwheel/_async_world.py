"""Access to real nodes from asyncio tasks."""

import asyncio
import socket
from collections import defaultdict
from typing import Any

from ._connection import Interest
from ._errors import TimedOut, Unreachable
from ._messages import Request, Response
from ._pool import CONNECTIONS_MAX
from ._world import RealWorld


class RealAsyncWorld:
    """A world that any number of event loops can share. Each has at most `CONNECTIONS_MAX` requests per node."""

    def __init__(self, world: RealWorld) -> None:
        self._world = world
        self.ping, self.now, self.random_bits = world.ping, world.now, world.random_bits
        self._slots: dict[asyncio.AbstractEventLoop, dict[int, asyncio.Semaphore]] = {}

    def __reduce__(self) -> tuple[Any, ...]:
        return RealAsyncWorld, (self._world,)

    async def send(self, node: int, request: Request, timeout: float) -> Response:
        pool, slots, began = self._world.pools[node], self._slots_of_loop()[node], self.now()
        has_queued = slots.locked()
        try:
            async with asyncio.timeout(request.deadline - began if has_queued and request.deadline else None):
                await slots.acquire()
        except TimeoutError:
            raise TimedOut(f"all {CONNECTIONS_MAX} connections to {pool.name} were busy until the timeout") from None
        try:
            # Otherwise, each batch in the queue would in turn wait for a silent node.
            if has_queued and self.now() - max(began, pool.responded_at) > min(timeout, request.connect_timeout) / 2:
                raise Unreachable(f"{pool.name} did not respond to earlier requests")
            return await pool.send(request, timeout, _wait)
        finally:
            slots.release()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def _slots_of_loop(self) -> dict[int, asyncio.Semaphore]:
        loop = asyncio.get_running_loop()
        if loop not in self._slots:
            for other in list(self._slots):
                if other.is_closed():
                    self._slots.pop(other, None)
            self._slots[loop] = defaultdict(lambda: asyncio.Semaphore(CONNECTIONS_MAX))
        return self._slots[loop]


async def _wait(sock: socket.socket, interest: Interest, seconds: float) -> None:
    loop, descriptor, ready = asyncio.get_running_loop(), sock.fileno(), asyncio.Event()
    timer = loop.call_later(seconds, ready.set)
    try:
        loop.add_reader(descriptor, ready.set)
        if interest == "read or write":
            loop.add_writer(descriptor, ready.set)
        await ready.wait()
    finally:
        timer.cancel()
        loop.remove_reader(descriptor)
        if interest == "read or write":
            loop.remove_writer(descriptor)
