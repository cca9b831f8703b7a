#!/usr/bin/env python3
"""Runs real nodes with TLS in network namespaces, on slow and distant links.

Values of 5 MB at half the capacity, changes of a set of 8 MB and small puts run together, while a fourth node joins.
The run fails if a request fails, an acknowledged write is missing, a node is suspected, or the 99th percentile of the
small puts exceeds that of the calm cluster by more than the router's queue, which TCP fills.

With --upgrade-from, the nodes begin as that build and are upgraded one by one instead of the join. Requests may then
fail, and only missing writes count.

It needs root, `unshare`, `ip`, `tc` and TUN devices.
"""

import argparse
import collections
import fcntl
import hashlib
import json
import os
import select
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from launcher import Node, Response, send, wait_until

QUEUE_MS = 500
FOUNDERS = (1, 2, 3)
JOINER = 4
LARGE_BYTES = 5_000_000
SET_PATH = "/types/sets/buckets/b/datatypes/large"
TUNSETIFF = 0x400454CA
TUN_WITHOUT_HEADER = 0x1001


def run(command: str) -> None:
    subprocess.run(command.split(), check=True, stdout=subprocess.DEVNULL)


def make_network(mbit: int) -> dict[int, int]:
    """Gives each node an unlimited link for clients, and one link for all its peers. Returns the far ends of those."""
    Path("/run/netns").mkdir(exist_ok=True)
    run("mount -t tmpfs none /run/netns")
    devices = {}
    for node in (*FOUNDERS, JOINER):
        devices[node] = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(devices[node], TUNSETIFF, struct.pack("16sH", f"peers{node}".encode(), TUN_WITHOUT_HEADER))
        run(f"ip netns add n{node}")
        run(f"ip link set peers{node} netns n{node}")
        run(f"ip -n n{node} address add 10.77.0.{node}/24 dev peers{node}")
        run(f"ip -n n{node} link set peers{node} up")
        # The queue is as deep as that of a common router, so the nodes themselves must keep it short.
        run(f"tc -n n{node} qdisc add dev peers{node} root tbf rate {mbit}mbit burst 16k latency {QUEUE_MS}ms")
        run(f"ip link add to{node} type veth peer name clients netns n{node}")
        run(f"ip address add 10.78.{node}.1/24 dev to{node}")
        run(f"ip link set to{node} up")
        run(f"ip -n n{node} address add 10.78.{node}.2/24 dev clients")
        run(f"ip -n n{node} link set clients up")
    return devices


def delay_packets(devices: dict[int, int], delay: float, parent: int) -> None:
    """Forwards the packets between the nodes after `delay`. Many kernels lack `netem`."""
    waiting: collections.deque[tuple[float, bytes]] = collections.deque()
    while os.getppid() == parent:
        timeout = max(0, waiting[0][0] - time.monotonic()) if waiting else 1
        for device in select.select(list(devices.values()), [], [], timeout)[0]:
            waiting.append((time.monotonic() + delay, os.read(device, 2048)))
        while waiting and waiting[0][0] <= time.monotonic():
            packet = waiting.popleft()[1]
            if packet[0] >> 4 == 4 and packet[19] in devices:
                os.write(devices[packet[19]], packet)


def ask(node: int, method: str, path: str, body: bytes | None = None) -> Response:
    kind = "application/json" if "datatypes" in path else "text/plain"
    return send(f"10.78.{node}.2:8098", method, path, body, {"Content-Type": kind}, timeout=120)


def status(node: int) -> Any:
    return json.loads(ask(node, "GET", "/cartwheel/status").body)


