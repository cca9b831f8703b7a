"""Responds to the simulator's lines, one run after another."""

import asyncio
import ctypes
import gc
import inspect
import json
import os
import tempfile
import threading
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from queue import Empty
from typing import IO, Any

from .. import _escapes
from .._app import App
from . import clocks, guards, loop, places, randomness, threads
from .patches import Patches
from .pytest_output import Captured
from .run import Run
from .scheduler import END, HERE, Line, Stopped
from .watchdog import TICK_SECONDS, Watchdog

_encode = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode
_decode = json.JSONDecoder().raw_decode

_patches, _patches_lock, _campaigns = Patches(), threading.Lock(), 0
_refusals = ""


@contextmanager
def patched() -> Iterator[str]:
    """Yields the file of blocked requests. Concurrent campaigns share that file and the patches."""
    global _campaigns, _refusals
    if HERE.run:
        raise RuntimeError("a visit cannot call `fuzz`")
    try:
        with _patches_lock:
            _campaigns += 1
            if _campaigns == 1:
                _refusals = os.path.join(_patches.enter_context(tempfile.TemporaryDirectory()), "refusals")
                Path(_refusals).touch()
                _patches.enter_context(_escapes.refusing(_refusals))
                for module in (clocks, randomness, threads, loop, guards):
                    module.install(_patches)
        yield _refusals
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
    has_teardown: bool
    refusals: str
    """The file in which threads and processes record the source locations of their blocked requests."""
    output: IO[bytes]
    input: IO[bytes]
    expects_outsiders: bool = field(default_factory=lambda: threading.active_count() > 1)
    """Whether an outside thread may be handling jobs that visits put into queues. Cleared when a wait times out."""
    escapes: list[str] = field(default_factory=list)
    """The source locations at which an outside thread tried to use a client on behalf of a visit."""
    exceptions: dict[str, BaseException | None] = field(default_factory=dict)
    """The source locations at which runs failed, each with its last exception."""
    captured: Captured = field(default_factory=Captured)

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
        """Returns the result of the campaign, or `END` if the simulator exited without one."""
        steps: list[Any] = []
        while line["kind"] in ("start", "finish"):
            if line["kind"] == "finish":
                line = self.exchange(steps)
                steps = []
                continue
            self.captured.discard_runs()
            run = Run(self, line)
            try:
                line = self._run(run)
            finally:
                steps = self._tear_down(run)
            self._check_escapes(run)
            after_run()
        return line

    def serve_once(self, start: Line) -> None:
        """Serves one run, and reads no line after its end."""
        run = Run(self, start)
        self._run(run)
        self.output.write(_encode(self._tear_down(run)).encode() + b"\n")
        self.output.flush()

    def collect_garbage(self) -> None:
        """Runs the finalizers of the runs' objects before real nodes are allowed again, as they may use a client.

        That includes the variables in the exceptions' frames, which stay there for a debugger.
        """
        _Finalized(self)
        gc.collect()

    def _tear_down(self, run: Run) -> list[Any]:
        """Runs `teardown`, and returns the step that reports its failure, if any."""
        if not self.has_teardown or run.app is None:
            return []
        try:
            result = run.app.teardown()
            if inspect.isawaitable(result):
                # The caller may be inside an event loop.
                with ThreadPoolExecutor(1) as pool:
                    pool.submit(asyncio.run, _awaited(result)).result()
        except KeyboardInterrupt:
            raise
        except BaseException as exception:  # noqa: BLE001 - `pytest.fail` raises no `Exception`
            mistake = places.mistake(exception)
            self.exceptions[mistake["place"]] = exception
            return [{"fail": [0, mistake]}]
        return []

    def _check_escapes(self, run: Run) -> None:
        with suppress(OSError):
            if os.path.getsize(self.refusals):
                self.escapes += Path(self.refusals).read_text(encoding="utf-8", errors="replace").splitlines()[:1]
        if self.escapes:
            raise run.refusal(self.escapes[0], _escapes.REFUSAL)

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
                self._check_escapes(run)
                watchdog.tick()
            _unwind(run, watchdog)
        except BaseException:
            _interrupt(run)
            raise
        if isinstance(result, BaseException):
            raise result
        return result


class _Finalized:
    """Turns a session's exceptions into garbage, and takes them back. Python finalizes an object only once."""

    def __init__(self, session: Session) -> None:
        self._session, self._cycle = session, self
        self._exceptions, session.exceptions = session.exceptions, {}

    def __del__(self) -> None:
        self._session.exceptions = self._exceptions


async def _awaited(awaitable: Awaitable[None]) -> None:
    await awaitable


def _unwind(run: Run, watchdog: Watchdog | None) -> None:
    """Stops the threads one at a time. Without a watchdog, abandons any thread that does not exit promptly."""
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
