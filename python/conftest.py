import contextlib
import itertools
import json
import os
import random
import runpy
import signal
import socket
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

import pytest

import cartwheel
import launcher
from cartwheel._command import binary

# A shell's background job ignores SIGINT, and so do its children. The Ctrl-C tests would then hang.
signal.signal(signal.SIGINT, signal.default_int_handler)


@dataclass
class Cluster:
    directory: Path
    port: int

    @property
    def nodes(self):
        return [f"127.0.0.1:{self.port + 10 * node}" for node in range(3)]

    def run(self, *arguments):
        environment = {**os.environ, "CARTWHEEL_NODE": f"http://{self.nodes[0]}"}
        subprocess.run([binary(), *arguments], env=environment, check=True, capture_output=True)


def is_free(port):
    with socket.socket() as probe, contextlib.suppress(OSError):
        probe.bind(("127.0.0.1", port))
        return True


@contextlib.contextmanager
def dev_cluster(directory, *options):
    ports = (random.randrange(20_000, 30_000) for _ in itertools.count())
    port = next(port for port in ports if all(map(is_free, range(port - 11, port + 23))))
    with launcher.dev_cluster([binary()], directory, port, *options):
        yield Cluster(directory, port)


def eventually(attempt):
    """Retries `attempt` until it succeeds, because nodes learn about changes through gossip."""
    for _ in range(100):
        with contextlib.suppress(cartwheel.Error):
            return attempt()
        time.sleep(0.1)
    return attempt()


@pytest.fixture(scope="session")
def cluster(tmp_path_factory):
    with dev_cluster(tmp_path_factory.mktemp("cluster")) as cluster:
        for datatype in ["counter", "set", "map", "hll"]:
            cluster.run("admin", "bucket-type", "create", f"{datatype}s", json.dumps({"props": {"datatype": datatype}}))
            cluster.run("admin", "bucket-type", "activate", f"{datatype}s")
        for node in cluster.nodes:
            eventually(cartwheel.Client(node).hll("any", "key", bucket_type="hlls").fetch)
        yield cluster


@pytest.fixture
def client(cluster):
    with cartwheel.Client(cluster.nodes) as client:
        yield client


@pytest.fixture
def expect_story(tmp_path):
    """Asserts that the simulator finds a bug. `pytest -s` prints the failure report."""

    def expect(app, words, scenario="shopping-cart"):
        with pytest.raises(cartwheel.Failure, match=words) as caught:
            cartwheel.fuzz(app, scenario, seeds=100, failures=tmp_path)
        print(caught.value)
        assert "The fault is in the application" in str(caught.value)
        assert 1 <= caught.value.visits <= 6
        return caught.value

    return expect


@pytest.fixture
def expect_replay():
    """Asserts that another process reproduces a failure from its saved file."""

    def expect(app, failure):
        program = f"import cartwheel, {app.__module__} as test; cartwheel.fuzz(test.{app.__name__})"
        paths = os.pathsep.join(sys.path)
        environment = {**os.environ, "CARTWHEEL_REPLAY": failure.file, "PYTHONPATH": paths}
        story = subprocess.run(
            [sys.executable, "-c", program], env=environment, capture_output=True, text=True, check=False
        ).stderr
        assert "with the same digest" in story and failure.trace_digest in story

    return expect


@pytest.fixture
def deployed(cluster, monkeypatch):
    """Reloads a module with the addresses of real nodes, and returns its `app`."""
    monkeypatch.setenv("CARTWHEEL_NODES", ",".join(cluster.nodes))
    return lambda module: runpy.run_module(module)["app"]
