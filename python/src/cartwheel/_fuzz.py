"""Runs an application with many seeds."""

import os
import sys
from contextlib import ExitStack
from dataclasses import dataclass
from typing import Any

from ._app import App, definition_of
from ._command import Scenario, scenario_file, seed_range, started

_HASH_NOTE = """
Python orders sets of strings differently in each process. If the requests depend on that, set PYTHONHASHSEED=0."""


class Failure(AssertionError):
    """A seed has failed, the application cannot be simulated, or nothing was tested. The text is the story."""

    seed: int | None = None
    """The lowest seed that fails."""
    visits: int = 0
    """The number of visits in the story, without `setup` and `check`."""
    file: str | None = None
    """The shrunk scenario, for `CARTWHEEL_REPLAY`."""
    trace_digest: str | None = None


@dataclass(frozen=True, repr=False)
class Summary:
    """The result of a campaign in which no seed has failed."""

    seeds: int
    visits: dict[str, int]
    """The number of visits of each name that ended without an error."""
    errors: dict[str, int]
    """The number of visits of each name that an error of the client has ended."""
    guarantees: dict[str, Any]
    trace_digest: str
    """The digest of the run with the first seed."""
    text: str

    def __repr__(self) -> str:
        return self.text


def fuzz(
    app: type[App],
    scenario: Scenario = "shopping-cart",
    seeds: int | range = 100,
    *,
    failures: str | os.PathLike[str] = "fuzz-failures",
    shrink_seconds: float = 60.0,
    crashes: float = 0.0,
    workers: int | None = None,
    blocked_seconds: float = 5.0,
) -> Summary:
    """Runs `app` with each seed, on the cluster and with the faults of `scenario`.

    If a seed fails, this shrinks it, writes the result into the directory `failures`, and raises a `Failure`, which is
    an `AssertionError`. If `CARTWHEEL_REPLAY` names such a file or a seed, only that is run.

    `crashes` is the probability that a visit crashes before a request other than its first. `workers` is the number of
    processes: by default one for each core, unless runs change state that the test could read afterwards. A visit that
    is blocked for `blocked_seconds` of real time, or computes for three times as long, ends the campaign.
    """
    __tracebackhide__ = True
    # A program that only uses the client loads none of the simulation.
    from ._simulation.session import Session, patched
    from ._simulation.workers import Workers, cores

    definition, seeds, (test, command) = definition_of(app), seed_range(seeds), _test_and_command(app)
    _check_options(crashes, workers, blocked_seconds)
    with ExitStack() as stack:
        settings = {
            "scenario": stack.enter_context(scenario_file(scenario)),
            "seeds": {"start": seeds.start, "end": seeds.stop},
            "threads": 1,
            "failures": os.fspath(failures),
            "shrink_seconds": min(max(shrink_seconds, 0), 1e9),
            "test": test,
            "command": command,
        }
        stack.enter_context(patched())
        forks = stack.enter_context(Workers(watches_state=workers is None))
        later_seeds = 0 if os.environ.get("CARTWHEEL_REPLAY") else len(seeds) - 1
        pipes = forks.open_pipes(min(workers or cores(), later_seeds) - 1)
        process = stack.enter_context(started(["app"], descriptors=[end for pipe in pipes for end in pipe]))
        assert process.stdin and process.stdout
        session = Session(app, crashes, blocked_seconds, process.stdin, process.stdout)
        greeting = {"definition": definition, "settings": settings, "workers": pipes, "finishes": True}
        result = session.serve(session.exchange(greeting), lambda: forks.after_run(session))
        if result["kind"] == "end":
            raise RuntimeError(f"the simulator has ended with the status {process.wait()}; see its standard error")
    if result["kind"] == "passed":
        return Summary(*(result[name] for name in Summary.__dataclass_fields__))
    needs_note = result["file"] and not _hash_seed()
    failure = Failure(result["story"] + (_HASH_NOTE if needs_note else ""))
    for name in ("seed", "visits", "file", "trace_digest"):
        setattr(failure, name, result[name])
    raise failure from next((it for place, it in session.exceptions.items() if f"{place}: " in result["story"]), None)


def _check_options(crashes: float, workers: int | None, blocked_seconds: float) -> None:
    if not 0 <= crashes < 1:
        raise ValueError(f"crashes: {crashes}; allowed: a probability below 1, such as 0.1")
    if workers is not None and workers < 1:
        raise ValueError(f"workers: {workers}; allowed: a number above 0, or None")
    if not blocked_seconds > 0:
        raise ValueError(f"blocked_seconds: {blocked_seconds}; allowed: a number above 0")


def _hash_seed() -> str | None:
    seed = os.environ.get("PYTHONHASHSEED", "")
    return seed if seed.isdigit() else None


def _test_and_command(app: type[App]) -> tuple[str, list[str]]:
    test = os.environ.get("PYTEST_CURRENT_TEST", "").rpartition(" (")[0]
    command = ["pytest", test] if test else [os.path.basename(sys.executable), *sys.orig_argv[1:]]
    environment = ["env", f"PYTHONHASHSEED={seed}"] if (seed := _hash_seed()) else []
    return test.rpartition("::")[2] or app.__name__, environment + command