class Cluster:
    def __init__(self, folder: Path, binary: str) -> None:
        self.folder = folder
        self.binary = binary
        self.processes: dict[int, Node] = {}
        self.command("cert", "authority", str(folder))
        members = "".join(f'[[member]]\nname = "n{node}"\npeer = "10.77.0.{node}:8099"\n' for node in FOUNDERS)
        for node in (*FOUNDERS, JOINER):
            self.command("cert", "node", f"n{node}", "--ca", str(folder), "--output", str(folder))
            (folder / f"n{node}.toml").write_text(
                f'cluster = "slow"\nnode = "n{node}"\ndata = "data{node}"\ninsecure = true\n'
                f'http = "10.78.{node}.2:8098"\npeer = "10.77.0.{node}:8099"\n'
                f'[tls]\nca = "ca.pem"\ncertificate = "n{node}.pem"\nkey = "n{node}.key"\n{members}'
            )

    def command(self, *words: str) -> bool:
        environment = {**os.environ, "CARTWHEEL_NODE": "http://10.78.1.2:8098"}
        result = subprocess.run([self.binary, *words], env=environment, capture_output=True, check=False)
        return result.returncode == 0

    def start(self, node: int, binary: str) -> None:
        self.processes[node] = Node(["ip", "netns", "exec", f"n{node}", binary], self.folder / f"n{node}.toml")

    def stop(self, node: int) -> None:
        self.processes.pop(node).stop()


