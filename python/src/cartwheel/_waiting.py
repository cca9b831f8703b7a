"""Waits for sockets. They never block and belong to no event loop, so both clients share all code that uses them."""

import select
import socket
import threading
import time
from collections.abc import Awaitable, Callable, Mapping
from typing import Literal, TypeVar

from ._messages import Deadline

K = TypeVar("K")

WAIT_SECONDS_MAX = 3600.0

Interest = Literal["read", "read or write"]
Wait = Callable[[socket.socket, Interest, float], Awaitable[bool]]
"""Returns `True` when the socket is ready, or `False` after the given number of seconds."""
Pending = tuple[socket.socket | None, Interest, float]
"""A wait for a socket, if any, and the time at which it ends."""

_EVENTS = {"read": select.POLLIN, "read or write": select.POLLIN | select.POLLOUT}


class Timer:
    """Raises `TimeoutError` at the deadline, or after `patience` seconds without progress."""

    __slots__ = ("_deadline", "_end", "_progress_at", "_wait", "patience")

    def __init__(self, wait: Wait, patience: float, deadline: Deadline) -> None:
        self._wait, self.patience, self._deadline = wait, patience, deadline
        self.note_progress()

    def note_progress(self, grace: float = 0.0) -> None:
        self._progress_at = now = time.monotonic()
        self._end = min(now + self.patience + grace, self._deadline.at)

    def note_flow(self, grace: float = 0.0) -> None:
        """Notes that bytes have been flowing since the last progress."""
        self._deadline.excuse(time.monotonic() - self._progress_at)
        self.note_progress(grace)

    def wait(self, sock: socket.socket, interest: Interest, at_most: float = WAIT_SECONDS_MAX) -> Awaitable[bool]:
        seconds = self._end - time.monotonic()
        if seconds <= 0:
            raise TimeoutError("timed out")
        return self._wait(sock, interest, min(seconds, at_most))

    async def until_ready(self, sock: socket.socket, interest: Interest) -> None:
        while not is_ready(sock, interest):
            await self.wait(sock, interest)


def is_ready(sock: socket.socket, interest: Interest, seconds: float = 0.0) -> bool:
    return bool(_poll({sock.fileno(): interest}, seconds))


async def block(sock: socket.socket, interest: Interest, seconds: float) -> bool:
    return is_ready(sock, interest, seconds)


def block_for_any(waits: Mapping[K, Pending]) -> dict[K, bool]:
    """Returns the waits that have ended, each with whether its socket is ready."""
    keys = {sock.fileno(): key for key, (sock, _, _) in waits.items() if sock}
    seconds = min([end for _, _, end in waits.values()]) - time.monotonic()
    events = _poll({descriptor: waits[key][1] for descriptor, key in keys.items()}, max(seconds, 0))
    now = time.monotonic()
    late = {key: False for key, (_, _, end) in waits.items() if end <= now}
    return late | {keys[descriptor]: True for descriptor, _ in events}


def _poll(interests: dict[int, Interest], seconds: float) -> list[tuple[int, int]]:
    """Returns the descriptors that are ready. `selectors` would take longer than the system call itself."""
    if not hasattr(select, "poll"):
        # eventlet removes it.
        writers = [descriptor for descriptor, interest in interests.items() if interest == "read or write"]
        readable, writable, _ = select.select(list(interests), writers, [], seconds)
        return [(descriptor, 0) for descriptor in readable + writable]

    poll = select.poll()
    for descriptor, interest in interests.items():
        poll.register(descriptor, _EVENTS[interest])
    return poll.poll(seconds * 1000)


def in_background(name: str, work: Callable[[], None]) -> bool:
    """Returns whether `work` has started, which it cannot while the interpreter is shutting down."""
    try:
        threading.Thread(target=work, name=name, daemon=True).start()
    except RuntimeError:
        return False
    return True
