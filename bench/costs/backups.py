"""Compares a nightly backup, after 1 % of the keys have changed at random, with a full one."""

import base64
import json
import random
import tempfile
from collections.abc import Iterator
from pathlib import Path

from cluster import Cluster, start_cluster
from meter import Meter
from programs import run
from settings import Settings
from table import Row, ratio, show_progress

GOAL = 0.05
VALUE_BYTES = 400


def rows(settings: Settings) -> Iterator[Row]:
    for count in settings.scale.backup_key_counts:
        show_progress(f"backup: {count:,} keys")
        with start_cluster(settings.binary, settings.port) as cluster, tempfile.TemporaryDirectory() as name:
            folder = Path(name)
            meter = Meter(cluster.pids, settings.scale.rest_seconds)
            draw = random.Random(count)
            costs = []
            for keys in (list(range(count)), draw.sample(range(count), count // 100)):
                write(cluster, keys, draw, folder / "keys.csv")
                meter.wait_for_rest()
                costs.append(back_up(cluster, folder / "nightly"))

        for what, full, nightly in zip(("transferred", "stored"), *costs, strict=True):
            figure = f"{nightly / 1e6:.2f} of {full / 1e6:.1f} MB"
            yield Row(f"a nightly backup of {count:,} keys, {what}", figure, ratio(nightly, full), at_most=GOAL)


def write(cluster: Cluster, keys: list[int], draw: random.Random, file: Path) -> None:
    with file.open("w") as table:
        table.write("key,value\n")
        for key in keys:
            table.write(f"cart-{key},{base64.b64encode(draw.randbytes(VALUE_BYTES // 4 * 3)).decode()}\n")
    run(cluster.binary, "import", file, "--bucket", "carts", "--node", f"http://127.0.0.1:{cluster.ports[0]}")


def back_up(cluster: Cluster, folder: Path) -> tuple[int, int]:
    """Returns the bytes of the requests' and responses' bodies, and by how much the blocks in `folder` have grown."""
    before = disk_usage(folder)
    node = f"http://127.0.0.1:{cluster.ports[0]}"
    report = json.loads(run(cluster.binary, "backup", "create", folder, "--keep", 7, "--json", "--node", node))
    return report["transferred_bytes"], disk_usage(folder) - before


def disk_usage(folder: Path) -> int:
    entries = (path.stat() for path in folder.rglob("*"))
    return sum({entry.st_ino: entry.st_blocks * 512 for entry in entries}.values())
