"""Detects a thread that never gives up its turn, because it is blocked or computes forever.

The watchdog counts its own ticks and CPU time rather than reading a clock, so a slow or suspended machine causes no
false alarm.
"""

import sys
import time

from . import native_locks, places
from .run import Run

TICK_SECONDS = 0.05
_BUSY_SECONDS_MIN = 0.001
_COMPUTING_FACTOR = 3
_SUSPICIOUS_SECONDS = 0.5
_DEBUGGERS = ("bdb", "pdb", "pydevd", "_pydevd")


class Watchdog:
    def __init__(self, run: Run, blocked_seconds: float) -> None:
        self._run, self._limit = run, blocked_seconds
        self._lines, self._cpu = -1, _cpu_of_others()
        self._idle = self._busy = 0.0
        self._position: object = None

    def tick(self) -> None:
        scheduler, cpu = self._run.scheduler, _cpu_of_others()
        used, self._cpu, thread = cpu - self._cpu, cpu, scheduler.working
        if thread is None or scheduler.lines != self._lines:
            self._lines, self._idle, self._busy = scheduler.lines, 0.0, 0.0
            return
        frames = places.stack(sys._current_frames().get(thread.real.ident or 0))
        position = [(frame.f_code, frame.f_lasti) for frame, _ in frames]
        if position != self._position:
            self._position, self._idle = position, 0.0
        self._busy += used
        self._idle += TICK_SECONDS if used < _BUSY_SECONDS_MIN else 0
        if self._idle > _SUSPICIOUS_SECONDS:
            self._run.blocked_at_line = scheduler.lines
        if self._idle > self._limit:
            why = (
                f"it has been blocked for {self._limit:g} s by something that is not simulated, such as a socket, a "
                "native library, or a thread or event loop from outside the run. Create that in `setup`, or replace it "
                "with a fake"
            )
            blocked = next((visit for visit in list(self._run.visits.values()) if visit.thread is thread.real), None)
            if advice := native_locks.advice(self._run, blocked, "It may have"):
                why += f". {advice}"
        elif self._busy > _COMPUTING_FACTOR * self._limit:
            why = (
                f"it has computed for {_COMPUTING_FACTOR * self._limit:g} s without a request or a sleep, and no other "
                "visit runs meanwhile. If it waits in a loop, put a `sleep` into that"
            )
        else:
            return
        if not any(frame.f_globals.get("__name__", "").startswith(_DEBUGGERS) for frame, _ in frames):
            waiting = [frame for visit in list(self._run.visits.values()) for frame in visit.frames()]
            raise self._run.refusal(
                places.place([*waiting, *frames]), f"{why}. If it needs this time, raise `blocked_seconds`"
            )
        self._lines = -1


def _cpu_of_others() -> float:
    return time.process_time() - time.thread_time()
