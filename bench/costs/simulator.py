"""Measures fuzzing throughput, and how the cost of a simulation grows with the number of nodes."""

import os
import statistics
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from programs import ROOT, BenchmarkError, start
from settings import Settings
from table import Row, paired_ratio, ratio, show_progress

SWARM_GOAL = 1.5
NODES_GOAL = 25
REAL_NODES_BYTES_GOAL = 10**9
# Runs of the small cluster are short, so noise would dominate a single one.
SMALL_CLUSTER_RUNS = 3


@dataclass(frozen=True)
class Usage:
    cpu_seconds: float
    peak_memory_bytes: int


def swarm(settings: Settings) -> Iterator[Row]:
    rounds, seeds = settings.scale.swarm_rounds, settings.scale.seeds_per_round
    binaries = [settings.binary, settings.baseline] if settings.baseline else [settings.binary]
    seconds: list[list[float]] = [[] for _ in binaries]
    for index in range(rounds):
        show_progress(f"swarm: round {index + 1} of {rounds}")
        for binary, times in list(zip(binaries, seconds, strict=True))[:: -1 if index % 2 else 1]:
            times.append(fuzz(binary, f"{index * seeds}..{(index + 1) * seeds}").cpu_seconds)
    rates = ", baseline ".join(f"{rounds * seeds / sum(times):.1f}" for times in seconds)
    speedup = paired_ratio(seconds[1], seconds[0]) if settings.baseline else None
    yield Row("swarm seeds per CPU second", rates, speedup, at_least=SWARM_GOAL)


def nodes(settings: Settings) -> Iterator[Row]:
    few, many = settings.scale.node_counts
    reference = statistics.median(simulate(settings.binary, few).cpu_seconds for _ in range(SMALL_CLUSTER_RUNS))
    yield Row(f"simulate {few:,} nodes", f"{reference:.2f} s of CPU")
    usage = simulate(settings.binary, many)
    figure = f"{usage.cpu_seconds:.2f} s of CPU, {usage.peak_memory_bytes >> 20} MiB"
    yield Row(f"simulate {many:,} nodes", figure, ratio(usage.cpu_seconds, reference), at_most=NODES_GOAL)

    count = min(many, 300)
    usage = simulate_real_defaults(settings.binary, count)
    figure = f"{usage.cpu_seconds:.2f} s of CPU, {usage.peak_memory_bytes >> 20} MiB"
    share = ratio(usage.peak_memory_bytes, REAL_NODES_BYTES_GOAL)
    yield Row(f"memory of {count} nodes with real defaults, in GB", figure, share, at_most=1)


def simulate_real_defaults(binary: Path, node_count: int) -> Usage:
    show_progress(f"nodes: ten seconds of {node_count} nodes with real defaults")
    with tempfile.TemporaryDirectory() as folder:
        scenario = Path(folder) / "real-defaults.toml"
        scenario.write_text(f'duration = "10s"\n[cluster]\nnodes = {node_count}\ndefaults = "real"\n')
        return measure(binary, "sim", "run", scenario)


def fuzz(binary: Path, seeds: str) -> Usage:
    with tempfile.TemporaryDirectory() as failures:
        return measure(binary, "fuzz", "--seeds", seeds, "--threads", 1, "--shrink", "0s", "--failures", failures)


def simulate(binary: Path, node_count: int) -> Usage:
    show_progress(f"nodes: a minute of {node_count:,} nodes")
    return measure(binary, "sim", "run", ROOT / f"sim-scenarios/tests/large/minute-of-{node_count}-nodes.toml")


def measure(*command: object) -> Usage:
    with start(*command) as process:
        output = "".join(process.stdout or [])
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode != 0:
        raise BenchmarkError(f"{' '.join(map(str, command))} failed:\n{output}")
    return Usage(usage.ru_utime + usage.ru_stime, usage.ru_maxrss * 1024)
