"""Notices work of a visit that would escape the simulation, or would never be done."""

import gc
import multiprocessing.process
import queue
import socket
import sys
import threading
import warnings
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

from .._world import OUTSIDE_A_VISIT
from . import places, shared_state
from .patches import Patches, Real
from .scheduler import HERE

if TYPE_CHECKING:
    from .run import Run

REAL_CONNECTION = (
    "it opens a real connection or starts a process. Use a client of cartwheel for the store, and replace other "
    "services by fakes in the test"
)
OUTSIDER = (
    "a thread that the run has not started uses the client for a visit. Start the thread, or enter the test client of "
    "your framework, in `setup` or in a visit"
)
_NO_CONTEXT = "it uses a client in a greenlet or an empty `contextvars.Context`. Use a thread, or `copy_context()`"

_fed_by: "WeakKeyDictionary[object, list[str]]" = WeakKeyDictionary()
"""Has the queues that a visit has put something into, and the real threads that have read such a queue."""
_fed_unseen: list[list[str]] = []
"""A visit has fed a `SimpleQueue`. A `get` from before the campaign is not seen, so any thread may have the job."""
_collectors: set[int] = set()


def _connect(run: "Run", real: Real, connection: socket.socket, address: Any) -> Any:
    """A blocking socket takes no simulated time. The simulated event loop cannot wait for any other."""
    if connection.type == socket.SOCK_STREAM and not connection.getblocking():
        connection.close()
        run.refuse(REAL_CONNECTION)
    next(shared_state.CONNECTIONS)
    return real(connection, address)


def _put(run: "Run", real: Real, jobs: object, *arguments: Any, **options: Any) -> Any:
    _fed_by[jobs] = run.session.escapes
    if isinstance(jobs, queue.SimpleQueue):
        _fed_unseen[:] = [run.session.escapes]
    run.visit.has_queued = not run.visit.children
    return real(jobs, *arguments, **options)


def _taking(real: Real) -> Real:
    def take(jobs: object, *arguments: Any, **options: Any) -> Any:
        job = real(jobs, *arguments, **options)
        if HERE.run is None and jobs in _fed_by and threading.current_thread() is not threading.main_thread():
            _fed_by[threading.current_thread()] = _fed_by[jobs]
        return job

    return take


def _before_real_request() -> None:
    if HERE.run:
        HERE.run.refuse(_NO_CONTEXT)
    for unseen in _fed_unseen if threading.current_thread() is not threading.main_thread() else []:
        _fed_by[threading.current_thread()] = unseen
    if (escapes := _fed_by.get(threading.current_thread())) is not None:
        escapes.append(places.place(places.stack(sys._getframe())))
        raise RuntimeError(OUTSIDER)


def _on_collection(phase: str, _: object) -> None:
    (_collectors.add if phase == "start" else _collectors.discard)(threading.get_ident())


def _on_dropped_coroutine(run: "Run", real: Real, coroutine: Any) -> None:
    """What the garbage collector finds may come from another visit, or another test."""
    if threading.get_ident() not in _collectors and not run.visit.dropped_coroutine:
        message = f"`{coroutine.__qualname__}` was never awaited, so it has not run. Put `await` before the call"
        run.visit.dropped_coroutine = {"place": run.place(), "message": message}


def install(patches: Patches) -> None:
    for name in ("connect", "connect_ex"):
        patches.attribute(socket.socket, name, _connect)
    patches.attribute(multiprocessing.process.BaseProcess, "start", lambda run, *_: run.refuse(REAL_CONNECTION))
    for kind in (queue.Queue, queue.LifoQueue, queue.PriorityQueue):
        patches.attribute(kind, "_put", _put)
        patches.set(kind, "_get", _taking(kind._get))
    for name in ("put", "put_nowait"):
        patches.attribute(queue.SimpleQueue, name, _put)
    patches.set(queue.SimpleQueue, "get", _taking(queue.SimpleQueue.get))
    patches.attribute(warnings, "_warn_unawaited_coroutine", _on_dropped_coroutine)
    patches.callback(_fed_unseen.clear)
    gc.callbacks.append(_on_collection)
    patches.callback(gc.callbacks.remove, _on_collection)


# The guard stays after a campaign, because a thread may still have jobs of its visits then.
OUTSIDE_A_VISIT.append(_before_real_request)
