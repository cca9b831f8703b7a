"""The real nodes and the clients of backup_nights.py."""

import json
import os
import random
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Iterable
from contextlib import ExitStack
from pathlib import Path
from typing import Any, NamedTuple

from launcher import Node, Response, send, wait_until

# Peers use 127.0.0.1, so removing this address cuts off only the clients and the backup.
HTTP_HOST = "192.0.2.1"
FOUNDERS = [1, 2, 3, 4, 5]
KEYS = 1000
WRITERS = 4


class Write(NamedTuple):
    key: str
    version: int
    acknowledged_at: float


def request(node: int, method: str, path: str, body: str = "", context: str = "") -> Response:
    headers = {"Content-Type": "text/plain", "Accept": "multipart/mixed, */*"}
    if context:
        headers["X-Riak-Vclock"] = context
    return send(f"{HTTP_HOST}:{8000 + node}", method, path, body.encode(), headers, timeout=15)


class Cluster:
    """Nodes with the default settings, which are identified by their numbers."""

    def __init__(self, binary: Path, root: Path) -> None:
        self.binary = binary
        self.root = root
        self.members = list(FOUNDERS)
        self.running: dict[int, Node] = {}

    def folder(self, node: int) -> Path:
        return self.root / f"n{node}"

    def config(self, node: int) -> Path:
        """Returns the node's configuration file, and writes it if the node is new."""
        path = self.folder(node) / "node.toml"
        if not path.exists():
            text = f'cluster = "shop"\nnode = "n{node}"\ndata = "data"\ninsecure = true\n'
            text += f'http = "{HTTP_HOST}:{8000 + node}"\npeer = "127.0.0.1:{9000 + node}"\n'
            for founder in FOUNDERS:
                text += f'[[member]]\nname = "n{founder}"\npeer = "127.0.0.1:{9000 + founder}"\n'
            path.parent.mkdir()
            path.write_text(text)
        return path

    def start(self, nodes: Iterable[int]) -> None:
        for node in nodes:
            self.running[node] = Node([self.binary], self.config(node))

    def kill(self, nodes: Iterable[int]) -> None:
        with ExitStack() as stops:
            for node in list(nodes):
                stops.callback(self.running.pop(node).stop, signal.SIGKILL)

    def wipe(self, node: int) -> None:
        shutil.rmtree(self.folder(node) / "data")

    def environment(self) -> dict[str, str]:
        addresses = ",".join(f"{HTTP_HOST}:{8000 + node}" for node in self.members[:3])
        return {**os.environ, "CARTWHEEL_NODE": addresses}

    def command(self, *words: str | Path, statuses: tuple[int, ...] = (0,)) -> str:
        done = subprocess.run(
            [self.binary, *words], env=self.environment(), capture_output=True, text=True, timeout=300, check=False
        )
        assert done.returncode in statuses, f"{words}: {done.stdout}{done.stderr}"
        return done.stdout

    def report(self, node: int, page: str) -> dict[str, Any]:
        response = request(node, "GET", f"/cartwheel/{page}")
        return dict(json.loads(response.body)) if response.status == 200 else {}

    def statuses(self) -> dict[int, str]:
        members = self.report(self.members[0], "cluster").get("members", [])
        return {int(member["name"][1:]): member["status"] for member in members if member["name"].startswith("n")}

    def settle(self) -> None:
        """Waits until no data is moving, and stops the members that have left."""
        wait_until("the cluster is at rest", self.is_at_rest)
        self.members = sorted(node for node, status in self.statuses().items() if status == "member")
        self.kill(set(self.running) - set(self.members))

    def is_at_rest(self) -> bool:
        statuses = self.statuses()
        if not statuses or "leaving" in statuses.values():
            return False

        for node, status in statuses.items():
            if status == "member":
                report = self.report(node, "status")
                is_idle = report and report["serves"] and report["membership_idle"] and report["hints_idle"]
                if not is_idle or report["fetches"] or report["handoff_open"]:
                    return False
        return True


class Load:
    """Overwrites a fixed set of keys with ascending versions, so that the data does not grow."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.acknowledged: list[Write] = []
        self.is_stopped = threading.Event()
        self.threads = [threading.Thread(target=self.write, args=[number], daemon=True) for number in range(WRITERS)]
        for thread in self.threads:
            thread.start()

    def write(self, writer: int) -> None:
        for version in range(writer, 10_000_000, WRITERS):
            if self.is_stopped.wait(0.05 if version >= KEYS else 0):
                return

            key = f"k{version % KEYS}"
            path = f"/buckets/b/keys/{key}"
            node = random.choice(self.cluster.members)
            context = request(node, "GET", path).context
            if request(node, "PUT", path, f"<{version}>{os.urandom(1500).hex()}", context).status == 204:
                self.acknowledged.append(Write(key, version, time.time()))

    def versions_at(self, moment: float) -> dict[str, int]:
        """Returns the last version of each key that had been acknowledged by `moment`."""
        return {write.key: write.version for write in self.acknowledged if write.acknowledged_at < moment}

    def stop(self) -> None:
        self.is_stopped.set()
        for thread in self.threads:
            thread.join()
