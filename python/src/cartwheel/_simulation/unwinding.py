"""Stops threads and tasks, even those that catch every exception and retry."""

import asyncio
import sys
from types import FrameType
from typing import NoReturn
from weakref import WeakKeyDictionary

from . import places
from .scheduler import HERE, Stopped

_CATCHES_MAX = 20


class Unwinder:
    def __init__(self) -> None:
        self._stops: WeakKeyDictionary[object, int] = WeakKeyDictionary()
        self._stacks: dict[object, list[FrameType]] = {}

    def stop(self) -> NoReturn:
        who = (asyncio._get_running_loop() and asyncio.current_task()) or HERE.thread
        self._stops[who] = self._stops.get(who, 0) + 1
        if self._stops[who] > _CATCHES_MAX:
            frames = [frame for frame, _ in places.stack(sys._getframe())]
            if earlier := self._stacks.pop(who, None):
                # The innermost frame that survived the last stop contains the loop. Make it raise outside its `try`.
                next(frame for frame in reversed(frames) if frame in earlier).f_trace = _raise
                sys.settrace(lambda *_: None)
                self._stops[who] = 0
            else:
                self._stacks[who] = frames
        raise Stopped

    def forget_thread(self) -> None:
        if self._stops:
            self._stops.pop(HERE.thread, None)
            self._stacks.pop(HERE.thread, None)


def _raise(frame: FrameType, event: str, argument: object) -> None:
    if event == "line":
        raise Stopped
