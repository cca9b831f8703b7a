"""Runs an application with one seed: begins its visits, and tells the simulator how each of them ends."""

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
from typing import TYPE_CHECKING, Any, NoReturn

from .. import App, AsyncClient, Client, Failure, Refused, Visit
from .._app import Stream
from .._world import Simulated
from . import places
from .loop import SharedLoop
from .scheduler import HERE, Line, Scheduler, SimulatedThread, Stopped, ns
from .unwinding import Unwinder
from .visits import VISIT, VisitState, is_mistake, worst_of
from .world import AsyncWorld, World

if TYPE_CHECKING:
    from .session import Session

_VISIT_NS_MAX = ns(600)
_WATCH_NS_MIN = ns(0.1)
_CHECK_CHILDREN_SECONDS_MAX = 60

_EARLIER_RUN = "it uses the `v` or `v.client` of an earlier run. Keep them in `self`, which each run gets anew"
_ENDLESS = (
    "it has not ended after ten simulated minutes, and waits here. Look for a deadlock, a loop without an end, or a "
    "thread or task that was started outside of the run: start that in `setup`"
)


FailedChild = Callable[[], BaseException | None]
"""Returns the exception of a task, unless the application has asked for it."""


class Run:
    def __init__(self, session: "Session", start: Line) -> None:
        app, self.session = session.app, session
        self.seed: int = start["seed"]
        self.epoch_ns: int = start["epoch_ns"]
        self.located_ticket: int | None = start.get("locate")
        self.scheduler = Scheduler(self, session.exchange)
        self.loop = SharedLoop(self)
        self.random = Stream(self.seed)
        self.numbers = itertools.count(1)
        self.seeded_generators: set[int] = set()
        self.pools: dict[object, Any] = {}
        self.failed_children: list[tuple[VisitState, FailedChild]] = []
        self._class, self._crashes, self._unwinder = app, session.crashes, Unwinder()
        self._app: App | None = None
        self._context = copy_context()
        self.visits: dict[int, VisitState] = {}
        self._seeds: Counter[object] = Counter()
        self._idle: dict[int, tuple[SimulatedThread, list[tuple[VisitState, Visit]]]] = {}
        self._async_methods: set[str] = set()
        self._is_watching = self._has_crashed = False
        token = object()
        self._clusters = [Simulated(token, len(it), World(self, it), AsyncWorld(self, it)) for it in start["nodes"]]
        self._clients = [Client(_names(it), **app.client_options, _world=it.world) for it in self._clusters]
        self._async_clients: dict[Client, AsyncClient] = {}
        self.creation = VisitState("__init__", 0, 0, self._clusters[0], str(self.seed), 0, ending="done")

    @property
    def visit(self) -> VisitState:
        return VISIT.get(self.creation)

    def start(self) -> None:
        def create() -> None:
            self.creation.enter()
            self._app = self._class()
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
        # Two visits can have the same seed, but must not draw the same UUID.
        seed = line["seed"] if line["id"] else f"{name} {self.seed}"
        self._seeds[seed] += 1
        visit = self.visits[client] = VisitState(
            name, line["id"], client, self._clusters[client], f"{seed} {self._seeds[seed]}", line["now_ns"]
        )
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
        """A client keeps its thread, unless that still unwinds a crash when the next visit begins."""
        self.scheduler.wait_until(lambda: self._app is not None)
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
            result = getattr(self._app, visit.name)(v)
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
        # A task that is cancelled before its start drops its coroutines, and that is no mistake.
        elif visit.dropped_coroutine and not visit.has_cancelled_task:
            self._end(visit, {"failed": visit.dropped_coroutine})
        elif visit.name == "check" and visit.children:
            self.spawn(visit, partial(self._end_after_children, visit))
        else:
            self._end(visit, "done")

    def _end_after_children(self, check: VisitState) -> None:
        """The run ends with its check, so assertions in the tasks of the check would otherwise not run."""
        self.scheduler.wait_until(lambda: not check.children, _CHECK_CHILDREN_SECONDS_MAX)
        self._end(check, "done")

    def _on_exception(self, visit: VisitState, exception: BaseException) -> None:
        if visit.ending or self.scheduler.has_ended:
            return
        exception = worst_of(exception)
        # The simulator judges what nodes refuse, but does not see what the client itself refuses.
        is_invalid = type(exception) is Refused and visit.last_status < 400 and not self._class.allow_invalid_requests
        # A crash takes with it the visits that wait for one of its tasks.
        if self._has_crashed and isinstance(exception, asyncio.CancelledError):
            exception = Stopped().with_traceback(exception.__traceback__)
        if is_invalid or is_mistake(exception):
            self._end(visit, {"failed": self._mistake(exception)})
        elif not isinstance(exception, Stopped):
            self._end(visit, {"error": places.text(exception)})
        elif visit.id:
            self._end(visit, "crashed")
        else:
            message = "it waits for a task of a visit that has crashed. Use `gather(..., return_exceptions=True)`"
            self._end(visit, {"failed": {**places.mistake(exception), "message": message}})

    def _end(self, visit: VisitState, ending: Any) -> None:
        if not visit.ending:
            visit.ending = ending
            del self.visits[visit.client]
            if ending == "done":
                self.report_failed_children(visit)
            self.scheduler.steps.append({"end": [visit.client, ending]})

    def report_failed_children(self, only: VisitState | None = None) -> None:
        """Reports the exceptions that nobody has asked for, of the tasks of visits that have ended."""
        if self.failed_children:
            for visit, child in [it for it in self.failed_children if it[0].ending and only in (None, it[0])]:
                self.failed_children.remove((visit, child))
                if exception := child():
                    self.fail(visit, exception)

    def fail(self, visit: VisitState, exception: BaseException) -> None:
        """Takes the exception of a task, a thread or a callback."""
        exception = worst_of(exception)
        if is_mistake(exception) and visit.ending != "crashed" and not self.scheduler.has_ended:
            mistake = self._mistake(exception)
            mistake["message"] += f" (in a task or thread that {visit.label} has started)"
            self.scheduler.steps.append({"fail": [visit.client, mistake]})

    def _mistake(self, exception: BaseException) -> dict[str, str]:
        mistake = places.mistake(exception)
        self.session.exceptions[mistake["place"]] = exception
        return mistake

    def _watch(self) -> None:
        oldest = next(iter(self.visits.values()), None)
        self._is_watching = oldest is not None
        if oldest and (age_ns := self.scheduler.now_ns - oldest.began_ns) < _VISIT_NS_MAX:
            # The timer is short while visits are, because the run waits for it.
            self.scheduler.after(min(max(age_ns, _WATCH_NS_MIN), _VISIT_NS_MAX - age_ns), self._watch)
        elif oldest:
            place = places.place(oldest.frames())
            self.session.exceptions[place] = None
            self._end(oldest, {"failed": {"place": place, "message": _ENDLESS}})

    def live_visit(self) -> VisitState:
        """Returns the visit of the caller, if that may still act."""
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
        if may_crash and visit.stream("crashes").random() < self._crashes:
            self._end(visit, "crashed")
            self._has_crashed = True
            if visit.task:
                visit.task.cancel()
            self.stop()
        visit.requests += 1
        return visit

    def stop(self) -> NoReturn:
        self._unwinder.stop()

    def place(self) -> str:
        """A task can consist of library code alone. Then this is the place at which its visit waits."""
        return places.place([*self.visit.frames(), *places.stack(sys._getframe())])

    def refusal(self, place: str, why: str) -> Failure:
        failure = Failure(f"Seed {self.seed} cannot be simulated at {place}: {why}.")
        failure.seed = self.seed
        return failure

    def refuse(self, why: str) -> NoReturn:
        """Ends the campaign, even if the application catches the exception."""
        self.scheduler.end(self.refusal(self.place(), why))
        self.stop()

    def now(self) -> float:
        return self.scheduler.now_ns / 1e9

    def sleep(self, seconds: float) -> None:
        self.live_visit()
        self.scheduler.sleep(ns(seconds))

    def note(self, text: str) -> None:
        self.scheduler.steps.append({"note": [self.live_visit().client, places.text(text)]})

    def async_twin(self, client: Client) -> AsyncClient:
        if client not in self._async_clients:
            cluster, options = self._clusters[self._clients.index(client)], self._class.client_options
            self._async_clients[client] = AsyncClient(_names(cluster), **options, _world=cluster.async_world)
        return self._async_clients[client]


def _names(cluster: Simulated) -> list[str]:
    return [f"n{node + 1}" for node in range(cluster.nodes)]
