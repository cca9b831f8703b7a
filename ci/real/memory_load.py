#!/usr/bin/env python3
"""Runs all loads that take much memory against one of three nodes at once.

The run fails if a node's peak memory exceeds 1.5 times the bound in docs/operate/sizing.md, a node dies, an
acknowledged write is missing, a small request is refused for lack of memory, more than one small call in a hundred fails
despite its retries, or a load is never served.
"""

import argparse
import collections
import contextlib
import json
import os
import re
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from launcher import Response, dev_cluster, send, wait_until

BOUND_MIB = 2048
HTTP_PORT = 23098
PB_PORT = HTTP_PORT - 11
NODE = f"127.0.0.1:{HTTP_PORT}"
SMALL = b"x" * 1000
LARGE = os.urandom(8_000_000)
LARGE_KEYS = 40
BINARY = {"Content-Type": "application/octet-stream"}
JSON = {"Content-Type": "application/json"}
PB_GET, PB_PUT, PB_PUT_RESPONSE = 9, 11, 12


def request(method: str, path: str, body: bytes | None = None, headers: dict[str, str] = BINARY) -> Response:
    return send(NODE, method, path, body, headers, timeout=60)


def field(number: int, value: bytes) -> bytes:
    length, rest = bytearray(), len(value)
    while rest >= 128:
        length.append(rest & 127 | 128)
        rest >>= 7
    return bytes([number << 3 | 2, *length, rest]) + value


def frame(code: int, message: bytes) -> bytes:
    return struct.pack(">IB", len(message) + 1, code) + message


class Loads:
    """Each load makes one call, and returns its outcome."""

    def __init__(self, binary: str, folder: Path) -> None:
        self.binary, self.folder = binary, folder
        self.acknowledged: dict[str, int] = {}
        self.small_seconds: list[float] = []
        self.small_refusals = collections.Counter[str]()
        self.oversized_map = json.dumps({"update": {f"{n:x}_counter": 1 for n in range(400_000)}}).encode()

    def command(self, *words: object) -> str:
        done = subprocess.run([self.binary, *map(str, words), "--node", NODE], capture_output=True, check=False)
        return "served" if done.returncode == 0 else "failed"

    def prepare(self) -> None:
        for name, props in (("maps", {"datatype": "map"}), ("latest", {"allow_mult": False, "last_write_wins": True})):
            self.command("admin", "bucket-type", "create", name, json.dumps({"props": props}))
            self.command("admin", "bucket-type", "activate", name)
        puts = [(f"/buckets/mixed/keys/a{key}", b"small") for key in range(400)]
        puts += [(f"/buckets/mixed/keys/z{key}", LARGE) for key in range(LARGE_KEYS)]
        puts += [(f"/buckets/long/keys/{key:010000}", b"small") for key in range(2000)]
        for path, value in puts:
            wait_until("a put is stored", lambda: request("PUT", path, value).status == 204)  # noqa: B023
        rows = (f"{row // 2},{'x' * 2000}\n" for row in range(5000))
        (self.folder / "rows.csv").write_text("key,value\n" + "".join(rows))

    def put(self, path: str, value: bytes) -> Response:
        number = time.monotonic_ns()
        response = request("PUT", path, number.to_bytes(8) + value)
        if response.status == 204:
            self.acknowledged[path] = number
        return response

    def small(self, client: int) -> str:
        began, path = time.monotonic(), f"/types/latest/buckets/small/keys/{client}-{len(self.small_seconds) % 500}"
        result = self.retry(lambda: self.put(path, SMALL))
        if result == "served":
            result = self.retry(lambda: request("GET", path))
        self.small_seconds.append(time.monotonic() - began)
        return result

    def retry(self, attempt: Callable[[], Response]) -> str:
        """How often a store sheds load depends on the machine. Memory, however, must never hold up a small request."""
        for pause in (0, 0.5, 1):
            time.sleep(pause)
            response = attempt()
            if response.status != 503:
                break
            self.small_refusals.update([response.body.decode().strip()])
            if b"bodies_bytes_max" in response.body:
                return "wrong"
        return outcome(response.status)

    def large_put(self, client: int) -> str:
        return outcome(self.put(f"/types/latest/buckets/large/keys/{client}", LARGE).status)

    def large_get(self, client: int) -> str:
        response = request("GET", f"/buckets/mixed/keys/z{client % LARGE_KEYS}")
        return "wrong" if response.status == 200 and response.body != LARGE else outcome(response.status)

    def slow_readers(self, client: int) -> str:
        """Half of them ask for one value over protocol buffers, and half for different ones over HTTP."""
        with contextlib.ExitStack() as streams:
            for reader in range(200):
                port, asked = (
                    (PB_PORT, frame(PB_GET, field(1, b"mixed") + field(2, b"z0")))
                    if client
                    else (HTTP_PORT, f"GET /buckets/mixed/keys/z{reader % LARGE_KEYS} HTTP/1.0\r\n\r\n".encode())
                )
                streams.enter_context(socket.create_connection(("127.0.0.1", port))).sendall(asked)
            time.sleep(10)
        return "served"

    def listing(self, _: int) -> str:
        return outcome(request("GET", "/buckets/long/keys?keys=true").status)

    def export(self, _: int) -> str:
        return self.command("export", self.folder / "mixed.export", "--bucket", "mixed")

    def import_rows(self, _: int) -> str:
        return self.command("import", self.folder / "rows.csv", "--bucket", "rows")

    def index_entries(self, _: int) -> str:
        entries = b"".join(field(10, field(1, b"t_int") + field(2, b"%d" % term)) for term in range(10_000))
        put = field(1, b"indexed") + field(2, b"k" * 30_000) + field(4, field(1, b"v") + entries)
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", PB_PORT), 60) as stream:
            stream.sendall(frame(PB_PUT, put))
            if response := stream.recv(1000):
                return "wrong" if response[4] == PB_PUT_RESPONSE else "served"
        return "failed"

    def map_update(self, _: int) -> str:
        status = request("POST", "/types/maps/buckets/b/datatypes/k", self.oversized_map, JSON).status
        return "served" if 400 <= status < 500 else "wrong" if status == 204 else outcome(status)

    def lost_writes(self) -> list[str]:
        reads = ((path, number, request("GET", f"{path}?r=all")) for path, number in self.acknowledged.items())
        return [path for path, number, read in reads if read.status != 200 or int.from_bytes(read.body[:8]) < number]


