"""Starts real nodes for tests and benchmarks. Stopping one fails if its log has a panic."""

import http.client
import os
import re
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import NamedTuple


class NodeError(Exception):
    """A node has not started, has panicked, or has not reached a state in time."""


class Response(NamedTuple):
    status: int
    """The status, or 0 if there was no response."""
    body: bytes
    context: str


class Node:
    """A running `cartwheel serve`, whose log is beside its configuration."""

    def __init__(self, program: Sequence[object], config: Path) -> None:
        self.log = config.with_suffix(".log")
        with self.log.open("ab") as log:
            self.process = subprocess.Popen([*map(str, program), "serve", "--config", config], stdout=log, stderr=log)

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        self.process.send_signal(how)
        self.process.wait()
        check_log(self.log)


@contextmanager
def dev_cluster(program: Sequence[object], folder: Path, port: int, *options: object) -> Iterator[list[int]]:
    """Runs `cartwheel dev` for the duration of the block, and yields the process IDs of its nodes."""
    words = [str(word) for word in (*program, "dev", "--data", folder, "--http-port", port, *options)]
    # `dev` would record whole values, which other nodes do not.
    env = {"CARTWHEEL_SET_FLIGHT_VALUES": "none", **os.environ}
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=env) as dev:
        try:
            yield wait_for_pids(dev)
        finally:
            dev.terminate()
            dev.communicate()
            for log in folder.glob("*/node.log"):
                check_log(log)


def wait_for_pids(dev: subprocess.Popen[str]) -> list[int]:
    output = ""
    for line in dev.stdout or []:
        output += line
        if line.startswith("ready"):
            return [int(pid) for pid in re.findall(r" pid (\d+)$", output, re.MULTILINE)]
    raise NodeError(f"the cluster failed to start: {output}")


def check_log(log: Path) -> None:
    for line in log.read_text(errors="replace").splitlines():
        if "panicked" in line:
            raise NodeError(f"{log}: {line}")


def send(address: str, method: str, path: str, body: bytes | None, headers: dict[str, str], timeout: int) -> Response:
    """Sends one request, on a new connection."""
    with closing(http.client.HTTPConnection(address, timeout=timeout)) as connection:
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return Response(response.status, response.read(), response.headers.get("X-Riak-Vclock", ""))
        except (OSError, http.client.HTTPException):
            return Response(0, b"", "")


def wait_until(what: str, is_done: Callable[[], object], seconds: int = 180) -> None:
    deadline = time.monotonic() + seconds
    while not is_done():
        if time.monotonic() > deadline:
            raise NodeError(f"waited {seconds} s until {what}")
        time.sleep(0.2)
