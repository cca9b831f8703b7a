"""Keeps what the threads and tasks of one visit share."""

import asyncio
import random
import sys
import threading
from collections.abc import Iterator
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from .._app import Stream
from .._errors import Error, Siblings
from .._world import SIMULATED, Simulated
from . import places
from .scheduler import Stopped, outside


@dataclass(eq=False, slots=True)
class VisitState:
    name: str
    id: int
    client: int
    cluster: Simulated
    seed: str
    began_ns: int
    ending: Any = None
    requests: int = 0
    last_status: int = 0
    children: int = 0
    """The number of its threads and tasks that have not ended."""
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
        """The numbers for one purpose depend neither on other purposes nor on other visits."""
        if purpose not in self.streams:
            with outside():
                self.streams[purpose] = Stream(f"{purpose} {self.seed}")
        return self.streams[purpose]

    def frames(self) -> places.Frames:
        if self.task:
            return places.awaited(self.task.get_coro())
        return places.stack(sys._current_frames().get(self.thread.ident or 0)) if self.thread else []


VISIT: ContextVar[VisitState] = ContextVar("cartwheel visit")


def worst_of(exception: BaseException) -> BaseException:
    """A group of exceptions counts as the worst of them."""
    return max(_leaves(exception), key=lambda it: (is_mistake(it), isinstance(it, Stopped)))


def is_mistake(exception: BaseException) -> bool:
    return isinstance(exception, Siblings) or not isinstance(exception, Error | Stopped)


def _leaves(exception: BaseException) -> Iterator[BaseException]:
    if isinstance(exception, BaseExceptionGroup):
        for member in exception.exceptions:
            yield from _leaves(member)
    else:
        yield exception
