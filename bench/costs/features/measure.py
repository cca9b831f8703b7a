"""Measures the cases, with a new cluster for each feature."""

import itertools
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from typing import NamedTuple

from cluster import PB_OFFSET, Cluster, start_cluster
from meter import cpu_seconds
from programs import ROOT, BenchmarkError, python_binary, rust_driver_binary
from settings import Settings
from table import Ratio, Row, show_progress

from .cases import BUCKET_TYPES, CASES, Case, Plan
from .command import Command
from .driver import Driver
from .over_http import Http
from .over_pb import ProtocolBuffers
from .steps import CLIENT_VERBS, READS, Interface, Step

FEATURES = list(dict.fromkeys(case.feature for case in CASES))
INTERFACES = ["http", "pb", "command", "rust", "python", "asyncio"]
GROWTH = 10
GOAL = 15
# Other work only adds to a cost, so the lowest of a few measurements counts. A large size that meets the goal gets one.
USUAL_ROUNDS = 2
LARGE_ROUNDS_MAX = 3
# The nodes have finished once they use less than this share of a core for a pause.
REST_SHARE = 0.05
PAUSE_SECONDS = 0.01
PAUSES_MAX = 30


class Cost(NamedTuple):
    """CPU seconds."""

    nodes: float
    caller: float

    def lowest(self, other: "Cost") -> "Cost":
        return Cost(*map(min, self, other))

    def ratio(self, usual: "Cost") -> float:
        """Returns the greater ratio, so that neither side hides the other's growth."""
        return max(self.nodes / usual.nodes, self.caller / usual.caller)


class Session:
    """A cluster, and the interfaces to its first node."""

    def __init__(self, cluster: Cluster, stack: ExitStack, names: Sequence[str]) -> None:
        self.cluster = cluster
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="cartwheel-costs-")))
        self.command = Command(cluster, folder)
        self.interfaces = {name: self.open(name, stack) for name in names}
        self.buckets = (f"b{number}" for number in itertools.count())
        self.bucket_types = {"default"}

    def open(self, name: str, stack: ExitStack) -> Interface:
        port = self.cluster.ports[0]
        match name:
            case "command":
                return self.command
            case "http":
                return stack.enter_context(closing(Http(port)))
            case "pb":
                return stack.enter_context(closing(ProtocolBuffers(port - PB_OFFSET)))
            case "rust":
                driver = Driver({*CLIENT_VERBS, "submit"}, rust_driver_binary(), f"127.0.0.1:{port - PB_OFFSET}")
            case _:
                python = ["env", f"PYTHONPATH={ROOT}/python/src:{ROOT}/bench/costs", python_binary(), "-B"]
                driver = Driver(CLIENT_VERBS, *python, "-m", "features.python_driver", name, f"127.0.0.1:{port}")
        return stack.enter_context(closing(driver))

    def planner(self, case: Case, size: int) -> Callable[[], Plan]:
        """Returns a function that prepares a measurement. Those that only read share their data."""
        shared: Plan | None = None

        def prepare() -> Plan:
            nonlocal shared
            if shared:
                return shared
            plan = case.plan(next(self.buckets), size)
            for name in {step.bucket_type for step in (*plan.before, *plan.timed)} - self.bucket_types:
                self.cluster.create_bucket_type(name, **BUCKET_TYPES[name])
                self.bucket_types.add(name)
            self.run_untimed(plan.before)
            if all(step.verb in READS for step in plan.timed):
                shared = plan
            return plan

        return prepare

    def measure(self, interface: Interface, plan: Plan) -> Cost:
        interface.load(plan.timed)
        nodes_before, caller_before = self.cpu_seconds_at_rest(), interface.cpu_seconds()
        results = interface.run()
        caller = interface.cpu_seconds() - caller_before
        nodes = self.cpu_seconds_at_rest() - nodes_before

        check(plan.timed, results)
        self.run_untimed(plan.after)
        return Cost(nodes, caller)

    def run_untimed(self, steps: Sequence[Step]) -> None:
        with closing(Http(self.cluster.ports[0])) as http:
            check(steps, [(http if step.verb in http.verbs else self.command).execute(step) for step in steps])

    def cpu_seconds_at_rest(self) -> float:
        total = cpu_seconds(self.cluster.pids)
        for _ in range(PAUSES_MAX):
            time.sleep(PAUSE_SECONDS)
            before, total = total, cpu_seconds(self.cluster.pids)
            if total - before < REST_SHARE * PAUSE_SECONDS:
                break
        return total


def check(steps: Sequence[Step], results: list[int]) -> None:
    for step, result in zip(steps, results, strict=True):
        if not step.accepts(result):
            raise BenchmarkError(f"`{step.verb}` has found {result} instead of {step.expected}")


def rows(settings: Settings) -> Iterator[Row]:
    for feature in settings.features or FEATURES:
        show_progress(f"features: {feature}")
        with start_cluster(settings.binary, settings.port) as cluster, ExitStack() as stack:
            cases = [case for case in CASES if case.feature == feature]
            session = Session(cluster, stack, settings.interfaces or INTERFACES)
            for case in cases:
                try:
                    yield from rows_of(session, case, is_quick=settings.scale.is_quick)
                except BenchmarkError as error:
                    raise BenchmarkError(f"{feature}, {case.what.format('N')}: {error}") from error


def rows_of(session: Session, case: Case, *, is_quick: bool) -> Iterator[Row]:
    size = min(case.usual_size, GROWTH) if is_quick else case.usual_size
    large_size = size if is_quick else GROWTH * size
    verbs = {step.verb for step in case.plan("", size).timed}
    interfaces = {name: one for name, one in session.interfaces.items() if verbs <= set(one.verbs)}

    prepare = session.planner(case, size)
    usual = {name: session.measure(interface, prepare()) for name, interface in interfaces.items()}
    for _ in range(0 if is_quick else USUAL_ROUNDS - 1):
        usual = {name: cost.lowest(session.measure(interfaces[name], prepare())) for name, cost in usual.items()}

    prepare = session.planner(case, large_size)
    for name, interface in interfaces.items():
        large = usual[name] if is_quick else session.measure(interface, prepare())
        for _ in range(LARGE_ROUNDS_MAX - 1):
            if large.ratio(usual[name]) > GOAL:
                large = large.lowest(session.measure(interface, prepare()))

        what = f"{case.feature}, {name}: {case.what.format(f'{size:,} or {large_size:,}')}"
        nodes, caller = (f"{a * 1e3:.1f} or {b * 1e3:.1f} ms" for a, b in zip(usual[name], large, strict=True))
        yield Row(what, f"nodes {nodes}, caller {caller}", Ratio(large.ratio(usual[name])), at_most=GOAL)
