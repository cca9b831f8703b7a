"""Runs an application with many seeds."""

import math
import os
import sys
import warnings
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ._app import App, definition_of, has_teardown, untested_python, unused_members
from ._command import GET_SIMULATOR, Scenario, scenario_file, seed_range, started

if TYPE_CHECKING:
    from ._simulation.session import Session

_DEFAULT_SEEDS = 100
_VARIABLES_MAX = 10
_HASH_NOTE = """
Python orders sets of strings differently in each process. If the requests depend on that, set PYTHONHASHSEED=0."""

_start_directory: str | None = None
"""The working directory before a test changes it."""
with suppress(OSError):
    _start_directory = os.getcwd()


class Failure(AssertionError):
    """A seed failed, the application cannot be simulated, or nothing was tested. The message is the full report."""

    seed: int | None = None
    """The lowest seed that fails."""
    visits: int = 0
    """The number of visits in the reported run, not counting `setup` and `check`."""
    file: str | None = None
    """The path of the shrunk scenario, for use with `CARTWHEEL_REPLAY`."""
    trace_digest: str | None = None


@dataclass(frozen=True, repr=False)
class Summary:
    """The result of a campaign in which every seed passed."""

    seeds: int
    visits: dict[str, int]
    """The number of visits that completed without an error, by name."""
    errors: dict[str, int]
    """The number of visits that ended with a client error, by name."""
    guarantees: dict[str, Any]
    trace_digest: str
    """The trace digest of the first seed's run."""
    text: str
    met: dict[str, dict[str, int]] = field(default_factory=dict)
    """How often the visits encountered each condition, by visit name. Errors count even if the visit handled them.

    The errors are `timed_out`, `quorum_unmet`, `unreachable`, `broken`, `overloaded` and `condition_failed`. The other
    keys are `unknown_outcome`, `siblings`, `stale_read` and `crash`.
    """
    siblings_max: int = 0
    """The most siblings that any key had when it was read or written."""
    skipped: dict[str, int] = field(default_factory=dict)
    """How many cases the checks of the store's guarantees have skipped, by reason."""
    visits_max: int = 0
    """The number of visits in the longest run."""

    def __repr__(self) -> str:
        return self.text


def fuzz(
    app: type[App],
    scenario: Scenario = "hostile",
    seeds: int | range | None = None,
    *,
    failures: str | os.PathLike[str] = "fuzz-failures",
    shrink_seconds: float = 60.0,
    crashes: float | None = None,
    visits_per_run: int | None = None,
    workers: int | None = None,
    blocked_seconds: float = 5.0,
    seconds: float | None = None,
    shard: tuple[int, int] | None = None,
    fresh_seeds: bool = False,
) -> Summary:
    """Runs `app` once per seed, with the cluster and faults of `scenario`.

    By default, each seed generates a scenario with outages, crashes, stale reads and clock skew. It runs 100 seeds,
    or as many as start within `seconds`. `shard=(2, 4)` runs the second of every four seeds, and `fresh_seeds` shifts
    them to a random start. `CARTWHEEL_SECONDS`, `CARTWHEEL_SHARD` and `CARTWHEEL_SEEDS` override these options.
    `CARTWHEEL_DEADLINE` ends the search of all tests at one time.
    A `scenario` such as `{"name": "hostile", "cluster": {"r": 1}}` changes settings of the default scenarios.

    If a seed fails, this shrinks it, saves the result in the directory `failures`, and raises a `Failure`, which is an
    `AssertionError`. From then on, the test runs that file first. If `CARTWHEEL_REPLAY` is set to such a file or to a
    seed, only that is run.

    The default scenarios crash visits between two writes, unless `crashes` is 0. A higher value is the probability that
    a visit also crashes before each request except its first, in any scenario. One default run in 19 is long: it begins
    with 450 visits. With `visits_per_run`, every run begins with that many.

    `workers` is the number of processes: by default one per core, unless runs change state that the test could read
    afterwards. A visit that is blocked for `blocked_seconds` of real time, or computes for three times as long, aborts
    the campaign.
    """
    __tracebackhide__ = True
    if not find_spec("time_machine"):
        raise ModuleNotFoundError(f"`cartwheel.fuzz` is not fully installed: {GET_SIMULATOR}", name="time_machine")
    # Imported here, so that programs that only use the client do not load the simulation.
    from ._simulation.session import Session, patched
    from ._simulation.shared_state import variables
    from ._simulation.workers import Workers, cores

    definition = {**definition_of(app), "may_crash": crashes != 0}
    crashes = crashes or 0.0
    _require_checks(app)
    numbers = seed_range(_DEFAULT_SEEDS if seeds is None else seeds)
    _check_options(crashes, workers, blocked_seconds)
    _check_limits(seconds, shard, visits_per_run)
    if caveat := untested_python():
        print(caveat, file=sys.stderr)
    with ExitStack() as stack:
        file = stack.enter_context(scenario_file(scenario))
        settings = {
            "scenario": file,
            "seeds": {"start": numbers.start, "end": numbers.stop},
            "has_default_seeds": seeds is None,
            "has_fresh_seeds": bool(fresh_seeds),
            "seconds": None if seconds == math.inf else seconds,
            "shard": shard,
            "visits_per_run": visits_per_run,
            "threads": 1,
            "failures": os.fspath(failures),
            "shrink_seconds": min(max(shrink_seconds, 0), 1e9),
            **_identity(app, file, crashes),
        }
        refusals = stack.enter_context(patched())
        forks = stack.enter_context(Workers(watches_state=workers is None))
        later_seeds = sys.maxsize if os.environ.get("CARTWHEEL_SEEDS") else len(numbers) - 1
        pipes = forks.open_pipes(min(workers or cores(), later_seeds) - 1)
        process = stack.enter_context(started(["app"], descriptors=[end for pipe in pipes for end in pipe]))
        assert process.stdin and process.stdout
        session = Session(app, crashes, blocked_seconds, has_teardown(app), refusals, process.stdin, process.stdout)
        stack.callback(session.collect_garbage)
        before = variables(app)
        forks.before_runs(session)
        greeting = {
            "definition": definition,
            "settings": settings,
            "fresh": pipes[0] if pipes else None,
            "workers": pipes[1:],
            "finishes": True,
        }
        result = session.serve(session.exchange(greeting), lambda: forks.after_run(session))
        if result["kind"] == "end":
            raise RuntimeError(f"the simulator exited with status {process.wait()}; see its standard error")
    if result["kind"] != "passed":
        raise _failure(result, session, before)
    session.captured.discard_runs()
    summary = Summary(**{name: result[name] for name in Summary.__dataclass_fields__ if name in result})
    print(summary, file=sys.stderr)
    return summary


