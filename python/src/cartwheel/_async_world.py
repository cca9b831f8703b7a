"""Access to real nodes from asyncio tasks."""

import asyncio
import socket
from typing import Any
from weakref import WeakKeyDictionary

from ._errors import TimedOut, Unreachable
from ._messages import Request, Response
from ._pool import CONNECTIONS_MAX, Pool
from ._waiting import Interest
from ._world import RealBase


class RealAsyncWorld(RealBase):
    """A world that any number of event loops can share. Each has at most `CONNECTIONS_MAX` requests per node."""

    def __init__(self) -> None:
        self._slots: dict[asyncio.AbstractEventLoop, WeakKeyDictionary[Pool, asyncio.Semaphore]] = {}

    def __reduce__(self) -> tuple[Any, ...]:
        return RealAsyncWorld, ()

    async def send(self, node: Pool, request: Request, timeout: float) -> Response:
        slots = self._slots_of(node)
        if slots.locked():
            await self._queue(slots, node, request, timeout)
        else:
            await slots.acquire()
        try:
            return await node.send(request, timeout, _wait)
        finally:
            slots.release()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def _queue(self, slots: asyncio.Semaphore, pool: Pool, request: Request, timeout: float) -> None:
        began = self.now()
        try:
            async with asyncio.timeout(request.deadline.at - began if request.deadline else None):
                await slots.acquire()
        except TimeoutError:
            raise TimedOut(f"all {CONNECTIONS_MAX} connections to {pool.name} were busy until the timeout") from None

        # Otherwise, each batch in the queue would in turn wait for a silent node.
        if self.now() - max(began, pool.responded_at) > min(timeout, request.connect_timeout) / 2:
            slots.release()
            raise Unreachable(f"{pool.name} did not respond to earlier requests")

    def _slots_of(self, pool: Pool) -> asyncio.Semaphore:
        loop = asyncio.get_running_loop()
        if loop not in self._slots:
            for other in list(self._slots):
                if other.is_closed():
                    self._slots.pop(other, None)
            self._slots[loop] = WeakKeyDictionary()
        slots = self._slots[loop]
        return slots.get(pool) or slots.setdefault(pool, asyncio.Semaphore(CONNECTIONS_MAX))


async def _wait(sock: socket.socket, interest: Interest, seconds: float) -> bool:
    loop, descriptor = asyncio.get_running_loop(), sock.fileno()
    is_ready: asyncio.Future[bool] = loop.create_future()
    timer = loop.call_later(seconds, _settle, is_ready, False)
    try:
        loop.add_reader(descriptor, _settle, is_ready, True)
        if interest == "read or write":
            loop.add_writer(descriptor, _settle, is_ready, True)
        return await is_ready
    finally:
        timer.cancel()
        loop.remove_reader(descriptor)
        if interest == "read or write":
            loop.remove_writer(descriptor)


def _settle(future: asyncio.Future[bool], result: bool) -> None:
    if not future.done():
        future.set_result(result)
