"""Keeps all clients from reaching real nodes while an application is being simulated.

There is no way to tell whether a visit has handed its work to an existing thread, a greenlet or another process. So
during a campaign, every request that is not simulated is blocked. It is also recorded in a file that the campaign
reads, because the application may swallow the exception.
"""

import mmap
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar

VARIABLE = "CARTWHEEL_SIMULATING"
"""Holds the path of the file of blocked requests during a campaign. Subprocesses inherit it."""

REFUSAL = (
    "a thread that the run has not started, a greenlet, a finalizer or another process uses a client, and would reach "
    "real nodes. "
    "Start the thread, or enter your framework's test client, in `setup` or in a visit. If the request is meant "
    "for real nodes, make it within `with cartwheel.real_nodes():`"
)

GUARDS: list[Callable[[], bool]] = []
"""Each returns whether the caller is working on behalf of a visit, whose campaign may already be over."""

_is_allowed = ContextVar("cartwheel real nodes", default=False)
_shared = mmap.mmap(-1, 2 * mmap.PAGESIZE)
"""The campaign's process ID and file, for workers that were forked before the variable was set."""


@contextmanager
def real_nodes() -> Iterator[None]:
    """Lets this thread or task reach real nodes while `fuzz` runs elsewhere. A visit stays simulated."""
    token = _is_allowed.set(True)
    try:
        yield
    finally:
        _is_allowed.reset(token)


@contextmanager
def refusing(file: str) -> Iterator[None]:
    earlier = os.environ.get(VARIABLE)
    os.environ[VARIABLE] = file
    announcement = b"%d\0%s\0" % (os.getpid(), os.fsencode(file))
    _shared[: len(announcement)] = announcement
    try:
        yield
    finally:
        _shared[0] = 0
        if earlier is None:
            os.environ.pop(VARIABLE, None)
        else:
            os.environ[VARIABLE] = earlier


def check() -> None:
    """Raises if the caller must not send a request to real nodes."""
    if _is_allowed.get():
        return
    file = os.environ.get(VARIABLE) or _announced_file()
    if any(guard() for guard in GUARDS) or file:
        from ._simulation import places

        with suppress(OSError), open(os.open(file, os.O_WRONLY | os.O_APPEND), "w", encoding="utf-8") as refusals:
            print(places.place(places.stack(sys._getframe())), file=refusals)
        raise RuntimeError(REFUSAL)


def _announced_file() -> str:
    if not _shared[0]:
        return ""
    process, file, *_ = _shared[:].split(b"\0", 2)
    return os.fsdecode(file) if process in (b"%d" % os.getpid(), b"%d" % os.getppid()) else ""
