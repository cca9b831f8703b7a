"""Makes the threads that a visit starts part of its run, and lets them wait for each other in simulated time.

Conditions, events, semaphores, queues and futures all wait on a lock, so they need no patches of their own.
"""

import subprocess
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any
from weakref import WeakSet

from .errors import assertion_in
from .patches import Patches, Real
from .scheduler import HERE, outside
from .visits import VisitState

if TYPE_CHECKING:
    from .run import Run

_OUTSIDER_SECONDS_MAX = 2.0
_used_outside: WeakSet[Any] = WeakSet()


def _is_free(lock: Any) -> bool:
    """Before Python 3.14, an `RLock` only exposes its state in its `repr`."""
    return not lock.locked() if hasattr(lock, "locked") else repr(lock).startswith("<unlocked")


def _acquire_with(real: Real) -> Real:
    def acquire(lock: Any, blocking: bool = True, timeout: float = -1) -> Any:
        run = HERE.run
        if run is None:
            _used_outside.add(lock)
        if run is None or not blocking:
            return real(lock, blocking, timeout)
        while not real(lock, False):
            # A real thread may hold a logging lock, or be working on a job for the visit. That takes no simulated time.
            if lock in _used_outside or (run.session.expects_outsiders and run.visit.has_queued):
                if real(lock, True, _OUTSIDER_SECONDS_MAX):
                    break
                _used_outside.discard(lock)
                run.session.expects_outsiders = False
            if not run.scheduler.wait_until(lambda: _is_free(lock), None if timeout < 0 else timeout):
                return False
        return True

    return acquire


def _acquire_restore(run: "Run", real: Real, lock: Any, state: object) -> None:
    lock.acquire()
    lock.release()
    real(lock, state)


def _get(run: "Run", real: Real, queue: SimpleQueue[Any], block: bool = True, timeout: float | None = None) -> Any:
    run.scheduler.wait_until(queue.qsize, timeout if block else 0)
    return real(queue, False)


def _start(run: "Run", real: Real, thread: threading.Thread) -> None:
    if thread.ident is not None:
        real(thread)
    if run.scheduler.has_ended:
        run.stop()
    visit, target = run.visit, thread.run

    def work() -> None:
        try:
            with suppress(SystemExit):
                target()
        finally:
            visit.children -= 1

    visit.children += 1
    run.spawn(visit, work, thread)


def _join(run: "Run", real: Real, thread: threading.Thread, timeout: float | None = None) -> None:
    if thread not in run.scheduler.started or thread is threading.current_thread():
        _really(run, real, thread, timeout)
    else:
        run.scheduler.wait_until(lambda: thread not in run.scheduler.threads, timeout)


def _is_alive(run: "Run", real: Real, thread: threading.Thread) -> Any:
    return thread in run.scheduler.threads if thread in run.scheduler.started else real(thread)


def _really(run: "Run", real: Real, *arguments: Any, **options: Any) -> Any:
    with outside():
        return real(*arguments, **options)


class _Job(Future[Any]):
    """A future whose hash does not depend on its address, so that a set of futures has the same order in each run."""

    def __init__(self, number: int, visit: VisitState, work: Callable[[], Any]) -> None:
        super().__init__()
        self._number, self.visit, self._work, self._is_seen = number, visit, work, False

    def __hash__(self) -> int:
        return self._number

    def result(self, timeout: float | None = None) -> Any:
        self.exception(timeout)
        return super().result()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        exception = super().exception(timeout)
        self._is_seen = True
        return exception

    def add_done_callback(self, fn: Callable[[Future[Any]], object]) -> None:
        """Reports a failed assertion in the callback, which a future would only log."""

        def call(job: Future[Any]) -> None:
            try:
                fn(job)
            except AssertionError as assertion:
                if run := HERE.run:
                    run.fail(self.visit, assertion)

        super().add_done_callback(call)

    def _get_snapshot(self) -> Any:
        """asyncio reads a future through this method since Python 3.15."""
        self._is_seen = True
        return super()._get_snapshot()  # type: ignore[misc]

    def _unhandled(self) -> BaseException | None:
        return assertion_in(self.exception()) if self._is_seen else self.exception()

    def execute(self, run: "Run") -> None:
        self.visit.enter()
        if self.set_running_or_notify_cancel():
            try:
                self.set_result(self._work())
            except BaseException as exception:  # noqa: BLE001 - the future carries it
                run.failed_children.append((self.visit, self._unhandled))
                self.set_exception(exception)
        self.visit.children -= 1


class _Pool:
    """Runs an executor's jobs on threads of the run, because the executor's own threads may outlive the run."""

    def __init__(self) -> None:
        self.jobs: deque[_Job] = deque()
        self.threads = 0

    def work(self, run: "Run", executor: Any) -> None:
        if hasattr(executor, "_create_worker_context"):
            executor._create_worker_context().initialize()
        elif executor._initializer:
            executor._initializer(*executor._initargs)
        while self.jobs and not run.scheduler.has_ended:
            self.jobs.popleft().execute(run)
        self.threads -= 1


def _submit(run: "Run", real: Real, executor: Any, function: Real, /, *arguments: Any, **options: Any) -> Any:
    if executor._shutdown:
        return real(executor, function)
    pool = run.pools.setdefault(executor, _Pool())
    job = _Job(next(run.numbers), run.live_visit(), lambda: function(*arguments, **options))
    pool.jobs.append(job)
    job.visit.children += 1
    if pool.threads < executor._max_workers:
        pool.threads += 1
        run.spawn(job.visit, lambda: pool.work(run, executor))
    return job


def _shutdown(run: "Run", real: Real, executor: Any, wait: bool = True, *, cancel_futures: bool = False) -> None:
    real(executor, wait=False)
    pool = run.pools.get(executor, _Pool())
    for job in list(pool.jobs) if cancel_futures else []:
        job.cancel()
    if wait:
        run.scheduler.wait_until(lambda: not pool.threads)


def install(patches: Patches) -> None:
    for lock in (threading.Lock(), threading.RLock()):
        acquire = _acquire_with(type(lock).acquire)
        patches.set(type(lock), "acquire", acquire)
        patches.set(type(lock), "__enter__", acquire)
    patches.attribute(type(threading.RLock()), "_acquire_restore", _acquire_restore)
    patches.attribute(SimpleQueue, "get", _get)
    patches.attribute(threading.Thread, "start", _start)
    patches.attribute(threading.Thread, "join", _join)
    patches.attribute(threading.Thread, "is_alive", _is_alive)
    patches.attribute(ThreadPoolExecutor, "submit", _submit)
    patches.attribute(ThreadPoolExecutor, "shutdown", _shutdown)
    # A child process runs in real time, so its timeouts must be real too.
    for name in ("wait", "communicate"):
        patches.attribute(subprocess.Popen, name, _really)
