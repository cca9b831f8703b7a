#!/usr/bin/env python3
"""Counts the instructions of a put, a get and 20 seeds with Valgrind, and fails if one has risen by 5 %.

The counts of the simulator repeat, whatever the machine's load. A real node adds the protocols and the store, but
its counts are less exact, and may rise by 15 %.
"""

import argparse
import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from launcher import Node, send, wait_until

ACCEPTED = Path(__file__).with_name("cost.json")
RISE_MAX = 0.05
# Its timers and threads make a real node's counts vary by a tenth with the load.
REAL_RISE_MAX = 0.15
REAL = "on one real node"
REQUESTS = 2000
KEYS = 100
HTTP = "127.0.0.1:17198"
PB = "127.0.0.1:17187"
CONFIG = f"""
cluster = "cost"
node = "n1"
data = "data"
http = "{HTTP}"
pb = "{PB}"
peer = "127.0.0.1:17199"
n = 1
founding_wait_ms = 0
member = [{{ name = "n1", peer = "127.0.0.1:17199" }}]
"""
SCENARIO = """
name = "cost"
duration = "3s"
cluster.nodes = 3

[workload]
file = "requests.csv"
registers = {}
"""


def run(*command: object) -> None:
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"{' '.join(done.args)} failed:\n{done.stdout}{done.stderr}")


def count(binary: str, work: Callable[[list[str], Path], None]) -> int:
    """Calls `work` with the command that it must run once and an empty folder, and returns its instructions."""
    # While a node waits for a real disk, its timers add up to a tenth.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        counts = Path(folder, "counts")
        work(
            ["valgrind", "--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={counts}", binary], Path(folder)
        )
        return int(re.findall(r"^summary: (\d+)", counts.read_text(), re.MULTILINE)[0])


def on_a_node(binary: str, request: str, requests: int) -> int:
    def work(program: list[str], folder: Path) -> None:
        (folder / "node.toml").write_text(CONFIG)
        # The number of threads would otherwise follow that of the cores.
        node = Node(["env", "TOKIO_WORKER_THREADS=1", *program], folder / "node.toml")
        try:
            wait_until("the node serves", lambda: send(HTTP, "GET", "/ready", None, {}, timeout=60).status == 200)
            workload = "read=1" if request == "get" else "insert=1"
            options = f"--workload {workload} --operations {requests} --records {KEYS} --clients 1 --warmup 0s"
            run(binary, "bench", f"pb://{PB}", "--duration", "1h", "--timeout", "1m", *options.split())
        finally:
            node.stop()

    return min(count(binary, work) for _ in range(3))


def simulated(binary: str, request: str, requests: int) -> int:
    def work(program: list[str], folder: Path) -> None:
        rows = [f"0.1,k{key},put,1024" for key in range(KEYS)]
        for number in range(requests):
            key = f"k{number % KEYS}" if request == "get" else f"new{number}"
            rows.append(f"{0.5 + number / 1000:.3f},{key},{request},1024")
        (folder / "requests.csv").write_text("\n".join(["time,key,kind,size", *rows]))
        (folder / "cost.toml").write_text(SCENARIO)
        run(*program, "sim", "run", folder / "cost.toml")

    return count(binary, work)


def measure(binary: str) -> dict[str, int]:
    counts = {}
    for where, total in [(REAL, on_a_node), ("on three simulated nodes", simulated)]:
        for request in ["put", "get"]:
            print(f"counting a {request} {where}", flush=True)
            # The difference leaves out the start and the stop.
            more = total(binary, request, 100 + REQUESTS) - total(binary, request, 100)
            counts[f"a {request} {where}"] = more // REQUESTS

    print("counting 20 seeds", flush=True)
    seeds = ["fuzz", "--seeds", "0..20", "--threads", "1", "--digests"]
    counts["20 seeds of the swarm"] = count(binary, lambda program, _: run(*program, *seeds))
    return counts


def limit_of(what: str) -> float:
    return REAL_RISE_MAX if what.endswith(REAL) else RISE_MAX


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a build with the profile `optimized`")
    parser.add_argument("--accept", metavar="REASON", help="record the counts, and why they have changed")
    options = parser.parse_args()
    if options.accept is not None and not options.accept.strip():
        parser.error("--accept needs a reason")

    counts = measure(options.binary)
    if options.accept:
        ACCEPTED.write_text(json.dumps({"reason": options.accept, "instructions": counts}, indent=2) + "\n")

    accepted = json.loads(ACCEPTED.read_text())["instructions"]
    changes = {what: counts[what] / accepted[what] - 1 for what in counts}
    for what, change in changes.items():
        print(f"{what:32} {counts[what]:15,} instructions {change:+7.1%}")

    if risen := [what for what, change in changes.items() if change >= limit_of(what)]:
        sys.exit(f"The cost has risen: {'; '.join(risen)}. If it is worth it, run `just accept-cost 'REASON'`.")
    if any(change <= -limit_of(what) for what, change in changes.items()):
        print("A cost has fallen. `just accept-cost 'REASON'` makes the gate keep that gain.")


if __name__ == "__main__":
    main()
