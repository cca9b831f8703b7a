"""Measures whether the cost of an export depends on how its data is divided into buckets and values."""

import json
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from programs import BenchmarkError, run

from launcher import dev_cluster

KEYS = 100_000
TEXT = "2026-11-28,12.5,7,0\n" * 400_000
RUNS = 3


class Cost(NamedTuple):
    seconds: float
    memory_mib: float


def cost_of_export(binary: Path, port: int, rows: Iterable[tuple[str, str, str]], name: str) -> Cost:
    """Exports these rows of a bucket, a key and a value from three new nodes."""
    with tempfile.TemporaryDirectory(prefix="cartwheel-bulk-") as folder, dev_cluster([binary], Path(folder), port):
        node, plain = f"--node=http://127.0.0.1:{port}", Path(folder, "plain.jsonl")
        with plain.open("w") as file:
            for bucket, key, value in rows:
                print(json.dumps({"bucket": bucket, "key": key, "value": value}), file=file)
        run(binary, "import", plain, node)
        costs = [cost_of([str(binary), "export", str(Path(folder, name)), node]) for _ in range(RUNS)]
    return Cost(*map(statistics.median, zip(*costs, strict=True)))


def cost_of(command: list[str]) -> Cost:
    began = time.monotonic()
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    if status != 0:
        raise BenchmarkError(f"{' '.join(command)} failed")
    return Cost(time.monotonic() - began, usage.ru_maxrss / 1024)


def measure(binary: Path, port: int) -> None:
    def users(count: int, *, has_own_bucket: bool) -> Cost:
        names = ((f"user{n}", "profile") if has_own_bucket else ("profiles", f"user{n}") for n in range(count))
        return cost_of_export(binary, port, ((*name, "v" * 100) for name in names), "export.jsonl")

    def text(parts: int) -> Cost:
        rows = (("texts", str(n), TEXT[: len(TEXT) // parts]) for n in range(parts))
        return cost_of_export(binary, port, rows, "export.csv")

    one_bucket, many_buckets = users(KEYS, has_own_bucket=False), users(KEYS, has_own_bucket=True)
    comparisons = [
        (f"{KEYS:,} keys in as many buckets, and in one", many_buckets, one_bucket, 2),
        ("ten times the keys, in one bucket", users(10 * KEYS, has_own_bucket=False), one_bucket, 12),
        ("ten times the keys, in as many buckets", users(10 * KEYS, has_own_bucket=True), many_buckets, 12),
        ("8 MB as one CSV value, and as 100", text(1), text(100), 2),
    ]

    print(f"{f'exports, medians of {RUNS}':44} seconds  ratio  goal  MiB  ratio")
    for what, cost, base, goal in comparisons:
        times = f"{cost.seconds:7.2f} {cost.seconds / base.seconds:6.2f} {goal:5}"
        print(f"{what:44} {times} {cost.memory_mib:4.0f} {cost.memory_mib / base.memory_mib:6.2f}")
