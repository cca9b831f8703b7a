"""Event loops whose timers are driven by the simulator."""

import asyncio
import asyncio.mixins
import sys
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context
from typing import TYPE_CHECKING, Any, NoReturn

from . import clocks
from .errors import assertion_in
from .guards import REAL_CONNECTION
from .patches import Patches, Real, switch
from .scheduler import HERE, SimulatedThread, Stopped, ns
from .visits import VISIT, pending_assertion

if TYPE_CHECKING:
    from .run import Run

_ROUNDS_AT_ONCE_MAX = 200
_ROUNDS_NS = ns(0.001)
_CANCELLATIONS_MAX = 10


class _Task(asyncio.Task[Any]):
    """A task whose hash does not depend on its address, so that a set of tasks has the same order in each run."""

    def __init__(self, number: int, coroutine: Any, **options: Any) -> None:
        self._number = number
        super().__init__(coroutine, **options)

    def __hash__(self) -> int:
        return self._number

    def cancel(self, msg: Any = None) -> bool:
        """Reports any assertion error that is propagating, because the cancellation would replace it."""
        if (run := HERE.run) and not self.done() and (assertion := pending_assertion(self)):
            run.fail(run.visit, assertion)
        return super().cancel(msg)


class _Callbacks:
    """The callbacks that one thread has to run."""

    def __init__(self, run: "Run") -> None:
        self._scheduler = run.scheduler
        self._idle: SimulatedThread | None = None
        self._rounds = 0
        self.handles: deque[asyncio.Handle] = deque()

    def add(self, handle: asyncio.Handle) -> None:
        self.handles.append(handle)
        if self._idle:
            self._scheduler.ready.append(self._idle)
            self._idle = None

    def run_round(self) -> None:
        self._rounds += 1
        if not self.handles:
            self._idle, self._rounds = HERE.thread, 0
            self._scheduler.park()
        elif self._rounds % _ROUNDS_AT_ONCE_MAX == 0:
            # A task that polls with `sleep(0)` must not keep time from advancing.
            self._scheduler.sleep(_ROUNDS_NS * (self._rounds // _ROUNDS_AT_ONCE_MAX))
        for _ in range(len(self.handles)):
            if not (handle := self.handles.popleft()).cancelled():
                handle._run()


class Loop(asyncio.BaseEventLoop):
    _asyncgen_firstiter_hook: Any
    _asyncgen_finalizer_hook: Any
    _check_closed: Callable[[], None]
    _check_running: Callable[[], None]

    def __init__(self, run: "Run") -> None:
        self._run, self._callbacks = run, _Callbacks(run)
        self._tickets: dict[int, int] = {}
        self._tasks: dict[asyncio.Task[Any], None] = {}
        self._threads = 0
        super().__init__()

    def is_running(self) -> bool:
        return self._threads > 0

    def run_forever(self) -> None:
        self._check_closed()
        self._check_running()
        self.call_soon(lambda: None)
        self._serve(self._callbacks, lambda: self._stopping)

    def _serve(self, callbacks: _Callbacks, is_done: Callable[[], bool]) -> None:
        hooks = sys.get_asyncgen_hooks()
        sys.set_asyncgen_hooks(self._asyncgen_firstiter_hook, self._asyncgen_finalizer_hook)
        asyncio._set_running_loop(self)
        self._threads += 1
        try:
            callbacks.run_round()
            while not is_done():
                callbacks.run_round()
        finally:
            self._threads -= 1
            self._stopping: bool = False
            asyncio._set_running_loop(None)
            sys.set_asyncgen_hooks(*hooks)

    def _add(self, handle: Any) -> None:
        self._callbacks.add(handle)

    def call_soon(self, callback: Any, *arguments: Any, context: Context | None = None) -> Any:  # type: ignore[override]
        self._check_closed()
        handle = asyncio.Handle(callback, arguments, self, context)
        self._add(handle)
        return handle

    call_soon_threadsafe = call_soon  # type: ignore[assignment]

    def time(self) -> float:
        return clocks.monotonic_ns(self._run) / 1e9

    def call_at(self, when: float, *arguments: Any, **options: Any) -> Any:  # type: ignore[override]
        return self.call_later(when - self.time(), *arguments, **options)

    def call_later(self, delay: float, callback: Any, *arguments: Any, context: Context | None = None) -> Any:  # type: ignore[override]
        handle = asyncio.TimerHandle(self.time() + delay, callback, arguments, self, context)

        def on_time() -> None:
            del self._tickets[id(handle)]
            self._add(handle)

        if delay > 0:
            self._tickets[id(handle)] = self._run.scheduler.after(clocks.at_least_ns(delay), on_time)
        else:
            self._add(handle)
        return handle

    def _timer_handle_cancelled(self, handle: asyncio.TimerHandle) -> None:
        self._run.scheduler.abandon(self._tickets.pop(id(handle), 0))

    def create_task(self, coro: Any, **options: Any) -> asyncio.Task[Any]:
        run, visit = self._run, self._run.visit
        if options.get("context") is not None and VISIT not in options["context"]:
            options["context"].run(visit.enter)
        task: Any = (
            super().create_task(coro, **options)
            if self.get_task_factory()
            else _Task(next(run.numbers), coro, loop=self, **options)
        )

        def on_done(task: Any) -> None:
            del self._tasks[task]
            visit.children -= 1
            visit.has_cancelled_task |= task.cancelled()
            if assertion := assertion_in(task._exception):
                run.failed_children.append((visit, lambda: assertion))
            elif task._log_traceback:
                run.failed_children.append((visit, lambda: task.exception() if task._log_traceback else None))

        self._tasks[task] = None
        visit.children += 1
        task.add_done_callback(on_done)
        return task  # type: ignore[no-any-return]

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        """Only reports callbacks, because the garbage collector reports futures at unpredictable times."""
        if "handle" in context or ("task" in context and "exception" in context):
            self._run.fail(self._run.visit, context["exception"])

    def _refuse(self, *_: Any, **__: Any) -> NoReturn:
        self._run.refuse(REAL_CONNECTION)

    getaddrinfo = sock_connect = sock_recv = sock_sendall = sock_accept = add_reader = add_writer = _refuse  # type: ignore[assignment]
    create_connection = create_unix_connection = create_server = create_datagram_endpoint = _refuse
    subprocess_exec = subprocess_shell = _refuse


class SharedLoop(Loop):
    """The loop that runs all async visits, so that they can share tasks and locks.

    Each client's callbacks have their own thread. So a blocking call only stalls that client's tasks, as it would stall
    one process in production, and hides no races with other clients.
    """

    def __init__(self, run: "Run") -> None:
        super().__init__(run)
        self._of_client: dict[int, _Callbacks] = {}

    def __del__(self) -> None:
        """There is nothing to close."""

    @property
    def has_tasks(self) -> bool:
        return bool(self._tasks)

    def _add(self, handle: Any) -> None:
        if self._run.scheduler.has_ended:
            self._callbacks.add(handle)
            return
        visit = handle._context.get(VISIT) or self._run.visit
        if visit.client not in self._of_client:
            callbacks = self._of_client[visit.client] = _Callbacks(self._run)
            self._run.spawn(self._run.creation, lambda: self._serve_client(callbacks))
        self._of_client[visit.client].add(handle)

    def _serve_client(self, callbacks: _Callbacks) -> None:
        HERE.thread.shared_loop = self
        self._serve(callbacks, lambda: False)

    def unwind(self) -> None:
        """Cancels all tasks, so that they release any locks that outlive the run."""
        for callbacks in self._of_client.values():
            self._callbacks.handles += callbacks.handles
        for _ in range(_CANCELLATIONS_MAX):
            for task in self._tasks:
                task.cancel()
            with suppress(Stopped):
                self._serve(self._callbacks, lambda: False)
        for task in self._tasks:
            with suppress(BaseException):
                task.get_coro().close()


def _set(run: "Run", real: Real, members: Any = ()) -> Any:
    """`as_completed` puts coroutines into a set, and would start them in the order of their addresses."""
    members = list(members)
    return dict.fromkeys(members) if any(map(asyncio.iscoroutine, members)) else real(members)


def install(patches: Patches) -> None:
    for module in (asyncio, asyncio.events):
        patches.attribute(module, "new_event_loop", lambda run, real: Loop(run))
    patches.set(asyncio.tasks, "set", switch(set, _set))
    # A module-level lock or queue would stay bound to the first run's loop.
    patches.attribute(asyncio.mixins._LoopBoundMixin, "_get_loop", lambda *_: asyncio.get_running_loop())
