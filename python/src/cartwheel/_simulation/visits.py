"""The state that the threads and tasks of one visit share."""

import asyncio
import gc
import random
import sys
import threading
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import partial
from types import FunctionType
from typing import Any

from .._app import Stream
from .._world import SIMULATED, Simulated
from . import places
from .scheduler import outside


@dataclass(eq=False, slots=True)
class VisitState:
    name: str
    id: int
    client: int
    cluster: Simulated
    seed: str
    began_ns: int
    clock: list[list[int]] = field(default_factory=list)
    """Each entry is a simulated time, and the wall clock's offset from then on."""
    instances: dict[object, Any] = field(default_factory=dict)
    """The results of `per_client`."""
    ending: Any = None
    requests: int = 0
    last_status: int = 0
    children: int = 0
    """The number of the visit's threads and tasks that are still running."""
    thread: threading.Thread | None = None
    task: asyncio.Task[None] | None = None
    dropped_coroutine: dict[str, str] | None = None
    has_cancelled_task: bool = False
    has_queued: bool = False
    streams: dict[str, random.Random] = field(default_factory=dict)

    @property
    def label(self) -> str:
        return f"{self.name} #{self.id}" if self.id else self.name

    def enter(self) -> None:
        VISIT.set(self)
        SIMULATED.set(self.cluster)

    def stream(self, purpose: str) -> random.Random:
        """Returns the generator for `purpose`, which is independent of other purposes and of other visits."""
        if purpose not in self.streams:
            with outside():
                self.streams[purpose] = Stream(f"{purpose} {self.seed}")
        return self.streams[purpose]

    def frames(self) -> places.Frames:
        if self.task:
            return places.awaited(self.task.get_coro())
        return places.stack(sys._current_frames().get(self.thread.ident or 0)) if self.thread else []


VISIT: ContextVar[VisitState] = ContextVar("cartwheel visit")


def identity_of(create: Callable[[], object]) -> object:
    """Returns a key for `create`, which may be a new lambda or partial in each visit.

    They count as equal unless they capture different names or classes.
    """
    if isinstance(create, partial):
        code = identity_of(create.func)
        captured = [*create.args, *create.keywords.values()]
    elif isinstance(create, FunctionType):
        code = create.__code__
        captured = [*gc.get_referents(*create.__closure__ or ()), *(create.__defaults__ or ())]
    else:
        return create
    return code, *(value for value in captured if isinstance(value, str | bytes | type))


def pending_assertion(task: asyncio.Task[Any]) -> BaseException | None:
    """Returns the assertion error propagating while `task` waits in a `finally` block. Only `gc` can see it."""
    coroutine: Any = task.get_coro()
    while frame := getattr(coroutine, "cr_frame", None):
        named = {id(value) for value in frame.f_locals.values()}
        for value in gc.get_referents(coroutine, frame):
            if isinstance(value, AssertionError) and id(value) not in named:
                return value
        coroutine = coroutine.cr_await
    return None