def _failure(result: dict[str, Any], session: "Session", before: dict[str, int]) -> Failure:
    """`before` has the application's variables from before the first run."""
    from ._simulation.pytest_output import opens_debugger
    from ._simulation.shared_state import filled_caches, variables

    story = result["story"]
    if result["file"] and not _hash_seed():
        story += _HASH_NOTE
    if result.get("suspects_state"):
        changed = [f"`{name}`" for name, now in variables(session.app).items() if before.get(name, now) != now]
        if caches := filled_caches():
            story += f"\nThese caches outlive a run: {', '.join(caches)}. Call their `cache_clear()` in `__init__`."
        if changed:
            names = ", ".join(sorted(changed)[:_VARIABLES_MAX])
            story += f"\nRuns have changed these variables, which outlive them: {names}. Set them in `__init__`."

    failure = Failure(story)
    for name in ("seed", "visits", "file", "trace_digest"):
        setattr(failure, name, result[name])
    failure.__cause__ = next((cause for place, cause in session.exceptions.items() if f"{place}: " in story), None)
    if failure.__cause__ and opens_debugger():
        # The debugger starts in the innermost frame of the last exception.
        return failure.with_traceback(failure.__cause__.__traceback__)
    return failure


def _require_checks(app: type[App]) -> None:
    """Fails a test whose assertions would not run."""
    __tracebackhide__ = True
    if sys.flags.optimize:
        raise Failure(
            "The test would check nothing: `assert` statements are off. Run it without -O and PYTHONOPTIMIZE."
        )
    for is_test, text in unused_members(app):
        if is_test:
            raise Failure(f"A part of the test would not run: {text}")
        warnings.warn(text, stacklevel=3)


def _check_options(crashes: float, workers: int | None, blocked_seconds: float) -> None:
    if not 0 <= crashes < 1:
        raise ValueError(f"crashes: {crashes}; expected a probability below 1, such as 0.1")
    if workers is not None and workers < 1:
        raise ValueError(f"workers: {workers}; expected a positive number, or None")
    if not blocked_seconds > 0:
        raise ValueError(f"blocked_seconds: {blocked_seconds}; expected a positive number")


def _check_limits(seconds: float | None, shard: tuple[int, int] | None, visits_per_run: int | None) -> None:
    if visits_per_run is not None and not (type(visits_per_run) is int and 1 <= visits_per_run <= 100_000):
        raise ValueError(f"visits_per_run: {visits_per_run!r}; expected 1 to 100000, or None")
    if seconds is not None and not seconds > 0:
        raise ValueError(f"seconds: {seconds}; expected a positive number, or None")
    match shard:
        case None:
            pass
        case [int(number), int(count)] if 1 <= number <= count < 2**32:
            pass
        case _:
            raise ValueError(f"shard: {shard!r}; expected (I, N) with 1 <= I <= N, such as (3, 20)")


def _hash_seed() -> str | None:
    seed = os.environ.get("PYTHONHASHSEED", "")
    return seed if seed.isdigit() else None


def _as_typed(test: str, app: type[App]) -> str:
    """Returns pytest's ID of a test, whose path is relative to pytest's root, as seen from where pytest has started."""
    path, separator, name = test.partition("::")
    source = getattr(sys.modules.get(app.__module__), "__file__", None) or ""
    file = next((root / path for root in Path(source).parents if (root / path).is_file()), None)
    return f"{os.path.relpath(file, _start_directory)}{separator}{name}" if file else test


def _identity(app: type[App], scenario: str, crashes: float) -> dict[str, Any]:
    """Returns the settings that identify the test, and distinguish its saved failures from all others."""
    test = os.environ.get("PYTEST_CURRENT_TEST", "").rpartition(" (")[0]
    command = ["pytest", _as_typed(test, app)] if test else [os.path.basename(sys.executable), *sys.orig_argv[1:]]
    environment = ["env", f"PYTHONHASHSEED={seed}"] if (seed := _hash_seed()) else []
    content = Path(scenario).read_text(encoding="utf-8-sig", errors="replace") if os.path.isfile(scenario) else scenario
    script = "" if test else f"{os.path.basename(sys.argv[0])} {app.__module__}"
    return {
        "test": test.partition("::")[2] or app.__name__,
        "sources": [source] if (source := getattr(sys.modules.get(app.__module__), "__file__", None)) else [],
        "command": environment + command,
        "directory": _start_directory,
        "owner": {"test": test, "application": app.__qualname__, "options": f"{script} {float(crashes)} {content}"},
    }
