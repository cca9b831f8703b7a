"""A single run of an application: starts its visits, and reports to the simulator how each of them ends."""

import asyncio
import inspect
import itertools
import sys
import threading
from collections import Counter
from collections.abc import Awaitable, Callable
from contextvars import copy_context
from functools import partial
from types import AsyncGeneratorType, GeneratorType
from typing import TYPE_CHECKING, Any, NoReturn, TypeVar

from .. import App, AsyncClient, Client, Error, Failure, Refused, Siblings, Visit
from .._app import Stream, untested_python
from .._world import Simulated
from . import native_locks, places
from .errors import Trouble, assertion_in, causes, failure_behind, leaves
from .loop import SharedLoop
from .scheduler import HERE, Line, Scheduler, SimulatedThread, Stopped, ns
from .unwinding import Unwinder
from .visits import VISIT, VisitState, identity_of
from .world import AsyncWorld, World

if TYPE_CHECKING:
    from .session import Session

__tracebackhide__ = True

T = TypeVar("T")

_MET = {
    "TimedOut": "timed_out",
    "QuorumUnmet": "quorum_unmet",
    "Unreachable": "unreachable",
    "Broken": "broken",
    "Overloaded": "overloaded",
    "ConditionFailed": "condition_failed",
}
_VISIT_NS_MAX = ns(600)
_WATCH_NS_MIN = ns(0.1)
_CHECK_CHILDREN_SECONDS_MAX = 60

_EARLIER_RUN = "it uses the `v` or `v.client` of an earlier run. Keep them in `self`, which is new in each run"
_ENDLESS = (
    "it has not ended after ten simulated minutes, and waits here. Look for a deadlock, an infinite loop, or a "
    "thread or task that was started outside of the run: start that in `setup`"
)


FailedChild = Callable[[], BaseException | None]
"""Returns a task's exception, unless the application has retrieved it."""


