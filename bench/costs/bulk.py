"""Measures how fast data moves in bulk, beside the time that clients need to write three durable copies."""

import argparse
import json
import shutil
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import bulk_etcd
import bulk_shapes
from cluster import PB_OFFSET, PORT_STEP
from programs import BenchmarkError, cartwheel_binary, run, start
from stopwatch import Stopwatch, fetch, wait_until

from launcher import Node, NodeError, dev_cluster

WRITING = "clients write the keys"
GOALS = {
    "a new disk is filled, idle": 0.3,
    "a new disk is filled, 50 requests a second": 0.3,
    "hints are delivered, 50 requests a second": 0.4,
    "backup create": 0.2,
    "export": 0.3,
    "import": 0.5,
}


class Nodes:
    """Three nodes with default settings, which can be stopped one by one."""

    def __init__(self, binary: Path, folder: Path, port: int) -> None:
        # This writes the configuration files.
        with dev_cluster([binary], folder, port):
            pass
        self.binary = binary
        self.configs = sorted(folder.glob("*/node.toml"))
        self.ports = [port + node * PORT_STEP for node in range(3)]
        self.processes = [ExitStack() for _ in self.ports]

    def start(self, node: int) -> None:
        self.processes[node].callback(Node([self.binary], self.configs[node]).stop)
        wait_until(lambda: self.status(node))

    def stop(self, node: int) -> None:
        self.processes[node].close()

    def status(self, node: int) -> Any:
        return json.loads(fetch(self.ports[node], "/cartwheel/status"))

    def command(self, *words: object) -> None:
        run(self.binary, *words, "--node", f"http://127.0.0.1:{self.ports[0]}")

    def bench(self, nodes: int, options: str) -> list[object]:
        target = ",".join(f"127.0.0.1:{port - PB_OFFSET}" for port in self.ports[:nodes])
        return [self.binary, "bench", f"pb://{target}", *options.split()]

    def load(self, nodes: int, bucket: str, keys: int) -> None:
        options = f"--bucket {bucket} --records {keys} --load-time-max 1h -w c --warmup 0s --operations 1"
        run(*self.bench(nodes, options))


@contextmanager
def running_nodes(binary: Path, port: int) -> Iterator[Nodes]:
    with tempfile.TemporaryDirectory(prefix="cartwheel-bulk-") as folder, ExitStack() as stops:
        nodes = Nodes(binary, Path(folder), port)
        for node in range(3):
            stops.callback(nodes.stop, node)
            nodes.start(node)
        wait_until(lambda: all(nodes.status(node)["serves"] for node in range(3)))
        yield nodes


def refill(nodes: Nodes, watch: Stopwatch, load: str) -> None:
    nodes.stop(2)
    shutil.rmtree(nodes.configs[2].with_name("data"))
    nodes.start(2)
    with watch.measure(f"a new disk is filled, {load}"):
        wait_until(lambda: (status := nodes.status(2))["records_fetched"] and not status["recovering"])


def measure_cartwheel(binary: Path, port: int, keys: int, watch: Stopwatch, folder: Path) -> None:
    with running_nodes(binary, port) as nodes:
        light_load = nodes.bench(2, "--bucket light --records 100 --rate 50 -c 4 -d 1h")
        with watch.measure(WRITING):
            nodes.load(3, "bulk", keys)
        # Lets the merges of the load end.
        time.sleep(5)

        refill(nodes, watch, "idle")
        with start(*light_load):
            refill(nodes, watch, "50 requests a second")
        with watch.measure("backup create"):
            nodes.command("backup", "create", folder / "backup")
        shutil.rmtree(folder / "backup")
        with watch.measure("export"):
            nodes.command("export", folder / "export.jsonl")

        nodes.stop(2)
        nodes.load(2, "hinted", keys)
        with start(*light_load):
            nodes.start(2)
            with watch.measure("hints are delivered, 50 requests a second"):
                wait_until(lambda: not any(hints["keys"] for node in (0, 1) for hints in nodes.status(node)["hints"]))

    with running_nodes(binary, port) as nodes, watch.measure("import"):
        nodes.command("import", folder / "export.jsonl")

    with dev_cluster([binary], folder / "four", port, "--nodes", 4):
        node = f"--node=http://127.0.0.1:{port}"
        run(binary, "import", folder / "export.jsonl", node)
        run(binary, "cluster", "leave", "n4", node)
        with watch.measure("one of four nodes leaves, idle"):
            run(binary, "cluster", "commit", node)
            run(binary, "cluster", "transfers", "--watch", node)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=300_000, help="number of values, of 1 KiB each")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--port", type=int, default=23098)
    parser.add_argument("--etcd", action="store_true", help="also measure etcd, which needs etcd and etcdctl on PATH")
    parser.add_argument("--only", choices=["moves", "shapes"], help="print only the first table, or only the second")
    args = parser.parse_args()

    binary = cartwheel_binary()
    if args.only != "shapes":
        measure_moves(binary, args)
    if args.only != "moves":
        bulk_shapes.measure(binary, args.port)


def measure_moves(binary: Path, args: argparse.Namespace) -> None:
    watch = Stopwatch()
    for _ in range(args.runs):
        if args.etcd:
            bulk_etcd.measure(args.port, args.keys, watch)
        with tempfile.TemporaryDirectory(prefix="cartwheel-bulk-") as folder:
            measure_cartwheel(binary, args.port, args.keys, watch, Path(folder))

    print(f"{f'{args.keys:,} keys, medians of {args.runs}':44} seconds  times the writing  goal")
    for what, seconds in watch.seconds.items():
        ratios = [own / writing for own, writing in zip(seconds, watch.seconds[WRITING], strict=True)]
        print(f"{what:44} {statistics.median(seconds):7.1f} {statistics.median(ratios):18.2f}  {GOALS.get(what, '')}")


if __name__ == "__main__":
    try:
        main()
    except (BenchmarkError, NodeError) as error:
        sys.exit(str(error))
