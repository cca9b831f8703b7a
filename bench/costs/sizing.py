"""Measures stores that are far larger than a node's memory. Needs Linux, `cc`, and 20 GB in TMPDIR."""

import argparse
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from cluster import PORT_STEP, Cluster
from meter import cpu_seconds, peak_memory_bytes, written_bytes
from programs import BenchmarkError, cartwheel_binary, run

from launcher import dev_cluster

PORT = 22198
VALUE_BYTES = 10_000
# Longer than a store waits before it counts as at rest.
REST_SECONDS = 25

# Delays each block that a node reads, as if the operating system cached none.
SLOW_DISK = """
#include <sys/syscall.h>
#include <unistd.h>
ssize_t pread64(int file, void *to, size_t bytes, off_t at) {
    if (access(SWITCH, F_OK) == 0) usleep(5000);
    return syscall(SYS_pread64, file, to, bytes, at);
}
"""


def seconds_until(is_done: Callable[[], bool]) -> float:
    began = time.monotonic()
    while not is_done():
        if time.monotonic() - began > 3600:
            raise BenchmarkError("the node is still busy after an hour")
        time.sleep(0.2)
    return time.monotonic() - began


class Store:
    """The data of a cluster, which outlasts its restarts."""

    def __init__(self, binary: Path, folder: Path, records: int, value_bytes: int) -> None:
        self.binary = binary
        self.folder = folder
        self.records = records
        self.value_bytes = value_bytes

    @contextmanager
    def serve(self, *environment: str, nodes: int = 1) -> Iterator[Cluster]:
        with dev_cluster(["env", *environment, self.binary], self.folder / "dev", PORT, "--nodes", nodes) as pids:
            yield Cluster(self.binary, [PORT + node * PORT_STEP for node in range(nodes)], pids)

    def send(self, node: Cluster, operation: str, count: int, clients: int = 64, keys: str = "uniform") -> float:
        """Returns the operations per second."""
        began = time.monotonic()
        options = ["--workload", f"{operation}=1", "--clients", clients, "--keys", keys, "--seed", time.time_ns()]
        self.bench(node, "--no-load", "--operations", count, *options)
        return count / (time.monotonic() - began)

    def load(self, node: Cluster) -> None:
        print(f"loading {self.records:,} values of {self.value_bytes} bytes", file=sys.stderr)
        # Otherwise an update without a read would add a sibling.
        node.create_bucket_type("one", allow_mult=False)
        self.bench(node, "--clients", 256, "--load-time-max", "1h", "--workload", "c", "--operations", 1)

    def bench(self, node: Cluster, *options: object) -> None:
        data = ["--type", "one", "--bucket", "b", "--records", self.records, "--value-size", self.value_bytes]
        node.bench(node.pb_target, *data, "--warmup", "0s", "--duration", "1h", *options)


def bytes_at_rest(node: Cluster) -> float:
    history: list[int] = []
    while len(history) <= REST_SECONDS or history[-1] - history[-REST_SECONDS] >= 1 << 20:
        history.append(written_bytes(node.pids))
        time.sleep(1)
    return node.metric("cartwheel_store_bytes")


def wait_for_trees(node: Cluster) -> float:
    return seconds_until(lambda: node.metric("cartwheel_hash_trees_missing") == 0)


def space(store: Store) -> str:
    live = store.records * store.value_bytes
    with store.serve() as node:
        store.load(node)
        store.send(node, "update", 2 * store.records, keys="sequential")
        stored = bytes_at_rest(node) / live
        return f"{stored:.2f} x the values at rest, {written_bytes(node.pids) / 3 / live:.1f} bytes written per byte"


def latency(store: Store) -> str:
    source, library, switch = (store.folder / name for name in ("slow.c", "slow.so", "slow"))
    source.write_text(SLOW_DISK)
    run("cc", "-shared", "-fPIC", f'-DSWITCH="{switch}"', source, "-o", library)
    with store.serve() as node:
        store.load(node)
        stored = bytes_at_rest(node)
    with store.serve(f"LD_PRELOAD={library}") as node:
        results = [f"trees in {wait_for_trees(node):.0f} s"]
        store.send(node, "read", store.records // 10)
        switch.touch()
        for operation in ("read", "update"):
            one, many = (store.send(node, operation, 400 * clients, clients) for clients in (1, 32))
            results.append(f"{operation}s {one:.0f}/s with 1 client and {many:.0f}/s with 32 ({many / one:.1f} x)")
        return ", ".join([*results, f"store {stored / peak_memory_bytes(node.pids[0]):.0f} x memory"])


def keys(store: Store) -> str:
    with store.serve() as node:
        store.load(node)
        results = [f"{bytes_at_rest(node) / store.records:.0f} bytes per key"]
    began = time.monotonic()
    with store.serve() as node:
        results.append(f"ready in {time.monotonic() - began:.1f} s, trees in {wait_for_trees(node):.0f} s")
        count = min(store.records, 300_000)
        for operation in ("read", "update"):
            before = cpu_seconds(node.pids)
            store.send(node, operation, count)
            results.append(f"{operation} {(cpu_seconds(node.pids) - before) / count * 1e6:.0f} us of CPU")
        return ", ".join([*results, f"memory {peak_memory_bytes(node.pids[0]) >> 20} MiB"])


def replace(store: Store) -> str:
    with store.serve(nodes=3) as nodes:
        store.load(nodes)
    shutil.rmtree(store.folder / "dev/n1/data")
    began = time.monotonic()
    with store.serve(nodes=3) as nodes:
        seconds_until(lambda: nodes.metric("cartwheel_keys") >= store.records)
        return f"an empty node has all keys after {time.monotonic() - began:.0f} s"


# Each measurement, with its value size and its numbers of records.
PARTS = {
    "latency": (latency, VALUE_BYTES, [400_000]),
    "keys": (keys, 100, [1_000_000, 10_000_000]),
    "space": (space, VALUE_BYTES, [30_000, 100_000, 225_000, 600_000]),
    "replace": (replace, 1_000, [300_000]),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=PARTS)
    parser.add_argument("--records", type=int, nargs="+", help="instead of each part's own sizes")
    options = parser.parse_args()
    binary = cartwheel_binary()
    for name in [options.only] if options.only else PARTS:
        measure, value_bytes, sizes = PARTS[name]
        for records in options.records or sizes:
            with tempfile.TemporaryDirectory(prefix="cartwheel-sizing-") as folder:
                result = measure(Store(binary, Path(folder), records, value_bytes))
            print(f"{name}, {records:,} values of {value_bytes} bytes: {result}", flush=True)


if __name__ == "__main__":
    main()
