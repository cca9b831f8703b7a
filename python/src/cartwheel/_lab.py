"""Runs the simulator's own scenarios: once, or with many settings and seeds."""

import json
import math
import os
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator, Mapping
from typing import IO, Any

from ._command import Scenario, scenario_file, seed_range, started, toml

Row = dict[str, Any]
File = str | os.PathLike[str]

PROGRESS_SECONDS = 5.0


class Report(Mapping[str, Any]):
    """The fields of `cartwheel sim run --json`, as attributes and as keys: `.verdict`, `.lost_writes`, `.trace_digest`."""

    def __init__(self, fields: Row) -> None:
        self.__dict__.update(fields)

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(f"a report has no field {name!r}; it has {', '.join(self)}")

    def __getitem__(self, name: str) -> Any:
        return self.__dict__[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self.__dict__)

    def __len__(self) -> int:
        return len(self.__dict__)

    def __repr__(self) -> str:
        shown = ("scenario", "seed", "verdict", "acked_writes", "lost_writes", "trace_digest")
        return f"Report({', '.join(f'{name}={self[name]!r}' for name in shown)}, ...)"


class Interrupted(KeyboardInterrupt):
    """Ctrl-C stopped a sweep. `rows` holds the runs that had completed."""

    rows: list[Row]


def run(
    scenario: Scenario,
    seed: int | None = None,
    *,
    flaw: str | None = None,
    operations: File | None = None,
    trace: File | None = None,
    report: File | None = None,
) -> Report:
    """Runs a scenario and returns its report, even if it fails. The options are those of `cartwheel sim run`."""
    options = {"seed": seed, "flaw": flaw, "operations": operations, "trace": trace, "report": report}
    arguments = [f"--{name}={value}" for name, value in options.items() if value is not None]
    return Report(json.loads(b"".join(_lines(["sim", "run", "--json", *arguments], scenario, statuses=(0, 1)))))


def sweep(
    scenario: Scenario,
    vary: Mapping[str, Iterable[Any]] | None = None,
    seeds: int | range = 100,
    *,
    shard: tuple[int, int] | None = None,
    threads: int | None = None,
    progress: bool = True,
) -> list[Row]:
    """Runs all combinations of the values in `vary`, such as `{"r": [1, 2, 3]}`, with each seed.

    Returns one row per run, in a form that `polars.DataFrame` and `pandas.DataFrame` accept. `shard=(k, n)` performs
    every nth run, starting with the kth.
    """
    seeds = seed_range(seeds)
    values = {path: [each] if isinstance(each, str) else list(each) for path, each in (vary or {}).items()}
    arguments = ["sweep", "--json", f"--seeds={seeds.start}..{seeds.stop}"]
    arguments += [f"--vary={path}={','.join(map(toml, each))}" for path, each in values.items()]
    arguments += [f"--shard={shard[0]}/{shard[1]}"] if shard else []
    arguments += [] if threads is None else [f"--threads={threads}"]
    first, step = shard or (1, 1)
    runs = len(range(first - 1, len(seeds) * math.prod(map(len, values.values())), max(step, 1)))
    rows: list[Row] = []
    shown_at = time.monotonic()
    try:
        for line in _lines(arguments, scenario, statuses=(0,)):
            rows.append(json.loads(line))
            if progress and time.monotonic() > shown_at + PROGRESS_SECONDS:
                shown_at = time.monotonic()
                print(f"sweep: {len(rows)} of {runs} runs", file=sys.stderr)
    except KeyboardInterrupt:
        interrupted = Interrupted(f"the sweep was stopped after {len(rows)} of {runs} runs, which are in `rows`")
        interrupted.rows = rows
        raise interrupted from None
    return rows


def _lines(arguments: list[str], scenario: Scenario, statuses: tuple[int, ...]) -> Iterator[bytes]:
    with (
        scenario_file(scenario) as file,
        tempfile.TemporaryFile() as stderr,
        started([*arguments, "--", file], stderr) as process,
    ):
        assert process.stdout
        yield from process.stdout
        if process.wait() not in statuses:
            raise _error(process.returncode, stderr)


def _error(status: int, stderr: IO[bytes]) -> Exception:
    stderr.seek(0)
    text = stderr.read().decode(errors="replace").strip().removeprefix("cartwheel: ")
    return ValueError(text) if status == 2 else RuntimeError(f"cartwheel exited with status {status}: {text}")