def outcome(status: int) -> str:
    return "served" if status in (200, 204) else "refused" if status == 503 else "failed"


def run_all(loads: Loads, seconds: int) -> dict[str, collections.Counter[str]]:
    """Returns the outcomes of each load."""
    # The clients of each load, and their pause in seconds.
    plan: list[tuple[Callable[[int], str], int, float]] = [
        (loads.small, 4, 0.05),
        (loads.slow_readers, 2, 30),
        (loads.large_get, 200, 10),
        (loads.large_put, 30, 20),
        (loads.listing, 40, 30),
        (loads.export, 1, 10),
        (loads.import_rows, 1, 10),
        (loads.index_entries, 2, 5),
        (loads.map_update, 2, 5),
    ]
    outcomes = {load.__name__: collections.Counter[str]() for load, _, _ in plan}
    is_over = threading.Event()

    def repeat(load: Callable[[int], str], client: int, pause: float) -> None:
        while not is_over.is_set():
            result = load(client)
            outcomes[load.__name__].update([result])
            is_over.wait(pause)

    with ThreadPoolExecutor(sum(clients for _, clients, _ in plan)) as pool:
        jobs = [pool.submit(repeat, load, client, pause) for load, clients, pause in plan for client in range(clients)]
        for left in range(seconds, 0, -30):
            print(f"{left} s left", file=sys.stderr)
            time.sleep(min(left, 30))
        is_over.set()
    for job in jobs:
        job.result()
    return outcomes


def peak_mib(pid: int) -> int:
    return int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) >> 10


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--seconds", type=int, default=600)
    arguments = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as folder,
        dev_cluster([arguments.binary], Path(folder, "nodes"), HTTP_PORT) as pids,
    ):
        loads = Loads(arguments.binary, Path(folder))
        loads.prepare()
        outcomes = run_all(loads, arguments.seconds)
        lost, peaks = loads.lost_writes(), [peak_mib(pid) for pid in pids]

    for name, counts in outcomes.items():
        print(f"{name:14}", ", ".join(f"{count} {result}" for result, count in sorted(counts.items())))
    percentiles = statistics.quantiles(loads.small_seconds, n=100)
    print(f"a small put and get: median {percentiles[49]:.3f} s, p99 {percentiles[98]:.3f} s")
    for refusal, count in loads.small_refusals.most_common(5):
        print(f"{count} attempts of small requests were refused: {refusal}")
    print(f"{len(lost)} of {len(loads.acknowledged)} keys have lost a write")
    print(f"peak memory of the nodes: {', '.join(map(str, peaks))} MiB; the bound is {BOUND_MIB} MiB")

    is_served = all(counts["served"] and not counts["wrong"] for counts in outcomes.values())
    small_flows = outcomes["small"]["served"] >= 0.99 * outcomes["small"].total()
    sys.exit(not (is_served and small_flows and not lost and max(peaks) <= 1.5 * BOUND_MIB))


if __name__ == "__main__":
    main()
