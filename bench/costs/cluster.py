"""Runs a cluster with `cartwheel dev`."""

import json
import re
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from clients import TIMEOUT_SECONDS, Clients, Request
from programs import BenchmarkError, run

from launcher import dev_cluster

PORT_STEP = 10
PB_OFFSET = 11


@dataclass(frozen=True)
class Cluster:
    binary: Path
    ports: list[int]
    pids: list[int]

    @property
    def pb_target(self) -> str:
        return "pb://" + ",".join(f"127.0.0.1:{port - PB_OFFSET}" for port in self.ports)

    def connect(self, count: int) -> closing[Clients]:
        return closing(Clients([self.ports[client % len(self.ports)] for client in range(count)]))

    def send(self, requests: Sequence[Request], clients: int = 1) -> list[bytes]:
        """Sends the requests over new connections, starting with the first node."""
        with self.connect(clients) as connections:
            return connections.send(requests)

    def metric(self, name: str) -> float:
        """Returns the metric's value on the first node."""
        lines = self.send([Request("GET", "/metrics")])[0].decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if re.match(rf"{name}[ {{]", line))

    def create_bucket_type(self, name: str, **props: object) -> None:
        for words in (["create", name, json.dumps({"props": props})], ["activate", name]):
            run(self.binary, "admin", "bucket-type", *words, "--node", f"http://127.0.0.1:{self.ports[0]}")
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            try:
                self.send([Request("GET", f"/types/{name}/props")] * len(self.ports), len(self.ports))
                return
            except BenchmarkError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.05)

    def bench(self, *options: object) -> Any:
        """Runs the load generator, and returns its report."""
        return json.loads(run(self.binary, "bench", *options, "--timeout", f"{TIMEOUT_SECONDS}s", "--json"))


@contextmanager
def start_cluster(binary: Path, port: int, nodes: int = 3, config: str = "") -> Iterator[Cluster]:
    """Starts a cluster with `config` added to each node's configuration file."""
    with tempfile.TemporaryDirectory(prefix="cartwheel-costs-") as data:
        if config:
            # The first start creates the files, and the second keeps our additions.
            with dev_cluster([binary], Path(data), port, "--nodes", nodes):
                pass
            for file in Path(data).glob("*/node.toml"):
                file.write_text(f"{config}\n{file.read_text()}")
        with dev_cluster([binary], Path(data), port, "--nodes", nodes) as pids:
            yield Cluster(binary, [port + node * PORT_STEP for node in range(nodes)], pids)
