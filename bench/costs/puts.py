"""Compares the CPU time of a durable put with that of the bare replicator, under the load of bench/cluster.sh."""

import tempfile
from collections.abc import Iterator
from contextlib import ExitStack

from cluster import start_cluster
from programs import BenchmarkError, replicator_binary, start
from settings import Settings
from table import Ratio, Row, show_progress

GOAL = 2.5
ROUNDS = 5


def rows(settings: Settings) -> Iterator[Row]:
    replicator, seconds = replicator_binary(), settings.scale.put_seconds
    ports = [str(settings.second_port + member) for member in range(3)]
    show_progress(f"put: {ROUNDS} rounds against the bare replicator")
    with ExitStack() as stack:
        logs = stack.enter_context(tempfile.TemporaryDirectory(prefix="cartwheel-costs-"))
        members = [
            stack.enter_context(start(replicator, member, ",".join(ports), "--log", f"{logs}/{member}.log"))
            for member in range(3)
        ]
        cluster = stack.enter_context(start_cluster(settings.binary, settings.port))
        if any(member.poll() is not None for member in members):
            raise BenchmarkError(f"the replicator failed to start on ports {', '.join(ports)}")
        targets = [cluster.pb_target, "pb://" + ",".join(f"127.0.0.1:{port}" for port in ports)]
        load = ["--workload", "insert", "--value-size", 1024, "--clients", 64, "--records", 1_000 * seconds]
        times = ["--rounds", ROUNDS, "--duration", f"{seconds}s", "--warmup", f"{100 * seconds}ms"]
        report = cluster.bench("--compare", *targets, *load, *times)
    cpu = next((Ratio(ratio["median"]) for ratio in report["ratios"] if ratio["of"] == "server CPU"), None)
    ours, floor = (report[side]["server_cpu_us"] or 0 for side in "ab")
    yield Row("durable put of 1 KiB", f"{ours:.0f} µs of CPU, replicator {floor:.0f}", cpu, at_most=GOAL)