class Load:
    def __init__(self) -> None:
        self.has_ended = threading.Event()
        self.latencies: dict[str, list[float]] = collections.defaultdict(list)
        self.failures: collections.Counter[str] = collections.Counter()
        self.digests: dict[str, bytes] = {}
        self.elements: set[str] = set()

    def write(self, kind: str, node: int, path: str, body: bytes) -> bool:
        began = time.monotonic()
        code, text, _ = ask(node, "POST" if path == SET_PATH else "PUT", path, body)
        self.latencies[kind].append(time.monotonic() - began)
        if code != 204:
            self.failures[f"{kind}: {code} {text[:60].decode(errors='replace').strip()}"] += 1
        return code == 204

    def put(self, kind: str, node: int, size: int) -> None:
        path = f"/buckets/b/keys/{os.urandom(8).hex()}"
        value = os.urandom(size)
        if self.write(kind, node, path, value):
            self.digests[path] = hashlib.sha256(value).digest()

    def add(self, kind: str, node: int, count: int, size: int) -> None:
        elements = [os.urandom(size // 2).hex() for _ in range(count)]
        if self.write(kind, node, SET_PATH, json.dumps({"add_all": elements}).encode()):
            self.elements.update(elements)

    def repeat(self, interval: float, first_after: float, act: Callable[[int], None], node: int) -> None:
        due = time.monotonic() + first_after
        while not self.has_ended.wait(max(0, due - time.monotonic())):
            due = max(due + interval, time.monotonic())
            act(node)

    def during(self, work: Callable[[], object], tasks: list[tuple[float, Callable[[int], None]]]) -> None:
        """Repeats each task at its interval, at each founder, while `work` runs."""
        self.has_ended.clear()
        with ThreadPoolExecutor(len(tasks) * len(FOUNDERS)) as pool:
            running = [
                pool.submit(self.repeat, interval, interval * (node - 1) / len(FOUNDERS), act, node)
                for interval, act in tasks
                for node in FOUNDERS
            ]
            try:
                work()
            finally:
                self.has_ended.set()
            for task in running:
                task.result()

    def percentile(self, kind: str, percent: int) -> float:
        latencies = sorted(self.latencies[kind])
        return latencies[min(len(latencies) - 1, len(latencies) * percent // 100)]

    def count_missing(self) -> int:
        def is_missing(number: int, path: str) -> bool:
            value = ask(FOUNDERS[number % len(FOUNDERS)], "GET", path + "?r=3").body
            return hashlib.sha256(value).digest() != self.digests[path]

        with ThreadPoolExecutor(24) as pool:
            values = sum(pool.map(is_missing, range(len(self.digests)), self.digests))
        return values + len(self.elements - set(json.loads(ask(1, "GET", SET_PATH + "?r=3").body)["value"]))


def join(cluster: Cluster, seconds: int) -> None:
    cluster.start(JOINER, cluster.binary)
    wait_until("it can join", lambda: cluster.command("cluster", "join", f"n{JOINER}"))
    wait_until("the plan is committed", lambda: cluster.command("cluster", "commit"))
    time.sleep(seconds)


def upgrade(cluster: Cluster, seconds: int) -> None:
    for node in FOUNDERS:
        time.sleep(seconds / 4)
        cluster.stop(node)
        cluster.start(node, cluster.binary)
    time.sleep(seconds / 4)


def measure(cluster: Cluster, options: argparse.Namespace) -> bool:
    for node in FOUNDERS:
        cluster.start(node, options.upgrade_from or cluster.binary)
    wait_until("all serve", lambda: all(ask(node, "GET", "/ready").status == 200 for node in FOUNDERS))
    cluster.command("admin", "bucket-type", "create", "sets", '{"props": {"datatype": "set"}}')
    cluster.command("admin", "bucket-type", "activate", "sets")
    wait_until(
        "all know the type", lambda: all(ask(node, "GET", "/types/sets/props").status == 200 for node in FOUNDERS)
    )
    load = Load()
    print("filling the set", flush=True)
    for _ in range(16):
        load.add("fill", 1, 500, 1000)
    time.sleep(3)
    print("measuring the calm cluster", flush=True)
    load.during(lambda: time.sleep(10), [(0.1, lambda node: load.put("calm", node, 100))])
    suspicions = -sum(status(node)["counters"]["suspicions"] for node in FOUNDERS)
    print(f"running the load for {options.seconds} s", flush=True)
    # Each large value leaves its node twice.
    large_interval = 2 * (2 * LARGE_BYTES * 8 / (options.mbit * 1e6))
    load.during(
        lambda: (upgrade if options.upgrade_from else join)(cluster, options.seconds),
        [
            (0.1, lambda node: load.put("small", node, 100)),
            (0.5, lambda node: load.add("set", node, 1, 20)),
            (large_interval, lambda node: load.put("large", node, LARGE_BYTES)),
        ],
    )
    print("waiting until the cluster has settled, and reading everything", flush=True)

    def is_settled(node: int) -> bool:
        report = status(node)
        return bool(report["membership_idle"] and report["hints_idle"])

    wait_until("the cluster settles", lambda: all(map(is_settled, cluster.processes)), 900)
    missing = load.count_missing()
    suspicions += sum(status(node)["counters"]["suspicions"] for node in cluster.processes)
    for kind, latencies in load.latencies.items():
        p50, p99 = (1000 * load.percentile(kind, percent) for percent in (50, 99))
        print(f"{kind:5} {len(latencies):5} requests, p50 {p50:6.0f} ms, p99 {p99:6.0f} ms")
    ratio = load.percentile("small", 99) / load.percentile("calm", 99)
    print(f"failed: {dict(load.failures) or 0}; missing: {missing} of {len(load.digests) + len(load.elements)}")
    if options.upgrade_from:
        return missing == 0
    print(f"suspicions: {suspicions}; p99 of small puts: {ratio:.2f} times that of the calm cluster")
    added_ms = 1000 * (load.percentile("small", 99) - load.percentile("calm", 99))
    return missing == 0 and not load.failures and suspicions == 0 and added_ms <= QUEUE_MS


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=os.path.abspath)
    parser.add_argument("--upgrade-from", type=os.path.abspath, metavar="OLD_BINARY")
    parser.add_argument("--mbit", type=int, default=20, help="what each node can send to its peers (default: 20)")
    parser.add_argument("--round-trip-ms", type=int, default=40, help="the distance between nodes (default: 40)")
    parser.add_argument("--seconds", type=int, default=40, help="the duration of the load (default: 40)")
    options = parser.parse_args()
    if "HAS_OWN_NAMESPACES" not in os.environ:
        words = ["unshare", "--net", "--mount", sys.executable, *sys.argv]
        os.execvpe("unshare", words, {**os.environ, "HAS_OWN_NAMESPACES": "1"})
    devices = make_network(options.mbit)
    parent = os.getpid()
    if os.fork() == 0:
        delay_packets(devices, options.round_trip_ms / 2000, parent)
        os._exit(0)
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(Path(folder), options.binary)
        has_passed = False
        try:
            has_passed = measure(cluster, options)
        finally:
            with ExitStack() as stops:
                for node in cluster.processes.values():
                    stops.callback(node.stop)
            for log in () if has_passed else sorted(Path(folder).glob("*.log")):
                print(f"the end of {log.name}:", *log.read_text().splitlines()[-15:], sep="\n  ")
    sys.exit(0 if has_passed else 1)


if __name__ == "__main__":
    main()
