#!/usr/bin/env python3
"""Runs deploy/kubernetes/restore.sh with real backups, and with a stand-in for kubectl.

Usage: kubernetes.py BINARY
"""

import os
import shutil
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

import yaml

from launcher import Node, send, wait_until

DEPLOY = Path(__file__).resolve().parents[2] / "deploy/kubernetes"
NODES = [f"cartwheel-{number}" for number in range(3)]
PORT = int(os.environ.get("PORT", "27300"))
KEY = "/buckets/carts/keys/alice"


def address(number: int) -> str:
    return f"127.0.0.1:{PORT + 2 * number}"


def start_cluster(binary: str, volumes: Path, stack: ExitStack) -> None:
    """Starts the nodes on loopback, on the volumes that the StatefulSet would give them."""
    peers = [f"127.0.0.1:{PORT + 2 * number + 1}" for number in range(len(NODES))]
    members = "".join(
        f'[[member]]\nname = "{name}"\npeer = "{peer}"\n' for name, peer in zip(NODES, peers, strict=True)
    )
    for number, name in enumerate(NODES):
        config = volumes / f"{name}.toml"
        own = f'node = "{name}"\ndata = "data-{name}/node"\nhttp = "{address(number)}"\npeer = "{peers[number]}"'
        config.write_text(f'cluster = "cartwheel"\n{own}\n{members}')
        stack.callback(Node([binary], config).stop)

    def all_are_ready() -> bool:
        return all(send(address(number), "GET", "/ready", None, {}, 5).status == 200 for number in range(len(NODES)))

    wait_until("the nodes serve", all_are_ready)


def restore(binary: str, volumes: Path, *words: str) -> subprocess.CompletedProcess[str]:
    environment = os.environ | {
        "VOLUMES": str(volumes),
        "CARTWHEEL_BINARY": binary,
        "PATH": f"{volumes}:{os.environ['PATH']}",
    }
    command = [str(DEPLOY / "restore.sh"), *words]
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=300, check=False)


def main(binary: str) -> None:
    binary = str(Path(binary).resolve())
    with tempfile.TemporaryDirectory() as folder:
        volumes = Path(folder)
        stand_in = Path(__file__).resolve().with_name("kubectl.py")
        (volumes / "kubectl").write_text(f'#!/bin/sh\nexec "{sys.executable}" "{stand_in}" "$@"\n')
        (volumes / "kubectl").chmod(0o755)
        config_map = next(yaml.safe_load_all((DEPLOY / "cartwheel.yaml").read_text()))
        (volumes / "cartwheel").mkdir()
        (volumes / "cartwheel/node.toml").write_text(config_map["data"]["node.toml"])

        backup = volumes / "cartwheel-backups/monday"
        with ExitStack() as stack:
            start_cluster(binary, volumes, stack)
            assert send(address(0), "PUT", KEY, b"milk", {"Content-Type": "text/plain"}, 30).status == 204
            subprocess.run([binary, "backup", "create", backup, "--node", address(0)], check=True)

        missing = restore(binary, volumes, "tuesday")
        assert missing.returncode == 1 and "tuesday is not a directory" in missing.stderr, missing

        # The second node still has its data.
        for name in (NODES[0], NODES[2]):
            shutil.rmtree(volumes / f"data-{name}/node")
        refused = restore(binary, volumes, "monday")
        assert refused.returncode == 1 and "restore-cartwheel-1 has failed" in refused.stderr, refused
        assert "already contains data" in refused.stderr, refused

        shutil.rmtree(volumes / f"data-{NODES[1]}/node")
        rest = restore(binary, volumes, "monday", *NODES[1:])
        assert rest.returncode == 0, rest
        assert not list(volumes.glob("data-*/to-restore"))
        with ExitStack() as stack:
            start_cluster(binary, volumes, stack)
            assert send(address(1), "GET", f"{KEY}?r=all&notfound_ok=false", None, {}, 30).body == b"milk"
    print("restore.sh has restored three nodes, and reported a failed job")


if __name__ == "__main__":
    main(*sys.argv[1:])
