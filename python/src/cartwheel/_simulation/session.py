"""Answers the lines of the simulator, with one run after the other."""

import ctypes
import json
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from queue import Empty
from typing import IO, Any

from .._app import App
from . import clocks, guards, loop, randomness, threads
from .patches import Patches
from .run import Run
from .scheduler import END, HERE, Line, Stopped
from .watchdog import TICK_SECONDS, Watchdog

_encode = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode
_decode = json.JSONDecoder().raw_decode

_patches, _patches_lock, _campaigns = Patches(), threading.Lock(), 0


@contextmanager
def patched() -> Iterator[None]:
    """Campaigns that run at the same time share the patches."""
    global _campaigns
    if HERE.run:
        raise RuntimeError("a visit cannot call `fuzz`")
    try:
        with _patches_lock:
            _campaigns += 1
            for module in (clocks, randomness, threads, loop, guards) if _campaigns == 1 else ():
                module.install(_patches)
        yield
    finally:
        with _patches_lock:
            _campaigns -= 1
            if not _campaigns:
                _patches.close()


@dataclass
class Session:
    app: type[App]
    crashes: float
    blocked_seconds: float
    output: IO[bytes]
    input: IO[bytes]
    expects_outsiders: bool = field(default_factory=lambda: threading.active_count() > 1)
    """A thread from outside may answer the jobs that visits put into queues. It holds until one waits in vain."""
    escapes: list[str] = field(default_factory=list)
    """At these places, a thread from outside has tried to use a client for a visit."""
    exceptions: dict[str, BaseException | None] = field(default_factory=dict)
    """The places at which runs have failed, each with its last exception."""

    def exchange(self, message: Any) -> Line:
        try:
            self.output.write(_encode(message).encode() + b"\n")
            self.output.flush()
        except (OSError, ValueError):
            return END
        return self.read()

    def read(self) -> Line:
        try:
            line: Line = _decode(self.input.readline().decode())[0]
        except (OSError, ValueError):
            return END
        return line

    def serve(self, line: Line, after_run: Callable[[], None]) -> Line:
        """Returns the result of the campaign, or `END` if the simulator has ended without one."""
        while line["kind"] in ("start", "finish"):
            if line["kind"] == "start":
                line = self._run(Run(self, line))
                after_run()
            else:
                line = self.exchange([])
        return line

    def _run(self, run: Run) -> Line:
        watchdog, result = Watchdog(run, self.blocked_seconds), None
        clocks.rewind()
        try:
            run.start()
            while result is None:
                try:
                    result = run.scheduler.result.get(timeout=TICK_SECONDS)
                except Empty:
                    result = None
                if self.escapes:
                    raise run.refusal(self.escapes[0], guards.OUTSIDER)
                watchdog.tick()
            _unwind(run, watchdog)
        except BaseException:
            _interrupt(run)
            raise
        if isinstance(result, BaseException):
            raise result
        return result


def _unwind(run: Run, watchdog: Watchdog | None) -> None:
    """Ends one thread after the other. Without a watchdog, it leaves a thread behind that does not end at once."""
    scheduler = run.scheduler

    def end_threads() -> None:
        while scheduler.threads:
            real, thread = next(iter(scheduler.threads.copy().items()))
            scheduler.working = thread
            thread.gate.put(None)
            real.join(TICK_SECONDS)
            while watchdog and real.is_alive():
                watchdog.tick()
                real.join(TICK_SECONDS)
            scheduler.threads.pop(real, None)

    end_threads()
    if run.loop.has_tasks:
        run.spawn(run.creation, run.loop.unwind)
        end_threads()
    for real in list(scheduler.started) if watchdog else []:
        real.join(1)


def _interrupt(run: Run) -> None:
    run.scheduler.has_ended = True
    if (thread := run.scheduler.working) and thread.real.is_alive():
        ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread.real.ident or 0), ctypes.py_object(Stopped))
    _unwind(run, None)
