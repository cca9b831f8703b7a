"""Lets one thread of a run execute at a time, in an order that only depends on the simulator's lines.

The scheduler has no thread of its own. A thread that has to wait looks for the next runnable one. If there is none, it
sends the steps of all threads and reads the next line. Only then does simulated time advance.
"""

import asyncio
import math
import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any
from weakref import WeakSet

if TYPE_CHECKING:
    from .run import Run

Line = dict[str, Any]

END: Line = {"kind": "end"}
_SECONDS_MAX = 2**32
real_get, real_put = SimpleQueue.get, SimpleQueue.put


class Stopped(asyncio.CancelledError):
    """Unwinds a visit that has crashed, or whose run is over. A task group that serves other visits survives it."""


class SimulatedThread:
    def __init__(self, real: threading.Thread) -> None:
        self.real = real
        self.gate: SimpleQueue[None] = SimpleQueue()
        self.shared_loop: asyncio.AbstractEventLoop | None = None


class _Here(threading.local):
    run: "Run | None" = None
    """`None` in threads that no run has started, which see the real world."""
    thread: SimulatedThread


HERE = _Here()


@contextmanager
def outside() -> Iterator[None]:
    """Lets the thread see the real world without giving up its turn."""
    run, HERE.run = HERE.run, None
    try:
        yield
    finally:
        HERE.run = run


def ns(seconds: float) -> int:
    return 0 if seconds < 0 else math.ceil(seconds * 1e9) if seconds < _SECONDS_MAX else _SECONDS_MAX * 10**9


class Scheduler:
    def __init__(self, run: "Run", exchange: Callable[[list[Any]], Line]) -> None:
        self._run, self._exchange = run, exchange
        self._conditions: dict[SimulatedThread, Callable[[], object]] = {}
        self._on_reply: dict[int, Callable[[Line], object]] = {}
        self._tickets = 0
        self.ready: deque[SimulatedThread] = deque()
        self.threads: dict[threading.Thread, SimulatedThread] = {}
        """The threads that have not exited."""
        self.started: WeakSet[threading.Thread] = WeakSet()
        self.working: SimulatedThread | None = None
        """`None` while the simulator is running."""
        self.steps: list[Any] = []
        self.now_ns = self.lines = self.clock_reads = 0
        self.has_ended = False
        self.result: SimpleQueue[Line | BaseException] = SimpleQueue()
        """The first line that does not belong to this run, or the reason to abort the campaign."""

    def start(self, real: threading.Thread, work: Callable[[], None]) -> SimulatedThread:
        thread = SimulatedThread(real)

        def run() -> None:
            del real.run
            try:
                real_get(thread.gate)
                HERE.run, HERE.thread = self._run, thread
                work()
                if not self.has_ended:
                    del self.threads[real]
                    self.pass_turn()
            except BaseException as exception:  # noqa: BLE001 - `fuzz` raises it
                self.end(exception)
            HERE.run = None

        # A permanently blocked thread must not keep the interpreter from exiting.
        real.daemon, vars(real)["run"] = True, run
        with outside():
            threading.Thread.start(real)
        self.threads[real] = thread
        self.started.add(real)
        self.ready.append(thread)
        return thread

    def end(self, result: Line | BaseException) -> None:
        self.has_ended = True
        real_put(self.result, result)

    def ticket(self, on_reply: Callable[[Line], object]) -> int:
        self._tickets += 1
        self._on_reply[self._tickets] = on_reply
        return self._tickets

    def abandon(self, ticket: int) -> None:
        if self._on_reply.pop(ticket, None):
            self.steps.append({"abandon": ticket})

    def after(self, delay_ns: int, callback: Callable[[], object]) -> int:
        """Returns the ticket of the timer."""
        end_ns = self.now_ns + delay_ns

        def on_reply(_: Line) -> None:
            if self.now_ns >= end_ns:
                callback()
            else:
                # The simulator limits the length of one sleep.
                self._on_reply[ticket] = on_reply
                self.steps.append({"sleep": [ticket, end_ns - self.now_ns]})

        ticket = self.ticket(on_reply)
        self.steps.append({"sleep": [ticket, delay_ns]})
        return ticket

    def expects_reply(self) -> bool:
        return bool(self._on_reply)

    def sleep(self, delay_ns: int) -> None:
        thread = HERE.thread
        self.after(delay_ns, lambda: self.ready.append(thread))
        self.park()

    def wait_until(self, condition: Callable[[], object], seconds: float | None = None) -> bool:
        """Returns whether the condition holds. Other threads evaluate it, so it must have no side effects."""
        if condition() or (seconds is not None and seconds <= 0):
            return bool(condition())
        late: list[bool] = []
        ticket = 0 if seconds is None else self.after(ns(seconds), lambda: late.append(True))
        self._conditions[HERE.thread] = lambda: late or condition()
        self.park()
        self.abandon(ticket)
        return not late

    def park(self) -> None:
        """Blocks until this thread has been made ready and its turn has come."""
        thread = HERE.thread
        if not self.has_ended:
            # A task that blocks its thread must let the other threads of its loop run their tasks.
            task = thread.shared_loop and asyncio.current_task(thread.shared_loop)
            if task:
                asyncio.tasks._leave_task(task.get_loop(), task)
            self.pass_turn()
            real_get(thread.gate)
            if task:
                with suppress(RuntimeError):
                    asyncio.tasks._enter_task(task.get_loop(), task)
        if self.has_ended:
            self._run.stop()

    def pass_turn(self) -> None:
        while not self.has_ended:
            if self.ready:
                self.working = self.ready.popleft()
                real_put(self.working.gate, None)
                return
            for thread, condition in self._conditions.items():
                if condition():
                    del self._conditions[thread]
                    self.ready.append(thread)
                    break
            else:
                self._handle_next_line()

    def _handle_next_line(self) -> None:
        self._run.report_failed_children()
        self.working, steps = None, []
        # The simulator accepts no steps in response to the start of a run.
        if self.lines:
            steps, self.steps = self.steps, []
        line = self._exchange(steps)
        if "now_ns" not in line:
            self.end(line)
            return
        self.now_ns, self.lines, self.clock_reads = line["now_ns"], self.lines + 1, 0
        if line["kind"] == "begin":
            self._run.begin(line)
        elif line["kind"] == "kill":
            self._run.crash(self._run.visits[line["client"]])
        elif on_reply := self._on_reply.pop(line["ticket"], None):
            on_reply(line)
