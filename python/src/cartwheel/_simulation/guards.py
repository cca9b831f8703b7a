"""Detects work by a visit that would escape the simulation, or would never run."""

import gc
import multiprocessing.process  # noqa: F401 - `install` looks it up
import os
import queue
import socket
import sys
import threading
import warnings
from collections.abc import MutableMapping
from contextlib import nullcontext
from typing import TYPE_CHECKING, Any
from weakref import WeakSet

from .. import _escapes
from . import shared_state
from .patches import Patches, Real
from .scheduler import HERE

if TYPE_CHECKING:
    from .run import Run

REAL_CONNECTION = (
    "it opens a real connection or starts a process. Use a cartwheel client for the store, and replace other "
    "services with fakes in the test"
)
_NO_CONTEXT = "it uses a client in a greenlet or an empty `contextvars.Context`. Use a thread, or `copy_context()`"

_SUBTESTS = [
    ("unittest", "TestCase", "subTest"),
    ("_pytest.subtests", "Subtests", "test"),
    ("pytest_subtests.plugin", "SubTests", "test"),
]
"""These would swallow a failed assertion, and report it without its seed or, in a worker, not at all."""

_FIXED_ENVIRONMENT = "it starts a process with an environment that cannot be changed. Pass a `dict` as `env`"
_WORK_FOR_PROCESSES = [
    ("multiprocessing.process", "BaseProcess", "start"),
    ("multiprocessing.pool", "Pool", "_check_running"),
    ("concurrent.futures.process", "ProcessPoolExecutor", "submit"),
]
"""A pool whose module has not been imported yet has no workers, and cannot start any."""
_STARTS_OF_PROCESSES = frozenset(["subprocess.Popen", "os.exec", "os.posix_spawn", "os.spawn"])

_fed: WeakSet[object] = WeakSet()
"""The queues that a visit has added to, the real threads that have read from them, and the greenlets of visits."""
_environments: list[MutableMapping[str, str]] = []
"""The application's own environment dictionaries to which the variable for subprocesses was added."""
_collectors: set[int] = set()


def _connect(run: "Run", real: Real, connection: socket.socket, address: Any) -> Any:
    """A blocking socket takes no simulated time. The simulated event loop cannot wait for a non-blocking one."""
    if connection.type == socket.SOCK_STREAM and not connection.getblocking():
        connection.close()
        run.refuse(REAL_CONNECTION)
    next(shared_state.CONNECTIONS)
    return real(connection, address)


def _put(run: "Run", real: Real, jobs: object, *arguments: Any, **options: Any) -> Any:
    _fed.add(jobs)
    run.visit.has_queued = not run.visit.children
    return real(jobs, *arguments, **options)


def _taking(real: Real) -> Real:
    def take(jobs: object, *arguments: Any, **options: Any) -> Any:
        job = real(jobs, *arguments, **options)
        if HERE.run is None and jobs in _fed and threading.current_thread() is not threading.main_thread():
            _fed.add(threading.current_thread())
        return job

    return take


def _works_for_visit() -> bool:
    if HERE.run:
        HERE.run.refuse(_NO_CONTEXT)
    return threading.current_thread() in _fed or _is_greenlet_of_visit()


def _is_greenlet_of_visit() -> bool:
    return "greenlet" in sys.modules and sys.modules["greenlet"].getcurrent() in _fed


def _on_greenlet(greenlet: object) -> None:
    if HERE.run or _is_greenlet_of_visit():
        _fed.add(greenlet)


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    """Passes the variable on to a subprocess that does not inherit the environment."""
    if event in _STARTS_OF_PROCESSES and (run := HERE.run):
        environment = os.environ if arguments[-1] is None else arguments[-1]
        if _escapes.VARIABLE not in environment:
            if not isinstance(environment, MutableMapping):
                run.refuse(_FIXED_ENVIRONMENT)
            environment[_escapes.VARIABLE] = run.session.refusals
            _environments.append(environment)


def _restore_environments() -> None:
    while _environments:
        _environments.pop().pop(_escapes.VARIABLE, None)


def _on_collection(phase: str, _: object) -> None:
    (_collectors.add if phase == "start" else _collectors.discard)(threading.get_ident())


def _on_dropped_coroutine(run: "Run", real: Real, coroutine: Any) -> None:
    """Ignores coroutines that the garbage collector finds, because they may come from another visit or test."""
    if threading.get_ident() not in _collectors and not run.visit.dropped_coroutine:
        message = f"`{coroutine.__qualname__}` was never awaited, so it has not run. Put `await` before the call"
        run.visit.dropped_coroutine = {"place": run.place(), "message": message}


def install(patches: Patches) -> None:
    for name in ("connect", "connect_ex"):
        patches.attribute(socket.socket, name, _connect)
    for module, owner, method in _WORK_FOR_PROCESSES:
        if module in sys.modules:
            patches.attribute(
                getattr(sys.modules[module], owner), method, lambda run, *_, **__: run.refuse(REAL_CONNECTION)
            )
    for module, owner, method in _SUBTESTS:
        if module in sys.modules:
            patches.attribute(getattr(sys.modules[module], owner), method, lambda *_, **__: nullcontext())
    for kind in (queue.Queue, queue.LifoQueue, queue.PriorityQueue):
        patches.attribute(kind, "_put", _put)
        patches.set(kind, "_get", _taking(kind._get))
    for name in ("put", "put_nowait"):
        patches.attribute(queue.SimpleQueue, name, _put)
    patches.set(queue.SimpleQueue, "get", _taking(queue.SimpleQueue.get))
    patches.attribute(warnings, "_warn_unawaited_coroutine", _on_dropped_coroutine)
    patches.callback(_restore_environments)
    if gevent := sys.modules.get("gevent"):
        gevent.Greenlet.add_spawn_callback(_on_greenlet)
        patches.callback(gevent.Greenlet.remove_spawn_callback, _on_greenlet)
    gc.callbacks.append(_on_collection)
    patches.callback(gc.callbacks.remove, _on_collection)


# The guard stays installed after a campaign, because a thread may still have jobs from its visits.
_escapes.GUARDS.append(_works_for_visit)
sys.addaudithook(_audit)