class Run:
    def __init__(self, session: "Session", start: Line) -> None:
        app, self.session = session.app, session
        self.seed: int = start["seed"]
        self.epoch_ns: int = start["epoch_ns"]
        self.locates: bool = start.get("locates", False)
        self.trouble = Trouble()
        self.scheduler = Scheduler(self, session.exchange)
        self.loop = SharedLoop(self)
        self.random = Stream(self.seed)
        self.numbers = itertools.count(1)
        self.seeded_generators: set[int] = set()
        self.pools: dict[object, Any] = {}
        self.failed_children: list[tuple[VisitState, FailedChild]] = []
        self.blocked_at_line = -1
        """The last simulator line after which a thread was blocked in native code for a while."""
        self._class, self._unwinder = app, Unwinder()
        self._crashes = session.crashes if start["allows_crashes"] else 0
        self._clocks: list[list[list[int]]] = start["clocks"]
        self._instances: dict[int, dict[object, Any]] = {}
        self.app: App | None = None
        self._context = copy_context()
        self.visits: dict[int, VisitState] = {}
        self._seeds: Counter[object] = Counter()
        self._idle: dict[int, tuple[SimulatedThread, list[tuple[VisitState, Visit]]]] = {}
        self._async_methods: set[str] = set()
        self._is_watching = self._has_crashed = False
        token = object()
        self._clusters = [
            Simulated(token, len(nodes), World(self, nodes), AsyncWorld(self, nodes), self._on_error)
            for nodes in start["nodes"]
        ]
        self._clients = [
            Client(_names(cluster), **app.client_options, _world=cluster.world) for cluster in self._clusters
        ]
        self._async_clients: dict[Client, AsyncClient] = {}
        self.creation = VisitState("__init__", 0, 0, self._clusters[0], str(self.seed), 0, ending="done")

    @property
    def visit(self) -> VisitState:
        return VISIT.get(self.creation)

    def start(self) -> None:
        def create() -> None:
            self.creation.enter()
            self.app = self._class()
            self._async_methods = {name for name, _ in inspect.getmembers(self._class, inspect.iscoroutinefunction)}

        self.scheduler.start(threading.Thread(name="application"), partial(self._context.copy().run, create))
        self.scheduler.pass_turn()

    def spawn(self, visit: VisitState, work: Callable[[], object], real: threading.Thread | None = None) -> None:
        def run() -> None:
            visit.enter()
            try:
                work()
            except BaseException as exception:  # noqa: BLE001 - `pytest.fail` raises no `Exception`
                self.fail(visit, exception)

        self.scheduler.start(real or threading.Thread(name=f"client {visit.client + 1}"), run)

    def begin(self, line: Line) -> None:
        client, name = line["client"], line["name"]
        # Two visits can have the same seed, but must not generate the same UUID.
        seed = line["seed"] if line["id"] else f"{name} {self.seed}"
        self._seeds[seed] += 1
        visit = self.visits[client] = VisitState(
            name, line["id"], client, self._clusters[client], f"{seed} {self._seeds[seed]}", line["now_ns"]
        )
        if visit.id:
            if line["follows_crash"]:
                self._instances.pop(client, None)
            visit.clock = self._clocks[client]
            visit.instances = self._instances.setdefault(client, {})
        job = visit, Visit(self, self._clients[client], line["id"], line["seed"])
        if not self._is_watching:
            self._watch()
        if name in self._async_methods:
            self._call(*job)
        elif client in self._idle:
            thread, jobs = self._idle.pop(client)
            jobs.append(job)
            self.scheduler.ready.append(thread)
        else:
            self.spawn(visit, partial(self._context.copy().run, self._serve, [job]))

    def _serve(self, jobs: list[tuple[VisitState, Visit]]) -> None:
        """A client reuses its thread, unless that thread is still unwinding a crash when the next visit starts."""
        self.scheduler.wait_until(lambda: self.app is not None)
        while True:
            visit, v = jobs.pop()
            visit.enter()
            visit.thread = HERE.thread.real
            self._call(visit, v)
            visit.thread = None
            self._unwinder.forget_thread()
            if visit.client in self._idle:
                return
            self._idle[visit.client] = HERE.thread, jobs
            self.scheduler.park()

    def _call(self, visit: VisitState, v: Visit) -> None:
        try:
            result = getattr(self.app, visit.name)(v)
        except BaseException as exception:  # noqa: BLE001
            self._on_exception(visit, exception)
            return
        if result is not None and inspect.isawaitable(result):
            context = self._context.copy()
            context.run(visit.enter)
            visit.task = context.run(self.loop.create_task, self._await(visit, result))
        else:
            self._on_return(visit, result)

    async def _await(self, visit: VisitState, awaitable: Awaitable[Any]) -> None:
        try:
            result = await awaitable
            while inspect.iscoroutine(result):
                result = await result
        except BaseException as exception:  # noqa: BLE001
            self._on_exception(visit, exception)
        else:
            self._on_return(visit, result)

    def _on_return(self, visit: VisitState, result: object) -> None:
        if isinstance(result, GeneratorType | AsyncGeneratorType):
            name = f"{self._class.__name__}.{visit.name}"
            self.scheduler.end(TypeError(f"{name} returns a generator, which would never run; remove its `yield`"))
        elif result is False and visit.name == "check":
            place = f"{self._class.__name__}.check"
            self._end(visit, {"failed": {"place": place, "message": "it has returned False"}})
        # A task that is cancelled before it starts drops its coroutines, which is not a bug.
        elif visit.dropped_coroutine and not visit.has_cancelled_task:
            self._end(visit, {"failed": visit.dropped_coroutine})
        elif visit.name == "check" and visit.children:
            self.spawn(visit, partial(self._end_after_children, visit))
        else:
            self._end(visit, "done")

    def _end_after_children(self, check: VisitState) -> None:
        """Waits for the check's tasks. The run ends with the check, so their assertions would otherwise not run."""
        self.scheduler.wait_until(lambda: not check.children, _CHECK_CHILDREN_SECONDS_MAX)
        self._end(check, "done")

    def _on_exception(self, visit: VisitState, exception: BaseException) -> None:
        if visit.ending == "crashed" and assertion_in(exception):
            self.fail(visit, exception)
        if visit.ending or self.scheduler.has_ended:
            return
        exception, failure = self._judge(visit, exception)
        # The simulator checks requests that nodes reject, but does not see those that the client itself rejects.
        is_invalid = type(failure) is Refused and visit.last_status < 400 and not self._class.allow_invalid_requests
        # A crash also takes down the visits that are waiting for one of its tasks.
        if self._has_crashed and isinstance(exception, asyncio.CancelledError):
            exception = failure = Stopped().with_traceback(exception.__traceback__)
        # No error is excused in the check, and the application's own has the better message.
        if is_invalid or failure is None or (visit.name == "check" and not isinstance(exception, Error | Stopped)):
            self._end(visit, {"failed": self._mistake(visit, exception)})
        elif not isinstance(failure, Stopped):
            if isinstance(failure, TimeoutError):
                self.scheduler.steps.append({"met": [visit.client, "timed_out"]})
            self._end(visit, {"error": places.text(exception if isinstance(exception, Error) else repr(exception))})
        elif visit.id:
            self._end(visit, "crashed")
        else:
            message = "it waits for a task of a visit that has crashed. Use `gather(..., return_exceptions=True)`"
            self._end(visit, {"failed": {**places.mistake(exception), "message": message}})

    def _judge(self, visit: VisitState, exception: BaseException) -> tuple[BaseException, BaseException | None]:
        """Returns the most serious exception of a group, and the failed request that it reports, if any."""
        # A later exception never hides a failed assertion.
        if assertion := assertion_in(exception):
            return assertion, None

        has_trouble = self.trouble.is_between(visit.began_ns, self.scheduler.now_ns)
        judged = [(leaf, failure_behind(leaf, excuses_timeout=has_trouble)) for leaf in leaves(exception)]
        return max(judged, key=lambda pair: (pair[1] is None, isinstance(pair[1], Stopped)))

    def _end(self, visit: VisitState, ending: Any) -> None:
        if not visit.ending:
            visit.ending = ending
            del self.visits[visit.client]
            if ending == "done":
                self.report_failed_children(visit)
            self.scheduler.steps.append({"end": [visit.client, ending]})

    def report_failed_children(self, only: VisitState | None = None) -> None:
        """Reports unretrieved exceptions from the tasks of visits that have ended."""
        if self.failed_children:
            for visit, child in [pair for pair in self.failed_children if pair[0].ending and only in (None, pair[0])]:
                self.failed_children.remove((visit, child))
                if exception := child():
                    self.fail(visit, exception)

    def fail(self, visit: VisitState, exception: BaseException) -> None:
        """Reports an exception from a task, a thread or a callback."""
        exception, failure = self._judge(visit, exception)
        is_excused = visit.ending == "crashed" and not assertion_in(exception)
        if failure is None and not is_excused and not self.scheduler.has_ended:
            mistake = self._mistake(visit, exception)
            mistake["message"] += f" (in a task or thread that {visit.label} started)"
            self.scheduler.steps.append({"fail": [visit.client, mistake]})

    def _on_error(self, error: Error) -> None:
        if HERE.run is self:
            # The error is about to replace the assertion, and the application may catch it.
            if assertion := assertion_in(sys.exception()):
                self.fail(self.visit, assertion)
            kinds = [_MET.get(type(error).__name__), "unknown_outcome" if error.may_be_done else None]
            self.scheduler.steps += [{"met": [self.visit.client, kind]} for kind in kinds if kind]

    def _mistake(self, visit: VisitState, exception: BaseException) -> dict[str, Any]:
        mistake: dict[str, Any] = places.mistake(exception)
        is_self_explanatory = assertion_in(exception) or any(isinstance(cause, Siblings) for cause in causes(exception))
        mistake["is_unexpected"] = not (is_self_explanatory or isinstance(exception, Error) or visit.name == "check")
        if why := native_locks.complaint(self, visit, exception):
            self.scheduler.end(self.refusal(mistake["place"], why))
        self.session.exceptions[mistake["place"]] = exception
        return mistake

    def _watch(self) -> None:
        oldest = next(iter(self.visits.values()), None)
        self._is_watching = oldest is not None
        if oldest and (age_ns := self.scheduler.now_ns - oldest.began_ns) < _VISIT_NS_MAX:
            # Keep the timer short while visits are short, because the run waits for it.
            self.scheduler.after(min(max(age_ns, _WATCH_NS_MIN), _VISIT_NS_MAX - age_ns), self._watch)
        elif oldest and oldest.name == "check" and self.scheduler.expects_reply():
            # It may be sleeping until an expiry, which the simulator limits.
            self.scheduler.after(age_ns, self._watch)
        elif oldest:
            place = places.place(oldest.frames())
            self.session.exceptions[place] = None
            self._end(oldest, {"failed": {"place": place, "message": _ENDLESS}})

    def live_visit(self) -> VisitState:
        """Returns the caller's visit, or raises if that visit may no longer act."""
        if HERE.run is not self:
            if HERE.run:
                HERE.run.refuse(_EARLIER_RUN)
            self.session.escapes.append(self.place())
            raise RuntimeError("only the visits of its own run can use a simulated client, and no other thread")
        visit = VISIT.get(self.creation)
        if self.scheduler.has_ended or visit.ending == "crashed":
            self.stop()
        return visit

    def before_request(self) -> VisitState:
        visit = self.live_visit()
        may_crash = self._crashes and visit.id and visit.requests and not visit.ending
        # A crash in a `finally` block must not hide an assertion error that is propagating.
        if may_crash and visit.stream("crashes").random() < self._crashes and not assertion_in(sys.exception()):
            self.crash(visit)
            self.stop()
        visit.requests += 1
        return visit

    def crash(self, visit: VisitState) -> None:
        self._end(visit, "crashed")
        self._has_crashed = True
        if visit.task:
            visit.task.cancel()

    def stop(self) -> NoReturn:
        self._unwinder.stop()

    def place(self) -> str:
        """Returns the caller's source location or, if a task only runs library code, where its visit is waiting."""
        return places.place(self.frames())

    def frames(self) -> places.Frames:
        return [*self.visit.frames(), *places.stack(sys._getframe())]

    def refusal(self, place: str, why: str) -> Failure:
        failure = Failure(f"Seed {self.seed} cannot be simulated at {place}: {why}. {untested_python() or ''}".strip())
        failure.seed = self.seed
        return failure

    def refuse(self, why: str) -> NoReturn:
        """Aborts the campaign, even if the application catches the exception."""
        self.scheduler.end(self.refusal(self.place(), why))
        self.stop()

    def now(self) -> float:
        return self.scheduler.now_ns / 1e9

    def sleep(self, seconds: float) -> None:
        self.live_visit()
        self.scheduler.sleep(ns(seconds))

    def note(self, text: str) -> None:
        self.scheduler.steps.append({"note": [self.live_visit().client, places.text(text)]})

    def per_client(self, create: Callable[[], T]) -> T:
        instances = self.live_visit().instances
        key = identity_of(create)
        if key not in instances:
            instances[key] = create()
        instance: T = instances[key]
        return instance

    def async_twin(self, client: Client) -> AsyncClient:
        if client not in self._async_clients:
            cluster, options = self._clusters[self._clients.index(client)], self._class.client_options
            self._async_clients[client] = AsyncClient(_names(cluster), **options, _world=cluster.async_world)
        return self._async_clients[client]


def _names(cluster: Simulated) -> list[str]:
    return [f"n{node + 1}" for node in range(cluster.nodes)]
