"""Measures whether a scheduled backup costs what has changed, and whether pruning grows with the backups."""

import base64
import json
import os
import random
import resource
import shutil
import statistics
import tempfile
from collections.abc import Iterable, Iterator
from dataclasses import astuple, dataclass
from pathlib import Path

from cluster import Cluster, start_cluster
from meter import Meter, cpu_seconds, proc_field
from programs import run
from settings import Settings
from table import Row, ratio, show_progress

CHANGES = 100
ROUNDS = 5
VALUE_BYTES = 400


@dataclass(frozen=True)
class Cost:
    """Of the command and the nodes together."""

    cpu_ms: float
    read_kb: float
    transferred_kb: float


def rows(settings: Settings) -> Iterator[Row]:
    small, large = settings.scale.backup_key_counts
    before, after = (cost_of_changes(settings, count) for count in (small, large))
    names = ("CPU time, ms", "reads, kB", "transferred, kB")
    for name, one, other in zip(names, astuple(before), astuple(after), strict=True):
        what = f"a backup of {CHANGES} changes in {large:,} and {small:,} keys, {name}"
        yield Row(what, f"{other:.0f} and {one:.0f}", ratio(other, one), at_most=2)

    many = settings.scale.pruned_backups
    one, other = costs_of_pruning(settings, (many // 10, many))
    what = f"pruning {many} and {many // 10} backups, CPU time, ms"
    yield Row(what, f"{other:.0f} and {one:.0f}", ratio(other, one), at_most=15)


def cost_of_changes(settings: Settings, count: int) -> Cost:
    show_progress(f"backup: {count:,} keys")
    with start_cluster(settings.binary, settings.port) as cluster, tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        meter = Meter(cluster.pids, settings.scale.rest_seconds)
        draw = random.Random(count)
        costs = []
        for keys in (range(count), *(draw.sample(range(count), CHANGES) for _ in range(ROUNDS))):
            write(cluster, keys, draw, folder / "keys.csv")
            meter.wait_for_rest()
            cpu, reads = usage(cluster)
            transferred = back_up(cluster, folder / "job")
            cpu_after, reads_after = usage(cluster)
            costs.append(((cpu_after - cpu) * 1e3, (reads_after - reads) / 1e3, transferred / 1e3))
    return Cost(*map(statistics.median, zip(*costs[1:], strict=True)))


def costs_of_pruning(settings: Settings, counts: tuple[int, ...]) -> Iterator[float]:
    """Returns for each count the milliseconds that it takes to keep half of that many backups."""
    with start_cluster(settings.binary, settings.port) as cluster, tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        draw = random.Random(0)
        keys = range(settings.scale.backup_key_counts[0])
        write(cluster, keys, draw, folder / "keys.csv")
        for made in range(1, max(counts) + 1):
            write(cluster, draw.sample(keys, CHANGES), draw, folder / "keys.csv")
            back_up(cluster, folder / "job")
            if made in counts:
                show_progress(f"backup: pruning {made}")
                run("cp", "-al", folder / "job", folder / "copy")
                before = children_cpu_seconds()
                run(cluster.binary, "backup", "prune", folder / "copy", "--keep", made // 2)
                yield (children_cpu_seconds() - before) * 1e3
                shutil.rmtree(folder / "copy")


def write(cluster: Cluster, keys: Iterable[int], draw: random.Random, file: Path) -> None:
    with file.open("w") as table:
        table.write("key,value\n")
        for key in keys:
            table.write(f"cart-{key},{base64.b64encode(draw.randbytes(VALUE_BYTES // 4 * 3)).decode()}\n")
    run(cluster.binary, "import", file, "--bucket", "carts", "--node", f"http://127.0.0.1:{cluster.ports[0]}")


def back_up(cluster: Cluster, folder: Path) -> int:
    """Returns the bytes of the requests' and responses' bodies."""
    node = f"http://127.0.0.1:{cluster.ports[0]}"
    report = run(cluster.binary, "backup", "create", folder, "--keep-within", "1d", "--json", "--node", node)
    return int(json.loads(report)["transferred_bytes"])


def usage(cluster: Cluster) -> tuple[float, int]:
    """Returns the CPU seconds and the bytes read so far. This process's reads include those of its ended children."""
    reads = sum(proc_field(pid, "io", "rchar") for pid in [*cluster.pids, os.getpid()])
    return cpu_seconds(cluster.pids) + children_cpu_seconds(), reads


def children_cpu_seconds() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime
